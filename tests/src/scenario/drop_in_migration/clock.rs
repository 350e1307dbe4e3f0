//! Tests a drop-in cluster when clocks disagree. In the first case, the official node that used the key before the cluster had a
//! fast clock. In the others, L1 stops responding, and later reports a time in the future.

use anyhow::Result;
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use serde_json::json;

use super::fixture::{AdoptionFixture, contains_object, ollin_ok, sign_with_retry};
use crate::clock::now_ms;
use crate::cluster::TestCluster;
use crate::drop_in::{TestDuty, TestDutyKind, attester};
use crate::l1_proxy::L1ProxyMode;

/// The number of seconds by which the test assumes that the clock of the key's previous signer, an official node, is ahead.
const AHEAD_S: u64 = 5;
const SILENT_SLOTS: u64 = 10;

pub(super) async fn run_scenario(stage: &mut AdoptionFixture<'_>) -> Result<()> {
    let keys = [3, 4].map(attester);
    let mut cluster = stage.lay_out("clock", &keys).await?;
    cluster.start().await?;
    ollin_ok(&cluster, "cluster upgrade").await?;
    after_a_fast_node(stage, &cluster, &keys[0], "cluster create").await?;
    after_a_fast_node(stage, &cluster, &keys[1], "attester add").await?;
    cluster.wait_until_serving().await?;
    silence(stage, &cluster, &keys[0]).await
}

/// Moves the attester `key` into the cluster with the `ollin` command `command`, and checks that the cluster refuses the last
/// slot that the key's previous signer may already have signed.
///
/// The previous signer is assumed to be an official node that has just been stopped, has no high-availability database, and whose
/// clock is fast. It signs one slot ahead, as versions 5 and 6 do.
async fn after_a_fast_node(
    stage: &mut AdoptionFixture<'_>,
    cluster: &TestCluster,
    key: &DevAccount,
    command: &str,
) -> Result<()> {
    let clock = stage.site.clock;
    // Wait for the start of a slot. At that moment, the fast clock and the correct clock put the next L1 block in different
    // slots.
    stage.site.wait_for_slot(clock.slot_now() + 1).await?;
    let slot = clock.slot_at(now_ms() / 1000 + AHEAD_S + clock.ethereum_slot_duration).unwrap_or_default() + 1;
    ollin_ok(cluster, &format!("{command} --drop-in {} --family 5/6 --accept unheard", key.address)).await?;
    let verdict =
        sign_with_retry(&mut stage.node(cluster, Family::V5)?, &TestDuty::new(key, slot, TestDutyKind::Block(0))).await?;
    stage.outcome.check(
        format!("after `{command}` the slot of an old node that was {AHEAD_S} s ahead is refused: {verdict:?}"),
        verdict.refusal().is_some(),
    );
    Ok(())
}

async fn silence(stage: &mut AdoptionFixture<'_>, cluster: &TestCluster, key: &DevAccount) -> Result<()> {
    let mut node = stage.node(cluster, Family::V5)?;
    let first = stage.sign_next_duty(&mut node, key, TestDutyKind::Block(0)).await?.slot;
    cluster.endpoint().set(L1ProxyMode::Down);
    let mut last = first;
    for _ in 0..SILENT_SLOTS {
        last = stage.sign_next_duty(&mut node, key, TestDutyKind::Block(0)).await?.slot;
    }
    let [_, successor, _] = TestCluster::ids_starting_with(cluster.leader().await?);
    ollin_ok(cluster, &format!("cluster transfer --to {successor}")).await?;
    stage.sign_next_duty(&mut node, key, TestDutyKind::Bundle).await?;
    let status = cluster
        .wait_for_status(1, "the silent endpoint", |status| contains_object(&status["warnings"], &json!({"code": "l1_endpoint"})))
        .await?;
    let was_silent = status["l1"]["clock_skew_s"].as_u64() >= Some((SILENT_SLOTS - 2) * stage.site.clock.slot_duration);
    stage.outcome.check(format!("with L1 silent the node signs in {SILENT_SLOTS} slots, and under another leader"), was_silent);
    stage.outcome.optional_check("it leaves out no slot", last == first + SILENT_SLOTS);

    cluster.endpoint().set(L1ProxyMode::FutureTimestamps);
    for id in 1..=3 {
        cluster
            .wait_for_status(id, "closed ports", |status| contains_object(&status["warnings"], &json!({"code": "ports_closed"})))
            .await?;
    }
    let is_stopped = node.sign(&TestDuty::new(key, stage.site.clock.slot_now(), TestDutyKind::Attestation)).await.is_err();
    stage.outcome.check("a head more than a slot ahead closes the ports, and stops claims on an open connection", is_stopped);
    cluster.endpoint().set(L1ProxyMode::Honest);
    stage.sign_next_duty(&mut node, key, TestDutyKind::Attestation).await?;
    stage.outcome.check("once clock and L1 agree again, the node signs", true);
    Ok(())
}
