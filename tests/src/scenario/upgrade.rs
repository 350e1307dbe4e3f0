//! The scenario that upgrades the replicas one by one, and raises the rules version once all support it. The next release is
//! simulated by an extra rules version that only test builds have.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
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
    let mut outcome = ScenarioOutcome::new("upgrade", &[]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let rules = status(world, leader).await?.rules;
    let (before, (_, newest)) = (rules.version, rules.supported);
    outcome.check(format!("a new cluster has version {before}, and the newest of this release is {newest}"), before == newest);
    let (exit, answer) = request_upgrade(world, leader).await?;
    outcome.check(format!("no member knows a newer version: {answer}"), exit == 0 && answer["already"] == true);

    world.restart_with(&[1, 2], &[(NEXT_RULES, "true")]).await?;
    let via = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let (exit, answer) = request_upgrade(world, via).await?;
    let error = &answer["error"];
    outcome.check(format!("refused with {exit}, {error}"), exit == EXIT_REFUSED && error["code"] == "unsupported");
    outcome.check("replica 3 is named", error["message"].to_string().contains(&format!("replica 3 (versions 1 to {before})")));

    world.restart_with(&[3], &[(NEXT_RULES, "true")]).await?;
    let via = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let (exit, answer) = request_upgrade(world, via).await?;
    outcome.check(format!("raised: {answer}"), exit == 0 && answer["already"] == false);
    let landed = world.wait_for_next_checkpoint(SLOTS_TO_LAND).await?;
    check_replicas_agree(world, &mut outcome, before + 1, landed.slot()).await?;
    check_old_release_exits(world, &mut outcome).await?;
    Ok(outcome)
}

/// Runs `ollin cluster upgrade --all` once the status shows every member's release, and returns its exit code and result.
async fn request_upgrade(world: &World, via: u64) -> Result<(i32, Value)> {
    world.wait_until_rules_are_known().await?;
    world.cluster_command(via, &["upgrade", "--all"], COMMAND_TIMEOUT).await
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
    let id = world.others(leader)[0];
    world.kill(id)?;
    world.replica_mut(id).unset_env(NEXT_RULES);
    world.replica_mut(id).start()?;
    let (exit, said) = (world.wait_for_exit(id, STATUS_TIMEOUT).await?, world.replica(id).log_tail(3));
    let named = exit == Some(1) && said.contains("start one that supports it");
    outcome.check(format!("the old program stops in front of the new rules: {exit:?}, {said}"), named);
    world.restart_with(&[id], &[(NEXT_RULES, "true")]).await?;
    ensure!(world.wait_until_settled(super::SETTLE_TIMEOUT).await.is_ok(), "the exchanged one does not come back");
    Ok(())
}
