//! Tests that the signer port signs the L1 transactions of a node without keys, and only those that safety rule R35 permits. The
//! official remote signer and transaction monitor of 4.1.2 send them through a companion to the development L1.

use alloy::primitives::{Address, U256};
use anyhow::{Context, Result, ensure};
use ollin_dev_l1::DevAccount;
use ollin_protocol::multicall::MULTICALL3;
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use crate::child::{ProcessSpec, run};
use crate::cluster::TestCluster;
use crate::drop_in::{CompanionProcess, SignerClient, SigningOutcome, SigningSetup, TestDuty, TestDutyKind, attester, keystore};
use crate::l1_proxy::{L1Proxy, L1ProxyMode};
use crate::official::launcher_path;
use crate::program::last_json;
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until;

const STRANGER: Address = Address::repeat_byte(0x77);

struct PublisherScenario<'a> {
    site: &'a TestChain,
    cluster: TestCluster,
    endpoints: [L1Proxy; 3],
    attesters: [DevAccount; 1],
    /// The publisher that the official classes use, and the one whose caps the test client uses up.
    publishers: [DevAccount; 2],
    funder: Address,
    outcome: ScenarioOutcome,
}

pub(super) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let (attesters, publishers, funder) = ([attester(0)], [attester(1), attester(2)], &site.l1_info().publisher_keys[0]);
    let mut cluster = TestCluster::prepare(site, "cluster", &attesters).await?;
    let mut keys = keystore(&attesters);
    keys["validators"][0]["publisher"] = json!(publishers.each_ref().map(|account| account.private_key));
    keys["fundingAccount"] = json!(funder.private_key);
    cluster.write_keystore(&keys)?;
    cluster.set_env("OLLIN_MAX_DAILY_FEES_ETH", "3");
    let endpoints = cluster.use_l1_proxies().await?;
    cluster.start().await?;
    site.wait_for_slot(cluster.create(Family::V4, &attesters).await? + 1).await?;
    let outcome = ScenarioOutcome::new("remote-publisher", &[]);
    let mut scenario = PublisherScenario { site, cluster, endpoints, attesters, publishers, funder: funder.address, outcome };
    scenario.check_access().await?;
    scenario.check_small_budget().await?;
    scenario.check_caps().await?;
    scenario.check_large_fees().await?;
    scenario.check_official_classes().await?;
    Ok(scenario.outcome)
}

