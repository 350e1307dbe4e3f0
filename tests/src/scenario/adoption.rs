//! Tests how the attesters of official nodes join a cluster that only signs (drop-in mode), and how they leave it again.
//!
//! The scenario begins on the development chain. L1 then switches to Sepolia's chain id, so that every rule for public networks
//! applies. Finally a new rollup, of a release that Ollin does not know, is added to the registry. This project's test client
//! stands in for the official nodes, and uses a real PostgreSQL server.

mod clock;
mod contract;
mod engines;
mod migration;
mod next_rollup;
mod stage;

use anyhow::Result;

use crate::drop_in::Site;
use crate::report::Outcome;
use stage::Stage;

pub(super) async fn play(site: &Site) -> Result<Outcome> {
    let mut stage = Stage::new(site).await?;
    let native = engines::take_over(&mut stage).await?;
    stage.go_public().await?;
    engines::stay_off_public_networks(&mut stage, native).await?;
    let mut cluster = migration::of_4(&mut stage).await?;
    migration::add(&mut stage, &cluster).await?;
    next_rollup::becomes_canonical(&mut stage, &mut cluster).await?;
    drop(cluster);
    migration::of_5(&mut stage).await?;
    clock::play(&mut stage).await?;
    migration::of_long_ago(&mut stage).await?;
    Ok(stage.outcome)
}
