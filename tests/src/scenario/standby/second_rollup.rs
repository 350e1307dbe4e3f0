//! Adds a second rollup to the cluster, and checks that both ports refuse it before and serve it afterwards.

use anyhow::{Context, Result};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use serde_json::json;

use super::at_follower;
use crate::cluster::TestCluster;
use crate::drop_in::{SignerClient, SigningOutcome, TestDuty, TestDutyKind, TestRollup, digest, new_lock_token, signer_of};
use crate::report::ScenarioOutcome;

pub(super) async fn add(
    cluster: &TestCluster,
    rollup: TestRollup,
    attester: &DevAccount,
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    let [_, follower, _] = TestCluster::ids_starting_with(cluster.leader().await?);
    let mut node = SignerClient::new(cluster.access("node-1", &[follower]), Family::V5, rollup.contracts)?;
    let (duty, token) = (TestDuty::new(attester, rollup.clock.slot_now(), TestDutyKind::Attestation), new_lock_token());
    let (address, signature) = (rollup.address().to_string(), node.own_signature(&duty)?);
    for (request, error) in [
        ("start", node.start().await.err()),
        ("insert", node.insert(&duty, &token).await.err()),
        ("signer call", node.signature(&duty).await.err()),
        ("update", node.update(&duty, &signature, &token).await.err()),
        ("give-back", node.delete(&duty, &token).await.err()),
    ] {
        let said = error.map(|error| error.to_string()).unwrap_or_default();
        outcome
            .check(format!("the {request} on an unknown rollup: {said}"), said.contains(&format!("ollin rollup add {address}")));
    }

    let added = at_follower(cluster, &["rollup", "add", &address, "--accept", "unheard"]).await?.ensure_success()?.json;
    outcome.check("no request of a node has added the rollup", added["already"] == false);
    node.start().await?;
    rollup.wait_for_slot(added["floor"].as_u64().context("`rollup add` names no floor")?).await?;
    let slot = rollup.clock.slot_now() + 1;
    for kind in TestDutyKind::PROPOSER_DUTIES {
        let signed = node.sign(&TestDuty::new(attester, slot, kind)).await?;
        outcome.check(format!("{kind:?} on the second rollup: {signed:?}"), signed == SigningOutcome::Signed);
    }
    let typed = rollup.contracts.typed_hash("SignedTxs", duty.payload);
    let signature = node.call("eth_signTypedData", json!([attester.address, typed.to_string()])).await?;
    let signer = signature.as_str().and_then(|signature| signer_of(signature, digest(&typed)));
    outcome.check("transactions are signed in the second rollup's domain", signer == Some(attester.address));
    Ok(())
}
