//! Opens the status page of a drop-in cluster in a browser, without and with the metrics key.

use alloy::primitives::utils::Unit;
use anyhow::{Context, Result, ensure};
use ollin_protocol::official::Family;

use super::{LONG_PERIOD, SHORT_PERIOD, delete_stuck_duties};
use crate::browser::Browser;
use crate::cluster::{ADMIN_KEY, TestCluster};
use crate::drop_in::{SignerClient, SigningSetup, TestDuty, TestDutyKind, attester};
use crate::prometheus::{METRICS_KEY, METRICS_KEY_SETTING, metrics_key_hash};
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;
use crate::wait::until_ok;

pub(in crate::scenario) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let (validator, poor_publisher) = (&site.l1_info().validators[0], attester(0));
    let keys = &[validator.clone(), attester(1), attester(2)];
    let mut cluster = TestCluster::prepare(site, "cluster", keys).await?;
    cluster.write_keystore(&SigningSetup::standalone(keys, &poor_publisher).keystore)?;
    cluster.set_env(METRICS_KEY_SETTING, &metrics_key_hash());
    cluster.set_env("SEQ_BUILD_CHECKPOINT_IF_EMPTY", "false");
    let browser = Browser::start(&site.directory).await?;
    cluster.start().await?;
    let floor = cluster.create(Family::V4, &keys[..2]).await?;
    let node = |name| SignerClient::new(cluster.access(name, &[1, 2, 3]), Family::V4, site.rollup);
    let mut live_node = node("node-1")?;
    delete_stuck_duties(&mut live_node, LONG_PERIOD).await?;
    delete_stuck_duties(&mut node("node-2")?, SHORT_PERIOD).await?;
    for _ in 0..4 {
        let slot = site.clock.slot_now().max(floor) + 1;
        site.wait_for_slot(slot).await?;
        live_node.sign(&TestDuty::new(validator, slot, TestDutyKind::Attestation)).await?;
    }

    browser.open(&format!("{}/cluster", cluster.replica(1).public().url())).await?;
    let mut page = StatusPage { browser, outcome: ScenarioOutcome::new("nodes-page", &[]) };
    page.check_shows("overview", &["can sign nowyes", "more hosts may fail1", "1 of 2 alive", "enter the metrics key"]).await?;
    page.enter_key("wrong").await?;
    page.check_shows("overview", &["does not accept the key"]).await?;
    let text: String = page.browser.run("return document.body.innerText;").await?;
    let is_hidden = !text.contains("node-2") && page.text("next").await?.is_empty() && page.text("attesters").await?.is_empty();
    page.outcome.check("names and coming duties need the key", is_hidden);
    page.enter_key(METRICS_KEY).await?;
    page.check_shows("nodes", &["node-1alive", "node-2silent"]).await?;
    page.check_shows("members", &["fit127."]).await?;
    page.check_shows("next", &[&format!("{:#x}", validator.address)[..6], "slot "]).await?;
    page.check_shows("duties", &["1 done"]).await?;
    page.check_shows("advice", &["0.1 ether"]).await?;
    page.check_shows("attesters", &[&format!("{:#x}", validator.address), "1, 2, 3", "attests from", "not added"]).await?;
    if let Some(path) = std::env::var_os("OLLIN_SCREENSHOT") {
        std::fs::write(&path, page.browser.screenshot().await?).with_context(|| format!("writing {}", path.display()))?;
    }

    page.search(&format!(" {} ", validator.address), "Found: 1 of 3").await?;
    page.search("<b>.*", "Found: 0 of 3").await?;
    page.search("", "Found: 3 of 3").await?;
    page.check_shows("warnings", &["need the admin key"]).await?;
    page.enter_key(ADMIN_KEY).await?;
    page.check_shows("warnings", &["fallen silent: node-2"]).await?;

    site.l1.slash(validator.address, Unit::ETHER.wei()).await?;
    page.check_shows("advice", &["stake"]).await?;
    page.search("lost stake", "Found: 1 of 3").await?;
    let status = cluster.status(1).await;
    let warnings = status["warnings"].to_string();
    page.outcome.check("the full status has the lost stake", status["stake"]["lost"] == Unit::ETHER.wei().to_string());
    page.outcome.check("advice is no warning", !warnings.contains("stake") && !warnings.contains("publisher"));
    let console = page.browser.console().await?;
    page.outcome.check(format!("the console is empty {console:?}"), console.is_empty());

    let other_secrets = cluster.write_file("other-secrets", &format!("node-1 {}\n", "ab".repeat(32)))?;
    cluster.restart_with(&[3], &[("OLLIN_PORTS_SECRET_FILE", &other_secrets.display().to_string())]).await?;
    page.outcome.check("all replicas notice that their secrets differ", cluster.wait_for_warning("secrets_differ").await.is_ok());
    cluster.kill(2)?;
    cluster.kill(3)?;
    page.check_shows("overview", &["can sign nowno"]).await?;
    page.check_shows("health", &["no quorum"]).await?;
    page.browser.stop().await?;
    Ok(page.outcome)
}

struct StatusPage {
    browser: Browser,
    outcome: ScenarioOutcome,
}

impl StatusPage {
    /// Returns the text of an element. Nothing separates the texts of its children.
    async fn text(&self, id: &str) -> Result<String> {
        self.browser.run(&format!("return document.getElementById('{id}').textContent;")).await
    }

    async fn enter_key(&self, key: &str) -> Result<String> {
        self.browser.run(&format!("return document.getElementById('key').value = '{key}';")).await
    }

    /// Types into the search field, and waits until the note below the attesters shows `expected`.
    async fn search(&mut self, text: &str, expected: &str) -> Result<()> {
        let field = "document.getElementById('search')";
        self.browser.run::<bool>(&format!("{field}.value = '{text}'; return {field}.dispatchEvent(new Event('input'));")).await?;
        self.check_shows("attesters-note", &[expected]).await
    }

    /// Waits until an element contains all of `phrases`.
    async fn check_shows(&mut self, id: &str, phrases: &[&str]) -> Result<()> {
        let what = format!("#{id} shows {phrases:?}");
        until_ok(&what, async || {
            let text = self.text(id).await?;
            ensure!(phrases.iter().all(|phrase| text.contains(phrase)), "it shows {text:?}");
            Ok(())
        })
        .await?;
        self.outcome.check(what, true);
        Ok(())
    }
}
