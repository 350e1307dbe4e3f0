//! Makes the cluster miss a slot on purpose, and checks the reason that each replica records for the miss.

use std::time::Duration;

use anyhow::{Context, Result};
use ollin_schema::view::{MissReason, MissedDuties, MissedDuty};

use crate::clock::now_ms;
use crate::program::last_json;
use crate::report::ScenarioOutcome;
use crate::world::World;

/// The timeout for a replica to record a missed duty after its slot has ended.
const MISS_RECORD_TIMEOUT: Duration = Duration::from_secs(60);

/// Kills both followers for a whole slot. The leader must record the reason `NoQuorum` for that slot, and a restarted follower
/// the reason `NotRunning`.
pub(super) async fn without_quorum(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let others = world.others(leader);
    for id in &others {
        world.kill(*id)?;
    }
    let slot = world.clock().slot_at(now_ms() / 1000).context("before genesis")? + 2;
    world.wait_for_slot_end(slot).await?;
    world.start().await?;
    world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    check_miss_reason(world, outcome, leader, slot, MissReason::NoQuorum).await?;
    check_miss_reason(world, outcome, *others.first().context("no others")?, slot, MissReason::NotRunning).await
}

/// Waits until `ollin duties missed` at replica `id` lists `slot`, and checks that it gives `reason`.
async fn check_miss_reason(world: &World, outcome: &mut ScenarioOutcome, id: u64, slot: u64, reason: MissReason) -> Result<()> {
    let of_slot = |missed: &MissedDuty| missed.slot.get() == slot;
    let found = wait_for_missed_duty(world, id, of_slot).await?;
    outcome.check(
        format!("replica {id} says of slot {slot}: {:?}, {}", found.reason, found.detail),
        found.reason == reason && !found.detail.is_empty(),
    );
    Ok(())
}

/// Waits until `ollin duties missed` at replica `id` lists a duty that satisfies `wanted`, and returns the newest such duty.
pub(super) async fn wait_for_missed_duty(world: &World, id: u64, wanted: impl Fn(&MissedDuty) -> bool) -> Result<MissedDuty> {
    let look = || async {
        let output = world.ollin(id, &["duties", "missed", "--json"]).await.ok()?.text;
        let shown: MissedDuties = serde_json::from_value(last_json(&output)?).ok()?;
        shown.missed.into_iter().find(|missed| wanted(missed))
    };
    world.until_in_own_slots("a missed duty in the record", MISS_RECORD_TIMEOUT, look).await
}
