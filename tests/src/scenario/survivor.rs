//! The scenario in which two of three replicas are lost for good, and the survivor continues as a new cluster.
//!
//! A lost replica that returns with its old disk must halt. The lost hosts then rejoin with the ordinary `add` and `promote`
//! commands.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::members::{STATUS_TIMEOUT, others, run, status, voters};
use crate::clock::now_ms;
use crate::cluster::{CommandOutput, run_ollin};
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

const EXIT_REFUSED: i32 = 3;
/// The maximum number of slots to wait for the survivor's first checkpoint.
const MAX_RECOVERY_SLOTS: u32 = 4;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("survivor", &[]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let shown = status(world, leader).await?;
    let followers = others(&shown, leader);
    ensure!(followers.len() == 2, "3 voters are expected, there are {followers:?} and {leader}");
    let has_keys = |id: &u64| shown.members.iter().any(|member| member.id.get() == *id && !member.witness);
    let survivor = followers.iter().copied().find(has_keys).context("no follower has keys")?;
    let other = followers.iter().copied().find(|id| *id != survivor).context("no other follower")?;
    let lost = [leader, other];
    let old_cluster = status(world, survivor).await?.cluster_id.context("no cluster")?;

    world.kill(survivor)?;
    check_recover_refused(world, &mut outcome, survivor, &lost, "quorum_reachable").await?;
    let killed_ms = now_ms();
    for id in lost {
        world.kill(id)?;
    }
    check_recover_refused(world, &mut outcome, survivor, &lost[..1], "unconfirmed").await?;
    // Delete one lost replica's data, and set the other's aside so that it can reappear later.
    std::fs::remove_dir_all(world.replica(lost[1]).data_directory())?;
    let kept = world.replica(lost[0]).data_directory().with_extension("kept");
    std::fs::rename(world.replica(lost[0]).data_directory(), &kept)?;
    let answer = recover(world, survivor, &lost).await?.ensure_success()?.json;
    let new_cluster = answer.pointer("/cluster_id").and_then(Value::as_str).unwrap_or_default().to_owned();

    let height = world.chain().head_number().await?;
    world.replica_mut(survivor).start()?;
    world.wait_for_leader(None, super::SETTLE_TIMEOUT).await?;
    let shown = status(world, survivor).await?;
    let killed_in = world.clock().slot_at(killed_ms / 1000).unwrap_or(0);
    outcome.check(
        format!("replica {survivor} acts in cluster {:?} with {} member", shown.cluster_id, shown.members.len()),
        shown.cluster_id.as_ref() == Some(&new_cluster) && new_cluster != old_cluster && shown.members.len() == 1,
    );
    let closed = shown.closed.map(ollin_protocol::units::Slot::get);
    outcome
        .check(format!("the slots that had begun are closed, up to {closed:?}, lost in {killed_in}"), closed > Some(killed_in));
    let landed = world.wait_for_checkpoint_since(height + 1, MAX_RECOVERY_SLOTS).await?.slot();
    outcome.check(format!("it lands a slot alone, above what is closed: {landed}"), Some(landed) > closed);

    check_old_replica_halts(world, &mut outcome, lost[0], &kept, &new_cluster).await?;
    for id in lost {
        rejoin(world, &mut outcome, survivor, id).await?;
    }
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let three = || async {
        let members = status(world, leader).await.ok()?.members;
        (members.len() == 3 && members.iter().all(|member| member.voter)).then_some(())
    };
    let three = until("three voters", STATUS_TIMEOUT, three).await;
    outcome.check(format!("3 voters again: {three:?}"), three.is_ok());
    let slot = world.clock().slot_now() + 1;
    outcome.check(format!("slot {slot} lands by the three"), world.wait_for_slot_result(slot).await?.is_some());
    Ok(outcome)
}

/// Restarts the former leader, which the survivor has declared lost, with its old data, keys and cluster file. Checks that it
/// halts because its cluster was retired, and that it halts again after another restart. Then discards its store.
async fn check_old_replica_halts(
    world: &mut World,
    outcome: &mut ScenarioOutcome,
    id: u64,
    kept: &PathBuf,
    new_cluster: &str,
) -> Result<()> {
    std::fs::rename(kept, world.replica(id).data_directory())?;
    for start in ["", " after a restart too"] {
        world.replica_mut(id).start()?;
        let halted = || async { status(world, id).await.ok()?.halted.filter(|reason| reason.contains(new_cluster)) };
        let says = until("the old copy to say that its cluster was retired", STATUS_TIMEOUT, halted).await;
        let named = says.as_ref().is_ok_and(|reason| reason.contains("was retired") && reason.contains("ollin cluster discard"));
        outcome.check(format!("the old copy stops, and says why and what to do{start}: {says:?}"), named);
        world.kill(id)?;
    }
    world.discard(id).await
}

/// Adds the lost replica `id` to the survivor's cluster like any new replica, using the new cluster file, and promotes it to
/// voter.
async fn rejoin(world: &mut World, outcome: &mut ScenarioOutcome, via: u64, id: u64) -> Result<()> {
    let file = cluster_file(world, via)?;
    std::fs::copy(&file, cluster_file(world, id)?)?;
    std::fs::copy(&file, world.cluster_file())?;
    std::fs::create_dir_all(world.replica(id).data_directory())?;
    world.replica_mut(id).start()?;
    let (file, name) = (file.display().to_string(), id.to_string());
    run(world, via, &["add", &name, "--cluster-file", &file]).await?;
    let promoted = run(world, via, &["promote", &name]).await?;
    outcome.check(format!("replica {id} votes again"), voters(&promoted) > 1);
    world.wait_until_caught_up(id, STATUS_TIMEOUT).await
}

async fn check_recover_refused(
    world: &World,
    outcome: &mut ScenarioOutcome,
    survivor: u64,
    lost: &[u64],
    code: &str,
) -> Result<()> {
    let CommandOutput { code: exit, json, .. } = recover(world, survivor, lost).await?;
    let found = &json["error"]["code"];
    outcome.check(format!("refused with {exit:?}, {found}, expected {code}"), exit == Some(EXIT_REFUSED) && found == code);
    Ok(())
}

/// Runs `ollin cluster recover` on the survivor.
///
/// If the command refuses because the audit files have more records than the store, retries with `--accept-audit-ahead`. That is
/// safe here, because the difference comes from the test killing the replica and not from a restored backup.
async fn recover(world: &World, survivor: u64, lost: &[u64]) -> Result<CommandOutput> {
    let replica = world.replica(survivor);
    let cluster = replica.variable("OLLIN_CLUSTER_DIRECTORY").context("no cluster directory")?;
    let lost = lost.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let (data, name) = (replica.data_directory().display().to_string(), survivor.to_string());
    let mut words = vec!["cluster", "recover", "--from-survivor", "--json", "--confirm-lost", &lost];
    words.extend(["--replica", &name, "--data-directory", &data, "--cluster-directory", cluster]);
    let output = run_ollin(world.directory(), &words).await?;
    if output.json["error"]["code"] != "audit_ahead" {
        return Ok(output);
    }
    words.push("--accept-audit-ahead");
    run_ollin(world.directory(), &words).await
}

fn cluster_file(world: &World, id: u64) -> Result<PathBuf> {
    let directory = world.replica(id).variable("OLLIN_CLUSTER_DIRECTORY").context("no cluster directory")?;
    Ok(PathBuf::from(directory).join("cluster.json"))
}
