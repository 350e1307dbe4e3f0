//! Simulates a cluster that gains rollups and a key, is restored from a backup, and releases a key (safety rules R30 to R32).
//!
//! From the start, the nodes claim past, present and future slots of every rollup for both keys. The oracles compute their limits
//! from times and schedules alone, and never read a floor from the log.

use std::num::NonZeroU64;
use std::time::{Duration, Instant};

use alloy_primitives::{Address, B256};
use ollin_consensus::{RollupParameters, RulesVersion};
use ollin_guard::Usage;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::tx::{PROTOCOL_CONTRACTS_HASH, VK_TREE_ROOT};
use ollin_protocol::units::Slot;

use super::cluster::{SCHEDULE, START, SigningCluster};
use super::nodes::GrantedDuty;
use super::{SEEDS, assert_one_root_and_builder};
use crate::simulation::duties::pause;
use crate::simulation::network::world;
use crate::simulation::payload::ATTESTER;

const FIRST: Address = Address::ZERO;
/// A rollup with shorter slots than the first, whose slot numbers overlap with the first's during a run.
const FAST: Address = Address::repeat_byte(1);
/// A rollup with longer slots than the first. It is added after the backup, so the restore forgets it.
const SLOW: Address = Address::repeat_byte(2);
/// A rollup with the circuits of 4.1.2.
const UNNAMED: Address = Address::repeat_byte(3);
const NEW_KEY: Address = Address::repeat_byte(4);

/// The duties that one run has granted, and the times in seconds of the operator's commands.
struct RollupRun {
    granted: Vec<GrantedDuty>,
    rollups_added_at: [(Address, u64); 2],
    key_added_at: u64,
    released_at: u64,
}

fn schedule(rollup: Address) -> Schedule {
    match rollup {
        FAST => Schedule { genesis_time: 510, slot_duration: 1, ..SCHEDULE },
        SLOW => Schedule { genesis_time: 993, slot_duration: 5, ..SCHEDULE },
        _ => SCHEDULE,
    }
}

fn parameters(rollup: Address) -> RollupParameters {
    let Schedule { genesis_time, slot_duration, epoch_duration, .. } = schedule(rollup);
    let [slot_duration, epoch_duration] = [slot_duration, epoch_duration].map(|length| NonZeroU64::new(length).unwrap());
    let circuits = if rollup == UNNAMED { [VK_TREE_ROOT, PROTOCOL_CONTRACTS_HASH] } else { [B256::ZERO; 2] };
    RollupParameters { genesis_time, slot_duration, epoch_duration, circuits, governance_proposer: None, slashing_proposer: None }
}

/// Returns the latest slot of `rollup` that a node may work on at `time`, if its clock is `skew` slots of the first rollup ahead.
fn latest_slot(rollup: Address, time: u64, skew: u64) -> Slot {
    schedule(rollup).slot_of_next_block(time + skew * SCHEDULE.slot_duration).unwrap().saturating_add(1)
}

fn choose_claim(now: u64) -> (Address, Address, Slot) {
    let pick = |among: &[Address]| among[usize::try_from(world().below(among.len() as u64)).unwrap()];
    let rollup = pick(&[FIRST, FIRST, FAST, FAST, FAST, SLOW, SLOW, UNNAMED]);
    (rollup, pick(&[ATTESTER, NEW_KEY]), latest_slot(rollup, now + 2 - world().below(8), 0))
}

fn deadline() -> Instant {
    world().now() + Duration::from_secs(5)
}

/// Asks the leader to add a rollup. The oracles judge the outcome, so a refusal is ignored.
fn add_rollup(cluster: &mut SigningCluster, rollup: Address) -> (Address, u64) {
    (
        rollup,
        cluster.operate(|log, begun| async move { drop(log.add_rollup(rollup, parameters(rollup), begun, deadline()).await) }),
    )
}

fn run(seed: u64) -> RollupRun {
    let mut cluster = SigningCluster::start(seed);
    cluster.choose_claim = choose_claim;
    // Rounding errors in a floor show only if the command comes in a certain second of the slot.
    cluster.run_for(8 + seed % SCHEDULE.slot_duration);
    cluster.operate(|log, _| async move {
        while log.rules() < RulesVersion::ROLLUPS && log.upgrade().await.is_err() {
            pause(Duration::from_millis(100)).await;
        }
        log.record_rollup_parameters(parameters(FIRST), deadline()).await.unwrap();
    });
    let [fast, _] = [FAST, UNNAMED].map(|rollup| add_rollup(&mut cluster, rollup));
    for position in 0..3 {
        cluster.restart(position);
        cluster.run_for(2);
    }
    let key_added_at = cluster.operate(|log, begun| async move {
        log.add_attesters(&[NEW_KEY].into(), Usage::DropIn, begun, deadline()).await.unwrap();
    });

    let backup = cluster.snapshot();
    let slow = add_rollup(&mut cluster, SLOW);
    cluster.run_for(12);
    cluster.restore(backup);
    cluster.repair_clocks();
    add_rollup(&mut cluster, SLOW);
    cluster.run_for(4);

    let released_at = cluster.operate(|log, begun| async move {
        log.release_attesters(&[ATTESTER].into(), begun, deadline()).await.unwrap();
        log.add_attesters(&[ATTESTER].into(), Usage::DropIn, begun, deadline()).await.unwrap_err();
    });
    // The nodes choose their claims at random, so the slowest rollup needs several slots to get one for the new key.
    cluster.run_for(32);
    RollupRun { granted: cluster.finish(), rollups_added_at: [fast, slow], key_added_at, released_at }
}

#[test]
fn added_rollups_and_keys_sign_only_between_their_floors_and_their_release_and_never_twice() {
    for seed in SEEDS {
        let RollupRun { granted, rollups_added_at, key_added_at, released_at } = run(seed);
        assert_one_root_and_builder(seed, &granted);
        for &GrantedDuty { rollup, duty, at, .. } in &granted {
            let context = format!("seed {seed}, {duty} on {rollup}");
            assert_ne!(rollup, UNNAMED, "{context}: the signature does not name its rollup");
            assert!(duty.slot <= latest_slot(rollup, (START + at).as_secs(), 0), "{context}: beyond the horizon");
            // Another signer may have served the key or the rollup until the moment at which this cluster added it.
            let additions = rollups_added_at.into_iter().chain([(NEW_KEY, key_added_at)]);
            for (_, added_at) in additions.filter(|(added, _)| [rollup, duty.attester].contains(added)) {
                assert!(duty.slot > latest_slot(rollup, added_at, 1), "{context}: an earlier signer may have signed it");
            }
            let is_released = duty.attester == ATTESTER && duty.slot > latest_slot(rollup, released_at, 2);
            assert!(!is_released, "{context}: granted after the release");
        }
        for rollup in [FIRST, FAST, SLOW] {
            let goes_on = |one: &GrantedDuty| one.rollup == rollup && one.duty.slot > latest_slot(rollup, released_at, 2);
            assert!(granted.iter().any(goes_on), "seed {seed}: the new key does not sign on {rollup} in the end");
        }
    }
}
