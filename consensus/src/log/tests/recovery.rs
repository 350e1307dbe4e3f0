//! Tests of restarts of one replica or all replicas, with intact or rolled-back disks (safety rules R6, R7, R8).

use std::assert_matches;
use std::collections::BTreeMap;

use ollin_link::Lane;
use openraft::ChangeMembers;

use super::cluster::{Cluster, attestation, claim_one, duty_of, until};
use super::intruder::intruder;
use super::*;
use crate::log_error::MemberError;
use crate::membership::rule::MemberProbeStatus;
use crate::membership::{MemberRefusal, MemberRequest};
use crate::primitives::incarnation::RaftId;
use crate::raft::VoteRecord;
use crate::recovery::{DurableState, RecoveryStatus, StartRefusal};
use crate::transport::{AppendRequestBody, FrameRefusal, FrameRequest, FrameResponse, TransportCallError, VoteRequestBody};

const NEXT: u64 = 1001;

/// Returns two conflicting payloads for the same duty, to be claimed before and after a loss of data.
fn two_payloads() -> (DutyPayload, DutyPayload) {
    (attestation(10, 1), attestation(10, 2))
}

/// Returns the Raft pre-vote, vote and append requests that `replica` would send in `term`. They claim a very long log, so that
/// no receiver refuses them as outdated.
fn frames_of_raft(term: u64, replica: u64) -> [FrameRequest; 3] {
    let vote = VoteRecord { term, voted_for: RaftId::new(replica), committed: false };
    let asked = || VoteRequestBody { vote, last: Some((term - 1, 1 << 40)), transfer: true };
    let leads = VoteRecord { committed: true, ..vote };
    let append =
        AppendRequestBody { vote: leads, prev: None, prev_chain: None, entries: Vec::new(), commit: None, follows: false };
    [FrameRequest::PreVote(asked()), FrameRequest::Vote(asked()), FrameRequest::Append(append)]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_restarted_with_its_anchor_file_recovers_without_the_other_replicas() {
    let mut cluster = Cluster::created().await;
    claim_one(&cluster.leader().await, &attestation(10, 1)).await.unwrap();
    for replica in cluster.ids() {
        cluster.kill(replica).await;
    }
    // Start only one replica. It must recover from its anchor, because no other replica could answer a roll call.
    let first = cluster.start(ReplicaId::new(1)).await.unwrap();
    assert_eq!(*first.recovery_status().borrow(), RecoveryStatus::Whole);
    drop(first);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_without_its_anchor_file_waits_for_both_peers_and_closes_no_slots() {
    let mut cluster = Cluster::created().await;
    let ours = attestation(10, 1);
    claim_one(&cluster.leader().await, &ours).await.unwrap();
    let (victim, other) = (ReplicaId::new(1), ReplicaId::new(2));
    cluster.kill(victim).await;
    cluster.kill(other).await;
    cluster.forget_anchor(victim);
    let restarted = cluster.start(victim).await.unwrap();
    assert_eq!(*restarted.recovery_status().borrow(), RecoveryStatus::Recovering, "it does not know what it has forgotten");
    until(|| restarted.view().waits_for == [other]).await;
    assert!(!restarted.leadership().condition().can_grant, "a replica that recovers is not fit to lead");
    // A recovering replica refuses all Raft requests from other replicas.
    for request in frames_of_raft(1 << 40, 3) {
        let error = super::intruder::refused(&cluster.log(3).inner.client, 1, request).await;
        assert_matches!(error, TransportCallError::Refused { refused: FrameRefusal::NotServing { .. }, .. });
    }
    // The other replicas also refuse Raft requests from a recovering replica.
    for request in frames_of_raft(1 << 40, 1) {
        let error = super::intruder::refused(&restarted.inner.client, 3, request).await;
        assert_matches!(error, TransportCallError::Refused { refused: FrameRefusal::Request { .. }, .. });
    }
    assert_matches!(restarted.proceed_without(ReplicaId::new(3)), Err(ProceedError::NotMissing { .. }));
    // There is no leader, because only one other replica is running. Call the probe that a leader would use for a `Renew` request
    // directly.
    let asked = cluster.log(3).probe_members(&MemberRequest::Renew { replica: victim }).await;
    assert_eq!(asked, [(RaftId::new(1), MemberProbeStatus::Recovers)].into());
    cluster.start(other).await.unwrap();
    restarted.recovery_status().wait_for(|memory| *memory == RecoveryStatus::Whole).await.unwrap();
    assert!(restarted.leadership().condition().can_grant);
    claim_one(&cluster.leader().await, &ours).await.unwrap();
    until(|| restarted.bound(&duty_of(&ours)).is_some()).await;
    assert_eq!(restarted.view().closed, None);
    drop(restarted);
    cluster.kill_all().await;
}

/// Checks that a roll call response includes the newest membership in the log, even if it is not applied. With an older
/// membership, the recovering replica could skip a voter that holds the entries that it lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_roll_call_response_includes_a_membership_that_is_logged_but_not_applied() {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let others: Vec<ReplicaId> = cluster.ids().into_iter().filter(|id| *id != leader.replica()).collect();
    for other in &others {
        cluster.kill(*other).await;
    }
    let (members, id) = (leader.inner.shared.members(), leader.inner.shared.me.cluster);
    let new = BTreeMap::from([(RaftId::new(9), members[&RaftId::new(1)].clone())]);
    let added = leader.inner.raft.change_membership(ChangeMembers::AddNodes(new), true);
    assert!(tokio::time::timeout(SECOND, added).await.is_err(), "nobody else stores it");

    let caller = others[0].get();
    let (client, _) = intruder(id, caller, cluster.config(caller).cluster_directory, members);
    let answer =
        client.call(RaftId::new(leader.replica().get()), Lane::Heartbeat, FrameRequest::RollCall, SECOND * 5).await.unwrap();
    let FrameResponse::RollCall(seen) = answer else { panic!("{answer:?}") };
    assert!(seen.membership.membership.members.contains_key(&RaftId::new(9)), "Raft counts by it already");
    drop(leader);
    cluster.kill_all().await;
}

/// Checks that a recovering replica cannot vote in a term reported by the roll call. Its previous process may already have voted
/// in that term (safety rule R6).
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn recovery_raises_the_term_durably_by_voting_for_an_unused_raft_id() {
    let mut cluster = Cluster::created().await;
    let alone = cluster.log(1);
    for other in [2, 3] {
        cluster.kill(ReplicaId::new(other)).await;
    }
    let heard = alone.view().term.get() + 50;
    let inner = &alone.inner;
    let recovery = inner.shared.recovery.clone();
    // Retry, because Raft refuses to vote for anybody else until the dead leader's lease expires.
    let deadline = Instant::now() + SECOND * 30;
    while let Err(reason) = recovery.raise_vote(&inner.raft, heard).await {
        assert!(Instant::now() < deadline, "{reason}");
    }
    let vote = recovery.durable_state().vote;
    let nobodys = vote.is_some_and(|vote| vote.term >= heard && vote.voted_for == RaftId::new(0) && !vote.committed);
    assert!(nobodys, "it may have voted in term {heard}, and holds {vote:?}");
    drop(alone);
    cluster.kill_all().await;
}

/// Sets up three replicas, of which the first has restarted and lacks an entry that the second has. The second has campaigning
/// disabled, and the third is down. Returns the cluster, the first two replicas, and the second replica's durable vote and log
/// position.
async fn one_behind_another() -> (Cluster, SigningLog, SigningLog, DurableState) {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let mut others = cluster.ids().into_iter().filter(|id| *id != leader.replica());
    let (victim, alive) = (others.next().unwrap(), others.next().unwrap());
    cluster.kill(victim).await;
    cluster.forget_anchor(victim);
    let ours = attestation(10, 1);
    claim_one(&leader, &ours).await.unwrap();
    until(|| cluster.log(alive.get()).bound(&duty_of(&ours)).is_some()).await;
    let heard = cluster.log(alive.get()).inner.shared.recovery.durable_state();
    // Leave the cluster without a leader, so that the lagging replica cannot receive its missing entry. The remaining replica is
    // restarted with campaigning disabled.
    let gone = leader.replica();
    drop(leader);
    for replica in [gone, alive] {
        cluster.kill(replica).await;
    }
    let alive = cluster.start(alive).await.unwrap();
    alive.leadership().set_campaigns(false);
    let restarted = cluster.start(victim).await.unwrap();
    until(|| restarted.view().waits_for == [gone]).await;
    restarted.proceed_without(gone).unwrap();
    restarted.recovery_status().wait_for(|memory| *memory == RecoveryStatus::Doubtful).await.unwrap();
    (cluster, restarted, alive, heard)
}

/// Checks that a recovered replica does not campaign until its log has caught up with the logs reported in the roll call (safety
/// rule R6).
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_recovered_replica_campaigns_only_after_its_log_has_caught_up() {
    let (cluster, restarted, alive, heard) = one_behind_another().await;
    let recovery = restarted.inner.shared.recovery.clone();
    let campaigns = tokio::time::timeout(SECOND, until(|| recovery.may_campaign())).await;
    assert!(campaigns.is_err(), "it campaigns with a shorter log: {} of {heard}", recovery.durable_state());
    alive.leadership().set_campaigns(true);
    until(|| recovery.may_campaign()).await;
    assert!(recovery.durable_state().place() >= heard.place());
    drop((restarted, alive));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_operator_can_let_a_recovering_replica_proceed_without_a_lost_voter() {
    let (mut cluster, restarted, alive, _) = one_behind_another().await;
    let lost = alive.replica();
    drop(alive);
    cluster.kill(lost).await;
    until(|| restarted.view().waits_for == [lost]).await;
    restarted.proceed_without(lost).unwrap();
    until(|| restarted.inner.shared.recovery.may_campaign()).await;
    assert_eq!(
        *restarted.recovery_status().borrow(),
        RecoveryStatus::Doubtful,
        "what they held is lost: the slots that had begun are to be closed"
    );
    assert_matches!(restarted.proceed_without(lost), Err(ProceedError::NotRecovering { .. }));
    drop(restarted);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn after_all_hosts_reboot_begun_slots_are_closed_before_any_claim_is_granted() {
    let mut cluster = Cluster::created().await;
    let (ours, _) = two_payloads();
    claim_one(&cluster.leader().await, &ours).await.unwrap();
    cluster.restart_all_machines().await;
    let leader = cluster.leader().await;
    let refused = claim_one(&leader, &ours).await;
    let closed = Slot::new(NEXT);
    assert_eq!(refused, Err(Refusal::Closed { duty: duty_of(&ours), closed }), "even what is bound");
    assert_eq!(leader.view().closed, Some(closed));
    leader.set_slot_horizon(Slot::new(NEXT + 1));
    let next = attestation(NEXT + 1, 1);
    assert!(cluster::claim_one_unlimited(&leader, &next).await.is_ok());
    for log in cluster.logs() {
        log.recovery_status().wait_for(|memory| *memory == RecoveryStatus::Whole).await.unwrap();
    }
    drop(leader);
    cluster.kill_all().await;
}

/// Waits until a replica is elected. Unlike [`Cluster::leader`], this sets no horizon and does not wait for it to become active.
async fn elected_leader(cluster: &Cluster) -> SigningLog {
    let leads = |log: &SigningLog| log.view().leader == Some(log.replica());
    cluster::eventually("an election", async || cluster.logs().into_iter().find(leads)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_leader_closes_no_slots_until_it_knows_the_current_slot() {
    let mut cluster = Cluster::created().await;
    claim_one(&cluster.leader().await, &attestation(10, 1)).await.unwrap();
    cluster.restart_all_machines().await;
    let leader = elected_leader(&cluster).await;
    assert_eq!(leader.role().borrow().active_term(), None);
    assert_eq!(leader.view().closed, None);
    leader.set_slot_horizon(Slot::new(50));
    until(|| leader.role().borrow().active_term().is_some()).await;
    assert_eq!(leader.view().closed, Some(Slot::new(51)));
    drop(leader);
    cluster.kill_all().await;
}

/// Checks that a closing also covers slots that only another replica knows to have begun. The leader's own view is not enough,
/// because a machine that was paused has an outdated clock and an outdated view of L1.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_leader_also_closes_slots_that_only_other_replicas_know_to_have_begun() {
    let mut cluster = Cluster::created().await;
    claim_one(&cluster.leader().await, &attestation(10, 1)).await.unwrap();
    cluster.restart_all_machines().await;
    let leader = elected_leader(&cluster).await;
    let others = cluster.logs().into_iter().filter(|log| log.replica() != leader.replica());
    others.for_each(|log| log.set_slot_horizon(Slot::new(110)));
    until(|| leader.inner.shared.recovery.demands().begun() == Slot::new(110)).await;
    leader.set_slot_horizon(Slot::new(50));
    let mut role = leader.role();
    let acts = tokio::time::timeout(SECOND, role.wait_for(|role| role.active_term().is_some())).await.is_ok();
    assert!(!acts && leader.view().closed.is_none(), "who is right is not known");
    leader.set_slot_horizon(Slot::new(109));
    until(|| role.borrow().active_term().is_some()).await;
    assert_eq!(leader.view().closed, Some(Slot::new(111)));
    drop(leader);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_rolled_back_store_is_detected_by_the_anchor_file_or_by_the_other_replicas() {
    let mut cluster = Cluster::created().await;
    claim_one(&cluster.leader().await, &attestation(10, 1)).await.unwrap();
    let victim = cluster.ids().into_iter().find(|id| cluster.log(id.get()).view().leader != Some(*id)).unwrap();
    cluster.kill(victim).await;
    cluster.save(victim);
    cluster.start(victim).await.unwrap();
    let later = attestation(11, 1);
    claim_one(&cluster.leader().await, &later).await.unwrap();
    let caught_up = cluster.log(victim.get());
    cluster::durably_bound(&caught_up, &later).await;
    drop(caught_up);
    // Wait until every other replica has learned this replica's log position from its next `Hello` request.
    let own_place = cluster.log(victim.get()).inner.shared.recovery.durable_state().place();
    let others: Vec<SigningLog> = cluster.logs().into_iter().filter(|log| log.replica() != victim).collect();
    let heard = |log: &SigningLog| {
        log.inner.shared.recovery.reported_state(RaftId::new(victim.get())).and_then(|durable_state| durable_state.place())
    };
    until(|| others.iter().all(|log| heard(log) >= own_place)).await;
    cluster.kill(victim).await;
    cluster.restore(victim);
    let refused = cluster.start(victim).await.err().unwrap();
    assert_matches!(refused, OpenError::Start(StartRefusal::RolledBack { .. }));
    // Simulate a restore of the whole machine, which loses the anchor. Only the other replicas can detect the rollback now.
    cluster.forget_anchor(victim);
    let restored = cluster.start(victim).await.unwrap();
    until(|| restored.view().halted.is_some()).await;
    let reason = restored.view().halted.unwrap();
    assert!(reason.contains("rolled back") && reason.contains(&format!("ollin cluster heal {victim}")), "{reason}");
    // The replica cannot take a new Raft id while it runs on the rolled-back store. The request is refused, with instructions on
    // what to do first.
    let renew = MemberRequest::Renew { replica: victim };
    let answer = cluster.leader().await.change_members(renew).await;
    let Err(MemberError::Refused(MemberRefusal::InDoubt { replica, reason: says })) = answer else { panic!("{answer:?}") };
    assert!(replica == victim && says == reason, "{says}");
    drop((restored, others));
    cluster.kill_all().await;
}

/// Checks that a restored backup is refused even if it has all votes and entries. The only sign of the restore is that the store
/// lacks the last process's boot nonce.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_restored_store_that_lacks_the_last_boot_nonce_is_refused() {
    let mut cluster = Cluster::created().await;
    cluster.leader().await;
    let victim = cluster.ids().into_iter().find(|id| cluster.log(id.get()).view().leader != Some(*id)).unwrap();
    cluster.kill(victim).await;
    cluster.save(victim);
    let last = cluster.start(victim).await.unwrap().inner.shared.me.boot;
    let others: Vec<SigningLog> = cluster.logs().into_iter().filter(|log| log.replica() != victim).collect();
    until(|| others.iter().all(|log| log.inner.shared.recovery.has_heard(RaftId::new(victim.get()), last))).await;
    cluster.kill(victim).await;
    cluster.restore(victim);
    let refused = cluster.start(victim).await.err().unwrap();
    assert_matches!(refused, OpenError::Start(StartRefusal::Exchanged { .. }));
    cluster.forget_anchor(victim);
    let restored = cluster.start(victim).await.unwrap();
    until(|| restored.view().halted.is_some()).await;
    let reason = restored.view().halted.unwrap();
    assert!(reason.contains("says replica") && reason.contains(&format!("ollin cluster heal {victim}")), "{reason}");
    drop((restored, others));
    cluster.kill_all().await;
}

/// Checks that a claim is not lost when a disk is rolled back (safety rule R6). Replicas 1 and 3 commit a claim while 2 lags,
/// then 3 goes down and 1 restarts on an older disk. Without the roll call, 1 and 2 would elect a leader and bind the duty to
/// another root.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_duty_lost_in_a_disk_rollback_is_not_granted_again() {
    let mut cluster = Cluster::created().await;
    let (first, lagging, third) = (ReplicaId::new(1), ReplicaId::new(2), ReplicaId::new(3));
    cluster.leader().await;
    cluster.kill(lagging).await;
    cluster.leader().await;
    cluster.kill(first).await;
    cluster.save(first);
    cluster.start(first).await.unwrap();
    let (ours, other) = two_payloads();
    claim_one(&cluster.leader().await, &ours).await.unwrap();
    cluster.kill(third).await;
    cluster.kill(first).await;
    cluster.restore(first);
    cluster.forget_anchor(first);
    let first = cluster.start(first).await.unwrap();
    cluster.start(lagging).await.unwrap();
    until(|| first.view().waits_for == [third]).await;
    let second = cluster.log(2);
    second.inner.raft.trigger().elect(false).await.unwrap();
    let elected = tokio::time::timeout(SECOND, until(|| second.view().leader == Some(lagging))).await;
    assert!(elected.is_err(), "a recovering replica has voted for the lagging one");
    drop(second);

    first.proceed_without(third).unwrap();
    let leader = cluster.leader().await;
    for payload in [&other, &ours] {
        assert_matches!(claim_one(&leader, payload).await, Err(Refusal::Closed { .. }), "it was granted to the other payload");
    }
    assert_eq!(first.proceed_without(third), Err(ProceedError::NotRecovering { replica: first.replica() }));
    drop((first, leader));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_copy_of_a_data_directory_is_refused() {
    let mut cluster = Cluster::created().await;
    cluster.kill(ReplicaId::new(2)).await;
    cluster.save(ReplicaId::new(2));
    let mut config = cluster.config(2);
    config.data_directory = cluster.saved(ReplicaId::new(2));
    let refused = SigningLog::open(config).await.err().expect("the copy is opened");
    let text = refused.to_string();
    assert!(text.contains("was copied or moved") && text.contains("`ollin cluster heal 2`"), "{text}");
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn raft_requests_are_refused_from_a_process_that_is_not_at_the_members_address() {
    let mut cluster = Cluster::created().await;
    let (voter, candidate) = (cluster.log(1), ReplicaId::new(2));
    let (members, id) = (voter.inner.shared.members(), voter.inner.shared.me.cluster);
    let last = voter.view().term.get();
    cluster.kill(candidate).await;
    // The test client has the member's certificate and reports an up-to-date log, but does not listen at the member's address.
    let (client, _) = super::intruder::intruder(id, 2, cluster.config(2).cluster_directory, members);
    for request in frames_of_raft(last + 100, 2) {
        let error = super::intruder::refused(&client, 1, request).await;
        assert_matches!(error, TransportCallError::Refused { refused: FrameRefusal::Unconfirmed { raft_id }, .. } if raft_id.get() == 2);
    }
    let DurableState { vote, .. } = voter.inner.shared.recovery.durable_state();
    assert!(vote.is_some_and(|vote| vote.term < last + 100));
    drop(voter);
    cluster.kill_all().await;
}
