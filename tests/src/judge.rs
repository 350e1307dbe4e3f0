//! The oracles' verdict on everything that ever left the replicas of a world.

use anyhow::Result;
use ollin_chaos::invariant::gossip_in_window;
use ollin_chaos::{ChainFact, SignerKind};
use ollin_dev_l1::Description;
use ollin_protocol::schedule::Schedule;

use crate::report::Outcome;
use crate::world::World;

/// Adds the verdict to `outcome`: one failed statement for every violation, or one that there is none over evidence that exists.
///
/// # Errors
/// When a record or L1 cannot be read.
pub async fn judge(world: &World, outcome: &mut Outcome) -> Result<()> {
    // What lies at or below the cluster's first floor is somebody else's.
    let first = world.created()["floor"].as_u64().map_or(0, |floor| floor + 1);
    let landed = world.chain().landed().await?.split_off(&first).into_values();
    let facts: Vec<ChainFact> =
        landed.filter(|one| !world.other_publishers.contains(&one.publisher)).map(|one| one.fact).collect();
    let history = world.outlets()?;
    let mut judgement = ollin_chaos::judge(&history, &facts, world.wakes(), SignerKind::Deterministic);
    judgement.violations.extend(gossip_in_window(&history, &schedule_of(world.facts())));
    for violation in &judgement.violations {
        outcome.check(violation.to_string(), false);
    }
    // A verdict over nothing is worth nothing.
    let evidence = judgement.counts.signatures > 0 && judgement.counts.checkpoints > 0;
    outcome.check(format!("oracles: no violation in {}", judgement.counts), judgement.violations.is_empty() && evidence);
    Ok(())
}

const fn schedule_of(l1: &Description) -> Schedule {
    let Description { genesis_time, slot_duration, epoch_duration, ethereum_slot_duration, .. } = *l1;
    Schedule { genesis_time, slot_duration, epoch_duration, ethereum_slot_duration }
}
