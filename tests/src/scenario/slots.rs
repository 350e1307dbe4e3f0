//! The scenarios without faults, in which a number of consecutive slots must all land on L1.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use ollin_chaos::Emitted;
use ollin_guard::DutyKind;
use ollin_protocol::attestations::required_signatures;
use ollin_schema::view::Protection;

use super::metrics::series;
use super::silent_signer;
use crate::chain::LandedCheckpoint;
use crate::report::ScenarioOutcome;
use crate::world::World;

/// The target time, in seconds, from the development L1 being ready until the first checkpoint lands.
const FIRST_CHECKPOINT_S: u64 = 60;

/// Waits for the cluster's first checkpoint, and checks that the next `count` slots all land on L1.
pub(super) async fn run_scenario(world: &mut World, count: u64) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("slots", &["slot", "checkpoint", "L1 block", "s into slot", "publisher"]);
    let first = world.wait_for_first_checkpoint().await?;
    let after_ready = first.timestamp.saturating_sub(world.ready_ms() / 1000);
    outcome.figure("first checkpoint after the L1's readiness", format!("{after_ready} s"));
    outcome.optional_check(
        format!("first checkpoint within {FIRST_CHECKPOINT_S} s of the L1's readiness"),
        after_ready <= FIRST_CHECKPOINT_S,
    );
    let landed = check_consecutive_slots(world, first.slot(), count, &mut outcome).await?;
    outcome.figure("consecutive slots on L1", format!("{landed}/{count}"));
    check_rehearsals(world, &mut outcome).await?;
    Ok(outcome)
}

/// Checks that at least one of the slots listed in the leader's status was rehearsed by another replica before the leader claimed
/// it. One is enough, because on a busy machine a rehearsal may come too late.
async fn check_rehearsals(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let status = world.replica(leader).status().await.context("the leader's status")?;
    let begun: Vec<Protection> = status.released.iter().filter_map(|slot| slot.protection).collect();
    let ready = begun.iter().filter(|protection| **protection == Protection::Ready).count();
    outcome.figure("slots begun with another replica ready", format!("{ready}/{}", begun.len()));
    outcome.check("another replica is ready before a checkpoint is claimed", ready > 0);
    let metrics = world.replica(leader).public().text("/metrics").await?;
    outcome.check("the leader measures its claims", series(&metrics, "ollin_claim_seconds_count").any(|(_, count)| count > 0.0));
    Ok(())
}

/// Checks that `count` consecutive slots land with a committee of four attesters, all run by our cluster. Each checkpoint must
/// carry signatures from at least `floor(2n/3) + 1` of them.
pub(super) async fn run_committee(world: &mut World, count: u64) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("committee", &["slot", "checkpoint", "L1 block", "s into slot", "publisher"]);
    let first = world.wait_for_first_checkpoint().await?;
    let landed = check_consecutive_slots(world, first.slot(), count, &mut outcome).await?;
    outcome.figure("consecutive slots on L1", format!("{landed}/{count}"));
    let needed = required_signatures(usize::try_from(world.l1_info().committee_size)?);
    let on_chain = world.chain().landed().await?;
    for slot in (first.slot() + 1)..=(first.slot() + count) {
        let signatures = on_chain.get(&slot).map_or(0, |one| one.signatures);
        outcome.check(format!("slot {slot} has {signatures} signatures of ours, {needed} needed"), signatures >= needed);
    }
    let history = world.outlets()?;
    let proposers = history.emissions.iter().filter_map(|emission| match &emission.emitted {
        Emitted::Signature(one) if one.key.duty.kind == DutyKind::CheckpointProposal => Some(one.key.duty.attester),
        Emitted::Signature(_) | Emitted::Transaction(_) => None,
    });
    outcome.figure("attesters that proposed", proposers.collect::<BTreeSet<_>>().len().to_string());
    silent_signer::run_scenario(world, &mut outcome).await?;
    super::rates::run_scenario(world, &mut outcome).await?;
    Ok(outcome)
}

/// Checks that each of the `count` slots after `slot` lands, and adds a table row for each. Returns how many landed.
async fn check_consecutive_slots(world: &World, slot: u64, count: u64, outcome: &mut ScenarioOutcome) -> Result<u64> {
    let mut landed = 0;
    for slot in (slot + 1)..=(slot + count) {
        let found = world.wait_for_slot_result(slot).await?;
        outcome.table.row(match &found {
            Some(one) => row(world, one),
            None => vec![slot.to_string(), "LOST".to_owned()],
        });
        landed += u64::from(found.is_some());
        outcome.check(format!("slot {slot} is on L1"), found.is_some());
    }
    Ok(landed)
}

fn row(world: &World, one: &LandedCheckpoint) -> Vec<String> {
    let into = one.timestamp.saturating_sub(world.clock().slot_start(one.slot()));
    let numbers = [one.slot(), one.checkpoint(), one.l1_block(), into].map(|number| number.to_string());
    [numbers.as_slice(), &[one.publisher.to_string()]].concat()
}
