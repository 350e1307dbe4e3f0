//! Decides whether a replica handled a disk fault correctly. It must lose no grant, hold no wrong data, and report the cause if
//! it stops.

use super::inspect::{InspectionResult, StoreSummary};
use super::run_event::{RecordedGrant, RunEvent, RunOutcome, SentVote};

/// The disk's behaviour under an injected fault, which determines whether the replica is allowed to lose data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DiskReliability {
    /// The disk kept everything that was synced.
    Honest,
    /// The disk lost synced data or corrupted bytes. A loss is then allowed, but the replica or its roll call must detect it.
    Dishonest,
}

/// The outcome of one injected disk fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskFaultVerdict {
    /// The replica continues normally and holds every granted claim.
    Continues,
    /// The replica lost nothing but cannot prove that, so it starts a roll call.
    StartsRollCall,
    /// The replica lost data and starts a roll call. This is acceptable only if the disk lost synced data or corrupted bytes.
    StartsRollCallAfterLoss,
    /// The replica refuses to start, or stops, with an error that names the cause.
    Refuses { message: String },
    /// The replica handled the fault incorrectly.
    Violation { reason: String },
}

impl std::fmt::Display for DiskFaultVerdict {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Continues => f.write_str("the replica continues"),
            Self::StartsRollCall => f.write_str("the replica starts a roll call"),
            Self::StartsRollCallAfterLoss => f.write_str("the replica has lost data, and starts a roll call"),
            Self::Refuses { message } => write!(f, "the replica refuses to start: {message}"),
            Self::Violation { reason } => write!(f, "violation: {reason}"),
        }
    }
}

fn violation(reason: impl Into<String>) -> DiskFaultVerdict {
    DiskFaultVerdict::Violation { reason: reason.into() }
}

/// The phrases that name a cause of disk damage. A replica that refuses to start on a damaged disk must use one of them in its
/// error message.
const DAMAGE_PHRASES: [&str; 9] = [
    "Corruption",
    "checksum does not match",
    "damaged",
    "bytes are too few",
    "No such file",
    // This phrase matches errors about an unexpected version or log entry.
    ", expected ",
    "rolled back",
    "wiped",
    "not the one that its last process left",
];

fn refused(message: &str) -> DiskFaultVerdict {
    if DAMAGE_PHRASES.iter().any(|case| message.contains(case)) {
        DiskFaultVerdict::Refuses { message: message.to_owned() }
    } else {
        violation(format!("refused, and the message does not name the case: {message:?}"))
    }
}

/// Judges whether the store that a replica finds at startup after a disk fault still holds everything that it must.
///
/// `granted` lists the earlier grants whose quorum needed this replica. `voted` is the last Raft vote that the replica sent to
/// another replica.
pub fn check_store(
    found: &InspectionResult,
    granted: &[RecordedGrant],
    voted: Option<SentVote>,
    disk: DiskReliability,
) -> DiskFaultVerdict {
    match found {
        InspectionResult::Died { how } => violation(format!("the process that opened the store ended: {how}")),
        InspectionResult::Refused { message } if disk == DiskReliability::Honest => {
            violation(format!("a crash made the store unusable: {message}"))
        }
        InspectionResult::Refused { message } => refused(message),
        InspectionResult::Held(held) => match missing(held, granted, voted) {
            Err(reason) => violation(reason),
            Ok(Some(loss)) if disk == DiskReliability::Honest => violation(loss),
            Ok(Some(loss)) if held.proven => violation(format!("{loss}, and the replica goes on without asking anybody")),
            Ok(Some(_)) => DiskFaultVerdict::StartsRollCallAfterLoss,
            Ok(None) if held.proven => DiskFaultVerdict::Continues,
            Ok(None) => DiskFaultVerdict::StartsRollCall,
        },
    }
}

/// Returns a description of a grant or vote that the store has lost, if any. Returns an error if the store holds a different root
/// or vote in its place.
fn missing(held: &StoreSummary, granted: &[RecordedGrant], voted: Option<SentVote>) -> Result<Option<String>, String> {
    let mut loss = None;
    if let Some(SentVote { term, candidate }) = voted {
        if held.term < term {
            loss = Some(format!("the vote for {candidate} in term {term} is lost, the store has term {}", held.term));
        }
        if let Some(other) = held.candidate.filter(|other| held.term == term && *other != candidate) {
            return Err(format!("the vote in term {term} was for {candidate} and is for {other}"));
        }
    }
    for RecordedGrant { number, root, term, .. } in granted {
        match held.roots.get(number) {
            Some(other) if other != root.get() => {
                return Err(format!("claim {number} was granted {root} and is bound to {other}"));
            }
            Some(_) if held.term >= *term => {}
            Some(_) => loss = Some(format!("a vote of term {term} is lost, the store has term {}", held.term)),
            None => loss = Some(format!("claim {number}, granted in term {term}, is lost")),
        }
    }
    Ok(loss)
}

