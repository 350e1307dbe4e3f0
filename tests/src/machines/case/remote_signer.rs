//! The case that follows "Keep or leave Web3Signer" in `docs/move.md`.

use std::net::Ipv4Addr;

use alloy::primitives::{Address, B256, b256};
use anyhow::{Context, Result, ensure};
use ollin_dev_l1::DevAccount;
use ollin_test_servers::TcpProxy;
use reqwest::Url;
use serde::Deserialize;
use serde_json::{Value, json};

use super::setup::KEY_FILE;
use crate::machines::folder::WORK_REMAINS;
use crate::machines::site::{COINBASE, MIGRATE, publisher_of};
use crate::machines::{HostedNode, OperatorSite};
use crate::network::HARNESS;
use crate::remote_signer::TestRemoteSigner;

/// The key in [`KEY_FILE`], which is the first of the public test mnemonic.
const KEY_IN_FILE: B256 = b256!("ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80");

/// Refuses the move while only the node reaches its signer. Then takes the signer's keys into the replicas, and switches it off.
pub(super) async fn leave(site: &mut OperatorSite) -> Result<()> {
    let key_file: Value = serde_json::from_str(KEY_FILE)?;
    let encrypted = DevAccount { address: Address::deserialize(&key_file["address"])?, private_key: KEY_IN_FILE };
    let publisher = publisher_of(1);
    let signer = TestRemoteSigner::start(&[site.attester.clone(), encrypted.clone(), publisher.clone()]).await?;
    let port = Url::parse(&signer.url)?.port().context("the signer has no port")?;
    let proxy = TcpProxy::start_at((HARNESS, port).into(), (Ipv4Addr::LOCALHOST, port).into())?;
    let url = format!("http://{HARNESS}:{port}");
    for host in &site.hosts {
        host.run(&format!("iptables -A OUTPUT -p tcp --dport {port} -j REJECT")).await?;
    }
    let node = HostedNode::install(site.start_machine("four.test").await?, &site.chain).await?;
    node.use_database("node-1", &site.database)?;
    let entry = json!({
        "attester": [site.attester.address, encrypted.address], "publisher": [publisher.address],
        "coinbase": COINBASE, "feeRecipient": B256::ZERO,
    });
    node.use_own_keys(&json!({ "schemaVersion": 1, "remoteSigner": url, "validators": [entry] }))?;
    node.restart().await?;
    node.wait_for_signature(&site.attester).await?;
    site.nodes.push(node);

    let names_keys = [&url, &site.attester.address.to_string(), &publisher.address.to_string(), "keep-or-leave-web3signer"];
    site.init("--read-nodes").await?.ensure_mentions(&names_keys)?;
    site.folder.apply("").await?.ensure_mentions(&names_keys)?;
    for flags in ["--dry-run", ""] {
        site.folder
            .is_refused(&format!("{MIGRATE} {flags}"), "node_access")
            .await?
            .ensure_mentions(&["replica 2", "remote signer"])?;
    }
    ensure!(!site.is_table_locked().await?, "the table is locked although no replica can sign");

    site.folder.write("keys/encrypted/attester.json", &key_file)?;
    let path = site.folder.run("ls keys/*.json").await?.text.trim().to_owned();
    let mut keystore: Value = serde_json::from_str(&site.folder.read(&path)?)?;
    let entry = &mut keystore["validators"][0];
    entry["attester"] = json!([site.attester.private_key, { "path": "encrypted/attester.json", "password": "test" }]);
    entry["publisher"] = json!([publisher.private_key]);
    for part in ["", "/validators/0"] {
        keystore.pointer_mut(part).and_then(Value::as_object_mut).context("the keystore is no object")?.remove("remoteSigner");
    }
    site.folder.write(&path, &keystore)?;
    site.folder.apply("").await?;
    let dry_run = site.folder.run_with_code(&format!("{MIGRATE} --dry-run"), 0).await?;
    ensure!(!dry_run.text.contains(&url), "a key stays at the signer");
    site.folder.run_with_code(MIGRATE, WORK_REMAINS).await?;
    let loaded = site.nodes[0].restart().await?;
    drop((proxy, signer));

    ensure!(loaded.publishers() == [publisher.address].into(), "the node has another publisher");
    // The node would not start with an account at the signer that is off now.
    let mut with_slasher = keystore.clone();
    with_slasher["slasher"] = json!({ "address": Address::repeat_byte(5), "remoteSignerUrl": url });
    site.folder.write(&path, with_slasher)?;
    site.folder.apply_fails("").await?.ensure_mentions(&["keeps its present keystore", &url])?;
    site.folder.write(&path, keystore)?;
    site.folder.apply("").await?;
    site.nodes[0].machine.run(&format!("! grep -R -q {url} /etc/ollin-node")).await.context("the node still names the signer")?;
    site.wait_for_signatures(&encrypted).await
}
