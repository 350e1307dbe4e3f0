//! The scenario that publishes through any Ethereum client, with standard methods only. [`crate::l1_client`] provides the client.

mod plain_transaction;
mod replacement;
mod send_gate;

use anyhow::{Context, Result};
use ollin_protocol::official::Family;

use super::SETTLE_TIMEOUT;
use super::leader_kill::{FAILOVER_TIMEOUT, attempts};
use crate::chain::LandedCheckpoint;
use crate::cluster::TestCluster;
use crate::drop_in::attester;
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;
use crate::world::World;
use send_gate::{GateMode, SendGate};

const CONSECUTIVE_SLOTS: u64 = 3;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("any-client", &[]);
    let client: String = world.site.rpc()?.call("web3_clientVersion", serde_json::json!([])).await?;
    outcome.figure("client", client);
    let gate = SendGate::start(world.l1_info()).await?;
    world.set_env("ETHEREUM_HOSTS", gate.url());
    // Outside the chain 31337, the default is a whole slot of this rollup.
    world.set_env("SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT", "1");
    // A slot must have room for a failover and a replacement.
    world.set_env("L1_TX_MONITOR_STALL_TIME_MS", "2000");
    world.create_cluster().await?;
    world.wait_until_settled(SETTLE_TIMEOUT).await?;

    land_slots(world, &mut outcome).await?;
    for mode in [GateMode::Open, GateMode::Drop] {
        kill_after_send(world, &gate, mode, &mut outcome).await?;
    }
    replacement::run(world, &gate, &mut outcome).await?;
    plain_transaction::run(world, &mut outcome).await?;
    restart_l1(world, &mut outcome).await?;
    search_for_other_signers(world, &mut outcome).await?;
    outcome.figure("the client's refusals", gate.refusals().join("; "));
    Ok(outcome)
}

async fn land_slots(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let mut last = world.wait_for_first_checkpoint().await?;
    for slot in last.slot() + 1..=last.slot() + CONSECUTIVE_SLOTS {
        let landed = world.wait_for_slot_result(slot).await?;
        outcome.check(format!("slot {slot} is on L1"), landed.is_some());
        last = landed.unwrap_or(last);
    }
    check_archivers(world, &last, outcome).await;
    Ok(())
}

async fn check_archivers(world: &World, landed: &LandedCheckpoint, outcome: &mut ScenarioOutcome) {
    for replica in world.replicas() {
        let has_read = || async {
            replica.status().await.filter(|status| status.l2_tips.checkpointed.checkpoint.number >= landed.fact.checkpoint)
        };
        let is_in_time = until("the archiver", world.clock().slots(1), has_read).await.is_ok();
        outcome.check(format!("replica {} reads checkpoint {} within a slot", replica.id(), landed.checkpoint()), is_in_time);
    }
}

/// Kills the leader after it has sent a slot's transaction. With [`GateMode::Drop`] that transaction never reaches the client, so
/// the successor must send it.
async fn kill_after_send(world: &mut World, gate: &SendGate, mode: GateMode, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (leader, slot) = world.hold_first_at(Failpoint::AttemptRecorded, STEP_TIMEOUT).await?;
    gate.set(mode);
    let points = world.replica(leader).failpoints();
    points.arm(Failpoint::AttemptSent)?;
    points.release(Failpoint::AttemptRecorded)?;
    points.wait_for_hit(Failpoint::AttemptSent, world.clock().slots(1)).await?;
    gate.set(GateMode::Open);
    world.kill(leader)?;
    world.wait_for_leader(Some(leader), FAILOVER_TIMEOUT).await?;
    let landed = world.wait_for_slot_result(slot).await?;
    let sent = attempts(&world.outlets()?, slot);
    let is_recorded = landed.is_some_and(|landed| sent.iter().any(|(_, hash)| *hash == landed.fact.transaction));
    let fate = if mode == GateMode::Drop { "was lost" } else { "has reached the client" };
    outcome.check(format!("slot {slot} lands after the kill of a leader whose transaction {fate}"), is_recorded);
    outcome.check(format!("the successor lands slot {}", slot + 1), world.wait_for_slot_result(slot + 1).await?.is_some());
    world.restart(leader).await
}

async fn restart_l1(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let before = world.wait_for_next_checkpoint(2).await?;
    world.site.client.as_mut().context("the scenario has no client")?.restart().await?;
    let after = world.wait_for_next_checkpoint(6).await?;
    outcome.figure(
        "slots from the last checkpoint before L1's restart to the first after it",
        (after.slot() - before.slot()).to_string(),
    );
    outcome.check("the chain goes on from its last checkpoint after L1's restart", after.checkpoint() >= before.checkpoint());
    check_archivers(world, &after, outcome).await;
    Ok(())
}

/// Creates a drop-in cluster beside the native one, which is the other signer of the validator's key.
async fn search_for_other_signers(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let validator = world.l1_info().validators[0].address.to_string();
    let mut cluster = TestCluster::prepare(&world.site, "drop-in", &[]).await?;
    cluster.start().await?;
    cluster.wait_for_l1().await?;
    let create = ["cluster", "create", "--json", "--drop-in", &validator, "--family", "4.x", "--accept", "unheard"];
    let refused = cluster.ollin(1, &create).await?;
    let is_found = refused.code != Some(0) && refused.ensure_mentions(&["at_work", &validator]).is_ok();
    outcome.check("a drop-in cluster is not created with a key that signs elsewhere", is_found);
    cluster.create(Family::V4, &[attester(0)]).await?;
    outcome.check("it is created with an idle key", cluster.attesters().await? == [attester(0).address]);
    cluster
        .ollin(1, &["attester", "add", "--drop-in", &validator, "--accept", "unheard", "--accept", "at_work"])
        .await?
        .ensure_success()?;
    let status = cluster.wait_for_status(1, "a frozen attester", |status| status["frozen"][0].is_object()).await?;
    let is_frozen = status["frozen"][0].to_string().to_lowercase().contains(&validator.to_lowercase());
    outcome.check("it freezes a key that was added anyway, once the other signer has published again", is_frozen);
    cluster.kill_all()
}
