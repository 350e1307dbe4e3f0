use std::assert_matches;

use proptest::prelude::*;

use super::*;
use crate::primitives::incarnation::RaftId;
use crate::primitives::incarnation::tests::raft_ids;

fn name(number: u64) -> ReplicaId {
    ReplicaId::new(number)
}

fn member(number: u64) -> Member {
    let fingerprint = [u8::try_from(number).unwrap(); 32];
    Member { name: name(number), address: format!("host:{}", 7000 + number), fingerprint, kind: MemberKind::Full }
}

const WELL: ReplicationHealth = ReplicationHealth { behind: Some(0), silent_ms: Some(10) };
const GONE: ReplicationHealth = ReplicationHealth { behind: Some(0), silent_ms: Some(60_000) };

/// Returns a healthy cluster with voters 1, 2 and 3, of which 1 is the leader, and learner 4 under Raft id 40.
fn four() -> MembershipContext {
    let mut members: BTreeMap<RaftId, Member> = (1..=3).map(|id| (RaftId::new(id), member(id))).collect();
    members.insert(RaftId::new(40), member(4));
    MembershipContext {
        open: true,
        configurations: vec![raft_ids([1, 2, 3])],
        members,
        committed: true,
        leader: RaftId::new(1),
        health: [2, 3, 40].map(|id| (RaftId::new(id), WELL)).into(),
        untaken: BTreeSet::new(),
        retired: BTreeMap::new(),
        answers: BTreeMap::new(),
        occupants: BTreeMap::new(),
    }
}

fn add(number: u64) -> MemberRequest {
    let Member { name, address, fingerprint, kind } = member(number);
    MemberRequest::Add { replica: name, address, fingerprint, kind }
}

fn promote(number: u64) -> MemberRequest {
    MemberRequest::Promote { replica: name(number) }
}

fn demote(number: u64) -> MemberRequest {
    MemberRequest::Demote { replica: name(number) }
}

fn remove(number: u64) -> MemberRequest {
    MemberRequest::Remove { replica: name(number) }
}

fn replace(old: u64, new: u64) -> MemberRequest {
    MemberRequest::Replace { old: name(old), new: name(new) }
}

fn renew(number: u64) -> MemberRequest {
    MemberRequest::Renew { replica: name(number) }
}

fn voters(added: &[u64], removed: &[u64]) -> MembershipPlan {
    let set = |ids: &[u64]| ids.iter().copied().map(RaftId::new).collect();
    MembershipPlan::Voters { added: set(added), removed: set(removed), dropped: BTreeSet::new(), keep: false }
}

#[test]
fn even_a_single_voter_is_changed_through_a_joint_membership() {
    let now = four();
    for (order, voters, members) in [
        (promote(4), raft_ids([1, 2, 3, 40]), raft_ids([1, 2, 3, 40])),
        (demote(3), raft_ids([1, 2]), raft_ids([1, 2, 3, 40])),
        (remove(3), raft_ids([1, 2]), raft_ids([1, 2, 40])),
        (replace(3, 4), raft_ids([1, 2, 40]), raft_ids([1, 2, 40])),
    ] {
        let [joint, target] = now.joint_change(&plan(&order, &now).unwrap());
        assert_eq!((joint.configurations, &joint.members), (vec![raft_ids([1, 2, 3]), voters.clone()], &now.members), "{order}");
        assert_eq!((target.configurations, target.members.into_keys().collect()), (vec![voters], members), "{order}");
    }
}

#[test]
fn healthy_members_can_be_added_promoted_demoted_replaced_and_removed() {
    let now = four();
    assert_eq!(plan(&add(5), &now), Ok(MembershipPlan::Learner { member: member(5), dropped: BTreeSet::new() }));
    assert_eq!(plan(&promote(4), &now), Ok(voters(&[40], &[])));
    assert_eq!(plan(&replace(3, 4), &now), Ok(voters(&[40], &[3])));
    assert_eq!(plan(&remove(3), &now), Ok(voters(&[], &[3])));
    assert_eq!(plan(&remove(4), &now), Ok(MembershipPlan::Dropped(raft_ids([40]))));
    let demoted = MembershipPlan::Voters { added: [].into(), removed: raft_ids([3]), dropped: [].into(), keep: true };
    assert_eq!(plan(&demote(3), &now), Ok(demoted));
}

