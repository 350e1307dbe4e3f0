//! Checks that a login keys file keeps two customers apart at both ports. `node-1` and `node-2` each have an attester and a
//! publisher, and `node-3` is not listed.

use alloy::primitives::{Address, B256};
use anyhow::{Context, Result, ensure};
use ollin_protocol::multicall::MULTICALL3;
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use super::probe::{PROBED_REPLICA, PortProbe};
use crate::child::run;
use crate::cluster::TestCluster;
use crate::drop_in::manual::ManualSection;
use crate::drop_in::wire::PgTestClient;
use crate::drop_in::{
    CompanionProcess, SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester, keystore, new_lock_token, statement,
};
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until_ok;

const SETTING: &str = "OLLIN_PORTS_LOGIN_KEYS_FILE";
const FILE: &str = "login-keys";
/// The difference between the number of a test attester and that of its publisher.
const PUBLISHER: usize = 10;
const MAX_CONNECTIONS_PER_LOGIN: usize = 64;

pub(super) async fn run_scenario(site: &TestChain, outcome: &mut ScenarioOutcome) -> Result<()> {
    let keys = [0, 1].map(attester);
    let mut cluster = TestCluster::prepare(site, "customers", &keys).await?;
    let mut shared = keystore(&[]);
    shared["validators"] = Value::from_iter([0, 1].map(|number| {
        let mut entry = keystore(&keys[number..=number])["validators"][0].take();
        entry["publisher"] = json!([attester(number + PUBLISHER).private_key]);
        entry
    }));
    cluster.write_keystore(&shared)?;
    cluster.set_env("OLLIN_AUTO_ADMIT", "true");
    cluster.set_env(SETTING, &cluster.directory.join(FILE).display().to_string());
    refused_starts(&cluster, outcome).await?;
    let [first, second] = [0, 1].map(|number| format!("{}, {}", attester(number).address, attester(number + PUBLISHER).address));
    let text =
        format!("\u{feff}# Customers\r\nnode-1 {first}\rnode-2 {second}\nnode-1 {}\n", site.l1_info().validators[0].address);
    cluster.write_file(FILE, &text)?;

    // Replica 3 begins without the setting.
    cluster.replica_mut(3).unset_env(SETTING);
    cluster.start().await?;
    let floor = cluster.create(Family::V5, &keys).await?;
    let names_third = |status: &Value| status["warnings"].to_string().contains("same keys here as at replica 3");
    cluster.wait_for_status(1, "a warning about the replica without a file", names_third).await?;
    differing_files(&mut cluster, &text).await?;
    outcome.check(
        "a login without a line is reported before any duty",
        cluster.wait_for_warning("login_keys_mismatch").await.is_ok(),
    );
    site.wait_for_slot(floor).await?;

    let mut probe = PortProbe::new(site, &cluster, Family::V5, outcome)?;
    let companion = CompanionProcess::start(&cluster.access("node-2", &[1, 2, 3]), &cluster.directory.join("companion")).await?;
    companion.wait_for_replicas().await?;
    let mut other = SignerClient::new(companion.access.clone(), Family::V5, site.rollup)?;
    let stranger = TestDuty { attester: site.l1_info().validators[0].clone(), ..probe.duty(0, TestDutyKind::Attestation) };
    check_refused_claim(&mut probe, &mut other, "an unknown validator", &stranger).await?;
    other_customer(&mut probe, &mut other).await?;
    own_keys(&mut probe, &mut other).await?;
    connection_limit(&mut probe).await?;
    invalid_files(&mut probe, &mut other).await?;
    admission(&mut probe, &stranger).await?;
    changed_files(&mut probe, &mut other, &format!("node-1 {first} {second}\nnode-2\n")).await
}

async fn refused_starts(cluster: &TestCluster, outcome: &mut ScenarioOutcome) -> Result<()> {
    for (number, words) in ["No such file", "line 1: word 2 is no address"].into_iter().enumerate() {
        let (status, said) = run(cluster.replica(1).process_spec(&format!("refused-{number}.log")), STEP_TIMEOUT).await?;
        let said = said.lines().last().unwrap_or_default();
        outcome.check(format!("no start: {said}"), !status.success() && said.contains(SETTING) && said.contains(words));
        cluster.write_file(FILE, "node-1 0x12")?;
    }
    Ok(())
}

