//! The scenario that kills the leader at random moments, chosen from a seed.

use anyhow::Result;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::failover::check_no_slot_lost;
use super::leader_kill::FAILOVER_TIMEOUT;
use crate::classify::LeaderlessPeriod;
use crate::clock::{now_ms, sleep_until_ms};
use crate::report::{ScenarioOutcome, median};
use crate::world::World;

/// Kills the leader `count` times, each at a random moment within a slot, and checks that no slot was lost.
pub(super) async fn run_scenario(world: &mut World, seed: u64, count: u32) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("random-kills", &[]);
    let mut random = StdRng::seed_from_u64(seed);
    let mut gaps = Vec::new();
    let first_slot = world.clock().slot_now().saturating_add(1);
    for _ in 0..count {
        let old_leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
        sleep_until_ms(now_ms() + random.random_range(0..world.clock().slot_duration * 1000)).await;
        let killed_ms = world.kill(old_leader)?;
        let (_, active_ms) = world.wait_for_leader(Some(old_leader), FAILOVER_TIMEOUT).await?;
        gaps.push(LeaderlessPeriod { from_ms: killed_ms, until_ms: active_ms });
        world.restart(old_leader).await?;
    }
    let last_slot = world.clock().slot_now();
    world.wait_for_slot_end(last_slot).await?;
    let active: Vec<u64> = gaps.iter().map(|gap| gap.until_ms.saturating_sub(gap.from_ms)).collect();
    outcome.figure("kill to active", format!("median {} ms of {count}", median(&active).unwrap_or(0)));
    check_no_slot_lost(world, first_slot, last_slot, &gaps, &mut outcome).await?;
    Ok(outcome)
}
