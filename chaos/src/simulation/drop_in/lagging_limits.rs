//! Scripts in which a closing or a floor is computed by a clock that lags, and the clock is corrected later (safety rule R36).

use std::time::Duration;

use alloy_primitives::Address;
use ollin_guard::Usage;

use super::cluster::{L1Condition, SCHEDULE, SigningCluster};
use super::{SEEDS, assert_one_root_and_builder};
use crate::simulation::network::world;

/// Returns a cluster that has signed for ten slots after a snapshot, and has just been restored from it. Every replica's clock and
/// endpoints agree on the time of the snapshot.
fn restored_cluster(seed: u64) -> SigningCluster {
    let mut cluster = SigningCluster::start(seed);
    cluster.run_for(8);
    let snapshot = cluster.snapshot();
    cluster.run_for(10 * SCHEDULE.slot_duration);
    cluster.restore(snapshot);
    cluster.l1 = L1Condition::AsEachClock;
    cluster
}

/// Lets the restored cluster close slots by its old time, and runs `correct`. The nodes then ask for the slot that was being built
/// at the restore, which the cluster has forgotten.
fn assert_no_forgotten_slot_is_signed_again(correct: impl Fn(&mut SigningCluster)) {
    for seed in SEEDS {
        let mut cluster = restored_cluster(seed);
        cluster.choose_claim = |now| {
            let slot = SCHEDULE.slot_at(now).unwrap().saturating_add(1).saturating_sub(world().below(6));
            (Address::ZERO, crate::simulation::payload::ATTESTER, slot)
        };
        cluster.wait_for_leader();
        correct(&mut cluster);
        cluster.run_for(12);
        cluster.repair_clocks();
        (0..3).for_each(|position| cluster.restart(position));
        let last_period = cluster.run_for(20);
        let granted = cluster.finish();
        assert_one_root_and_builder(seed, &granted);
        assert!(granted.iter().any(|one| last_period.contains(&one.at)), "seed {seed}: nothing is granted with right clocks");
    }
}

#[test]
fn a_closing_is_repeated_when_the_clocks_are_corrected() {
    assert_no_forgotten_slot_is_signed_again(SigningCluster::repair_clocks);
}

#[test]
fn a_closing_is_repeated_if_all_processes_restart_with_corrected_clocks() {
    assert_no_forgotten_slot_is_signed_again(|cluster| {
        // A process leaves an anchor only once it has applied the closing. Without one, the restart alone would cause a closing.
        cluster.run_for(1);
        (0..3).for_each(|position| cluster.kill(position));
        cluster.repair_clocks();
        (0..3).for_each(|position| cluster.restart(position));
    });
}

#[test]
fn a_closing_is_repeated_if_its_leader_is_gone_before_the_clocks_are_corrected() {
    assert_no_forgotten_slot_is_signed_again(|cluster| {
        cluster.run_for(2);
        let leader = cluster.wait_for_leader();
        cluster.kill(leader);
        cluster.repair_clocks();
    });
}

#[test]
fn a_replica_that_reboots_with_the_right_time_learns_of_the_closing_from_the_others() {
    assert_no_forgotten_slot_is_signed_again(|cluster| {
        cluster.run_for(1);
        let leader = cluster.wait_for_leader();
        cluster.repair_clock(leader);
        cluster.reboot(leader);
    });
}

#[test]
fn the_slots_that_had_begun_when_a_key_was_added_by_a_lagging_clock_are_closed() {
    for seed in SEEDS {
        let mut cluster = restored_cluster(seed);
        // The closing after the restore is then too old to cause another one.
        cluster.run_for(16 * SCHEDULE.slot_duration);
        let added_at = cluster.operate(|log, floor| async move {
            let deadline = world().now() + Duration::from_secs(5);
            log.add_attesters(&[Address::repeat_byte(7)].into(), Usage::DropIn, floor, deadline).await.unwrap();
        });
        cluster.repair_clocks();
        cluster.run_for(2);
        let being_built = SCHEDULE.slot_of_next_block(added_at).unwrap().saturating_add(1);
        assert!(cluster.closed(0) >= Some(being_built), "seed {seed}: the previous signer's last slot is open");
        cluster.finish();
    }
}

#[test]
fn right_clocks_cause_no_closing_after_a_floor_and_restarts() {
    for seed in SEEDS {
        let mut cluster = SigningCluster::start(seed);
        cluster.run_for(8);
        let closed = cluster.closed(0);
        cluster.operate(|_, _| async {});
        for position in 0..3 {
            cluster.restart(position);
            cluster.run_for(2);
        }
        assert_eq!(cluster.closed(0), closed, "seed {seed}");
        cluster.finish();
    }
}