#[test]
fn a_membership_change_is_refused_during_another_change_or_before_cluster_creation() {
    let all = [add(5), promote(4), demote(3), remove(3), replace(3, 4), renew(3)];
    for order in all {
        assert_eq!(plan(&order, &MembershipContext { committed: false, ..four() }), Err(MemberRefusal::UnderWay));
        let joint = vec![raft_ids([1, 2, 3]), raft_ids([1, 2, 40])];
        assert_eq!(plan(&order, &MembershipContext { configurations: joint, ..four() }), Err(MemberRefusal::UnderWay));
        assert_eq!(plan(&order, &MembershipContext { open: false, ..four() }), Err(MemberRefusal::Sealed));
    }
}

#[test]
fn a_new_member_needs_a_unique_name_and_certificate_and_a_unique_valid_address() {
    let now = four();
    let order = |change: fn(&mut Member)| {
        let mut other = member(5);
        change(&mut other);
        let Member { name, address, fingerprint, kind } = other;
        MemberRequest::Add { replica: name, address, fingerprint, kind }
    };
    let shared = |order| match plan(&order, &four()) {
        Err(MemberRefusal::Shared { other, what, .. }) => (other.get(), what),
        other => panic!("{other:?}"),
    };
    assert_eq!(shared(order(|member| member.address = "host:7002".to_owned())), (2, "address".to_owned()));
    assert_eq!(shared(order(|member| member.fingerprint = [4; 32])), (4, "certificate".to_owned()));
    let moved = order(|member| member.name = name(4));
    assert_matches!(plan(&moved, &now), Err(MemberRefusal::Exists { .. }), "the name, at another address");
    for address in ["host", ":1", "host:0", "host:70000"] {
        let Member { name, fingerprint, kind, .. } = member(5);
        let order = MemberRequest::Add { replica: name, address: address.to_owned(), fingerprint, kind };
        assert_matches!(plan(&order, &now), Err(MemberRefusal::Address { .. }), "{address}");
    }
}

#[test]
fn a_membership_change_is_refused_for_an_unknown_replica_or_one_in_the_wrong_role() {
    let now = four();
    for order in [promote(9), demote(9), remove(9), replace(9, 4), replace(3, 9), renew(9)] {
        let members = [1, 2, 3, 4].map(name).to_vec();
        assert_eq!(plan(&order, &now), Err(MemberRefusal::Unknown { replica: name(9), members }));
    }
    assert_eq!(plan(&replace(3, 2), &now), Err(MemberRefusal::Voter { replica: name(2) }));
    assert_eq!(plan(&replace(4, 2), &now), Err(MemberRefusal::Learner { replica: name(4) }));
    assert_eq!(plan(&replace(4, 4), &now), Err(MemberRefusal::Itself { replica: name(4) }));
}

#[test]
fn repeating_a_membership_request_is_a_no_op_or_completes_the_unfinished_change() {
    let mut now = four();
    now.retired = BTreeMap::from([(name(9), RaftId::new(9)), (name(3), RaftId::new(2))]);
    assert_eq!(plan(&add(4), &now), Ok(MembershipPlan::Already(RaftId::new(40))));
    assert_eq!(plan(&promote(2), &now), Ok(MembershipPlan::Already(RaftId::new(2))));
    assert_eq!(plan(&demote(4), &now), Ok(MembershipPlan::Already(RaftId::new(40))));
    assert_eq!(plan(&remove(9), &now), Ok(MembershipPlan::Already(RaftId::new(9))));
    assert_eq!(plan(&replace(9, 3), &now), Ok(MembershipPlan::Already(RaftId::new(3))));
    // These requests do not count as already done. Replica 9 is gone but its replacement has no vote yet, and replica 3 rejoined
    // after an earlier removal.
    assert_matches!(plan(&replace(9, 4), &now), Err(MemberRefusal::Unknown { .. }));
    assert_eq!(plan(&remove(3), &now), Ok(voters(&[], &[3])));
    // A replica with a new learner id and an old voting id counts as neither promoted nor demoted yet.
    now.members.insert(RaftId::new(50), member(3));
    now.health.insert(RaftId::new(50), WELL);
    assert_eq!(plan(&promote(3), &now), Ok(voters(&[50], &[3])));
    assert_matches!(plan(&demote(3), &now), Ok(MembershipPlan::Voters { .. }));
    // A leader died during a joint change and left the outgoing member as a learner. Repeating the request removes that learner.
    now.configurations = vec![raft_ids([1, 2, 50])];
    assert_eq!(plan(&promote(3), &now), Ok(MembershipPlan::Dropped(raft_ids([3]))));
    now.configurations = vec![raft_ids([1, 2, 40])];
    now.members.remove(&RaftId::new(50));
    assert_eq!(plan(&replace(3, 4), &now), Ok(MembershipPlan::Dropped(raft_ids([3]))));
    assert_eq!(plan(&remove(3), &now), Ok(MembershipPlan::Dropped(raft_ids([3]))));
    // Even a request that is already done is refused while another change is in progress.
    assert_eq!(plan(&remove(9), &MembershipContext { committed: false, ..now }), Err(MemberRefusal::UnderWay));
}

