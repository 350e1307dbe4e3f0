use std::assert_matches;

use super::*;
use crate::membership::{Member, MembershipRecord};
use crate::primitives::incarnation::RaftId;
use crate::primitives::incarnation::tests::raft_ids;
use crate::raft::VoteRecord;
use crate::recovery::MemberBootHistory;
use crate::recovery::durable_state::tests::durable_state;

fn membership(voters: &[u64], index: u64) -> StoredMembership {
    let configurations = vec![voters.iter().copied().map(RaftId::new).collect()];
    let members = voters.iter().map(|id| (RaftId::new(*id), Member { name: ReplicaId::new(*id), ..Member::default() })).collect();
    StoredMembership { set_by: Some((1, index)), membership: MembershipRecord { configurations, members } }
}

fn seen(memory: RecoveryStatus, durable_state: DurableState, membership: StoredMembership) -> RollCallResponse {
    // Every responder knows the last user of replica 1's store as replica 1's current process.
    let boot_histories = MemberBootHistories::from([(RaftId::new(1), MemberBootHistory::of(LAST))]);
    RollCallResponse { boot: 1, memory, durable_state, heard_of_you: None, boot_histories, membership }
}

const LAST: u64 = 7;

/// A test case in which replica 1 performs a roll call. It holds that replica's stored state and the other replicas' responses.
struct Case {
    own: DurableState,
    store_boots: StoreBootHistory,
    membership: StoredMembership,
    answers: BTreeMap<RaftId, RollCallResponse>,
    excused: BTreeSet<RaftId>,
}

impl Case {
    fn of(voters: &[u64], own: DurableState) -> Self {
        let mut store_boots = StoreBootHistory::default();
        store_boots.push(LAST);
        Self { own, store_boots, membership: membership(voters, 0), answers: BTreeMap::new(), excused: BTreeSet::new() }
    }

    fn heard(mut self, from: u64, memory: RecoveryStatus, durable_state: DurableState) -> Self {
        let membership = self.membership.clone();
        self.answers.insert(RaftId::new(from), seen(memory, durable_state, membership));
        self
    }

    fn conclude(&self) -> RollCallOutcome {
        let Self { own, store_boots, membership, answers, excused } = self;
        RollCall { own: RaftId::new(1), name: ReplicaId::new(1), durable_state: own, store_boots, membership, answers, excused }
            .conclude()
    }

    /// Returns two conditions under which the restarted replica may rejoin, namely the term that it must adopt and the furthest
    /// log position that it must reach.
    fn term_and_end(&self) -> (u64, Option<(u64, u64)>) {
        let terms = self.terms();
        (terms.term, terms.awaited.into_values().max())
    }

    fn terms(&self) -> RejoinConditions {
        match self.conclude() {
            RollCallOutcome::Ready(terms) => terms,
            other @ (RollCallOutcome::Waiting { .. } | RollCallOutcome::Refused(_)) => panic!("{other:?}"),
        }
    }
}

fn missing(ids: &[u64]) -> RollCallOutcome {
    RollCallOutcome::Waiting { missing: ids.iter().copied().map(RaftId::new).collect() }
}

const OLD: Option<(u64, u64)> = Some((3, 10));

#[test]
fn recovery_among_three_voters_waits_for_both_other_voters() {
    let case = Case::of(&[1, 2, 3], durable_state(3, 1, OLD));
    assert_eq!(case.conclude(), missing(&[2, 3]));
    let case = case.heard(2, RecoveryStatus::Whole, durable_state(3, 1, OLD));
    assert_eq!(case.conclude(), missing(&[3]), "{{1, 3}} may have committed what 2 lags behind");
    let case = case.heard(3, RecoveryStatus::Whole, durable_state(5, 3, Some((4, 12))));
    assert_eq!(case.term_and_end(), (5, Some((4, 12))), "the highest of both, though 2 knew less");
    assert_eq!(case.terms().ahead_of(OLD), BTreeMap::from([(RaftId::new(3), (4, 12))]), "who could give it");
    assert!(!case.terms().doubtful && case.terms().unheard.is_empty());
}

#[test]
fn recovery_does_not_wait_for_an_entry_that_only_a_learner_holds() {
    let case = Case::of(&[1, 3], durable_state(3, 1, OLD)).heard(3, RecoveryStatus::Whole, durable_state(3, 1, OLD)).heard(
        2,
        RecoveryStatus::Whole,
        durable_state(4, 1, Some((4, 11))),
    );
    assert_eq!(case.term_and_end(), (4, OLD), "no voter would ever lead again");
}

#[test]
fn recovery_keeps_the_local_term_and_awaits_no_entries_if_the_local_store_is_ahead() {
    let case = Case::of(&[1, 2, 3], durable_state(7, 1, Some((6, 9))))
        .heard(2, RecoveryStatus::Whole, durable_state(3, 1, OLD))
        .heard(3, RecoveryStatus::Whole, durable_state(3, 1, OLD));
    assert_eq!((case.terms().term, case.terms().ahead_of(Some((6, 9)))), (7, BTreeMap::new()));
}

