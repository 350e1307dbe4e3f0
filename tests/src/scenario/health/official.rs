//! The health of a cluster that signs for official nodes. Its attester is the rollup's only validator, and so the proposer of
//! every slot.

use std::slice;

use anyhow::Result;
use ollin_protocol::official::Family;

use super::{check_creation_is_quiet, check_doctor, check_healthy, check_missed, miss_causes, missed_in_a_row};
use crate::cluster::TestCluster;
use crate::drop_in::{SignerClient, TestDuty, TestDutyKind, new_lock_token};
use crate::prometheus::Prometheus;
use crate::report::ScenarioOutcome;
use crate::scenario::dashboard::{self, ScrapedReplicas};
use crate::test_chain::TestChain;

pub(in crate::scenario) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let (mut outcome, causes) = tokio::try_join!(check_warnings(site), miss_causes::find(site))?;
    causes.into_iter().for_each(|(what, is_shown)| outcome.check(what, is_shown));
    Ok(outcome)
}

/// Checks when the warning of missed duties begins and ends, for nodes of 4.x that build no empty checkpoints.
async fn check_warnings(site: &TestChain) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("official-health", &[]);
    let validator = &site.l1_info().validators[0];
    let mut cluster = TestCluster::prepare(site, "cluster", slice::from_ref(validator)).await?;
    cluster.set_env("SEQ_BUILD_CHECKPOINT_IF_EMPTY", "false");
    cluster.start().await?;
    let floor = cluster.create(Family::V4, slice::from_ref(validator)).await?;
    let prometheus = Prometheus::start(&site.directory, &cluster.replicas).await?;

    // No node runs yet.
    check_missed(&cluster.replicas, "not_asked", &mut outcome).await?;
    check_doctor(cluster.replica(1), "--node", ("fail", "not_asked"), &mut outcome).await?;
    check_creation_is_quiet(cluster.replica(1), floor, &mut outcome).await?;

    // A node connects to one replica only. It attests once, and has nothing to build.
    let mut node = SignerClient::new(cluster.access("node-1", &[2]), Family::V4, site.rollup)?;
    node.start().await?;
    node.sign(&TestDuty::new(validator, next_slot(site).await?, TestDutyKind::Attestation)).await?;
    check_healthy(&cluster.replicas, "a node has attested", &mut outcome).await?;
    site.wait_for_slot(site.clock.slot_now() + 3).await?;
    for replica in &cluster.replicas {
        let what = format!("replica {} counts no slot that a running node left empty", replica.id());
        outcome.check(what, missed_in_a_row(replica).await? == 0.0);
    }

    // The node signs whole checkpoints that never reach L1, as if its publisher had no funds.
    for _ in 0..3 {
        let slot = next_slot(site).await?;
        for kind in TestDutyKind::PROPOSER_DUTIES {
            node.sign(&TestDuty::new(validator, slot, kind)).await?;
        }
    }
    check_missed(&cluster.replicas, "not_mined", &mut outcome).await?;

    // The node claims an attestation and gives it back, as if its own signer had failed.
    let (attestation, token) = (TestDuty::new(validator, next_slot(site).await?, TestDutyKind::Attestation), new_lock_token());
    node.insert(&attestation, &token).await?;
    node.delete(&attestation, &token).await?;
    check_missed(&cluster.replicas, "not_signed", &mut outcome).await?;
    dashboard::check_queries(&prometheus, ScrapedReplicas::OnlySigning, &mut outcome).await?;

    check_healthy(&cluster.replicas, "an epoch without a duty ends the warning", &mut outcome).await?;
    outcome.check("and its alert", missed_in_a_row(cluster.replica(3)).await? == 0.0);
    Ok(outcome)
}

/// Waits until the next slot begins, and returns it.
async fn next_slot(site: &TestChain) -> Result<u64> {
    let slot = site.clock.slot_now() + 1;
    site.wait_for_slot(slot).await?;
    Ok(slot)
}