/// Gives replica 3 another file than the others, and then a link to theirs.
async fn differing_files(cluster: &mut TestCluster, text: &str) -> Result<()> {
    let own = cluster.write_file("other-keys", &format!("{text}node-3"))?;
    cluster.kill(3)?;
    cluster.replica_mut(3).set_env(SETTING, own.display().to_string());
    cluster.restart(3).await?;
    cluster.wait_for_warning("login_keys_differ").await?;
    std::fs::remove_file(&own)?;
    std::os::unix::fs::symlink(FILE, own)?;
    cluster.wait_for_end_of_warning("login_keys_differ").await?;
    cluster.wait_until_serving().await.map(drop)
}

/// Sends every request for the keys of `node-1` with the other logins, while `node-1` holds a duty.
async fn other_customer(probe: &mut PortProbe<'_>, through_companion: &mut SignerClient) -> Result<()> {
    let (duty, token) = (probe.duty(0, TestDutyKind::Block(0)), new_lock_token());
    let (mut with_token, mut unlisted) = (direct(probe, "node-2")?, direct(probe, "node-3")?);
    with_token.signer_path = probe.cluster.access("node-2", &[]).signer_token();
    with_token.node_id = "node-1".to_owned();
    check_refused_claim(probe, &mut with_token, "a claim ahead of its owner", &duty.conflicting()).await?;
    ensure!(probe.node.insert_with_retries(&duty, &token).await?["is_new"] == "t", "the owner's claim is not granted");
    let (address, signature) = (duty.attester.address, probe.node.own_signature(&duty)?);
    let without_duty = probe.site.rollup.typed_hash("SignedTxs", B256::ZERO).to_string();
    for (who, client) in [("a token", &mut with_token), ("a companion", &mut *through_companion), ("no line", &mut unlisted)] {
        check_refused_claim(probe, client, &format!("{who}: a claim"), &duty).await?;
        for (what, answer, code) in [
            ("an update", client.update(&duty, &signature, &token).await.map(drop), "42501"),
            ("a delete", client.delete(&duty, &token).await.map(drop), "42501"),
            ("a claimed duty", client.signature(&duty).await.map(drop), "-32000"),
            ("a bare hash", client.call("eth_sign", json!([address, B256::ZERO])).await.map(drop), "-32000"),
            ("SignedTxs", client.call("eth_signTypedData", json!([address, without_duty])).await.map(drop), "-32000"),
        ] {
            probe.check_refused(&format!("{who}: {what}"), &answer, &[code, SETTING]);
        }
    }
    for client in [&*through_companion, &unlisted] {
        probe.check_refused("another's publisher", &client.call("eth_signTransaction", transaction(0)).await, &[SETTING]);
    }
    probe.check_refused("no line: the list of keys", &unlisted.call("eth_accounts", json!([])).await, &["may use nothing"]);
    probe.check_refused("no line: a node's start", &unlisted.start().await, &["42501", "may use nothing"]);
    with_token.start().await?;
    let finished = probe.node.finish(&duty, &token).await?;
    probe.check(
        format!("the owner's duty outlasts all that, and the clean-ups: {finished:?}"),
        finished == SigningOutcome::Signed,
    );
    let is_warned = |status: &Value| status["warnings"].to_string().contains("may use nothing");
    probe.cluster.wait_for_status(PROBED_REPLICA, "a warning about the refusals", is_warned).await.map(drop)
}

async fn own_keys(probe: &mut PortProbe<'_>, other: &mut SignerClient) -> Result<()> {
    let signed = other.sign(&probe.duty(1, TestDutyKind::Attestation)).await?;
    let sent = other.call("eth_signTransaction", transaction(1)).await;
    probe.check(format!("a login uses its own keys: {signed:?}"), signed == SigningOutcome::Signed && sent.is_ok());
    let listed: Vec<Address> = serde_json::from_value(other.call("eth_accounts", json!([])).await?)?;
    probe.check(format!("it lists only those: {listed:?}"), listed == [1, 1 + PUBLISHER].map(|number| attester(number).address));
    let [queries] = ManualSection::read("Look at the duties")?.blocks("sql")?;
    for query in queries.trim().split_inclusive(';').skip(2) {
        let rows = other.query(query.trim(), &[]).await?.rows;
        probe.check(format!("it reads only its own duty: {rows:?}"), rows.len() == 1 && rows[0]["node_id"] == "node-2");
    }
    Ok(())
}

async fn connection_limit(probe: &mut PortProbe<'_>) -> Result<()> {
    let (access, mut held) = (probe.cluster.access("node-3", &[1]), Vec::new());
    for _ in 0..MAX_CONNECTIONS_PER_LOGIN {
        held.push(PgTestClient::open(&access).await?);
    }
    probe.check_refused("a login's 65th connection", &PgTestClient::open(&access).await, &["53300", "of this login"]);
    probe.check("another login still connects", PgTestClient::open(&probe.cluster.access("node-1", &[1])).await.is_ok());
    Ok(())
}

