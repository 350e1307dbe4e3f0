//! Tests of how `Recovery` tracks durable state, the anchor, and other replicas' reports.

use super::*;
use crate::primitives::incarnation::RaftId;
use crate::primitives::incarnation::tests::incarnation;
use crate::recovery::durable_state::tests::durable_state;

/// An in-memory anchor whose contents the test can inspect.
#[derive(Clone, Debug, Default)]
struct TestAnchor(Arc<Mutex<Option<AnchorRecord>>>);

impl TestAnchor {
    fn durable_state(&self) -> Option<DurableState> {
        self.0.lock().as_ref().map(|word| word.durable_state)
    }
}

impl Anchor for TestAnchor {
    fn read(&self, _replica: RaftId) -> Option<AnchorRecord> {
        self.0.lock().clone()
    }

    fn write(&self, _replica: RaftId, word: &AnchorRecord) -> io::Result<()> {
        *self.0.lock() = Some(word.clone());
        Ok(())
    }

    fn remove(&self) -> io::Result<()> {
        *self.0.lock() = None;
        Ok(())
    }

    fn read_limits(&self) -> Option<RecentLimits> {
        None
    }

    fn write_limits(&self, _limits: &RecentLimits) -> io::Result<()> {
        Ok(())
    }

    fn read_boot_record(&self) -> Option<BootRecord> {
        None
    }

    fn write_boot_record(&self, _record: &BootRecord) -> io::Result<()> {
        Ok(())
    }
}

/// An anchor that can be neither written nor removed.
#[derive(Debug)]
struct ReadOnlyAnchor;

impl Anchor for ReadOnlyAnchor {
    fn read(&self, _replica: RaftId) -> Option<AnchorRecord> {
        None
    }

    fn write(&self, _replica: RaftId, _record: &AnchorRecord) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn remove(&self) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn read_limits(&self) -> Option<RecentLimits> {
        None
    }

    fn write_limits(&self, _limits: &RecentLimits) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn read_boot_record(&self) -> Option<BootRecord> {
        None
    }

    fn write_boot_record(&self, _record: &BootRecord) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }
}

fn anchored() -> (Recovery, TestAnchor) {
    let (recovery, anchor) = (Recovery::whole(DurableState::default()), TestAnchor::default());
    recovery.attach_anchor(Box::new(anchor.clone()), RaftId::new(1), 10);
    recovery.inner.campaigns.lock().may = true;
    (recovery, anchor)
}

/// Returns the sender information of a frame from replica 2 that carries one demand to close slots.
fn said(takes_part: bool) -> SenderReport<'static> {
    const EMPTY: DurableState = DurableState { vote: None, last: None };
    SenderReport {
        raft_id: RaftId::new(2),
        boot: 20,
        takes_part,
        demands: const { &[incarnation(2, 20)] },
        begun: Slot::default(),
        durable_state: &EMPTY,
    }
}

#[test]
fn a_peers_demand_to_close_slots_sets_the_status_to_doubtful_until_it_is_settled() {
    let (recovery, _) = anchored();
    recovery.record_sender(&said(false)).unwrap();
    assert_eq!(recovery.status(), RecoveryStatus::Whole, "who takes no part yet demands nothing");
    recovery.record_sender(&said(true)).unwrap();
    assert_eq!(recovery.demands().all(), [incarnation(2, 20)], "whoever counts on a doubtful vote doubts too");
    assert_eq!(recovery.status(), RecoveryStatus::Doubtful, "and says so");
    recovery.settle(&VecDeque::from([incarnation(2, 20)])).unwrap();
    assert_eq!(recovery.status(), RecoveryStatus::Whole);
}

