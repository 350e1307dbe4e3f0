//! The scenario in which a second cluster (the "rogue") signs with our attester's key while our cluster is down.
//!
//! On restart, the replicas must find that signature on L1 and freeze the attester, even if their first endpoint returns no logs.
//! The attester must sign again after an operator runs `ollin attester unfreeze`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ollin_schema::view::{DutyName, FrozenAttester, MissReason};

use super::missed::wait_for_missed_duty;
use crate::chain::LandedCheckpoint;
use crate::clock::now_ms;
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

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("foreign-signer", &["step", "exit", "says"]);
    world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let attester = world.l1_info().validators.first().context("no attesters")?.address;
    let ids: Vec<u64> = world.replicas().iter().map(crate::replica::ReplicaProcess::id).collect();
    // Kill the replicas while an L1 attempt is in flight. After the restart they must find out its outcome without signing it
    // again, because the attester will be frozen for that slot.
    let (leader, _) = world.wait_for_leader(None, super::SETTLE_TIMEOUT).await?;
    let points = world.replica(leader).failpoints();
    points.clear()?;
    points.arm(Failpoint::AttemptSent)?;
    points.wait_for_hit(Failpoint::AttemptSent, world.clock().slots(SLOTS_TO_LAND)).await?;
    for id in &ids {
        world.kill(*id)?;
    }
    world.replica(leader).failpoints().clear()?;
    // Let every slot that was claimed before the kill end before the second cluster starts.
    let slot = world.clock().slot_at(now_ms() / 1000).context("before genesis")?;
    world.wait_for_slot_end(slot + 1).await?;
    let landed = run_second_cluster(world, &mut outcome).await?;
    outcome.figure("signed outside", format!("slot {}", landed.slot()));

    // Give the replicas a first L1 endpoint that returns no logs, like a node that has pruned them.
    let good = world.l1_info().rpc_url.to_string();
    let pruned = L1Proxy::start(world.l1_info()).await?;
    pruned.set(L1ProxyMode::NoLogs);
    for id in &ids {
        let replica = world.replica_mut(*id);
        replica.set_env("ETHEREUM_HOSTS", format!("{},{good}", pruned.url()));
        replica.start()?;
    }
    world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let mut shown = None;
    for id in &ids {
        let look = || async { world.find_replica(*id)?.status().await?.frozen.into_iter().find(|one| one.attester == attester) };
        shown = Some(until(format!("replica {id} to show the frozen attester"), DETECTION_TIMEOUT, look).await?);
    }
    let shown: FrozenAttester = shown.context("no replicas")?;
    let kinds = [DutyName::Attestation, DutyName::AttestationsAndSigners];
    let transaction = landed.fact.transaction.to_string();
    outcome.check(
        format!("every replica names the duty, the root and the transaction: {shown:?}"),
        shown.slot.get() == landed.slot() && kinds.contains(&shown.kind) && shown.seen.contains(&transaction),
    );
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let remedy = format!("ollin attester unfreeze {attester} --last-seen {}", shown.slot);
    let (exit, said) = run_status(world, leader).await?;
    outcome.check(
        format!("ollin status is degraded and names the command (exit {exit:?})"),
        exit == Some(1) && said.contains(&remedy),
    );
    let frozen_slot = world.clock().slot_at(now_ms() / 1000).context("before genesis")? + 2;
    outcome.check(format!("slot {frozen_slot} is not signed"), world.wait_for_slot_result(frozen_slot).await?.is_none());
    let look = || async {
        let history = world.outlets().ok()?;
        Some(history.emissions.iter().filter(|one| crate::classify::slot_of(&one.emitted) == frozen_slot).count())
    };
    outcome.check("nothing left any replica in it", look().await == Some(0));

    let said = wait_for_missed_duty(world, leader, |missed| missed.slot.get() == frozen_slot).await?;
    outcome.check(format!("the leader says why: {:?}, {}", said.reason, said.detail), said.reason == MissReason::Frozen);

    let name = attester.to_string();
    let follower = ids.iter().copied().find(|id| *id != leader).context("no follower")?;
    let (why, none, seen) = ("the test's rogue was killed", " ", shown.slot.get());
    check_unfreeze(world, &mut outcome, follower, "a follower says who leads", &name, seen, why, 3, "leads").await?;
    check_unfreeze(world, &mut outcome, leader, "an answer needs a reason", &name, seen, none, 3, "reason").await?;
    check_unfreeze(world, &mut outcome, leader, "who signs on is not gone", &name, seen - 1, why, 3, "find what still").await?;
    check_unfreeze(world, &mut outcome, leader, "the operator's answer", &name, seen, why, 0, "\"slot\"").await?;
    check_unfreeze(world, &mut outcome, leader, "there is nothing left to answer", &name, seen, why, 3, "not frozen").await?;
    let height = world.chain().head_number().await?;
    let look = || async { world.chain().landed_since(height + 1).await.ok()?.into_values().next() };
    let next = until("a checkpoint after the answer", world.clock().slots(SLOTS_TO_LAND), look).await;
    outcome.check(format!("the attester signs again: {:?}", next.as_ref().map(LandedCheckpoint::slot)), next.is_ok());
    let look = || async { world.find_replica(leader)?.status().await?.frozen.is_empty().then_some(()) };
    outcome.check("the status is clear", until("a clear status", DETECTION_TIMEOUT, look).await.is_ok());
    super::dead_endpoint::set_hosts(world, &good).await?;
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
    let CommandOutput { code: exit, text: said, .. } = rogue.ollin(1, &listening).await?;
    outcome.check(
        format!("a creation that listens hears the key: exit {exit:?}, {}", brief(&said)),
        exit == Some(3) && said.contains("at_work"),
    );
    let accepting = [listening.as_slice(), &["--accept", "at_work"]].concat();
    rogue.ollin(1, &accepting).await?.ensure_success().context("the rogue cluster was not created")?;
    let height = world.chain().head_number().await?;
    let look = || async { world.chain().landed_since(height + 1).await.ok()?.into_values().next() };
    until("a checkpoint of the rogue", world.clock().slots(SLOTS_TO_LAND), look).await?;
    drop(rogue);
    // Wait for the slot to end, so that any transaction that the second cluster sent has been mined.
    let slot = world.clock().slot_at(now_ms() / 1000).context("before genesis")?;
    world.wait_for_slot_end(slot).await?;
    world.chain().landed_since(height + 1).await?.into_values().next_back().context("the rogue's checkpoint is gone")
}

