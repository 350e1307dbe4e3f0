//! Tests of claims that official nodes send to any replica (safety rules R3, R7, R26).

use std::assert_matches;

use ollin_guard::DutyKind;
use ollin_protocol::official::Family;
use ollin_protocol::units::BlockIndex;

use super::cluster::{durable, eventually, until};
use super::*;
use crate::log::grant::Grant;
use crate::log::signature::tests::signed;
use crate::log_error::LogError;
use crate::state::command::Command;
use crate::state::drop_in::tests::{binding, duty, execute, hold, root, word};
use crate::state::holder::{DropInRefusal, HoldRefusal, HoldRequest, Holder};

/// Creates a cluster for official nodes of versions 5 and 6. Each set-up command that an operator would run is sent to a
/// different replica.
pub(super) async fn created() -> Cluster {
    let cluster = Cluster::started().await;
    let early = cluster.log(1).create_cluster(binding(), Slot::new(FLOOR)).await;
    assert_matches!(early, Err(CreateError::DropIn(DropInRefusal::Rules { .. })));
    eventually("an upgrade", async || cluster.log(1).upgrade().await.ok()).await;
    eventually("a family", async || cluster.log(2).drop_in().declare_family(Family::V5).await.ok()).await;
    until(|| cluster.log(3).view().family.is_some()).await;
    cluster.log(3).create_cluster(binding(), Slot::new(FLOOR)).await.unwrap();
    for log in cluster.logs() {
        log.set_slot_horizon(Slot::new(1000));
        until(|| log.drop_in().ready().is_ok()).await;
        durable(&log).await;
    }
    cluster
}

/// Returns the leader's id, followed by the ids of the two followers.
pub(super) async fn roles(cluster: &Cluster) -> [ReplicaId; 3] {
    let (leader, mut ids) = (cluster.leader().await.replica(), cluster.ids());
    ids.sort_by_key(|id| *id != leader);
    ids.try_into().unwrap()
}

async fn ask(log: SigningLog, hold: HoldRequest) -> Result<Grant, HoldError> {
    log.drop_in().hold(hold, deadline()).await
}

pub(super) fn deadline() -> Instant {
    Instant::now() + SECOND * 30
}

pub(super) fn is_closed(answer: &Result<Grant, HoldError>) -> bool {
    matches!(answer, Err(LogError::Refused(HoldRefusal::Guard(refusal))) if matches!(**refusal, Refusal::Closed { .. }))
}

/// Stops the replicas, saves copies of their data directories, and starts them again.
pub(super) async fn back_up(cluster: &mut Cluster, replicas: &[ReplicaId]) {
    for replica in replicas {
        cluster.kill(*replica).await;
        cluster.save(*replica);
    }
    for replica in replicas {
        cluster.start(*replica).await.unwrap();
    }
}