#[test]
fn recovery_among_five_voters_needs_three_responses_and_is_doubtful_without_the_fourth() {
    let case = Case::of(&[1, 2, 3, 4, 5], durable_state(3, 1, OLD))
        .heard(2, RecoveryStatus::Whole, durable_state(3, 1, OLD))
        .heard(3, RecoveryStatus::Whole, durable_state(3, 1, OLD));
    assert_eq!(case.conclude(), missing(&[4, 5]));
    let case = case.heard(4, RecoveryStatus::Whole, durable_state(3, 1, OLD));
    assert!(case.terms().doubtful, "5 may lead, with an acknowledgement of ours that we forgot");
    assert_eq!(case.terms().unheard, raft_ids([5]));
    assert!(!case.heard(5, RecoveryStatus::Whole, durable_state(3, 1, OLD)).terms().doubtful);
}

#[test]
fn recovery_is_doubtful_if_another_voter_is_recovering_or_doubtful() {
    for memory in [RecoveryStatus::Recovering, RecoveryStatus::Doubtful] {
        let case = Case::of(&[1, 2, 3], durable_state(3, 1, OLD))
            .heard(2, RecoveryStatus::Whole, durable_state(3, 1, OLD))
            .heard(3, memory, durable_state(3, 1, OLD));
        assert!(case.terms().doubtful, "{memory:?}");
    }
}

#[test]
fn recovery_jumps_far_ahead_in_term_when_it_gives_up_on_a_missing_voter() {
    let heard = Case::of(&[1, 2, 3], durable_state(7, 1, OLD)).heard(2, RecoveryStatus::Recovering, durable_state(8, 1, OLD));
    let mut without = Case { excused: raft_ids([3]), ..heard };
    assert!(without.terms().term > 1_000_000, "it may be some terms further");
    without = without.heard(3, RecoveryStatus::Whole, durable_state(12, 1, OLD));
    assert_eq!(without.terms().term, 12, "it was heard");
    let of_five = |memory| {
        let five = Case::of(&[1, 2, 3, 4, 5], durable_state(7, 1, OLD));
        [2, 3, 4].into_iter().fold(five, |case, id| case.heard(id, memory, durable_state(7, 2, OLD)))
    };
    assert_eq!(of_five(RecoveryStatus::Whole).terms().term, 7, "the others lead on, and have forgotten nothing");
    assert!(of_five(RecoveryStatus::Doubtful).terms().term > 1_000_000);
    let mut unused = Case::of(&[1, 2, 3, 4, 5], DurableState::default());
    unused.membership.set_by = None;
    let unused =
        [2, 3, 4].into_iter().fold(unused, |case, id| case.heard(id, RecoveryStatus::Recovering, DurableState::default()));
    assert_eq!(unused.terms().term, 0, "the fifth is late, and the cluster is yet to be created");
}

#[test]
fn recovery_of_a_single_voter_waits_for_no_peer_and_is_always_doubtful() {
    assert!(Case::of(&[1], durable_state(3, 1, OLD)).terms().doubtful);
}

#[test]
fn recovery_of_an_unused_cluster_waits_for_all_voters_and_closes_no_slots() {
    let mut case = Case::of(&[1, 2, 3], DurableState::default());
    case.membership.set_by = None;
    let case = case.heard(2, RecoveryStatus::Recovering, DurableState::default());
    assert_eq!(case.conclude(), missing(&[3]));
    let case = case.heard(3, RecoveryStatus::Recovering, DurableState::default());
    assert_eq!(case.terms(), RejoinConditions { term: 0, awaited: BTreeMap::new(), doubtful: false, unheard: BTreeSet::new() });
    let used = case.heard(3, RecoveryStatus::Recovering, durable_state(1, 3, None));
    assert!(used.terms().doubtful, "somebody has voted: the others may have forgotten that");
}

#[test]
fn recovery_refuses_a_store_that_lacks_a_boot_nonce_known_to_a_peer_with_a_log() {
    let knows = |promised| {
        let mut case = Case::of(&[1, 2, 3], durable_state(5, 1, Some((5, 99)))).heard(2, RecoveryStatus::Whole, promised);
        case.answers.get_mut(&RaftId::new(2)).unwrap().boot_histories.insert(RaftId::new(1), MemberBootHistory::of(8));
        case
    };
    let mut case = knows(durable_state(3, 1, OLD));
    let refused = case.conclude();
    assert_matches!(refused, RollCallOutcome::Refused(StartRefusal::Exchanged { .. }), "whatever it holds");
    case.store_boots.push(8);
    case.store_boots.push(9);
    assert_eq!(case.conclude(), missing(&[3]), "2 may not have heard the next one");
    assert_eq!(knows(DurableState::default()).conclude(), missing(&[3]), "of a time before the cluster");
}