async fn invalid_files(probe: &mut PortProbe<'_>, other: &mut SignerClient) -> Result<()> {
    let path = probe.cluster.write_file(FILE, &format!("node-2 {}\nnode-1 0x12", attester(0).address))?;
    for words in ["line 2: word 2 is no address", "No such file"] {
        for id in probe.cluster.ids() {
            probe.cluster.wait_for_status(id, words, |status| status["warnings"].to_string().contains(words)).await?;
        }
        let (foreign, own) = (probe.duty(0, TestDutyKind::Attestation), probe.duty(1, TestDutyKind::Attestation));
        check_refused_claim(probe, other, &format!("after '{words}', another's key"), &foreign).await?;
        probe.check("a login's own key still signs", other.sign(&own).await? == SigningOutcome::Signed);
        if path.exists() {
            std::fs::remove_file(&path)?;
        }
    }
    Ok(())
}

/// Checks that the validator of `duty`, which `node-2` has claimed long before, is admitted only when `node-1` claims it.
async fn admission(probe: &mut PortProbe<'_>, duty: &TestDuty) -> Result<()> {
    let (cluster, address) = (probe.cluster, format!("{:#x}", duty.attester.address));
    let is_admitted =
        async || cluster.status(1).await["official_nodes"]["attesters"].to_string().to_lowercase().contains(&address);
    probe.check("another login's claim has not admitted a validator", !is_admitted().await);
    let admitted = until_ok("the admission", async || {
        let duty = TestDuty { slot: probe.site.clock.slot_now() + 1, ..duty.clone() };
        direct(probe, "node-1")?.insert(&duty, &new_lock_token()).await?;
        is_admitted().await.then_some(()).context("the validator is not admitted")
    })
    .await;
    probe.check(format!("its own login's claim does: {admitted:?}"), admitted.is_ok());
    Ok(())
}

/// Moves the keys of `node-2` to `node-1`, and then swaps two logins' secrets, while connections are open.
async fn changed_files(probe: &mut PortProbe<'_>, other: &mut SignerClient, text: &str) -> Result<()> {
    let mut open = direct(probe, "node-2")?;
    open.start().await?;
    probe.cluster.write_file(FILE, text)?;
    for id in probe.cluster.ids() {
        let client = SignerClient::new(probe.cluster.access("node-2", &[id]), Family::V5, probe.site.rollup)?;
        let is_empty = async || (client.call("eth_accounts", json!([])).await? == json!([])).then_some(()).context("it has keys");
        until_ok("the changed file", is_empty).await?;
    }
    probe.cluster.wait_for_end_of_warning("login_keys_file").await?;
    let duty = probe.duty(1, TestDutyKind::Bundle);
    check_refused_claim(probe, &mut open, "a moved key on an open connection", &duty).await?;
    check_refused_claim(probe, other, "a moved key on a companion's connection", &duty).await?;
    let signed = probe.node.sign(&duty).await?;
    probe.check(format!("its new login signs: {signed:?}"), signed == SigningOutcome::Signed);

    let [first, second] = ["node-1", "node-2"].map(|node| probe.cluster.access(node, &[]).secret);
    probe.cluster.write_file("secrets", &format!("node-1 {second}\nnode-2 {first}\n"))?;
    let open = tokio::sync::Mutex::new(open);
    let refusal = async || open.lock().await.query(statement::VERSION, &[]).await.err().context("the connection still works");
    let refusal = until_ok("the end of a connection whose secret has another name", refusal).await?.to_string();
    probe.check(format!("a secret does not keep its earlier name: {refusal}"), refusal.contains("28P01"));
    Ok(())
}

/// Checks that a claim gets a row that refuses it, and that shows nothing of the duty's holder.
async fn check_refused_claim(probe: &mut PortProbe<'_>, client: &mut SignerClient, what: &str, duty: &TestDuty) -> Result<()> {
    let outcome = client.sign(duty).await?;
    probe.check(format!("{what}: {outcome:?}"), outcome.refusal().is_some_and(|reason| reason.contains(SETTING)));
    Ok(())
}

fn direct(probe: &PortProbe<'_>, login: &str) -> Result<SignerClient> {
    SignerClient::new(probe.cluster.access(login, &[PROBED_REPLICA]), Family::V5, probe.site.rollup)
}

/// Returns the parameters of a transaction from the publisher of the test attester `number`.
fn transaction(number: usize) -> Value {
    let from = attester(number + PUBLISHER).address;
    json!([{"from": from, "to": MULTICALL3, "nonce": "0x0", "gas": "0x10000", "maxFeePerGas": "0x1", "maxPriorityFeePerGas": "0x1"}])
}
