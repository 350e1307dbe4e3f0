//! Tests when a cluster that signs for official nodes adds a further rollup, when it refuses, and how it operates that rollup.
//!
//! The further rollups are stub contracts in the development L1's real registry, so the test can change what they report.

mod admission;
mod fixture;
mod operation;

use anyhow::Result;

use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;
use fixture::RollupFixture;

pub(super) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let mut stage = RollupFixture::new(site).await?;
    let (coming, proxies) = admission::create_for_coming_rollup(&mut stage).await?;
    let mut cluster = admission::refuse_bad_input(&mut stage).await?;
    admission::move_to_second_rollup(&mut stage, &cluster, &coming).await?;
    operation::sign_and_miss(&mut stage, &cluster).await?;
    admission::move_to_third_rollup(&mut stage, coming, &proxies).await?;
    operation::retire_second_rollup(&mut stage, &cluster).await?;
    operation::restart_without_l1(&mut stage, &mut cluster).await?;
    operation::heal(&mut stage, &mut cluster).await?;
    operation::release_and_export(&mut stage, &mut cluster).await?;
    Ok(stage.outcome)
}