#[test]
fn recovery_is_doubtful_if_no_voter_knows_a_previous_process_of_the_store() {
    let mut case = Case::of(&[1, 2, 3], durable_state(3, 1, OLD))
        .heard(2, RecoveryStatus::Whole, durable_state(3, 1, OLD))
        .heard(3, RecoveryStatus::Whole, durable_state(3, 1, OLD));
    case.answers.get_mut(&RaftId::new(2)).unwrap().boot_histories.clear();
    assert!(!case.terms().doubtful, "one of them has heard who had it");
    case.answers.get_mut(&RaftId::new(3)).unwrap().boot_histories.clear();
    assert!(case.terms().doubtful, "it may be of a cluster before");
}

#[test]
fn recovery_is_doubtful_if_another_voter_has_an_empty_log() {
    let heard = |by_3| {
        let case = Case::of(&[1, 2, 3], durable_state(3, 1, OLD)).heard(2, RecoveryStatus::Whole, durable_state(3, 1, OLD));
        case.heard(3, RecoveryStatus::Whole, by_3).terms().doubtful
    };
    assert!(heard(DurableState::default()), "it has lost its store, or this one is of another cluster");
    assert!(heard(durable_state(3, 1, None)), "it may have voted since");
    assert!(!heard(durable_state(3, 1, OLD)));
}

#[test]
fn recovery_proceeds_without_an_excused_voter_but_is_doubtful() {
    let mut case = Case::of(&[1, 2, 3], durable_state(3, 1, OLD)).heard(2, RecoveryStatus::Whole, durable_state(3, 1, OLD));
    case.excused.insert(RaftId::new(3));
    assert!(case.terms().doubtful);
}

#[test]
fn recovery_waits_for_the_voters_of_the_latest_reported_membership() {
    let mut case = Case::of(&[1, 2, 3], durable_state(3, 1, OLD))
        .heard(2, RecoveryStatus::Whole, durable_state(3, 1, OLD))
        .heard(3, RecoveryStatus::Whole, durable_state(3, 1, OLD));
    case.answers.get_mut(&RaftId::new(2)).unwrap().membership = membership(&[1, 2, 4], 9);
    assert_eq!(case.conclude(), missing(&[4]));
    let mut joint = membership(&[1, 2, 3], 9);
    joint.membership.configurations.push(raft_ids([1, 4, 5]));
    case.answers.get_mut(&RaftId::new(2)).unwrap().membership = joint;
    assert_eq!(case.conclude(), missing(&[4, 5]), "every configuration of a joint one");
}

#[test]
fn a_store_is_refused_as_rolled_back_if_a_peer_saw_it_hold_a_longer_log() {
    let mut case = Case::of(&[1, 2, 3], durable_state(3, 1, OLD)).heard(2, RecoveryStatus::Whole, durable_state(3, 1, OLD));
    case.answers.get_mut(&RaftId::new(2)).unwrap().heard_of_you = Some(durable_state(3, 1, OLD));
    assert_eq!(case.conclude(), missing(&[3]));
    case.answers.get_mut(&RaftId::new(2)).unwrap().heard_of_you = Some(durable_state(3, 1, Some((3, 11))));
    let RollCallOutcome::Refused(refusal) = case.conclude() else { panic!("taken back") };
    let text = refusal.to_string();
    assert!(text.contains("rolled back") && text.contains("replica 2") && text.contains("cluster heal 1"), "{text}");
}

#[test]
fn a_store_is_refused_as_rolled_back_if_a_peer_saw_it_cast_a_later_vote() {
    let mut case = Case::of(&[1, 2, 3], durable_state(3, 1, OLD)).heard(2, RecoveryStatus::Whole, durable_state(4, 2, OLD));
    let voted = VoteRecord { term: 4, voted_for: RaftId::new(2), committed: false };
    case.answers.get_mut(&RaftId::new(2)).unwrap().heard_of_you =
        Some(DurableState { vote: Some(voted), ..durable_state(4, 2, OLD) });
    assert_matches!(case.conclude(), RollCallOutcome::Refused(StartRefusal::RolledBack { .. }));
}

#[test]
fn recovery_of_an_empty_store_needs_only_one_response_unless_its_id_is_a_voter() {
    let mut case = Case::of(&[2, 3, 4], DurableState::default());
    case.membership.set_by = None;
    assert_eq!(case.conclude(), missing(&[2, 3, 4]));
    case.answers.insert(RaftId::new(2), seen(RecoveryStatus::Whole, durable_state(3, 2, OLD), membership(&[2, 3, 4], 5)));
    assert!(!case.terms().doubtful);
    case.answers.get_mut(&RaftId::new(2)).unwrap().membership = membership(&[1, 2, 3], 5);
    assert_eq!(case.conclude(), missing(&[3]), "it is a voter there: its store may have been another one");
}