#[test]
fn the_anchor_is_removed_while_slots_must_be_closed_or_the_log_must_catch_up() {
    let (recovery, anchor) = anchored();
    let promised = durable_state(3, 1, Some((3, 10)));
    recovery.synced(promised).unwrap();
    assert_eq!(anchor.durable_state(), Some(promised));
    recovery.record_sender(&said(true)).unwrap();
    assert_eq!(anchor.durable_state(), None, "a restart must not excuse it from the demand");
    recovery.synced(durable_state(3, 1, Some((3, 11)))).unwrap();
    assert_eq!(anchor.durable_state(), None, "nor after a later sync");
    recovery.settle(&VecDeque::from([incarnation(2, 20)])).unwrap();
    assert_eq!(anchor.durable_state(), Some(durable_state(3, 1, Some((3, 11)))));
    recovery.inner.campaigns.lock().may = false;
    recovery.synced(durable_state(3, 1, Some((3, 12)))).unwrap();
    assert_eq!(anchor.durable_state(), None, "the log that was heard of is still awaited");
}

#[test]
fn a_sync_does_not_advance_the_durable_state_if_the_anchor_cannot_be_updated() {
    let (recovery, _) = anchored();
    let before = durable_state(3, 1, Some((3, 10)));
    recovery.synced(before).unwrap();
    recovery.attach_anchor(Box::new(ReadOnlyAnchor), RaftId::new(1), 10);
    for synced in [durable_state(3, 1, Some((3, 11))), durable_state(4, 2, Some((3, 10)))] {
        recovery.synced(synced).unwrap_err();
        assert_eq!(recovery.durable_state(), before, "a heartbeat would be confirmed with a state that the anchor lacks");
    }
}

#[test]
fn distrusting_the_store_removes_the_anchor_and_returns_the_replica_to_recovery() {
    let (recovery, anchor) = anchored();
    recovery.synced(durable_state(3, 1, Some((3, 11)))).unwrap();
    assert!(anchor.durable_state().is_some());
    recovery.distrust().unwrap();
    recovery.synced(durable_state(3, 1, Some((3, 12)))).unwrap();
    assert_eq!((anchor.durable_state(), recovery.status()), (None, RecoveryStatus::Recovering));
}

#[test]
fn superseded_processes_are_learned_from_the_anchor_and_from_roll_call_responses() {
    let undoubted = |boot| SenderReport { boot, demands: &[], ..said(true) };
    let (recovery, anchor) = anchored();
    for boot in [20, 21] {
        assert_eq!(recovery.record_sender(&undoubted(boot)).unwrap(), SenderCheck::Accepted);
    }
    let restarted = Recovery::new(DurableState::default());
    restarted.mark_proven(&anchor.read(RaftId::new(1)).unwrap().boot_histories);
    assert_eq!(restarted.status(), RecoveryStatus::Whole);
    assert_eq!(restarted.reported_state(RaftId::new(2)), None, "what it has promised is for its own process to say");
    assert_eq!(
        restarted.record_sender(&undoubted(20)).unwrap(),
        SenderCheck::Superseded,
        "the anchor was written when 21 was heard"
    );
    assert_eq!(restarted.record_sender(&undoubted(21)).unwrap(), SenderCheck::Accepted);

    let asking = Recovery::new(DurableState::default());
    assert_eq!(asking.record_sender(&undoubted(20)).unwrap(), SenderCheck::Accepted);
    let answer = |of: &Recovery, boot| roll_call_response(of, boot, RaftId::new(1), StoredMembership::default());
    let mut answers = BTreeMap::from([(RaftId::new(2), answer(&anchored().0, 20)), (RaftId::new(3), answer(&recovery, 30))]);
    asking.merge_responses(&mut answers);
    assert_eq!(answers.keys().copied().collect::<Vec<_>>(), [RaftId::new(3)], "it was told that 20 is gone");
    assert_eq!(asking.record_sender(&undoubted(20)).unwrap(), SenderCheck::Superseded);
}

#[test]
fn a_recovered_replica_refuses_to_vote_for_a_candidate_behind_its_catch_up_target() {
    let (recovery, _) = anchored();
    assert!(recovery.may_vote_for(None), "nothing is awaited");
    *recovery.inner.target.lock() = Some((3, 10));
    assert!(!recovery.may_vote_for(None) && !recovery.may_vote_for(Some((2, 99))) && !recovery.may_vote_for(Some((3, 9))));
    assert!(recovery.may_vote_for(Some((3, 10))) && recovery.may_vote_for(Some((4, 1))));
}
