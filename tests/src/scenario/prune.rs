//! The scenario in which L1 prunes the pending checkpoints because nobody proves them. The replicas must follow the prune and
//! continue from the proven tip.

use std::time::Duration;

use anyhow::Result;

use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("prune", &["L1 block", "proven", "pending before", "next checkpoint"]);
    let epochs = u32::try_from(world.l1_info().epoch_duration)?.saturating_mul(6);
    let max_wait = world.clock().slots(epochs) + Duration::from_secs(30);
    let prune = until("a prune on L1", max_wait, || async { world.chain().prunes().await.ok()?.pop() }).await?;
    let look = || async { world.chain().landed_since(prune.l1_block).await.ok()?.into_values().next() };
    let next = until("a checkpoint on the pruned chain", world.clock().slots(4), look).await?;
    let cells = [prune.l1_block, prune.proven, prune.pending, next.checkpoint()];
    outcome.table.row(cells.map(|cell| cell.to_string()));
    outcome.check("numbers start again after the proven tip", next.checkpoint() == prune.proven + 1);
    for replica in world.replicas() {
        let agrees = || async {
            let status = replica.status().await?;
            let newest = world.chain().landed_since(prune.l1_block).await.ok()?.into_values().next_back()?;
            (status.l2_tips.checkpointed.checkpoint.number.get() == newest.checkpoint()).then_some(())
        };
        let agreed = until("the tip after the prune", world.clock().slots(3), agrees).await;
        outcome.check(format!("replica {} stands on L1's tip", replica.id()), agreed.is_ok());
    }
    Ok(outcome)
}
