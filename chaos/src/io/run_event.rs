//! The events that a disk fault test records while it runs, such as grants and votes, one per line of its event file.
//!
//! Writes to the event file are recorded together with the replica's own file operations, so the recording shows which events
//! preceded each operation.

use std::collections::BTreeMap;
use std::fmt;

use alloy_primitives::B256;
use ollin_guard::Duty;
use ollin_protocol::units::{SigningRoot, Slot};

use crate::simulation::payload::{KINDS, duty};

/// An event during a disk fault test, such as a grant or a vote. It is stored as one line of the test's event file.
#[derive(Clone, Debug, PartialEq, Eq)]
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
#[derive(Clone, Debug, PartialEq, Eq)]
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
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SentVote {
    pub term: u64,
    /// The id of the replica that was voted for.
    pub candidate: u64,
}

/// The way in which the script of a disk fault test ended.
#[derive(Clone, Debug, PartialEq, Eq)]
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
    /// Parses one line of the event file. Returns `None` if the line is malformed.
    pub fn parse(line: &str) -> Option<Self> {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        let numbers = || rest.split(' ').map(|part| part.parse::<u64>().ok());
        Some(match word {
            "granted" => {
                let (root, rest) = rest.split_once(' ')?;
                let root = SigningRoot::new(root.parse::<B256>().ok()?);
                let numbers: Vec<u64> = rest.split(' ').map(|part| part.parse().ok()).collect::<Option<_>>()?;
                let [number, term, own, needed, at_ms] = numbers[..] else { return None };
                Self::Granted(RecordedGrant { number, root, term, own: own == 1, needed: needed == 1, at_ms })
            }
            "delayed" => {
                let mut numbers = numbers();
                Self::Delayed { from_ms: numbers.next()??, to_ms: numbers.next()?? }
            }
            "endured" => Self::Endured,
            "voted" => {
                let mut numbers = numbers();
                Self::Voted(SentVote { term: numbers.next()??, candidate: numbers.next()?? })
            }
            "sent" => Self::Sent { bytes: rest.parse().ok()? },
            "done" => Self::Ended(RunOutcome::Done),
            "stuck" => Self::Ended(RunOutcome::Stuck { message: rest.to_owned() }),
            "panicked" => Self::Ended(RunOutcome::Panicked { message: rest.to_owned() }),
            how @ ("halted" | "refused" | "fatal") => {
                Self::Ended(RunOutcome::Stopped { how: how.to_owned(), message: rest.to_owned() })
            }
            _ => return None,
        })
    }

    /// Parses the events in an event file, ignoring an unfinished last line.
    pub fn parse_all(text: &[u8]) -> Vec<Self> {
        let text = String::from_utf8_lossy(text);
        let whole = text.rfind('\n').map_or("", |end| &text[..end]);
        whole.lines().filter_map(Self::parse).collect()
    }
}

impl fmt::Display for RunEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Granted(RecordedGrant { number, root, term, own, needed, at_ms }) => {
                let (own, needed) = (u8::from(*own), u8::from(*needed));
                write!(f, "granted {} {number} {term} {own} {needed} {at_ms}", root.get())
            }
            Self::Delayed { from_ms, to_ms } => write!(f, "delayed {from_ms} {to_ms}"),
            Self::Endured => f.write_str("endured"),
            Self::Voted(SentVote { term, candidate }) => write!(f, "voted {term} {candidate}"),
            Self::Sent { bytes } => write!(f, "sent {bytes}"),
            Self::Ended(RunOutcome::Done) => f.write_str("done"),
            Self::Ended(RunOutcome::Stuck { message }) => write!(f, "stuck {}", one_line(message)),
            Self::Ended(RunOutcome::Panicked { message }) => write!(f, "panicked {}", one_line(message)),
            Self::Ended(RunOutcome::Stopped { how, message }) => write!(f, "{how} {}", one_line(message)),
        }
    }
}

fn one_line(text: &str) -> String {
    text.replace('\n', " ")
}

/// Returns the granted claims among the events, keyed by duty.
pub fn grants(told: &[RunEvent]) -> BTreeMap<Duty, RecordedGrant> {
    let granted = told.iter().filter_map(|told| match told {
        RunEvent::Granted(grant) => Some((duty_of_claim(grant.number), grant.clone())),
        RunEvent::Delayed { .. } | RunEvent::Endured | RunEvent::Voted(_) | RunEvent::Sent { .. } | RunEvent::Ended(_) => None,
    });
    granted.collect()
}

/// Returns the last vote among the events.
pub fn last_vote(told: &[RunEvent]) -> Option<SentVote> {
    told.iter().rev().find_map(|told| if let RunEvent::Voted(vote) = told { Some(*vote) } else { None })
}

#[cfg(test)]
mod tests {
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
        let text: String = all.iter().map(|told| format!("{told}\n")).collect();
        assert_eq!(RunEvent::parse_all(format!("{text}granted 0x").as_bytes()), all);
        assert_eq!(RunEvent::parse("nonsense 1"), None);
    }

    #[test]
    fn each_claim_number_in_a_scripted_run_maps_to_a_distinct_duty() {
        let duties: std::collections::BTreeSet<Duty> = (0..100).map(duty_of_claim).collect();
        assert_eq!(duties.len(), 100);
    }
}