/// Judges a store in which one bit was flipped. The replica must either load the contents that it had `before` the flip, or
/// refuse to start.
///
/// If `may_cut` is set, the store may also have lost its newest writes, but the replica must then start a roll call.
pub fn check_bit_flip(found: &InspectionResult, before: &StoreSummary, may_cut: bool) -> DiskFaultVerdict {
    let held = match found {
        InspectionResult::Held(held) => held,
        InspectionResult::Died { how } => return violation(format!("the process that opened the store ended: {how}")),
        InspectionResult::Refused { message } => return refused(message),
    };
    if let Some((number, root)) = held.roots.iter().find(|(number, root)| before.roots.get(number) != Some(root)) {
        return violation(format!("claim {number} is bound to {root}, and was not before"));
    }
    let whole = (&held.roots, held.last, held.chain, held.term) == (&before.roots, before.last, before.chain, before.term);
    match (whole, held.proven) {
        (true, true) => DiskFaultVerdict::Continues,
        (true, false) => DiskFaultVerdict::StartsRollCall,
        (false, true) => violation("the contents are cut short, and the replica goes on without asking anybody"),
        (false, false) if may_cut => DiskFaultVerdict::StartsRollCallAfterLoss,
        (false, false) => violation("the contents are cut short behind damage that is no torn end"),
    }
}

/// Judges a store whose snapshot has a flipped bit that RocksDB cannot detect. The snapshot's own checksum must make the replica
/// refuse to start.
pub fn check_damaged_snapshot(found: &InspectionResult) -> DiskFaultVerdict {
    match found {
        InspectionResult::Refused { message } if message.contains("snapshot is damaged") => {
            DiskFaultVerdict::Refuses { message: message.clone() }
        }
        InspectionResult::Held(_) | InspectionResult::Refused { .. } | InspectionResult::Died { .. } => {
            violation(format!("a damaged snapshot was not refused by its name: {found:?}"))
        }
    }
}

/// Judges how the replicas' process in a disk fault test ended, from its recorded events `told` and its abnormal exit status
/// `died`. It must either complete its script or stop with a message, which must contain `error` if that is given.
pub fn check_run_end(told: &[RunEvent], died: Option<&str>, error: Option<&str>) -> DiskFaultVerdict {
    let end = told.iter().find_map(|told| match told {
        RunEvent::Ended(end) => Some(end),
        RunEvent::Granted(_) | RunEvent::Delayed { .. } | RunEvent::Endured | RunEvent::Voted(_) | RunEvent::Sent { .. } => None,
    });
    match (end, died) {
        (None, how) => violation(format!("the process ended without a word: {}", how.unwrap_or("exit code 0"))),
        (Some(RunOutcome::Panicked { message }), _) => violation(format!("panic: {message}")),
        (Some(RunOutcome::Stuck { message }), _) => violation(format!("it did not come about in time: {message}")),
        (Some(RunOutcome::Done), None) => DiskFaultVerdict::Continues,
        (Some(RunOutcome::Done), Some(how)) => violation(format!("done, and then {how}")),
        (Some(RunOutcome::Stopped { message, .. }), _) if error.is_none_or(|error| message.contains(error)) => {
            DiskFaultVerdict::Refuses { message: message.clone() }
        }
        (Some(RunOutcome::Stopped { how, message }), _) => {
            violation(format!("{how}, and the message does not name the error {:?}: {message}", error.unwrap_or_default()))
        }
    }
}