#[test]
fn a_learner_that_lags_or_is_silent_is_not_promoted() {
    let with = |health| {
        let mut now = four();
        now.health.insert(RaftId::new(40), health);
        now
    };
    let behind = |behind| ReplicationHealth { behind, silent_ms: Some(10) };
    assert!(plan(&promote(4), &with(behind(Some(MAX_LAG_ENTRIES)))).is_ok());
    for (health, shown) in [(behind(Some(MAX_LAG_ENTRIES + 1)), Some(MAX_LAG_ENTRIES + 1)), (behind(None), None), (GONE, None)] {
        for order in [promote(4), replace(3, 4)] {
            let refusal = plan(&order, &with(health));
            assert_eq!(refusal, Err(MemberRefusal::Lags { replica: name(4), behind: shown, limit: MAX_LAG_ENTRIES }));
        }
    }
}

#[test]
fn a_dead_voter_can_be_removed_but_a_live_voter_needed_for_quorum_cannot() {
    let mut now = four();
    now.health.insert(RaftId::new(2), GONE);
    let refused = |order| matches!(plan(&order, &now), Err(MemberRefusal::QuorumLost { needed: 2, .. }));
    assert!(refused(remove(3)), "1 and the dead 2 would be left");
    assert!(refused(demote(3)));
    assert!(plan(&remove(2), &now).is_ok(), "1 and 3 are left, both well");
    assert!(plan(&replace(2, 4), &now).is_ok());
    assert!(plan(&replace(3, 4), &now).is_ok(), "1, the dead 2 and 4: two of three are there");
    now.health.insert(RaftId::new(3), GONE);
    assert_matches!(plan(&replace(2, 4), &now), Err(MemberRefusal::QuorumLost { .. }), "the old voters cannot commit it");
}

#[test]
fn a_membership_change_counts_halted_recovering_and_silent_voters_as_unavailable() {
    let halted = MemberProbeStatus::Halted { reason: "wiped".to_owned(), has_id: false };
    for third in [Some(halted), Some(MemberProbeStatus::Recovers), None] {
        let mut now = four();
        now.answers = [2, 40].map(|id| (RaftId::new(id), MemberProbeStatus::Serves)).into();
        now.answers.extend(third.map(|answer| (RaftId::new(3), answer)));
        now.mark_unresponsive_absent();
        for order in [demote(2), remove(2)] {
            assert_matches!(plan(&order, &now), Err(MemberRefusal::QuorumLost { needed: 2, .. }), "1 and 3 would be left");
        }
        assert!(plan(&remove(3), &now).is_ok());
        assert!(plan(&replace(3, 4), &now).is_ok());
    }
}

#[test]
fn the_leader_and_the_last_voter_cannot_be_demoted_or_removed() {
    let now = four();
    for order in [demote(1), remove(1), replace(1, 4), renew(1)] {
        assert_eq!(plan(&order, &now), Err(MemberRefusal::Leads { replica: name(1) }));
    }
    let alone = MembershipContext { configurations: vec![raft_ids([1])], ..four() };
    for order in [demote(1), remove(1)] {
        assert_eq!(plan(&order, &alone), Err(MemberRefusal::LastVoter { replica: name(1) }));
    }
}

#[test]
fn a_membership_change_that_makes_witnesses_a_majority_of_voters_is_refused() {
    let mut now = four();
    let witness =
        |now: &mut MembershipContext, id: u64| now.members.get_mut(&RaftId::new(id)).unwrap().kind = MemberKind::Witness;
    witness(&mut now, 3);
    assert!(plan(&promote(4), &now).is_ok());
    witness(&mut now, 40);
    assert!(plan(&promote(4), &now).is_ok(), "2 of 4: every three of them hold a full one");
    assert_eq!(plan(&replace(2, 4), &now), Err(MemberRefusal::Witnesses { witnesses: 2, voters: 3 }));
}