async fn run_status(world: &World, id: u64) -> Result<(Option<i32>, String)> {
    let url = world.replica(id).public().url().to_owned();
    let log = world.directory().join("status-frozen.log");
    let recipe = crate::program::command("status", &["status".into(), "--url".into(), url], log)?;
    let (status, text) = crate::child::run(recipe, DETECTION_TIMEOUT).await?;
    Ok((status.code(), text))
}

#[allow(clippy::too_many_arguments, reason = "a row of a table")]
async fn check_unfreeze(
    world: &World,
    outcome: &mut ScenarioOutcome,
    at: u64,
    case: &str,
    attester: &str,
    last_seen: u64,
    reason: &str,
    exit: i32,
    words: &str,
) -> Result<()> {
    let last_seen = last_seen.to_string();
    let arguments = ["attester", "unfreeze", attester, "--last-seen", &last_seen, "--reason", reason, "--json"];
    let CommandOutput { code: found, text: said, .. } = world.ollin(at, &arguments).await?;
    outcome.table.row([case.to_owned(), found.map_or_else(|| "signal".to_owned(), |code| code.to_string()), brief(&said)]);
    outcome.check(format!("{case}: exit {exit} and says {words:?}"), found == Some(exit) && said.contains(words));
    Ok(())
}

fn brief(said: &str) -> String {
    said.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(100).collect()
}
