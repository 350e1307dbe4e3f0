//! Runs the safety oracles over all outlet records of a test cluster and its checkpoints on L1.

use anyhow::Result;
use ollin_chaos::invariant::gossip_in_window;
use ollin_chaos::{ChainFact, SignerKind};
use ollin_dev_l1::DevL1Info;
use ollin_protocol::schedule::Schedule;

use crate::report::ScenarioOutcome;
use crate::world::World;

/// Runs the oracles on the test cluster's history, and records a failed check in `outcome` for each violation. Also records one
/// overall check, which passes only if there is no violation and the history has at least one signature and one checkpoint.
///
/// # Errors
/// When an outlet record or L1 cannot be read.
pub async fn judge(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    // Skip checkpoints at or below the cluster's initial floor, because this cluster did not sign them.
    let first = world.created()["floor"].as_u64().map_or(0, |floor| floor + 1);
    let landed = world.chain().landed().await?.split_off(&first).into_values();
    let facts: Vec<ChainFact> =
        landed.filter(|one| !world.other_publishers.contains(&one.publisher)).map(|one| one.fact).collect();
    let history = world.outlets()?;
    let mut judgement = ollin_chaos::judge(&history, &facts, world.wakes(), SignerKind::Deterministic);
    judgement.violations.extend(gossip_in_window(&history, &schedule_of(world.l1_info())));
    for violation in &judgement.violations {
        outcome.check(violation.to_string(), false);
    }
    // The absence of violations proves nothing unless the oracles saw at least one signature and one checkpoint.
    let evidence = judgement.counts.signatures > 0 && judgement.counts.checkpoints > 0;
    outcome.check(format!("oracles: no violation in {}", judgement.counts), judgement.violations.is_empty() && evidence);
    Ok(())
}

const fn schedule_of(l1: &DevL1Info) -> Schedule {
    let DevL1Info { genesis_time, slot_duration, epoch_duration, ethereum_slot_duration, .. } = *l1;
    Schedule { genesis_time, slot_duration, epoch_duration, ethereum_slot_duration }
}
