//! The scenario that asks a native replica for what a wallet needs, from the first moment at which it answers after a restart.

use std::cell::Cell;

use anyhow::Result;
use ollin_protocol::tx::TxHash;
use serde_json::{Value, json};

use super::leader_kill::{hold_leader_at, wait_between_slots};
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::rpc::Rpc;
use crate::test_chain::STEP_TIMEOUT;
use crate::traffic;
use crate::wait::until;
use crate::world::World;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("restarted-replica", &[]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let [absent, _] = super::leadership::others(world, leader)?;
    let port = world.replica(absent).public().clone();
    world.kill(absent)?;
    wait_between_slots(world).await?;
    let in_block = traffic::send_round_robin(world, 1).await?[0];
    hold_leader_at(world, leader, Failpoint::BundleClaimed).await?;
    let pending = traffic::send_round_robin(world, 1).await?[0];
    let (_, is_early, of_in_block, of_pending) = tokio::try_join!(
        world.restart(absent),
        is_ready_too_early(&port),
        first_status(&port, in_block),
        first_status(&port, pending)
    )?;
    outcome.check("/ready fails while node_isReady is false", !is_early);
    outcome.check(format!("the first receipt of a transaction in a claimed block is {of_in_block}"), of_in_block != "dropped");
    outcome.check(format!("the first receipt of a waiting transaction is {of_pending}"), of_pending != "dropped");
    let of_unknown = first_status(&port, TxHash::default()).await?;
    outcome.check(format!("a transaction that nobody has is {of_unknown}"), of_unknown == "dropped");
    world.replica(leader).failpoints().release(Failpoint::BundleClaimed)?;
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

/// Polls for a transaction's receipt, and returns the status in the first one that the replica gives.
async fn first_status(port: &Rpc, hash: TxHash) -> Result<Value> {
    let look = || async { port.call::<Value>("node_getTxReceipt", json!([hash])).await.ok() };
    Ok(until("a receipt", STEP_TIMEOUT, look).await?["status"].take())
}
