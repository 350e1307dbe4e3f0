//! The scenario that asks a native replica for what a wallet needs, from the first moment at which it answers after a restart.

use std::cell::Cell;

use anyhow::Result;
use serde_json::json;

use crate::report::ScenarioOutcome;
use crate::rpc::Rpc;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;
use crate::world::World;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("restarted-replica", &[]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let [absent, _] = super::leadership::others(world, leader)?;
    let port = world.replica(absent).public().clone();
    world.kill(absent)?;
    let (_, is_early) = tokio::try_join!(world.restart(absent), is_ready_too_early(&port))?;
    outcome.check("/ready fails while node_isReady is false", !is_early);
    Ok(outcome)
}

/// Polls until both signs of readiness are true, and returns whether `/ready` ever came first.
async fn is_ready_too_early(port: &Rpc) -> Result<bool> {
    let is_early = Cell::new(false);
    let look = || async {
        port.text("/ready").await.ok()?;
        let is_ready: bool = port.call("node_isReady", json!([])).await.ok()?;
        is_early.set(is_early.get() || !is_ready);
        is_ready.then_some(())
    };
    until("the replica's readiness", STEP_TIMEOUT, look).await?;
    Ok(is_early.get())
}
