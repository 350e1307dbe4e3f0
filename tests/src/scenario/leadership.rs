//! Scenarios in which leadership moves without a crash: on an operator's command, on SIGTERM, or because the leader is unfit or
//! its disk hangs.

mod drain;
mod fit_again;
mod hung_disk;
mod leader_loses_l1;
mod nothing_lands;
mod sigterm;
mod stalls;
mod transfer;
mod unfit_followers;

use std::time::Duration;

use anyhow::{Context, Result};
use ollin_schema::view::{ClusterStatus, DutyState};

use crate::wait::until;
use crate::world::World;

/// The timeout for a replica's status to show that it has become, or is no longer, the active leader.
const ROLE_CHANGE_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) use drain::run_scenario as play_drain;
pub(super) use fit_again::run_scenario as play_cured;
pub(super) use hung_disk::run_scenario as play_hung_disk;
pub(super) use leader_loses_l1::run_scenario as play_unfit;
pub(super) use nothing_lands::run_scenario as play_nothing_lands;
pub(super) use sigterm::run_scenario as play_sigterm;
pub(super) use stalls::run_scenario as play_stalls;
pub(super) use transfer::run_scenario as play_transfer;

/// Returns the ids of the two replicas other than `leader`.
pub(super) fn others(world: &World, leader: u64) -> Result<[u64; 2]> {
    world.others(leader).try_into().ok().context("three replicas")
}

/// Runs `ollin cluster` with the arguments `words` against the admin port of replica `at`. Returns the exit code and the output,
/// which also goes to a new log file.
async fn cluster(world: &World, at: u64, words: &[&str]) -> Result<(Option<i32>, String)> {
    let output = world.ollin(at, &[&["cluster"], words].concat()).await?;
    Ok((output.code, output.text.trim().to_owned()))
}

/// Checks whether replica `id` reaches `state` before a timeout. Polling is needed because a status can be up to 250 ms old.
async fn becomes(world: &World, id: u64, state: DutyState) -> bool {
    let look = || async { (world.find_replica(id)?.status().await?.replica.duty_state == state).then_some(()) };
    until(format!("another role of replica {id}"), ROLE_CHANGE_TIMEOUT, look).await.is_ok()
}

async fn status(world: &World, id: u64) -> Result<ClusterStatus> {
    world.replica(id).status().await.with_context(|| format!("replica {id} shows no status"))
}