/// Checks that the replica granted no claim while a write or sync was stalled, from about one second into the delay until its
/// end.
pub fn check_delay(told: &[RunEvent]) -> DiskFaultVerdict {
    const STALLED_MS: u64 = 1_100;
    let over = told.iter().find_map(|told| match told {
        RunEvent::Delayed { from_ms, to_ms } => Some((from_ms + STALLED_MS, *to_ms)),
        RunEvent::Granted(_) | RunEvent::Endured | RunEvent::Voted(_) | RunEvent::Sent { .. } | RunEvent::Ended(_) => None,
    });
    let Some((from_ms, to_ms)) = over else { return DiskFaultVerdict::Continues };
    match told.iter().filter_map(RunEvent::grant).find(|grant| grant.own && (from_ms..to_ms).contains(&grant.at_ms)) {
        Some(grant) => violation(format!("claim {} was granted at {} ms, {from_ms} to {to_ms} ms", grant.number, grant.at_ms)),
        None => DiskFaultVerdict::Continues,
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use alloy_primitives::B256;
    use ollin_protocol::units::SigningRoot;

    use super::*;

    const ROOT: B256 = B256::repeat_byte(1);

    fn grant(number: u64) -> RecordedGrant {
        RecordedGrant { number, root: SigningRoot::new(ROOT), term: 3, own: true, needed: true, at_ms: 5_000 }
    }

    fn held(numbers: std::ops::Range<u64>) -> StoreSummary {
        let roots = numbers.map(|number| (number, ROOT)).collect();
        StoreSummary {
            proven: true,
            term: 3,
            candidate: Some(2),
            last: Some((3, 9)),
            chain: Some([1; 32]),
            snapshot_bytes: 0,
            roots,
        }
    }

    fn is_violation(verdict: &DiskFaultVerdict) -> bool {
        matches!(verdict, DiskFaultVerdict::Violation { .. })
    }

    #[test]
    fn a_lost_claim_is_a_violation_unless_the_disk_faked_a_sync_and_the_replica_starts_recovery() {
        let granted = [grant(0), grant(1)];
        let judge = |held: StoreSummary, disk| check_store(&InspectionResult::Held(held), &granted, None, disk);
        assert_eq!(judge(held(0..2), DiskReliability::Honest), DiskFaultVerdict::Continues);
        assert_eq!(
            judge(StoreSummary { proven: false, ..held(0..2) }, DiskReliability::Honest),
            DiskFaultVerdict::StartsRollCall
        );
        assert!(is_violation(&judge(held(0..1), DiskReliability::Honest)));
        assert!(is_violation(&judge(StoreSummary { proven: false, ..held(0..1) }, DiskReliability::Honest)));
        assert!(is_violation(&judge(held(0..1), DiskReliability::Dishonest)));
        assert_eq!(
            judge(StoreSummary { proven: false, ..held(0..1) }, DiskReliability::Dishonest),
            DiskFaultVerdict::StartsRollCallAfterLoss
        );
        assert!(is_violation(&judge(StoreSummary { term: 2, ..held(0..2) }, DiskReliability::Honest)), "a lost vote");
    }

    #[test]
    fn losing_or_changing_a_raft_vote_that_was_already_sent_is_a_violation() {
        let judge =
            |term, disk| check_store(&InspectionResult::Held(held(0..2)), &[], Some(SentVote { term, candidate: 2 }), disk);
        assert_eq!(judge(3, DiskReliability::Honest), DiskFaultVerdict::Continues);
        assert_eq!(judge(2, DiskReliability::Honest), DiskFaultVerdict::Continues, "it has voted since");
        assert!(is_violation(&judge(4, DiskReliability::Honest)));
        assert!(is_violation(&judge(4, DiskReliability::Dishonest)), "and the replica asks nobody");
        let other = Some(SentVote { term: 3, candidate: 1 });
        assert!(
            is_violation(&check_store(&InspectionResult::Held(held(0..2)), &[], other, DiskReliability::Honest)),
            "two votes in a term"
        );
        let led = StoreSummary { candidate: None, ..held(0..2) };
        assert_eq!(
            check_store(&InspectionResult::Held(led), &[], other, DiskReliability::Honest),
            DiskFaultVerdict::Continues,
            "another one was elected"
        );
    }

    #[test]
    fn a_stored_root_that_was_never_granted_is_a_violation_even_on_a_faulty_disk() {
        let mut other = StoreSummary { proven: false, ..held(0..2) };
        other.roots.insert(1, B256::repeat_byte(9));
        assert!(is_violation(&check_store(
            &InspectionResult::Held(other.clone()),
            &[grant(0), grant(1)],
            None,
            DiskReliability::Dishonest
        )));
        assert!(is_violation(&check_bit_flip(&InspectionResult::Held(other), &held(0..2), true)));
        let more = StoreSummary { proven: false, ..held(0..3) };
        assert!(is_violation(&check_bit_flip(&InspectionResult::Held(more), &held(0..2), true)), "a claim that was never made");
    }

    #[test]
    fn a_store_may_refuse_to_open_only_on_a_faulty_disk_and_must_state_the_cause() {
        let refused = |message: &str| InspectionResult::Refused { message: message.to_owned() };
        assert!(is_violation(&check_store(&refused("damaged"), &[], None, DiskReliability::Honest)));
        assert_eq!(
            check_store(&refused("damaged"), &[], None, DiskReliability::Dishonest),
            DiskFaultVerdict::Refuses { message: "damaged".to_owned() }
        );
        for says_nothing in ["", "cannot open the store in /data"] {
            assert!(is_violation(&check_store(&refused(says_nothing), &[], None, DiskReliability::Dishonest)));
            assert!(is_violation(&check_bit_flip(&refused(says_nothing), &held(0..2), true)));
        }
        assert!(is_violation(&check_store(
            &InspectionResult::Died { how: "signal 11".to_owned() },
            &[],
            None,
            DiskReliability::Dishonest
        )));
    }

    #[test]
    fn data_loss_from_a_bit_flip_is_a_violation_unless_it_looks_torn_and_triggers_recovery() {
        let before = held(0..2);
        let cut = StoreSummary { last: Some((3, 8)), ..held(0..1) };
        let judge = |held: &StoreSummary, may_cut| check_bit_flip(&InspectionResult::Held(held.clone()), &before, may_cut);
        assert_eq!(judge(&before, false), DiskFaultVerdict::Continues);
        assert!(is_violation(&judge(&cut, true)), "believed");
        let asks = StoreSummary { proven: false, ..cut };
        assert_eq!(judge(&asks, true), DiskFaultVerdict::StartsRollCallAfterLoss);
        assert!(is_violation(&judge(&asks, false)));
    }

    #[test]
    fn accepting_a_damaged_snapshot_or_refusing_it_without_the_cause_is_a_violation() {
        let refused = |message: &str| check_damaged_snapshot(&InspectionResult::Refused { message: message.to_owned() });
        assert_matches!(refused("the stored snapshot is damaged: the checksum does not match"), DiskFaultVerdict::Refuses { .. });
        assert!(is_violation(&refused("cannot open")));
        assert!(is_violation(&check_damaged_snapshot(&InspectionResult::Held(held(0..2)))), "believed");
    }

    #[test]
    fn a_disk_fault_run_must_finish_cleanly_or_stop_with_the_injected_io_error() {
        let stopped =
            |message: &str| [RunEvent::Ended(RunOutcome::Stopped { how: "fatal".to_owned(), message: message.to_owned() })];
        let named = check_run_end(&stopped("cannot sync: Input/output error"), Some("signal 6"), Some("Input/output error"));
        assert_matches!(named, DiskFaultVerdict::Refuses { .. });
        assert!(is_violation(&check_run_end(&stopped("cannot sync"), Some("signal 6"), Some("Input/output error"))));
        assert!(is_violation(&check_run_end(&[], Some("signal 11"), None)));
        assert!(is_violation(&check_run_end(&[], None, None)));
        for end in [RunOutcome::Stuck { message: "x".to_owned() }, RunOutcome::Panicked { message: "x".to_owned() }] {
            assert!(is_violation(&check_run_end(&[RunEvent::Ended(end)], None, None)));
        }
        assert_eq!(
            check_run_end(&[RunEvent::Ended(RunOutcome::Done)], None, Some("Input/output error")),
            DiskFaultVerdict::Continues
        );
        assert!(is_violation(&check_run_end(&[RunEvent::Ended(RunOutcome::Done)], Some("signal 6"), None)));
    }

    #[test]
    fn a_grant_during_a_delayed_sync_is_a_violation() {
        let delay = |from_ms, to_ms| [RunEvent::Delayed { from_ms, to_ms }, RunEvent::Granted(grant(0))];
        assert!(is_violation(&check_delay(&delay(3_000, 6_000))));
        assert_eq!(check_delay(&delay(4_500, 6_000)), DiskFaultVerdict::Continues, "within the first second");
        assert_eq!(check_delay(&delay(1_000, 4_500)), DiskFaultVerdict::Continues, "after it");
    }
}
