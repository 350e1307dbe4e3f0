//! Tests `ollin node drain`, and what a drained node may still do.

use std::time::Duration;

use anyhow::Result;
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use serde_json::json;
use tokio::time::timeout;

use super::{at_follower, wait_for_build_start};
use crate::clock::now_ms;
use crate::cluster::TestCluster;
use crate::drop_in::{SignerClient, SigningOutcome, TestDuty, TestDutyKind, TestRollup, new_lock_token};
use crate::report::ScenarioOutcome;

/// The time after which a node goes away while its claim waits on standby.
const LEAVE_AFTER: Duration = Duration::from_millis(500);

pub(super) async fn run(
    cluster: &mut TestCluster,
    rollup: TestRollup,
    attester: &DevAccount,
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    for (name, code) in [("node1", "unknown_node"), ("", "malformed"), ("a\nb", "malformed"), (&"n".repeat(256), "malformed")] {
        let said = at_follower(cluster, &["node", "drain", name]).await?;
        outcome
            .check(format!("a wrong name is refused: {}", said.json), said.code == Some(3) && said.json["error"]["code"] == code);
    }
    let mut node = SignerClient::new(cluster.access("node-1", &[1, 2, 3]), Family::V5, rollup.contracts)?;
    let begun = rollup.clock.slot_now() + 1;
    node.sign(&TestDuty::new(attester, begun, TestDutyKind::Block(0))).await?;
    at_follower(cluster, &["node", "drain", "node-1"]).await?.ensure_success()?;
    outcome.check("the command returns when the node's slot has ended", rollup.clock.slot_now() > begun);

    let mut leaving = SignerClient::new(cluster.access("node-1", &[1, 2, 3]), Family::V5, rollup.contracts)?;
    leaving.start().await?;
    let slot = rollup.clock.slot_now() + 2;
    let build_start_ms = wait_for_build_start(rollup, slot).await?;
    let attested = node.sign(&TestDuty::new(attester, slot, TestDutyKind::Attestation)).await?;
    outcome.check("a drained node attests", attested == SigningOutcome::Signed);
    outcome.optional_check("its attestation does not wait", now_ms() < build_start_ms + 2000);
    let (vote, token) = (TestDuty::new(attester, slot, TestDutyKind::GovernanceVote), new_lock_token());
    let abandoned = TestDuty::new(attester, slot, TestDutyKind::SlashingVote);
    let leave = async {
        let was_waiting = timeout(LEAVE_AFTER, leaving.insert(&abandoned, &new_lock_token())).await.is_err();
        drop(leaving);
        was_waiting && now_ms() < build_start_ms + 1500
    };
    let (row, has_left_in_time) = tokio::join!(node.insert_with_retries(&vote, &token), leave);
    let row = row?;
    outcome.check("its vote waits, and is then granted", row["is_new"] == "t" && now_ms() >= build_start_ms + 2000);
    node.delete(&vote, &token).await?;
    let row = node.insert_with_retries(&vote, &token).await?;
    outcome.check(
        "a late copy of a claim that was given back is refused",
        row["is_new"] == "f" && row["node_id"].contains("given back"),
    );
    outcome.check("a new claim of that duty is granted", node.sign(&vote).await? == SigningOutcome::Signed);
    let row = node.insert_with_retries(&abandoned, &new_lock_token()).await?;
    outcome.optional_check("a node goes away while its claim waits", has_left_in_time);
    outcome.check("the claim of a node that has gone away is not granted", row["is_new"] == "t" || !has_left_in_time);

    for words in [["node-1", "--undo"], ["alone", "--undo"], ["coming", "--unseen"]] {
        at_follower(cluster, &[["node", "drain"], words].concat()).await?.ensure_success()?;
    }
    let leader = cluster.leader().await?;
    cluster.replica_mut(leader).kill()?;
    cluster.start().await?;
    let drained = json!(["coming", "drained"]);
    cluster
        .wait_for_status(leader, "the drains after a restart", |status| status["official_nodes"]["drained"] == drained)
        .await?;
    Ok(())
}
