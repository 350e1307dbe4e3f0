//! The causes that a cluster reports for the slots that a running node of version 5 or 6 loses. The node builds empty checkpoints,
//! as on mainnet, and its attester is the proposer of every slot.

use std::slice;

use anyhow::{Result, ensure};
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use super::{POLL_INTERVAL, WARNING_TIMEOUT};
use crate::cluster::TestCluster;
use crate::drop_in::{SignerClient, SigningOutcome, TestDuty, TestDutyKind};
use crate::prometheus::Prometheus;
use crate::test_chain::TestChain;
use crate::wait::until_every;

/// Loses four slots in different ways. Returns a description of each check, and whether it has passed.
pub(super) async fn find(site: &TestChain) -> Result<Vec<(String, bool)>> {
    let validator = &site.l1_info().validators[0];
    let mut cluster = TestCluster::prepare(site, "causes", slice::from_ref(validator)).await?;
    cluster.start().await?;
    let floor = cluster.create(Family::V5, slice::from_ref(validator)).await?;
    let prometheus = Prometheus::start(&cluster.directory, &cluster.replicas).await?;
    // The node uses only replica 2, so the others know of its refused transaction only from that replica.
    let mut node = SignerClient::new(cluster.access("node-1", &[2]), Family::V5, site.rollup)?;
    node.start().await?;
    let skipped = floor.max(site.clock.slot_now() + 1) + 1;
    let [stopped, refused, orphaned] = [1, 2, 3].map(|later| skipped + later);
    for slot in [stopped, refused, orphaned] {
        site.wait_for_slot(slot - 1).await?;
        if slot == orphaned {
            let refusal = node.call("eth_signTransaction", json!([{"from": validator.address}])).await;
            ensure!(refusal.is_err(), "an incomplete transaction was signed");
        }
        let whole_slot = [TestDutyKind::Block(0), TestDutyKind::Checkpoint, TestDutyKind::Bundle];
        for kind in whole_slot.into_iter().take(if slot == stopped { 1 } else { whole_slot.len() }) {
            let signed = node.sign(&TestDuty::new(validator, slot, kind)).await?;
            ensure!(signed == SigningOutcome::Signed, "{kind:?} of slot {slot}: {signed:?}");
        }
    }

    let mut checks = Vec::new();
    for (slot, reason, words) in [
        (skipped, "not_asked", "no official node asked".to_owned()),
        (stopped, "not_built", "node node-1 began".to_owned()),
        (refused, "publish_failed", "Ollin refused a transaction of node node-1".to_owned()),
        (orphaned, "input_changed", format!("the checkpoint of slot {refused}")),
    ] {
        for id in 1..=3 {
            let missed = wait_for_missed_proposal(&cluster, id, slot).await?;
            let is_named = missed["reason"] == reason && missed["detail"].as_str().is_some_and(|detail| detail.contains(&words));
            checks.push((format!("replica {id} gives {reason}: {missed}"), is_named));
        }
    }
    let alert =
        || async { prometheus.query(r#"ALERTS{alertname="OllinProposalSkipped", alertstate="firing"}"#).await.ok()?.pop() };
    let has_fired = until_every(POLL_INTERVAL, "the alert", WARNING_TIMEOUT, alert).await.is_ok();
    checks.push(("the alert for a skipped proposal fires although the node runs".to_owned(), has_fired));
    Ok(checks)
}

async fn wait_for_missed_proposal(cluster: &TestCluster, id: u64, slot: u64) -> Result<Value> {
    let look = || async {
        let listed = cluster.ollin(id, &["duties", "missed", "--json"]).await.ok()?.json;
        listed["missed"]
            .as_array()?
            .iter()
            .find(|missed| missed["slot"] == slot && missed["kind"] == "checkpoint_proposal")
            .cloned()
    };
    Ok(until_every(POLL_INTERVAL, format!("the missed proposal of slot {slot} at replica {id}"), WARNING_TIMEOUT, look).await?)
}
