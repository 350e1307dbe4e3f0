//! Tests moving an attester from official nodes (drop-in) to Ollin's own sequencer (native). The native cluster then builds
//! checkpoints while it also signs for an official node.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use super::fixture::{AdoptionFixture, configure_for_testnet, contains_object, ollin_ok, sign_with_retry};
use crate::cluster::TestCluster;
use crate::drop_in::{NodeAccess, SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester, new_lock_token};
use crate::replica::ReplicaProcess;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until;

/// Moves the validator from a drop-in cluster to a native cluster, and checks that the native cluster lands a checkpoint. Returns
/// the native cluster, stopped.
pub(super) async fn take_over(stage: &mut AdoptionFixture<'_>) -> Result<TestCluster> {
    let (site, validator) = (stage.site, &stage.site.l1_info().validators[0]);
    let file = site.directory.join("released.json").display().to_string();
    let mut unaware = TestCluster::prepare(site, "unaware", &[]).await?;
    // Choose a drop-in attester whose address sorts before the native validator's. A publisher that wrongly did not skip drop-in
    // attesters would then find this attester's bundle first.
    let guest =
        (0..).map(attester).find(|guest| guest.address < validator.address).context("an address below the validator's")?;
    let mut own = TestCluster::prepare(site, "own", std::slice::from_ref(validator)).await?;
    own.replicas.iter_mut().for_each(|replica| with_sequencer(replica, site));
    let (last_slot, ()) = tokio::try_join!(release_drop_in_attester(stage, &file), own.start())?;
    ollin_ok(&own, &format!("duties import {file}")).await?;
    let floor = ollin_ok(&own, "cluster create").await?["floor"].as_u64();
    stage.outcome.check("a released drop-in attester becomes native by its file, above its last slot", floor >= Some(last_slot));
    let add = format!("attester add {} --drop-in", guest.address);
    ollin_ok(&own, &add).await?;
    unaware.start().await?;
    unaware.create(Family::V4, std::slice::from_ref(validator)).await?;

    let access = NodeAccess { signer_port: None, ..own.access("node-1", &[1, 2, 3]) };
    let (mut node, deadline) = (SignerClient::new(access, Family::V4, site.rollup)?, Instant::now() + STEP_TIMEOUT);
    let mut bundles = Vec::new();
    while !site.landed().await?.keys().any(|slot| bundles.contains(slot)) {
        ensure!(Instant::now() < deadline, "no checkpoint in the slots {bundles:?}, which have an official node's bundle too");
        // The official node requests its bundle early, so the log binds it as soon as the horizon allows, and before the bundle
        // of Ollin's own sequencer.
        let bundle = TestDuty::new(&guest, site.clock.slot_now() + 1, TestDutyKind::Bundle);
        bundles.extend((sign_with_retry(&mut node, &bundle).await? == SigningOutcome::Signed).then_some(bundle.slot));
        site.wait_for_slot(bundle.slot).await?;
    }
    stage.outcome.check("a replica that builds serves an official node too, and publishes only its own bundle", true);
    unaware
        .wait_for_status(1, "a frozen attester", |status| {
            contains_object(&status["frozen"], &json!({"attester": validator.address}))
        })
        .await?;
    wait_for_missed_duty(&unaware, json!({"kind": "attestation", "reason": "frozen"})).await?;
    stage
        .outcome
        .check("a drop-in replica freezes a key that signs elsewhere, and knows that a checkpoint wanted its attestation", true);
    own.replicas.iter_mut().try_for_each(|replica| replica.kill())?;
    Ok(own)
}

/// Runs the rollup's only validator as a drop-in attester that misses some duties, then releases it and exports its duties to
/// `file`. Returns the last slot that the release covers.
async fn release_drop_in_attester(stage: &mut AdoptionFixture<'_>, file: &str) -> Result<u64> {
    let (site, validator) = (stage.site, &stage.site.l1_info().validators[0]);
    let mut cluster = TestCluster::prepare(site, "released", std::slice::from_ref(validator)).await?;
    with_sequencer(cluster.replica_mut(3), site);
    cluster.start().await?;
    cluster.create(Family::V4, std::slice::from_ref(validator)).await?;
    ollin_ok(&cluster, "cluster transfer --to 3").await?;
    let mut node = stage.node(&cluster, Family::V4)?;
    stage.sign_next_duty(&mut node, validator, TestDutyKind::SlashingVote).await?;
    let hold = || async {
        let duty = TestDuty::new(validator, site.clock.slot_now(), TestDutyKind::Block(0));
        let row = stage.node(&cluster, Family::V4).ok()?.insert(&duty, &new_lock_token()).await.ok()?;
        (row["is_new"] == "t").then_some(duty)
    };
    let begun = until("a block that is claimed and never signed", STEP_TIMEOUT, hold).await?;

    let released = ollin_ok(&cluster, &format!("attester release {}", validator.address)).await?;
    let last_slot = released["slot"].as_u64().context("a release without its slot")?;
    let is_named = last_slot >= begun.slot + 2 && released["over_at"] == site.clock.slot_end(last_slot);
    stage.outcome.check("a release reaches two slots ahead, and names the time at which they are over", is_named);
    ollin_ok(&cluster, &format!("duties export --out {file}")).await?;

    wait_for_missed_duty(&cluster, json!({"kind": "block_proposal", "reason": "not_signed", "slot": begun.slot})).await?;
    let all = wait_for_missed_duty(&cluster, json!({"kind": "checkpoint_proposal", "reason": "not_asked"})).await?;
    let is_exact =
        !contains_object(&all, &json!({"kind": "attestation"})) && !contains_object(&all, &json!({"kind": "slashing_vote"}));
    stage.outcome.check(
        "`duties missed` has not_signed and not_asked, but neither a signed vote nor attestations to no checkpoint",
        is_exact,
    );
    let status = cluster.wait_for_status(3, "a slot that is over", |status| status["released"][0].is_object()).await?;
    let has_begun = ["ready", "unprotected"]
        .iter()
        .any(|protection| contains_object(&status["released"], &json!({"protection": protection})));
    stage.outcome.check("a sequencer that holds a drop-in attester's key begins none of its slots", !has_begun);
    let stores = ["consensus", "archiver", "pool"].map(|store| cluster.replica(1).directory().join("data").join(store).exists());
    stage.outcome.check("a drop-in replica has a log, and neither archive nor pool", stores == [true, false, false]);
    Ok(last_slot)
}

pub(super) async fn stay_off_public_networks(stage: &mut AdoptionFixture<'_>, mut native: TestCluster) -> Result<()> {
    configure_for_testnet(native.replica_mut(1));
    stage.check_start_fails(native.replica(1), "as native", "on a public chain, a log with a native attester").await
}

fn with_sequencer(replica: &mut ReplicaProcess, site: &TestChain) {
    replica.set_arguments(&["start", "--node", "--sequencer"]);
    replica.set_env("BLOB_FILE_STORE_URLS", site.l1_info().blob_url.as_str());
}

/// Waits until `ollin duties missed` lists a duty with these `fields`, and returns the whole list.
async fn wait_for_missed_duty(cluster: &TestCluster, fields: Value) -> Result<Value> {
    let look = || async {
        Some(ollin_ok(cluster, "duties missed").await.ok()?["missed"].take()).filter(|missed| contains_object(missed, &fields))
    };
    Ok(until(format!("a missed duty with {fields}"), STEP_TIMEOUT, look).await?)
}
