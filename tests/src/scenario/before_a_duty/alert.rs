//! Lets the only node fall silent while the cluster's attesters are on the next committee, but not on the current one.

use std::net::{Ipv4Addr, SocketAddr};

use alloy::primitives::{Address, Bytes, U256};
use alloy::sol_types::SolCall;
use anyhow::{Context, Result};
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use super::{LONG_PERIOD, SHORT_PERIOD, delete_stuck_duties};
use crate::clock::now_ms;
use crate::cluster::TestCluster;
use crate::drop_in::{CompanionProcess, SignerClient};
use crate::prometheus::{METRICS_KEY_SETTING, Prometheus, metrics_key_hash};
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;
use crate::wait::until_ok;

const ALERT: &str = r#"ALERTS{alertname="OllinDutyWithoutNode", severity="critical", alertstate="firing"}"#;

alloy::sol! {
    function checkpointRandao();
    function getCommitteeAt(uint256 timestamp) returns (address[]);
}

pub(in crate::scenario) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("duty-alert", &[]);
    let current = committee_at(site, now_ms() / 1_000).await?;
    let keys = Vec::from_iter(site.l1_info().validators.iter().filter(|key| !current.contains(&key.address)).cloned());
    store_randao(site).await?;
    let mut cluster = TestCluster::prepare(site, "cluster", &keys).await?;
    cluster.set_env(METRICS_KEY_SETTING, &metrics_key_hash());
    cluster.start().await?;
    cluster.create(Family::V4, &keys).await?;
    let companion = CompanionProcess::start(&cluster.access("node-1", &[1, 2, 3]), &site.directory.join("companion")).await?;
    let scraped = SocketAddr::from((Ipv4Addr::LOCALHOST, companion.status_port));
    let prometheus = Prometheus::start_with_companions(&site.directory, &cluster.replicas, &[scraped]).await?;
    let mut node = SignerClient::new(companion.access.clone(), Family::V4, site.rollup)?;
    delete_stuck_duties(&mut node, SHORT_PERIOD).await?;

    cluster.wait_for_status(2, "the next committee", |status| status["next_duties"]["attestation"].is_object()).await?;
    let duties = cluster.ollin(2, &["duties", "next", "--json"]).await?.ensure_success()?.json;
    let slot_start = duties["attestation"]["slot_starts_at"].as_u64().context("the next attestation has no time")?;
    let mut expected = committee_at(site, slot_start).await?;
    expected.retain(|member| !current.contains(member));
    outcome.check("no attester is on the current committee", duties["rollups"][0]["current"]["attesters"] == json!([]));
    outcome.check("the next committee is the rollup's", duties["rollups"][0]["next"]["attesters"] == json!(expected));
    let public: Value = cluster.replica(2).public().get("/cluster/status").await?;
    outcome.check("a stranger sees no coming duty", public["next_duties"].is_null());

    let text = cluster.ollin(2, &["duties", "next"]).await?.text;
    outcome.check("the text names the committee's attesters", expected.iter().all(|member| text.contains(&member.to_string())));
    let counted = wait_for_series(&prometheus, r#"ollin_l1_requests_total{method="eth_call"} > 0"#).await;
    outcome.check("the requests to L1 are counted by method", counted.is_ok());

    wait_for_series(&prometheus, ALERT).await?;
    let lead_s = duties["no_duty_until"].as_u64().unwrap_or_default().saturating_sub(now_ms() / 1_000);
    outcome.check(format!("the critical alert fires {lead_s} s before the work on the first duty begins"), lead_s > 0);
    delete_stuck_duties(&mut node, LONG_PERIOD).await?;
    outcome.check("a live node ends the alert", wait_for_series(&prometheus, &format!("absent({ALERT})")).await.is_ok());

    wait_for_series(&prometheus, "sum(ollin_companion_replica_serves) == 3").await?;
    drop(companion);
    let noticed = wait_for_series(&prometheus, r#"ALERTS{alertname="OllinCompanionDown", node="node-1"}"#).await;
    outcome.check("Prometheus notices a dead companion", noticed.is_ok());
    Ok(outcome)
}

async fn wait_for_series(prometheus: &Prometheus, expression: &str) -> Result<Value> {
    until_ok(expression, async || prometheus.query(expression).await?.pop().context("there is no such series")).await
}

async fn committee_at(site: &TestChain, timestamp: u64) -> Result<Vec<Address>> {
    let call = Bytes::from(getCommitteeAtCall { timestamp: U256::from(timestamp) }.abi_encode());
    let answer: Bytes = site.rpc()?.call("eth_call", json!([{"to": site.rollup.address, "data": call}, "latest"])).await?;
    Ok(getCommitteeAtCall::abi_decode_returns(&answer)?)
}

/// Makes the next committee final, as an epoch's first checkpoint does.
async fn store_randao(site: &TestChain) -> Result<()> {
    let (l1, sender) = (site.rpc()?, site.l1_info().publisher_keys[0].address);
    let _: Value = l1.call("anvil_impersonateAccount", json!([sender])).await?;
    let call = Bytes::from(checkpointRandaoCall {}.abi_encode());
    let hash: Value = l1.call("eth_sendTransaction", json!([{"from": sender, "to": site.rollup.address, "data": call}])).await?;
    until_ok("the stored randao", async || {
        let receipt: Value = l1.call("eth_getTransactionReceipt", json!([hash])).await?;
        (receipt["status"] == "0x1").then_some(()).context("the transaction has not succeeded")
    })
    .await
}
