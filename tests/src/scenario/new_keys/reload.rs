//! Tests changes of the replicas' keystore while a node signs.

use std::cell::Cell;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::fixture::{KeysFixture, addresses};
use crate::drop_in::{SigningOutcome, keystore};
use crate::report::ScenarioOutcome;
use crate::wait::until_ok;

const DUTY_INTERVAL: Duration = Duration::from_millis(200);

pub(super) async fn gain_keys_under_load(stage: &KeysFixture<'_>, outcome: &mut ScenarioOutcome) -> Result<()> {
    let is_done = Cell::new(false);
    let change = async { gain_keys(stage, outcome).await.inspect(|()| is_done.set(true)) };
    let (signed, ()) = tokio::try_join!(sign_until(stage, &is_done), change)?;
    outcome.figure("duties signed meanwhile, with none lost", signed.to_string());
    let released = stage.node()?.sign(&stage.attestation(&stage.keys[900])).await?;
    outcome
        .check("a released key in the keystore stays refused", released.refusal().is_some_and(|text| text.contains("released")));

    let replica = stage.cluster.replica(1);
    let done = format!(r#"{{attester="{}",kind="attestation",result="done"}} 1"#, stage.keys[0].address);
    let scrape =
        async || Some(replica.admin().text("/metrics/attesters").await?).filter(|text| text.contains(&done)).context("it is 0");
    let metrics = until_ok("the count of a duty", scrape).await?;
    outcome.check("each unreleased attester has four series", metrics.matches("{attester=").count() == 4 * 1_500);
    let public =
        replica.public().text("/metrics").await? + &replica.public().text("/metrics/attesters").await.unwrap_or_default();
    outcome.check("the public port serves none of them", !public.contains("{attester="));
    outcome.figure("bytes of /metrics/attesters with 1,500 keys", metrics.len().to_string());
    outcome.figure("bytes of the status with 1,500 keys", stage.leader_status().await?.to_string().len().to_string());
    Ok(())
}

pub(super) async fn remove_keys(stage: &KeysFixture<'_>, outcome: &mut ScenarioOutcome) -> Result<()> {
    stage.cluster.write_keystore(&keystore(&stage.keys[2..]))?;
    outcome.check("removed keys are reported", stage.cluster.wait_for_warning("key_removed").await?.contains("2 unreleased"));
    outcome.check("a removed key does not sign", stage.node()?.sign(&stage.attestation(&stage.keys[0])).await.is_err());
    stage.ollin(&format!("attester release {}", addresses(&stage.keys[..2]))).await?.ensure_success()?;
    stage.cluster.wait_for_end_of_warning("key_removed").await
}

/// Writes half of a keystore with 500 more keys, then all of it, and signs with the last new key.
async fn gain_keys(stage: &KeysFixture<'_>, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (text, newest) = (keystore(&stage.keys).to_string(), &stage.keys[1_499]);
    std::fs::write(stage.cluster.keystore_path(), &text[..text.len() / 2])?;
    stage.cluster.wait_for_warning("keystore_not_reloaded").await?;
    std::fs::write(stage.cluster.keystore_path(), &text)?;
    let written = Instant::now();
    let floor =
        until_ok("the admission of 500 keys", async || stage.floor(newest.address).await?.context("they are unbound")).await?;
    outcome.figure("time until 500 keys are admitted", format!("{} ms", written.elapsed().as_millis()));
    stage.cluster.wait_for_end_of_warning("keystore_not_reloaded").await?;
    stage.site.wait_for_slot(floor).await?;
    outcome.check(
        "a new key signs without a restart",
        stage.node()?.sign(&stage.attestation(newest)).await? == SigningOutcome::Signed,
    );
    Ok(())
}

/// Signs attestations with one key after another, and returns their number. Fails if one of them is lost.
async fn sign_until(stage: &KeysFixture<'_>, is_done: &Cell<bool>) -> Result<usize> {
    let (mut node, mut pace, mut signed) = (stage.node()?, tokio::time::interval(DUTY_INTERVAL), 0);
    while !is_done.get() {
        pace.tick().await;
        let result = node.sign(&stage.attestation(&stage.keys[signed % 900])).await?;
        ensure!(result == SigningOutcome::Signed, "a duty was lost while the keystore changed: {result:?}");
        signed += 1;
    }
    Ok(signed)
}