#[test]
fn a_lost_voter_gets_a_new_raft_id_as_a_learner_and_drops_the_old_id_on_promotion() {
    let mut now = four();
    assert_eq!(plan(&renew(3), &now), Err(MemberRefusal::Recent { replica: name(3), raft_id: RaftId::new(3) }));
    now.health.insert(RaftId::new(3), GONE);
    assert_eq!(plan(&renew(3), &now), Ok(MembershipPlan::Learner { member: member(3), dropped: BTreeSet::new() }));
    now.members.insert(RaftId::new(50), member(3));
    now.untaken.insert(RaftId::new(50));
    assert_eq!(plan(&renew(3), &now), Err(MemberRefusal::Renewed { replica: name(3), raft_id: RaftId::new(50) }));
    now.untaken.clear();
    // If the new store is lost too, its Raft id is replaced by yet another id.
    assert_eq!(plan(&renew(3), &now), Ok(MembershipPlan::Learner { member: member(3), dropped: raft_ids([50]) }));
    now.health.insert(RaftId::new(50), WELL);
    now.answers.insert(RaftId::new(50), MemberProbeStatus::Serves);
    assert_eq!(
        plan(&renew(3), &now),
        Err(MemberRefusal::Renewed { replica: name(3), raft_id: RaftId::new(50) }),
        "it has come back"
    );
    now.answers.clear();
    assert_eq!(plan(&promote(3), &now), Ok(voters(&[50], &[3])));
    assert_eq!(
        plan(&remove(3), &now),
        Ok(MembershipPlan::Voters { added: [].into(), removed: raft_ids([3]), dropped: raft_ids([50]), keep: false })
    );
    // When a learner is renewed, its old Raft id has no vote and is removed immediately.
    now.health.insert(RaftId::new(40), GONE);
    assert_eq!(plan(&renew(4), &now), Ok(MembershipPlan::Learner { member: member(4), dropped: raft_ids([40]) }));
}

#[test]
fn a_running_replica_gets_a_new_raft_id_only_if_its_store_is_empty() {
    let mut now = four();
    now.health.insert(RaftId::new(3), GONE);
    let halted = |has_id: bool| MemberProbeStatus::Halted { reason: "rolled back".to_owned(), has_id };
    let in_doubt = MemberRefusal::InDoubt { replica: name(3), reason: "rolled back".to_owned() };
    let refusals = [
        (MemberProbeStatus::Serves, MemberRefusal::Alive { replica: name(3), raft_id: RaftId::new(3) }),
        (MemberProbeStatus::Recovers, MemberRefusal::Recovering { replica: name(3), raft_id: RaftId::new(3) }),
        (halted(true), in_doubt.clone()),
    ];
    for (answering, refusal) in refusals {
        now.answers.insert(RaftId::new(3), answering);
        assert_eq!(plan(&renew(3), &now), Err(refusal));
    }
    now.answers.insert(RaftId::new(3), halted(false));
    assert_eq!(
        plan(&renew(3), &now),
        Ok(MembershipPlan::Learner { member: member(3), dropped: BTreeSet::new() }),
        "an emptied store"
    );
    // The replica was renewed while it was down, and is later started on its old store. That store would never take the new Raft
    // id.
    now.members.insert(RaftId::new(50), member(3));
    now.untaken.insert(RaftId::new(50));
    let lags = MemberRefusal::Lags { replica: name(3), behind: None, limit: MAX_LAG_ENTRIES };
    assert_eq!(plan(&promote(3), &now), Err(lags), "the emptied store takes it soon");
    now.answers.insert(RaftId::new(3), halted(true));
    assert_eq!(plan(&promote(3), &now), Err(in_doubt));
    now.health.insert(RaftId::new(50), WELL);
    assert_eq!(plan(&promote(3), &now), Ok(voters(&[50], &[3])), "the new store is there");
}

#[test]
fn a_membership_plan_warns_of_an_even_voter_count_and_of_no_fault_tolerance() {
    let now = four();
    let plan_of = |order| plan(&order, &now).unwrap();
    assert_eq!(plan_of(promote(4)).warnings(&now).len(), 1);
    assert_eq!(plan_of(remove(3)).warnings(&now).len(), 2);
    assert!(plan_of(replace(3, 4)).warnings(&now).is_empty());
}

