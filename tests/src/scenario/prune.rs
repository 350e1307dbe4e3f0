//! The scenario in which L1 prunes the pending checkpoints because nobody proves them. The replicas must follow the prune and
//! continue from the proven tip.

use std::time::Duration;

use anyhow::Result;

use super::reorg::check_replicas_at_tip;
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("prune", &[]);
    let epochs = u32::try_from(world.l1_info().epoch_duration)?.saturating_mul(6);
    let max_wait = world.clock().slots(epochs) + Duration::from_secs(30);
    let prune = until("a prune on L1", max_wait, || async { world.chain().prunes().await.ok()?.pop() }).await?;
    let next = world.wait_for_checkpoint_since(prune.l1_block, 4).await?;
    outcome.check(
        format!("numbers start again after the proven tip {}, from a pending {}", prune.proven, prune.pending),
        next.checkpoint() == prune.proven + 1,
    );
    check_replicas_at_tip(world, prune.l1_block, 3, &mut outcome).await;
    Ok(outcome)
}