impl PublisherScenario<'_> {
    async fn check_access(&mut self) -> Result<()> {
        let mut node = self.node("node-1", 1)?;
        let (small, mut large) = (self.transaction(0, 1), self.transaction(0, 1));
        large[0]["data"] = json!(format!("0x{}", "00".repeat(64 << 10)));
        let oversized = json!(["0".repeat(4 << 20)]);
        self.check_refused("a body over 4 MiB", &node, oversized, "at most 4 MiB").await?;
        node.signer_path = self.cluster.access("node-1", &[1]).signer_token();
        self.check_refused("the token at a replica", &node, small, "needs the node's secret").await?;
        self.check_refused("a large body with the token", &node, large, "needs the node's secret").await
    }

    /// Checks what a reader of a node's signer URL gets, while only another node has a proposer's duty.
    async fn check_small_budget(&mut self) -> Result<()> {
        let (reader, mut proposer) = (self.node("node-2", 2)?, self.node("node-1", 3)?);
        let metrics = self.cluster.replica(2).public().text("/metrics").await?;
        let is_exported = metrics.contains(r#"ollin_official_refusals_total{reason="transaction"} 0"#);
        self.outcome.check("the refusals of transactions are counted from zero", is_exported);
        self.propose(&mut proposer, TestDutyKind::Block(0)).await?;
        for nonce in 0..3 {
            reader.call("eth_signTransaction", self.transaction(nonce, 10)).await?;
        }
        self.check_refused("the small budget", &reader, self.transaction(3, 1), "WITHOUT_DUTY_ETH is 0.03").await?;
        self.check_refused("too high a fee", &reader, self.transaction(0, 251), "OLLIN_MAX_TRANSACTION_FEE_ETH is 0.25").await?;
        let mut tipping = self.transaction(0, 200);
        tipping[0]["maxPriorityFeePerGas"] = tipping[0]["maxFeePerGas"].clone();
        self.check_refused("a high tip", &reader, tipping.clone(), "is 200 gwei").await?;
        let signed = self.node("node-1", 2)?.call("eth_signTransaction", tipping).await;
        self.outcome.check("the same replica signs that transaction for the proposer", signed.is_ok());
        let names_secret = |status: &Value| status["warnings"].to_string().contains("secret_in_url");
        let warned = self.cluster.wait_for_status(2, "a warning", names_secret).await;
        self.outcome.check("the status warns that a secret in a URL gets transactions signed", warned.is_ok());
        Ok(())
    }

    /// Checks the caps of a proposer that only votes, and that each replica counts by itself and from its start, as the manual says.
    async fn check_caps(&mut self) -> Result<()> {
        let mut node = self.node("node-2", 1)?;
        self.propose(&mut node, TestDutyKind::SlashingVote).await?;
        self.check_refused("a nonce for later", &node, self.transaction(100, 1), "transaction count on L1").await?;
        for nonce in 0..12 {
            node.call("eth_signTransaction", self.transaction(nonce, 250)).await?;
        }
        self.check_refused("the daily fees", &node, self.transaction(12, 1), "OLLIN_MAX_DAILY_FEES_ETH is 3").await?;
        let names_cap = |status: &Value| status["warnings"].to_string().contains("OLLIN_MAX_DAILY_FEES_ETH is 3");
        let warned = self.cluster.wait_for_status(1, "a warning", names_cap).await;
        self.outcome.check("the status warns of that refusal", warned.is_ok());
        let lines = std::fs::read_to_string(self.cluster.replica(1).outlet_path())?.matches("\"node_transaction\"").count();
        self.outcome.check(format!("the outlet record has {lines} of 12 transactions"), lines == 12);
        drop(node);

        self.endpoints.iter().for_each(|endpoint| endpoint.set(L1ProxyMode::Down));
        let elsewhere = self.node("node-1", 3)?.call("eth_signTransaction", self.transaction(12, 1)).await?;
        self.endpoints.iter().for_each(|endpoint| endpoint.set(L1ProxyMode::Honest));
        self.cluster.restart_gracefully(1).await?;
        let restarted = self.node("node-1", 1)?.call("eth_signTransaction", self.transaction(12, 1)).await?;
        self.outcome.check("a replica without L1 and the restarted one sign it, with the same bytes", elsewhere == restarted);

        self.cluster.replica_mut(3).set_env("OLLIN_MAX_DAILY_FEES_ETH", "0");
        self.cluster.restart_gracefully(3).await?;
        self.check_refused("a cap of zero", &self.node("node-1", 3)?, self.transaction(0, 1), "OLLIN_MAX_DAILY_FEES_ETH is 0:")
            .await
    }

    /// Checks two fees above the default cap, which together exceed the daily cap until the first is mined.
    async fn check_large_fees(&mut self) -> Result<()> {
        let mut node = self.node("node-1", 2)?;
        self.propose(&mut node, TestDutyKind::GovernanceVote).await?;
        let first = node.call("eth_signTransaction", self.transaction(0, 2000)).await?;
        self.check_refused("a second large fee", &node, self.transaction(1, 500), "Only one unmined nonce").await?;
        let l1 = self.site.rpc()?;
        l1.call::<Value>("anvil_setBalance", json!([self.publishers[1].address, U256::from(u64::MAX)])).await?;
        l1.call::<Value>("eth_sendRawTransaction", json!([first])).await?;
        let second = || async { node.call("eth_signTransaction", self.transaction(1, 2000)).await.ok() };
        let signed = until("the second large fee", STEP_TIMEOUT, second).await;
        self.outcome.check("a mined large fee counts at what it has paid", signed.is_ok());
        Ok(())
    }

    async fn check_official_classes(&mut self) -> Result<()> {
        let (results, publisher) = (self.run_official_classes().await?, self.publishers[0].address);
        for (what, from, to, blobs, replaced) in [
            ("a payment to the publisher", self.funder, MULTICALL3, 0, 0),
            ("a call without blobs", publisher, MULTICALL3, 0, 0),
            ("a call with six blobs", publisher, MULTICALL3, 6, 0),
            ("a raised fee", publisher, MULTICALL3, 1, 1),
            ("a cancellation", publisher, publisher, 1, 1),
            ("a cancellation after a refused speed-up", publisher, publisher, 1, 1),
        ] {
            let expected = json!({"status": "success", "from": from, "to": to, "blobs": blobs, "replaced": replaced});
            self.outcome.check(format!("{what} is mined: {}", results[what]), results[what] == expected);
        }
        let waited_ms = results["the wait for that refusal"].as_u64().unwrap_or_default();
        self.outcome.check(format!("the refusal keeps the node from raising its fees for {waited_ms} ms"), waited_ms >= 12_000);
        for (what, words) in [
            ("a transfer", "may send no value"),
            ("another target", "may only call Multicall3"),
            ("an attester as sender", "is an attester"),
            ("a payment to a stranger", "may only pay its publishers"),
            ("a payment above the daily cap", "OLLIN_MAX_DAILY_FUNDING_ETH is 2"),
        ] {
            self.outcome.check(format!("{what} is refused: {}", results[what]), results[what].to_string().contains(words));
        }
        Ok(())
    }

    /// Runs `publish.mjs` with the manual's keystore, for a node without a duty, and returns its results. It leaves L1 paused.
    async fn run_official_classes(&self) -> Result<Value> {
        let (facts, directory) = (self.site.l1_info(), self.site.directory.join("node"));
        let companion = CompanionProcess::start(&self.cluster.access("node-3", &[1, 2]), &directory.join("companion")).await?;
        let setup = SigningSetup::without_keys(&companion.access, &self.attesters, &self.publishers[0])?;
        let settings = json!({
            "l1": facts.rpc_url.as_str(), "chainId": facts.chain_id, "multicall": MULTICALL3,
            "signerUrl": setup.keystore["remoteSigner"], "funder": self.funder, "stranger": STRANGER,
        });
        let script = directory.join("publish.mjs");
        std::fs::write(&script, include_str!("remote_publisher/publish.mjs"))?;
        let process = ProcessSpec {
            name: "official publisher".into(),
            program: launcher_path()?,
            arguments: vec!["script".into(), script.into(), settings.to_string().into()],
            environment: setup.with("LOG_LEVEL", "silent").install(&directory)?,
            log: directory.join("log"),
        };
        self.site.l1.pause_mining().await?;
        let (status, output) = run(process, 2 * STEP_TIMEOUT).await?;
        ensure!(status.success(), "the official publisher ended with {status}: {output:.4000}");
        last_json(&output).context("the official publisher printed no results")
    }

    /// Gives `node` a proposer's duty in the current slot.
    async fn propose(&self, node: &mut SignerClient, kind: TestDutyKind) -> Result<()> {
        let outcome = node.sign(&TestDuty::new(&self.attesters[0], self.site.clock.slot_now(), kind)).await?;
        ensure!(outcome == SigningOutcome::Signed, "the duty is not signed: {outcome:?}");
        Ok(())
    }

    fn node(&self, name: &str, replica: u64) -> Result<SignerClient> {
        SignerClient::new(self.cluster.access(name, &[replica]), Family::V4, self.site.rollup)
    }

    /// Returns the parameters of a call of Multicall3 that can cost this many thousandths of an ether.
    fn transaction(&self, nonce: u64, fee_milliether: u64) -> Value {
        json!([{
            "from": self.publishers[1].address, "to": MULTICALL3, "nonce": U256::from(nonce), "gas": U256::from(1_000_000),
            "maxFeePerGas": U256::from(fee_milliether * 1_000_000_000), "maxPriorityFeePerGas": "0x1",
        }])
    }

    async fn check_refused(&mut self, what: &str, node: &SignerClient, parameters: Value, words: &str) -> Result<()> {
        let call = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_signTransaction", "params": parameters});
        let error = node.post(call.to_string()).await?.json::<Value>().await?["error"].to_string();
        self.outcome.check(format!("{what}: {error}"), error.contains(words));
        Ok(())
    }
}
