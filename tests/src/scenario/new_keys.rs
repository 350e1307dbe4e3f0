//! Tests how a cluster with a thousand keys gains and releases keys, and how it notices another signer (rules R29 and R30).

mod commands;
mod fixture;
mod reload;
mod validators;

use anyhow::Result;

use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;
use fixture::KeysFixture;

pub(super) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let (stage, mut outcome) = (KeysFixture::start(site).await?, ScenarioOutcome::new("new-keys", &[]));
    commands::add_and_release(&stage, &mut outcome).await?;
    reload::gain_keys_under_load(&stage, &mut outcome).await?;
    validators::admit_and_watch(&stage, &mut outcome).await?;
    reload::remove_keys(&stage, &mut outcome).await?;
    Ok(outcome)
}
