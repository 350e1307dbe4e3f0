//! Tests how the attesters of official nodes join a drop-in cluster, and how they leave it again.
//!
//! The scenario begins on the development chain. L1 then switches to Sepolia's chain id, so that every rule for public networks
//! applies. Finally a new rollup, of a release that Ollin does not know, is added to the registry. This project's test client
//! stands in for the official nodes, and uses a real PostgreSQL server.

mod clock;
pub(super) mod contract;
mod fixture;
mod migration;
mod native;
mod next_rollup;

use anyhow::Result;

use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;
use fixture::AdoptionFixture;

pub(super) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let mut stage = AdoptionFixture::new(site).await?;
    let native = native::take_over(&mut stage).await?;
    next_rollup::is_not_admitted_beside_another_signer(&mut stage).await?;
    stage.switch_to_sepolia().await?;
    native::stay_off_public_networks(&mut stage, native).await?;
    let mut cluster = migration::migrate_family_4(&mut stage).await?;
    migration::add_second_attester(&mut stage, &cluster).await?;
    next_rollup::becomes_canonical(&mut stage, &mut cluster).await?;
    drop(cluster);
    migration::migrate_family_5(&mut stage).await?;
    clock::run_scenario(&mut stage).await?;
    migration::migrate_stale_table(&mut stage).await?;
    Ok(stage.outcome)
}
