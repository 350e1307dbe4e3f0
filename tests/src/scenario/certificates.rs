//! Replaces the certificate authority and every replica's certificate while the cluster builds slots. No slot may be lost.

use std::path::PathBuf;

use anyhow::Result;
use nix::sys::signal::Signal;
use ollin_schema::view::FitnessClass;

use super::SETTLE_TIMEOUT;
use super::failover::check_no_slot_lost;
use super::members::{self, STATUS_TIMEOUT, status};
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

const REPLICAS: [u64; 3] = [1, 2, 3];

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("certificates", &[]);
    let first_slot = world.clock().slot_now() + 1;
    let old_authority = std::fs::read_to_string(folder(world).join("ca.pem"))?;
    certificates(world, &["--new-authority"]).await?;
    distribute(world, &["ca.pem"]).await?;
    for id in REPLICAS {
        renew(world, id).await?;
    }
    certificates(world, &["--retire-authority"]).await?;
    distribute(world, &["ca.pem", "cluster.json"]).await?;
    let last_slot = world.clock().slot_now() + 1;
    world.wait_for_slot_end(last_slot).await?;
    check_no_slot_lost(world, first_slot, last_slot, &[], &mut outcome).await?;

    let trusted = std::fs::read_to_string(folder(world).join("replica-1/ca.pem"))?;
    outcome.check("the replicas no longer trust the old authority", !trusted.contains(old_authority.trim()));
    let shown = status(world, 1).await?;
    let raft_ids: Vec<u64> = shown.members.iter().filter(|member| member.voter).map(|member| member.raft_id).collect();
    let are_new = raft_ids.len() == 3 && raft_ids.iter().all(|id| !REPLICAS.contains(id));
    outcome.check(format!("three voters have joined anew: Raft ids {raft_ids:?}"), are_new);
    outcome.check(format!("no slot was closed on the way: {:?}", shown.closed), shown.closed.is_none());
    Ok(outcome)
}

/// Returns the folder with the authority's key. Its subfolders are the replicas' own cluster directories.
fn folder(world: &World) -> PathBuf {
    world.directory().join("cluster")
}

async fn certificates(world: &World, flags: &[&str]) -> Result<()> {
    let out = folder(world).display().to_string();
    world.run_locally(&[&["cluster", "certificates", "--out", &out], flags].concat()).await.map(drop)
}

/// Copies `files` to each replica, and restarts the replicas one at a time.
async fn distribute(world: &mut World, files: &[&str]) -> Result<()> {
    for id in REPLICAS {
        for file in files {
            std::fs::copy(folder(world).join(file), folder(world).join(format!("replica-{id}/{file}")))?;
        }
        world.signal(id, Signal::SIGTERM)?;
        world.wait_for_exit(id, STATUS_TIMEOUT).await?;
        world.restart(id).await?;
        wait_until_fit(world, id).await?;
    }
    Ok(())
}

/// Removes replica `id`, and adds it again with a new certificate and an empty signing log.
async fn renew(world: &mut World, id: u64) -> Result<()> {
    let (name, via, file) = (id.to_string(), id % 3 + 1, world.cluster_file().display().to_string());
    certificates(world, &["--renew", &name]).await?;
    members::run(world, via, &["remove", &name]).await?;
    world.signal(id, Signal::SIGTERM)?;
    world.wait_for_exit(id, STATUS_TIMEOUT).await?;
    world.discard(id).await?;
    members::run(world, via, &["add", &name, "--cluster-file", &file]).await?;
    world.replica_mut(id).start()?;
    members::run(world, via, &["promote", &name]).await?;
    wait_until_fit(world, id).await
}

async fn wait_until_fit(world: &World, id: u64) -> Result<()> {
    let is_fit = || async {
        let replicas = world.find_replica(id)?.status().await?.leadership.replicas;
        replicas.iter().any(|replica| replica.id.get() == id && replica.class == Some(FitnessClass::Fit)).then_some(())
    };
    Ok(until(format!("replica {id} to be fit"), SETTLE_TIMEOUT, is_fit).await?)
}
