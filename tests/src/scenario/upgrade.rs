//! The scenario that upgrades the replicas one by one, and raises the rules version once all support it. The next release is
//! simulated by an extra rules version that only test builds have.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::members::{COMMAND_TIMEOUT, STATUS_TIMEOUT, status};
use crate::cluster::CommandOutput;
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

const EXIT_REFUSED: i32 = 3;
/// The environment variable that makes a test build support the next rules version.
const NEXT_RULES: &str = "OLLIN_NEXT_RULES";
/// The maximum number of slots to wait for a checkpoint under the new rules version.
const SLOTS_TO_LAND: u32 = 4;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("upgrade", &["programs", "exit", "answer"]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let rules = status(world, leader).await?.rules;
    let (before, (_, newest)) = (rules.version, rules.supported);
    outcome.check(format!("a new cluster has version {before}, and the newest of this release is {newest}"), before == newest);
    let nothing = request_upgrade(world, &mut outcome, leader, "none exchanged").await?;
    outcome.check(
        "no member knows a newer version, and the answer says so",
        nothing.exit == 0 && nothing.code_or_already == Value::Bool(true),
    );

    let ids: Vec<u64> = world.replicas().iter().map(crate::replica::ReplicaProcess::id).collect();
    let (last, first) = ids.split_last().context("no replicas")?;
    for id in first {
        upgrade_replica(world, *id).await?;
    }
    let via = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let UpgradeResponse { exit, code_or_already: word, message_or_version: said } =
        request_upgrade(world, &mut outcome, via, &format!("all but {last}")).await?;
    outcome.check(format!("refused with {exit}, {word}"), exit == EXIT_REFUSED && word == "unsupported");
    outcome.check(format!("replica {last} is named: {said}"), said.contains(&format!("replica {last} (versions 1 to {before})")));

    upgrade_replica(world, *last).await?;
    let via = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let raised = request_upgrade(world, &mut outcome, via, "all").await?;
    outcome.check("raised", raised.exit == 0 && raised.code_or_already == Value::Bool(false));
    let height = world.chain().head_number().await?;
    let look = || async { world.chain().landed_since(height + 1).await.ok()?.into_values().next() };
    let landed = until("a checkpoint under the new rules", world.clock().slots(SLOTS_TO_LAND), look).await?;
    check_replicas_agree(world, &mut outcome, before + 1, landed.slot()).await?;
    check_old_release_exits(world, &mut outcome).await?;
    Ok(outcome)
}

/// Restarts a replica with support for the next rules version, which simulates installing a newer release.
async fn upgrade_replica(world: &mut World, id: u64) -> Result<()> {
    world.kill(id)?;
    world.replica_mut(id).set_env(NEXT_RULES, "true");
    world.restart(id).await
}

struct UpgradeResponse {
    exit: i32,
    /// The error code if the upgrade was refused. Otherwise the `already` flag from the command's JSON output, which is true if
    /// the cluster already had the newest rules version.
    code_or_already: Value,
    /// The error message if the upgrade was refused. Otherwise the cluster's rules version.
    message_or_version: String,
}

/// Runs `ollin cluster upgrade --all` and adds the result to the table. Retries after temporary refusals, such as when a
/// restarted member has not contacted the leader yet.
async fn request_upgrade(world: &World, outcome: &mut ScenarioOutcome, via: u64, programs: &str) -> Result<UpgradeResponse> {
    let passing = ["unheard", "not_leader", "unknown", "busy"];
    let look = || async {
        let (exit, answer) = world.cluster_command(via, &["upgrade", "--all"], COMMAND_TIMEOUT).await.ok()?;
        let code = answer.pointer("/error/code").and_then(Value::as_str).unwrap_or_default();
        (!passing.contains(&code)).then_some((exit, answer))
    };
    let (exit, answer) = until("an answer to the upgrade", STATUS_TIMEOUT, look).await?;
    let said =
        answer.pointer("/error/message").or_else(|| answer.pointer("/version")).map(ToString::to_string).unwrap_or_default();
    outcome.table.row([programs.to_owned(), exit.to_string(), said.clone()]);
    let word = answer.pointer("/error/code").or_else(|| answer.pointer("/already")).cloned();
    Ok(UpgradeResponse {
        exit,
        code_or_already: word.with_context(|| format!("neither done nor refused: {answer}"))?,
        message_or_version: said,
    })
}

/// Checks that every replica has switched to the test-only rules version `version`. That version makes the floor follow the
/// claimed slots, so the floor must be at most two slots behind `slot`. Also checks that all replicas have the same audit trail,
/// and so reached the same verdicts.
async fn check_replicas_agree(world: &World, outcome: &mut ScenarioOutcome, version: u16, slot: u64) -> Result<()> {
    for replica in world.replicas() {
        let look = || async {
            let shown = replica.status().await?;
            let floor = shown.floor.map(ollin_protocol::units::Slot::get);
            (shown.rules.version == version && floor >= Some(slot.saturating_sub(2))).then_some(floor)
        };
        let floor = until("the floor to follow", STATUS_TIMEOUT, look).await;
        outcome.check(format!("replica {} is under version {version}, floor {floor:?}", replica.id()), floor.is_ok());
    }
    let look = || async {
        let mut heads = BTreeSet::new();
        for replica in world.replicas() {
            let CommandOutput { code: exit, json: list, .. } =
                world.ollin(replica.id(), &["duties", "list", "--json"]).await.ok()?;
            if list.pointer("/error/code").and_then(Value::as_str) == Some("witness") {
                // A witness has no list of duties. Its rules version was already checked above.
                continue;
            }
            heads.insert(list.get("audit").filter(|_| exit == Some(0))?.to_string());
        }
        (heads.len() == 1).then_some(heads)
    };
    let heads = until("one audit head at all replicas", Duration::from_secs(60), look).await;
    outcome.check(format!("all have judged alike: {heads:?}"), heads.is_ok());
    Ok(())
}

/// Restarts a follower without support for the new rules version, and checks that it exits with an error instead of applying the
/// new rules. Then upgrades it again.
async fn check_old_release_exits(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let mut ids = world.replicas().iter().map(crate::replica::ReplicaProcess::id);
    let id = ids.find(|id| *id != leader).context("no follower")?;
    world.kill(id)?;
    world.replica_mut(id).unset_env(NEXT_RULES);
    world.replica_mut(id).start()?;
    let deadline = std::time::Instant::now() + STATUS_TIMEOUT;
    while world.replica_mut(id).alive() && std::time::Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let (exit, said) = (world.replica_mut(id).exit_code(), world.replica(id).log_tail(3));
    let named = exit == Some(1) && said.contains("start one that supports it");
    outcome.check(format!("the old program stops in front of the new rules: {exit:?}, {said}"), named);
    upgrade_replica(world, id).await?;
    ensure!(world.wait_until_settled(super::SETTLE_TIMEOUT).await.is_ok(), "the exchanged one does not come back");
    Ok(())
}
