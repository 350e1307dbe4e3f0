//! The events that a disk fault test records while it runs, such as grants and votes, one per line of its event file.
//!
//! Writes to the event file are recorded together with the replica's own file operations, so the recording shows which events
//! preceded each operation.

use std::collections::BTreeMap;

use ollin_guard::Duty;
use ollin_protocol::units::{SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use crate::simulation::payload::{KINDS, duty};

/// An event during a disk fault test, such as a grant or a vote. It is stored as one line of JSON in the test's event file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunEvent {
    /// A claim was granted on the current leader, which may be any replica.
    Granted(RecordedGrant),
    /// An injected delay of a write or sync begins. It lasts long enough that the replica under test must stop granting claims.
    Delayed {
        /// The start of the delay, in simulated milliseconds since the run began.
        from_ms: u64,
        /// The end of the delay, in simulated milliseconds since the run began.
        to_ms: u64,
    },
    /// An injected delay of a write or sync ended, and the replica under test kept running with its signing log open throughout
    /// the delay.
    Endured,
    /// The replica under test is about to send a message that carries this vote.
    Voted(SentVote),
    /// A snapshot is being sent to the replica under test.
    Sent {
        bytes: usize,
    },
    Ended(RunOutcome),
}

/// A claim that was granted during a disk fault test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedGrant {
    /// The claim's sequence number in the test, which determines its duty.
    pub number: u64,
    pub root: SigningRoot,
    /// The Raft term of the leader that granted the claim.
    pub term: u64,
    /// True if the replica under test was the leader that granted the claim.
    pub own: bool,
    /// True if the replica under test must hold this claim, because the quorum needed it or it has since acknowledged the entry.
    pub needed: bool,
    /// The time of the grant, in simulated milliseconds since the run began.
    pub at_ms: u64,
}

/// A Raft vote that the replica under test sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentVote {
    pub term: u64,
    /// The id of the replica that was voted for.
    pub candidate: u64,
}

/// The way in which the script of a disk fault test ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunOutcome {
    /// The script ran to completion.
    Done,
    /// A replica halted, refused to open its store, or aborted its process, and reported an error.
    Stopped {
        /// The manner in which the replica stopped: `halted`, `refused` or `fatal`.
        how: String,
        message: String,
    },
    /// A step of the script timed out or got an unexpected result.
    Stuck {
        /// A description of the step that failed.
        message: String,
    },
    Panicked {
        message: String,
    },
}

/// Returns the duty that a disk fault test claims under the sequence number `number`. Each number has a different duty.
pub fn duty_of_claim(number: u64) -> Duty {
    let kinds = u64::try_from(KINDS.len()).unwrap_or(1);
    let kind = KINDS[usize::try_from(number % kinds).unwrap_or(0)];
    duty(kind, Slot::new(super::scripted_run::FLOOR.get() + 1 + number / kinds))
}

impl RunEvent {
    pub fn grant(&self) -> Option<&RecordedGrant> {
        if let Self::Granted(grant) = self { Some(grant) } else { None }
    }

    /// Parses the events in an event file, ignoring an unfinished last line.
    pub fn parse_all(text: &[u8]) -> Vec<Self> {
        let text = String::from_utf8_lossy(text);
        let whole = text.rfind('\n').map_or("", |end| &text[..end]);
        whole.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }
}

/// Returns the granted claims among the events, keyed by duty.
pub fn grants(told: &[RunEvent]) -> BTreeMap<Duty, RecordedGrant> {
    told.iter().filter_map(RunEvent::grant).map(|grant| (duty_of_claim(grant.number), grant.clone())).collect()
}

/// Returns the last vote among the events.
pub fn last_vote(told: &[RunEvent]) -> Option<SentVote> {
    told.iter().rev().find_map(|told| if let RunEvent::Voted(vote) = told { Some(*vote) } else { None })
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::*;

    #[test]
    fn run_events_round_trip_as_text_and_a_truncated_last_line_is_ignored() {
        let grant = RecordedGrant {
            number: 7,
            root: SigningRoot::new(B256::repeat_byte(3)),
            term: 4,
            own: true,
            needed: false,
            at_ms: 9,
        };
        let all = [
            RunEvent::Granted(grant),
            RunEvent::Delayed { from_ms: 1, to_ms: 2 },
            RunEvent::Endured,
            RunEvent::Voted(SentVote { term: 4, candidate: 2 }),
            RunEvent::Sent { bytes: 900 },
            RunEvent::Ended(RunOutcome::Done),
            RunEvent::Ended(RunOutcome::Stopped { how: "fatal".to_owned(), message: "cannot sync: x".to_owned() }),
        ];
        let text: String = all.iter().map(|told| format!("{}\n", serde_json::json!(told))).collect();
        assert_eq!(RunEvent::parse_all(format!(r#"{text}"Endured""#).as_bytes()), all);
        assert_eq!(RunEvent::parse_all(b"nonsense 1\n"), []);
    }

    #[test]
    fn each_claim_number_in_a_scripted_run_maps_to_a_distinct_duty() {
        let duties: std::collections::BTreeSet<Duty> = (0..100).map(duty_of_claim).collect();
        assert_eq!(duties.len(), 100);
    }
}