prop_compose! {
    fn situations()(
        count in 1usize..8,
        voting in prop::collection::vec(any::<bool>(), 8),
        kinds in prop::collection::vec(any::<bool>(), 8),
        behind in prop::collection::vec(prop::option::of(0u64..130), 8),
        silent in prop::collection::vec(prop::option::of(0u64..6_000), 8),
        leader in 0usize..8,
    ) -> MembershipContext {
        let leader = u64::try_from(leader % count).unwrap() + 1;
        let ids = 1..=u64::try_from(count).unwrap();
        let at = |id: u64| usize::try_from(id - 1).unwrap();
        let mut members: BTreeMap<RaftId, Member> = ids.clone().map(|id| (RaftId::new(id), member(id))).collect();
        for (id, member) in &mut members {
            if kinds[at(id.get())] && *id != RaftId::new(leader) {
                member.kind = MemberKind::Witness;
            }
        }
        let voters = ids.clone().filter(|id| voting[at(*id)] || *id == leader).map(RaftId::new).collect();
        let health = ids.map(|id| (RaftId::new(id), ReplicationHealth { behind: behind[at(id)], silent_ms: silent[at(id)] })).collect();
        let (untaken, retired, answers) = (BTreeSet::new(), BTreeMap::new(), BTreeMap::new());
        MembershipContext { open: true, configurations: vec![voters], members, committed: true, leader: RaftId::new(leader), health, untaken, retired, answers, occupants: BTreeMap::new() }
    }
}

proptest! {
    /// Checks that, for any request and cluster, a planned change leaves a majority of the voters available. The voters must
    /// still include the leader and a full replica.
    #[test]
    fn no_planned_membership_change_loses_the_quorum(now in situations(), which in 0u8..5, one in 1u64..9, other in 1u64..9) {
        let order = match which {
            0 => add(one),
            1 => promote(one),
            2 => demote(one),
            3 => remove(one),
            _ => replace(one, other),
        };
        let Ok(plan) = plan(&order, &now) else { return Ok(()) };
        let MembershipPlan::Voters { added, .. } = &plan else { return Ok(()) };
        for voters in [now.voters(), now.voters_after(&plan)] {
            let present = voters.iter().filter(|id| now.is_present(**id)).count();
            prop_assert!(present * 2 > voters.len(), "{present} of {}", voters.len());
            prop_assert!(voters.contains(&now.leader));
        }
        let after = now.voters_after(&plan);
        let witnesses = after.iter().filter(|id| now.kind(**id) == MemberKind::Witness).count();
        prop_assert!(witnesses * 2 <= after.len());
        for id in added {
            prop_assert!(now.health[id].behind.is_some_and(|behind| behind <= MAX_LAG_ENTRIES));
        }
    }
}

#[test]
fn an_address_change_requires_the_members_only_process_to_answer_at_the_new_address() {
    let moved = |address: &str, occupants: &[(&str, u64)]| {
        let occupants = occupants.iter().map(|(address, boot)| ((*address).to_owned(), *boot)).collect();
        let order = MemberRequest::Move { replica: name(4), address: address.to_owned() };
        plan(&order, &MembershipContext { occupants, ..four() })
    };
    let there = Ok(MembershipPlan::Moved([(RaftId::new(40), Member { address: "new:1".to_owned(), ..member(4) })].into()));
    assert_eq!(moved("new:1", &[("new:1", 7)]), there);
    assert_eq!(moved("new:1", &[("new:1", 7), ("host:7004", 7)]), there, "one host under two names");
    assert_matches!(moved("new:1", &[("new:1", 7), ("host:7004", 8)]), Err(MemberRefusal::RunsTwice { .. }));
    assert_matches!(moved("new:1", &[("host:7004", 8)]), Err(MemberRefusal::NotThere { .. }));
    assert_matches!(moved("host:7002", &[]), Err(MemberRefusal::Shared { .. }));
    let mut one_down = MembershipContext { occupants: [("new:1".to_owned(), 7)].into(), ..four() };
    one_down.health.insert(RaftId::new(3), GONE);
    let order = MemberRequest::Move { replica: name(4), address: "new:1".to_owned() };
    assert_matches!(plan(&order, &one_down), Err(MemberRefusal::Lags { .. }), "it would miss the move");
    assert_matches!(moved("new", &[]), Err(MemberRefusal::Address { .. }));
    assert_eq!(moved("host:7004", &[]), Ok(MembershipPlan::Already(RaftId::new(40))));
}
