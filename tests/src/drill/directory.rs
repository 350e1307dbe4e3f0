//! Drills in which a replica's data directory is wiped, restored from an old backup, or cloned.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ollin_schema::view::DutyState;
use rand::RngExt;

use super::context::{DrillContext, RECOVERY_TIMEOUT};
use crate::backup;
use crate::child::{Child, ProcessSpec};
use crate::clock::now_ms;
use crate::port;
use crate::rpc::Rpc;
use crate::wait::until;

/// The time for which a cloned replica is watched to check that it does not become the active leader.
const CLONE_WATCH_DURATION: Duration = Duration::from_secs(6);

/// Runs one round that deletes the signing log of the leader or a follower. The replica must halt, and is then healed under a new
/// Raft id.
pub(super) async fn wiped(stage: &mut DrillContext<'_>) -> Result<()> {
    let victim = choose_victim(stage).await?;
    stage.kill(victim, "log wiped")?;
    std::fs::remove_dir_all(log_directory(stage, victim)?)?;
    stage.world.replica_mut(victim).start()?;
    heal(stage, victim).await
}

/// Runs one round that restores a replica's signing log in place, from a backup taken before a later slot landed. The replica
/// must reject that log, and is then healed. Half of the rounds also delete the in-memory anchor, as a reboot would.
pub(super) async fn restored(stage: &mut DrillContext<'_>) -> Result<()> {
    let victim = choose_victim(stage).await?;
    let log = log_directory(stage, victim)?;
    let copy = log.with_extension("copy");
    stage.world.kill(victim)?;
    let _ = std::fs::remove_dir_all(&copy);
    backup::copy(&log, &copy)?;
    stage.restart(victim).await?;
    stage.wait_for_completed_slot().await?;
    stage.wait_until_caught_up(victim).await?;
    let without_anchor = stage.random.random_bool(0.5);
    stage.kill(victim, if without_anchor { "log restored, anchor lost" } else { "log restored" })?;
    backup::restore(&copy, &log)?;
    if without_anchor {
        backup::empty(&anchor_directory(stage, victim)?)?;
    }
    stage.world.replica_mut(victim).start()?;
    stage.world.wait_for_halt(victim, "ollin cluster discard", RECOVERY_TIMEOUT).await.context("a store that was restored")?;
    stage.world.kill(victim)?;
    stage.world.discard(victim).await?;
    stage.world.replica_mut(victim).start()?;
    heal(stage, victim).await?;
    Ok(std::fs::remove_dir_all(&copy)?)
}

/// Runs one round that starts a copy of a replica's data directory, first beside the original and then with the original killed.
/// The copy must never become active, sign or send anything.
///
/// Half of the rounds delete the marker file that would reveal the directory as a copy. This imitates an image of a whole
/// machine, which the marker cannot detect.
pub(super) async fn cloned(stage: &mut DrillContext<'_>) -> Result<()> {
    let victim = choose_victim(stage).await?;
    let replica = stage.world.replica(victim);
    let (data, place) = (replica.data_directory(), replica.directory().join("copy"));
    stage.world.kill(victim)?;
    let _ = std::fs::remove_dir_all(&place);
    backup::copy(&data, &place.join("data"))?;
    let unmarked = stage.random.random_bool(0.5);
    if unmarked {
        std::fs::remove_file(place.join("data/consensus/replica.marker")).context("the marker of the copy")?;
    }
    stage.restart(victim).await?;
    let (mut copy, admin) = start_copy(stage, victim, &place)?;
    stage.record_fault(victim, if unmarked { "cloned with its marker" } else { "cloned" });
    ensure_clone_inactive(&mut copy, &admin).await?;
    let leader = stage.wait_until_healthy().await.context("beside a copy")?;
    let at = stage.kill(victim, "the original of a copy killed")?;
    if leader == victim {
        stage.wait_for_failover(victim, at).await?;
    }
    ensure_clone_inactive(&mut copy, &admin).await?;
    stage.wait_for_completed_slot().await.context("with a copy in place of a replica")?;
    copy.kill()?;
    let said = std::fs::metadata(place.join("outlets.jsonl")).map_or(0, |record| record.len());
    ensure!(said == 0, "the copy of replica {victim} let something out: {}", place.join("outlets.jsonl").display());
    stage.restart(victim).await?;
    Ok(std::fs::remove_dir_all(&place)?)
}