/// Simulates a reboot of the replicas' machines, with their data directories restored from the copies that `back_up` made.
pub(super) async fn roll_back(cluster: &mut Cluster, replicas: &[ReplicaId]) {
    for replica in replicas {
        cluster.kill(*replica).await;
        cluster.restore(*replica);
        cluster.forget_anchor(*replica);
    }
    for replica in replicas {
        cluster.start(*replica).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn one_of_several_racing_drop_in_claims_wins_and_a_claim_waits_out_a_failover() {
    let mut cluster = created().await;
    let race = (1..=9).map(|node| ask(cluster.log(u64::from(node % 3) + 1), hold(10, node % 2, &node.to_string())));
    assert_eq!(futures::future::join_all(race).await.iter().flatten().count(), 1);
    let [leader, follower, _] = roles(&cluster).await;
    let early = ask(cluster.log(follower.get()), hold(1002, 7, "a")).await;
    assert_matches!(early, Err(LogError::Refused(HoldRefusal::TooEarly { .. })));
    cluster.kill(leader).await;
    assert_eq!(*ask(cluster.log(follower.get()), hold(1001, 7, "a")).await.unwrap().root(), root(7));
    cluster.kill_all().await;
}

/// Checks that the leader itself lets only one official node build a slot (safety rule R28). The test relays the claims without
/// any check of its own, as a follower of an earlier release would.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_leader_lets_only_one_official_node_build_a_slot() {
    let cluster = created().await;
    let [_, first, second] = roles(&cluster).await.map(|id| cluster.log(id.get()));
    let claim = |kind, hash, node| {
        let holder = Some(Holder { node: word(node), token: word(node), since_ms: 0, login: None });
        HoldRequest { duty: Duty { kind, ..duty(10) }, holder, ..hold(10, hash, node) }
    };
    let block = DutyKind::BlockProposal { index: BlockIndex::new(0) };
    ask(first, claim(block, 1, "a")).await.unwrap();
    let take_over = ask(second.clone(), HoldRequest { replaces: Some(word("a")), ..claim(block, 1, "b") }).await;
    assert_matches!(take_over, Err(LogError::Refused(HoldRefusal::Held)), "a block was taken over");
    let checkpoint = claim(DutyKind::CheckpointProposal, 2, "b");
    let answer = ask(second.clone(), checkpoint.clone()).await;
    assert_matches!(answer, Err(LogError::Refused(HoldRefusal::Held)), "a second builder");
    assert!(second.drop_in().builder_refusal(&checkpoint).is_some() && second.bound(&checkpoint.duty).is_none());
    ask(second, claim(DutyKind::CheckpointProposal, 2, "a")).await.unwrap();
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_follower_refuses_a_drop_in_claim_for_a_slot_closed_in_its_local_state() {
    let cluster = created().await;
    let follower = cluster.log(roles(&cluster).await[1].get());
    ask(follower.clone(), hold(10, 1, "a")).await.unwrap();
    until(|| follower.bound(&duty(10)).is_some()).await;
    execute(&mut follower.inner.state.write(), Command::Guard(GuardCommand::Close { slot: Slot::new(10) }));
    assert!(is_closed(&ask(follower, hold(10, 1, "a")).await), "granted on the leader's word");
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn any_replica_accepts_a_reported_signature_but_only_of_the_bound_root() {
    let cluster = created().await;
    let [_, first, second] = roles(&cluster).await;
    ask(cluster.log(first.get()), hold(10, 1, "a")).await.unwrap();
    let log = cluster.log(second.get()).drop_in();
    log.catch_up(deadline()).await.unwrap();
    assert!(log.accept(duty(10), signed(&root(2), 0)).is_none(), "it does not recover to the attester");
    assert!(!log.is_withdrawn(&duty(10)));
    for nonce in [0, 1] {
        let recorded = log.accept(duty(10), signed(&root(1), nonce)).unwrap().record(deadline()).await;
        assert_eq!(recorded.unwrap(), signed(&root(1), 0));
    }
    drop(log);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn slots_closed_after_a_rollback_cover_a_claim_granted_under_a_faster_clock() {
    let mut cluster = created().await;
    let all = cluster.ids();
    back_up(&mut cluster, &all).await;
    let leader = cluster.leader().await;
    cluster.logs().iter().for_each(|log| log.set_slot_horizon(Slot::new(1001)));
    ask(leader, hold(1002, 1, "a")).await.unwrap();
    roll_back(&mut cluster, &all).await;
    let leader = cluster.leader().await;
    assert_eq!((leader.bound(&duty(1002)), leader.closed()), (None, Some(Slot::new(1002))), "without the lead");
    cluster.logs().iter().for_each(|log| log.set_slot_horizon(Slot::new(1001)));
    assert!(is_closed(&ask(leader, hold(1002, 2, "b")).await));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_deposed_leaders_claim_that_resurfaces_after_a_rollback_is_not_granted() {
    let mut cluster = created().await;
    let [deposed, others @ ..] = roles(&cluster).await;
    let (block_a, block_b) = (hold(1000, 1, "a"), hold(1000, 2, "b"));
    let log = cluster.log(deposed.get());
    let before = last_index(&log);
    others.iter().for_each(|id| cluster.log(id.get()).inner.shared.halt.halt("cut off by the test".to_owned()));
    tokio::select! {
        answer = ask(log.clone(), block_b.clone()) => panic!("without a quorum: {answer:?}"),
        () = until(|| log.inner.shared.recovery.durable_state().place().is_some_and(|(_, index)| index > before)) => {}
    }
    drop(log);
    cluster.kill(deposed).await;
    back_up(&mut cluster, &others).await;
    ask(cluster.leader().await, block_a).await.unwrap();

    roll_back(&mut cluster, &others).await;
    let log = cluster.start(deposed).await.unwrap().drop_in();
    until(|| log.record(&duty(1000)).is_some_and(|record| record.root == root(2))).await;
    // No horizon is set yet, so the leader cannot close slots and the demand to close them stays pending.
    let demanded = log.hold(block_b.clone(), Instant::now() + SECOND / 2).await;
    assert_matches!(demanded, Err(LogError::Unknown { .. }));
    assert!(log.accept(duty(1000), signed(&root(2), 0)).is_none() && log.is_withdrawn(&duty(1000)));
    cluster.leader().await;
    assert!(is_closed(&log.hold(block_b, deadline()).await));
    assert!(log.accept(duty(1000), signed(&root(2), 0)).is_none() && log.is_withdrawn(&duty(1000)));
    drop(log);
    cluster.kill_all().await;
}
