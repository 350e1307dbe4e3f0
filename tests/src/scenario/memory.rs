//! Measures the memory and CPU time of each replica process, as reported at `/metrics`.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::{Context, Result};

use super::metrics::series;
use crate::report::ScenarioOutcome;
use crate::world::World;

/// The limit on the resident memory of an idle replica, in MiB.
const LIMIT_MIB: f64 = 150.0;
/// The number of slots over which the scenario measures each replica's CPU time.
const SLOTS: u64 = 2;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("memory", &["replica", "leads", "resident MiB", "of a core"]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    world.wait_for_slot_end(world.clock().slot_now()).await?;
    let (started, before) = (Instant::now(), read_metric(world, "process_cpu_seconds_total").await?);
    world.wait_for_slot_end(world.clock().slot_now() + SLOTS - 1).await?;
    let (span, after) = (started.elapsed().as_secs_f64(), read_metric(world, "process_cpu_seconds_total").await?);
    let mut worst: f64 = 0.0;
    for (id, bytes) in read_metric(world, "process_resident_memory_bytes").await? {
        let (mib, percent) = (bytes / f64::from(1 << 20), (after[&id] - before[&id]) / span * 100.0);
        let leads = id == leader;
        outcome.table.row([id.to_string(), leads.to_string(), format!("{mib:.0}"), format!("{percent:.1} %")]);
        if !leads {
            worst = worst.max(mib);
        }
    }
    outcome.figure("idle replica", format!("{worst:.0} MiB"));
    outcome.check(format!("an idle replica has less than {LIMIT_MIB} MiB ({worst:.0})"), worst > 0.0 && worst < LIMIT_MIB);
    let worked = after.iter().all(|(id, seconds)| *seconds > before[id]);
    outcome.check("every replica shows the processor time that it needs", worked);
    Ok(outcome)
}

/// Returns each replica's value of `metric`, keyed by replica id.
async fn read_metric(world: &World, metric: &str) -> Result<BTreeMap<u64, f64>> {
    let mut values = BTreeMap::new();
    for replica in world.replicas() {
        let metrics = replica.public().text("/metrics").await?;
        let value = series(&metrics, metric).map(|(_, value)| value).next();
        values.insert(replica.id(), value.with_context(|| format!("replica {} has no {metric}", replica.id()))?);
    }
    Ok(values)
}