/// Waits until the cluster is healthy, and picks either the leader or a random follower, with equal probability.
pub(super) async fn choose_victim(stage: &mut DrillContext<'_>) -> Result<u64> {
    let leader = stage.wait_until_healthy().await?;
    let others = stage.world.others(leader);
    if stage.random.random_bool(0.5) { Ok(leader) } else { stage.pick(&others) }
}

/// Checks that the wiped replica `victim` halts, heals it with `ollin cluster heal`, and checks that it rejoins under a higher
/// Raft id.
pub(super) async fn heal(stage: &mut DrillContext<'_>, victim: u64) -> Result<()> {
    let (next, _) = stage.world.wait_for_leader(Some(victim), RECOVERY_TIMEOUT).await?;
    let name = victim.to_string();
    stage.wait_until_halted(victim, &format!("ollin cluster heal {name}")).await?;
    let before = stage.status(next).await?;
    let old = before.members.iter().find(|member| member.id.get() == victim).map(|member| member.raft_id);
    stage.run_command(&["heal", &name]).await?;
    stage.wait_until_caught_up(victim).await.context("after healing")?;
    let new = stage.status(victim).await?.replica.raft_id;
    ensure!(old < Some(new), "replica {victim} goes on under Raft id {new}, it had {old:?}");
    Ok(())
}

/// Polls a cloned replica for `CLONE_WATCH_DURATION`, and fails if it becomes the active leader. The clone is allowed to exit.
async fn ensure_clone_inactive(copy: &mut Child, admin: &Rpc) -> Result<()> {
    let end = now_ms() + u64::try_from(CLONE_WATCH_DURATION.as_millis())?;
    let look = || {
        let ended = copy.exit_status().is_some();
        async move {
            let status = admin.get::<ollin_schema::view::ClusterStatus>("/cluster/status").await.ok();
            let acts = status.is_some_and(|status| status.replica.duty_state == DutyState::Active);
            (acts || ended || now_ms() >= end).then_some(acts)
        }
    };
    let acts = until("the time of a copy", CLONE_WATCH_DURATION * 4, look).await?;
    ensure!(!acts, "a copy acts");
    Ok(())
}

/// Starts a second process for replica `victim` from the copied directory in `place`. It runs on the same host, with its own
/// ports, outlet record and anchor directory.
fn start_copy(stage: &DrillContext<'_>, victim: u64, place: &Path) -> Result<(Child, Rpc)> {
    let replica = stage.world.replica(victim);
    let mut recipe: ProcessSpec = replica.process_spec("copy.log");
    let ports = port::free(6)?;
    let anchors = anchor_directory(stage, victim)?.with_extension("copy");
    std::fs::create_dir_all(&anchors)?;
    let text = |path: &Path| path.display().to_string();
    recipe.environment.extend([
        ("DATA_DIRECTORY".to_owned(), text(&place.join("data"))),
        ("OLLIN_OUTLET_RECORD".to_owned(), text(&place.join("outlets.jsonl"))),
        ("OLLIN_ANCHOR_DIRECTORY".to_owned(), text(&anchors)),
        ("AZTEC_PORT".to_owned(), ports[0].to_string()),
        ("AZTEC_ADMIN_PORT".to_owned(), ports[1].to_string()),
        ("P2P_PORT".to_owned(), ports[2].to_string()),
        ("OLLIN_CLUSTER_LISTEN".to_owned(), format!("0.0.0.0:{}", ports[3])),
    ]);
    for (name, port) in ["OLLIN_DATABASE_PORT", "OLLIN_SIGNER_PORT"].into_iter().zip(&ports[4..]) {
        recipe.environment.entry(name.to_owned()).and_modify(|value| *value = port.to_string());
    }
    let admin = replica.admin().at(format!("http://{}:{}", replica.ports().host, ports[1]));
    Ok((Child::start(recipe)?, admin))
}

pub(super) fn log_directory(stage: &DrillContext<'_>, id: u64) -> Result<std::path::PathBuf> {
    Ok(stage.world.replica(id).data_directory().join("consensus"))
}

fn anchor_directory(stage: &DrillContext<'_>, id: u64) -> Result<std::path::PathBuf> {
    let set = stage.world.replica(id).variable("OLLIN_ANCHOR_DIRECTORY").context("no directory of anchors is set")?;
    Ok(set.into())
}
