//! Tests of a cluster with two rollups, and of batches of attesters (safety rules R13 and R31).

use std::assert_matches;

use ollin_guard::{CommandRejection, DutyKind};

use super::cluster::{durable, until};
use super::drop_in::{back_up, created, deadline, is_closed, roles, roll_back};
use super::upgrade::upgrade;
use super::*;
use crate::log::signature::tests::{ATTESTER, signed};
use crate::state::all_rollups::tests::{FASTER, SECOND_ROLLUP};
use crate::state::drop_in::tests::{duty, hold, root, word};
use crate::state::proposal_stop::tests::foreign;
use crate::state::rollup::tests::PARAMETERS;
use crate::{
    DrainRefusal, Grant, HoldRefusal, HoldRequest, LogError, OfflineLog, OperatorConfirmation, RecoveredCluster, RollupRefusal,
    RulesVersion, recover_from_survivor,
};

const FIRST_ROLLUP: Address = Address::ZERO;

async fn add_second_rollup(cluster: &Cluster) {
    while upgrade(cluster).await.unwrap().version < RulesVersion::ROLLUPS {}
    let leader = cluster.leader().await;
    leader.record_rollup_parameters(PARAMETERS, deadline()).await.unwrap();
    leader.add_rollup(SECOND_ROLLUP, FASTER, Slot::new(FLOOR), deadline()).await.unwrap();
    for log in cluster.logs() {
        until(|| log.rollups().len() == 2).await;
        durable(&log).await;
    }
}

async fn on_rollup(log: &SigningLog, rollup: Address) -> DropIn {
    until(|| log.on_rollup(rollup).is_some()).await;
    log.drop_in().on_rollup(rollup).unwrap()
}

