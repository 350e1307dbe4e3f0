//! The scenario in which a second cluster (the "rogue") signs with our attester's key while our cluster is down.
//!
//! On restart, the replicas must find that signature on L1 and freeze the attester, even if their first endpoint returns no logs
//! and the rollup's slasher reverts. The attester must sign again after an operator runs `ollin attester unfreeze`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ollin_schema::view::{DutyName, FrozenAttester, MissReason};
use serde_json::{Value, json};

use super::missed::wait_for_missed_duty;
use crate::chain::LandedCheckpoint;
use crate::cluster::{CommandOutput, TestCluster};
use crate::failpoint::Failpoint;
use crate::l1_proxy::{L1Proxy, L1ProxyMode};
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

/// The timeout for a restarted replica to find the foreign signature on L1 and report the attester as frozen.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum number of slots to wait for a checkpoint to land on L1.
const SLOTS_TO_LAND: u32 = 6;
/// The code of a contract that reverts every call.
const REVERTING_CODE: &str = "0x60006000fd";

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("foreign-signer", &[]);
    world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let attester = world.l1_info().validators.first().context("no attesters")?.address;
    // Kill the replicas while an L1 attempt is in flight. After the restart they must find out its outcome without signing it
    // again, because the attester will be frozen for that slot.
    let (leader, _) = world.wait_for_leader(None, super::SETTLE_TIMEOUT).await?;
    let points = world.replica(leader).failpoints();
    points.clear()?;
    points.arm(Failpoint::AttemptSent)?;
    points.wait_for_hit(Failpoint::AttemptSent, world.clock().slots(SLOTS_TO_LAND)).await?;
    world.kill_all()?;
    // Let every slot that was claimed before the kill end before the second cluster starts.
    let slot = world.clock().slot_now();
    world.wait_for_slot_end(slot + 1).await?;
    let landed = run_second_cluster(world, &mut outcome).await?;
    outcome.figure("signed outside", format!("slot {}", landed.slot()));

    // Give the replicas a first L1 endpoint that returns no logs, like a node that has pruned them.
    let good = world.l1_info().rpc_url.to_string();
    let pruned = L1Proxy::start(world.l1_info()).await?;
    pruned.set(L1ProxyMode::NoLogs);
    world.set_env("ETHEREUM_HOSTS", &format!("{},{good}", pruned.url()));
    let l1 = world.site.rpc()?;
    let slasher = world.site.l1.slasher().await?;
    let slashers_code: Value = l1.call("eth_getCode", json!([slasher, "latest"])).await?;
    let _: Value = l1.call("anvil_setCode", json!([slasher, REVERTING_CODE])).await?;
    world.start().await?;
    world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let mut shown = None;
    for id in world.ids() {
        let look = || async { world.find_replica(id)?.status().await?.frozen.into_iter().find(|one| one.attester == attester) };
        shown = Some(until(format!("replica {id} to show the frozen attester"), DETECTION_TIMEOUT, look).await?);
    }
    let _: Value = l1.call("anvil_setCode", json!([slasher, slashers_code])).await?;
    let shown: FrozenAttester = shown.context("no replicas")?;
    let kinds = [DutyName::Attestation, DutyName::AttestationsAndSigners];
    let transaction = landed.fact.transaction.to_string();
    outcome.check(
        format!("every replica names the duty, the root and the transaction: {shown:?}"),
        shown.slot.get() == landed.slot() && kinds.contains(&shown.kind) && shown.seen.contains(&transaction),
    );
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let remedy = format!("ollin attester unfreeze {attester} --last-seen {}", shown.slot);
    let CommandOutput { code: exit, text: said, .. } = world.replica(leader).ollin_status().await?;
    outcome.check(
        format!("ollin status is degraded and names the command (exit {exit:?})"),
        exit == Some(1) && said.contains(&remedy),
    );
    let frozen_slot = world.clock().slot_now() + 2;
    outcome.check(format!("slot {frozen_slot} is not signed"), world.wait_for_slot_result(frozen_slot).await?.is_none());
    let look = || async {
        let history = world.outlets().ok()?;
        Some(history.emissions.iter().filter(|one| crate::classify::slot_of(&one.emitted) == frozen_slot).count())
    };
    outcome.check("nothing left any replica in it", look().await == Some(0));

    let said = wait_for_missed_duty(world, leader, |missed| missed.slot.get() == frozen_slot).await?;
    outcome.check(format!("the leader says why: {:?}, {}", said.reason, said.detail), said.reason == MissReason::Frozen);

    let (name, why, seen) = (attester.to_string(), "the test's rogue was killed", shown.slot.get());
    for (case, at, last_seen, reason, exit, words) in [
        ("an answer needs a reason", leader, seen, " ", 3, "reason"),
        ("who signs on is not gone", leader, seen - 1, why, 3, "find what still"),
        ("the operator's answer at a follower", world.others(leader)[0], seen, why, 0, "\"slot\""),
        ("there is nothing left to answer", leader, seen, why, 3, "not frozen"),
    ] {
        let arguments = ["attester", "unfreeze", &name, "--last-seen", &last_seen.to_string(), "--reason", reason, "--json"];
        let said = world.ollin(at, &arguments).await?;
        outcome.check(format!("{case}: {}", said.json), said.code == Some(exit) && said.text.contains(words));
    }
    world.wait_for_next_checkpoint(SLOTS_TO_LAND).await.context("after the attester was unfrozen")?;
    let look = || async { world.find_replica(leader)?.status().await?.frozen.is_empty().then_some(()) };
    outcome.check("the status is clear", until("a clear status", DETECTION_TIMEOUT, look).await.is_ok());
    world.restart_with(&[1, 2, 3], &[("ETHEREUM_HOSTS", &good)]).await.context("a restart after the freeze")?;
    Ok(outcome)
}

/// Starts a second cluster with the same attester key and a different publisher, lets it land a checkpoint, and kills it. Returns
/// its last checkpoint on L1.
async fn run_second_cluster(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<LandedCheckpoint> {
    let mut rogue = TestCluster::prepare_native(&world.site, "rogue").await?;
    let keystore = std::fs::read_to_string(rogue.keystore_path())?;
    let [ours, other] = [0, 1].map(|at: usize| world.l1_info().publisher_keys[at].private_key.to_string());
    ensure!(keystore.contains(&ours), "the keystore does not hold the first publisher's key");
    rogue.write_file("keystore.json", &keystore.replace(&ours, &other))?;
    rogue.start().await?;
    // With `--listen`, `cluster create` finds our cluster's recent signatures on L1 and refuses. It succeeds only with `--accept
    // at_work`.
    let listening = ["cluster", "create", "--listen", "32", "--json"];
    let said = rogue.ollin(1, &listening).await?;
    outcome.check(
        format!("a creation that listens hears the key: {}", said.json),
        said.code == Some(3) && said.text.contains("at_work"),
    );
    let accepting = [listening.as_slice(), &["--accept", "at_work"]].concat();
    rogue.ollin(1, &accepting).await?.ensure_success().context("the rogue cluster was not created")?;
    let height = world.chain().head_number().await?;
    world.wait_for_checkpoint_since(height + 1, SLOTS_TO_LAND).await.context("a checkpoint of the rogue")?;
    drop(rogue);
    // Wait for the slot to end, so that any transaction that the second cluster sent has been mined.
    let slot = world.clock().slot_now();
    world.wait_for_slot_end(slot).await?;
    world.chain().landed_since(height + 1).await?.into_values().next_back().context("the rogue's checkpoint is gone")
}