async fn ask(log: SigningLog, rollup: Address, hold: HoldRequest) -> Result<Grant, HoldError> {
    on_rollup(&log, rollup).await.hold(hold, deadline()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn two_rollups_sign_the_same_slot_numbers_through_kills_and_a_release() {
    let mut cluster = created().await;
    add_second_rollup(&cluster).await;
    for slot in 20..22 {
        let [leader, follower, _] = roles(&cluster).await;
        let hashes = [(FIRST_ROLLUP, slot), (SECOND_ROLLUP, slot + 100)];
        for (rollup, hash) in hashes {
            let grant = ask(cluster.log(follower.get()), rollup, hold(slot.into(), hash, "a")).await.unwrap();
            assert_eq!((grant.rollup(), *grant.root()), (rollup, root(hash)));
        }
        cluster.kill(leader).await;
        let restarted = cluster.start(leader).await.unwrap();
        restarted.set_slot_horizon(Slot::new(1000));
        for (rollup, hash) in hashes {
            let (log, duty, signature) = (on_rollup(&restarted, rollup).await, duty(slot.into()), signed(&root(hash), 0));
            let second = log.hold(hold(slot.into(), 0, "b"), deadline()).await;
            assert_matches!(second, Err(LogError::Refused(HoldRefusal::OtherRoot)));
            assert_eq!(log.accept(duty, signature).unwrap().record(deadline()).await.unwrap(), signature);
            assert_eq!(log.records_of(duty.slot, DutyKind::Attestation, 9), [(duty, log.record(&duty).unwrap())]);
        }
    }
    cluster.leader().await.release_attester(ATTESTER, Slot::new(30), deadline()).await.unwrap();
    for (rollup, last_slot) in [(FIRST_ROLLUP, 30), (SECOND_ROLLUP, 90)] {
        ask(cluster.log(1), rollup, hold(last_slot, 1, "a")).await.unwrap();
        let refused = ask(cluster.log(1), rollup, hold(last_slot + 1, 2, "a")).await.unwrap_err();
        assert!(refused.to_string().contains("was released"), "{refused}");
    }
    let leader = cluster.leader().await.replica();
    let exported = cluster.log(leader.get()).on_rollup(SECOND_ROLLUP).unwrap().export(None).unwrap();
    assert_eq!((exported.rollup(), exported.stop_line(), exported.duties().len()), (SECOND_ROLLUP, Slot::new(90), 3));
    cluster.stop(leader).await;
    let offline = OfflineLog::read(&cluster.config(leader.get()).data_directory).unwrap();
    assert_eq!(offline.export_rollup(SECOND_ROLLUP, None).unwrap().unwrap().duties(), exported.duties());
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_restore_and_a_recovery_close_the_forgotten_duties_of_a_later_rollup() {
    for is_quorum_lost in [false, true] {
        let mut cluster = created().await;
        add_second_rollup(&cluster).await;
        let replicas = cluster.ids();
        back_up(&mut cluster, &replicas).await;
        cluster.logs().iter().for_each(|log| log.set_slot_horizon(Slot::new(1000)));
        let early = ask(cluster.log(3), SECOND_ROLLUP, hold(3004, 1, "a")).await;
        assert_matches!(early, Err(LogError::Refused(HoldRefusal::TooEarly { .. })));
        ask(cluster.log(3), SECOND_ROLLUP, hold(3003, 1, "a")).await.unwrap();
        if is_quorum_lost {
            recover_third_replica_from_backup(&mut cluster).await;
        } else {
            roll_back(&mut cluster, &replicas).await;
        }
        cluster.logs().iter().for_each(|log| log.set_slot_horizon(Slot::new(1000)));
        let again = ask(cluster.log(3), SECOND_ROLLUP, hold(3003, 2, "b")).await;
        assert!(is_closed(&again), "a forgotten duty is bound again: {again:?}");
        cluster.logs().iter().for_each(|log| log.set_slot_horizon(Slot::new(1002)));
        ask(cluster.log(3), SECOND_ROLLUP, hold(3007, 3, "c")).await.unwrap();
        cluster.kill_all().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_recovery_names_a_stopped_key_and_its_closing_leaves_the_stop() {
    let mut cluster = created().await;
    while !upgrade(&cluster).await.unwrap().already {}
    cluster.log(3).stop_proposals(foreign(FIRST_ROLLUP, 20), deadline()).await.unwrap();
    let replicas = cluster.ids();
    back_up(&mut cluster, &replicas).await;
    let recovered = recover_third_replica_from_backup(&mut cluster).await;
    assert!(recovered.signing_elsewhere.contains_key(&ATTESTER));
    cluster.log(3).set_slot_horizon(Slot::new(1000));
    until(|| cluster.log(3).view().closed > Some(Slot::new(20))).await;
    assert_eq!(cluster.log(3).unsettled_stops(), [foreign(FIRST_ROLLUP, 20)]);
    cluster.kill_all().await;
}

async fn recover_third_replica_from_backup(cluster: &mut Cluster) -> RecoveredCluster {
    for replica in cluster.ids() {
        cluster.kill(replica).await;
    }
    let survivor = ReplicaId::new(3);
    cluster.restore(survivor);
    cluster.forget_anchor(survivor);
    let confirmed = OperatorConfirmation { lost: [1, 2].map(ReplicaId::new).into(), audit_ahead: false };
    let recovered = recover_from_survivor(&cluster.config(3), &confirmed, None).await.unwrap();
    cluster.start(survivor).await.unwrap();
    recovered
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_batch_of_attesters_takes_one_entry() {
    let (cluster, slot) = (created().await, Slot::new(9));
    add_second_rollup(&cluster).await;
    let (leader, batch) = (cluster.leader().await, (1..=70).map(Address::with_last_byte).collect::<BTreeSet<_>>());
    let (with, stranger) = (|other| &batch | &BTreeSet::from([other]), Address::repeat_byte(0xff));
    let before = *leader.applied().borrow();
    assert_eq!(leader.add_attesters(&with(ATTESTER), Usage::DropIn, slot, deadline()).await.unwrap(), batch);
    assert_eq!(*leader.applied().borrow() - before, 1);
    let unbound = leader.release_attesters(&with(stranger), slot, deadline()).await;
    assert_matches!(unbound, Err(LogError::Refused(CommandRejection::Unbound { .. })));
    assert_eq!(leader.release_attesters(&batch, slot, deadline()).await.unwrap(), batch);
    assert!(leader.release_attesters(&batch, Slot::new(10), deadline()).await.unwrap().is_empty());
    let revived = leader.add_attesters(&with(Address::ZERO), Usage::DropIn, slot, deadline()).await.unwrap_err();
    assert!(revived.to_string().contains("irrevocably") && leader.attester(&Address::ZERO).is_none(), "{revived}");
    drop(leader);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_rollup_or_a_drain_is_refused_before_the_upgrade() {
    let cluster = created().await;
    let leader = cluster.leader().await;
    let added = leader.add_rollup(SECOND_ROLLUP, FASTER, Slot::new(FLOOR), deadline()).await;
    assert_matches!(added, Err(LogError::Refused(RollupRefusal::Rules { .. })));
    let drained = leader.drop_in().drain_node(word("node"), true, deadline()).await;
    assert_matches!(drained, Err(LogError::Refused(DrainRefusal::Rules { .. })));
    drop(leader);
    add_second_rollup(&cluster).await;
    cluster.leader().await.drop_in().drain_node(word("node"), true, deadline()).await.unwrap();
    until(|| cluster.logs().iter().all(|log| log.drop_in().is_drained(&word("node")))).await;
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_leader_reports_an_unknown_attester_of_a_relayed_claim_but_no_released_attester() {
    let (cluster, stranger) = (created().await, Address::repeat_byte(0xff));
    cluster.leader().await.release_attester(ATTESTER, Slot::new(9), deadline()).await.unwrap();
    add_second_rollup(&cluster).await;
    let [leader, follower, _] = roles(&cluster).await;
    for attester in [ATTESTER, stranger] {
        let claim = HoldRequest { duty: Duty { attester, ..duty(50) }, ..hold(50, 1, "a") }.with_login(word("login"));
        ask(cluster.log(follower.get()), SECOND_ROLLUP, claim).await.unwrap_err();
    }
    let reports = tokio::time::timeout(SECOND * 30, cluster.log(leader.get()).take_unknown_attesters()).await.unwrap();
    assert_eq!(
        reports,
        [UnknownAttester { rollup: SECOND_ROLLUP, attester: stranger, login: Some(word("login")), slot: Slot::new(50) }]
    );
    cluster.kill_all().await;
}
