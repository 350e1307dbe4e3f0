//! Tests of the networks' defaults. Every test names a local file, so that none reaches a public host.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use alloy_primitives::Address;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::tests::{guide_environment, request};
use crate::{Environment, Modules, NodeConfig, StartRequest};

const REGISTRY: Address = Address::repeat_byte(0x11);

/// A host with the guide's `.env`, an empty data directory and a network's file.
struct Host(TempDir);

impl Host {
    fn new() -> Self {
        let host = Self(TempDir::new().unwrap());
        host.publish(&file_with(&json!({})));
        host
    }

    fn file(&self) -> PathBuf {
        self.0.path().join("networks.json")
    }

    fn publish(&self, content: &str) {
        fs::write(self.file(), content).unwrap();
    }

    fn environment(&self, changes: &[(&str, &str)]) -> Environment {
        let (file, directory) = (self.file().display().to_string(), self.0.path().display().to_string());
        let own = [
            ("NETWORK", "testnet"),
            ("NETWORK_CONFIG_LOCATION", file.as_str()),
            ("DATA_DIRECTORY", directory.as_str()),
            ("REGISTRY_CONTRACT_ADDRESS", ""),
        ];
        let mut environment = guide_environment();
        environment.extend(own.iter().chain(changes).map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        environment
    }

    async fn resolve(&self, changes: &[(&str, &str)]) -> NodeConfig {
        NodeConfig::resolve(&request(), &self.environment(changes)).await.unwrap()
    }

    async fn refusal(&self, changes: &[(&str, &str)]) -> String {
        NodeConfig::resolve(&request(), &self.environment(changes)).await.unwrap_err().to_string()
    }
}

/// Returns a network's file in which the fields of `changes` replace those of the entry for testnet.
fn file_with(changes: &Value) -> String {
    let entry = |chain_id: u64| json!({"bootnodes": [], "snapshots": [], "registryAddress": REGISTRY, "l1ChainId": chain_id});
    let mut testnet = entry(11_155_111);
    testnet.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    let sepolia = entry(11_155_111);
    json!({"testnet": testnet, "mainnet": entry(1), "devnet": sepolia, "next-net": sepolia, "future": 7}).to_string()
}

#[tokio::test]
async fn the_network_profile_and_network_file_supply_the_missing_testnet_settings() {
    for name in ["testnet", "alpha-testnet"] {
        let config = Host::new().resolve(&[("NETWORK", name)]).await;
        let (l1, sequencer) = (config.l1.as_ref().unwrap(), &config.sequencer);
        assert_eq!((l1.chain_id, l1.registry), (11_155_111, REGISTRY));
        assert_eq!((sequencer.block_duration, sequencer.l1_publishing_time.as_secs()), (Some(Duration::from_secs(6)), 36));
        assert_eq!(sequencer.max_txs_per_checkpoint, Some(72));
        assert!(config.p2p.is_some() && config.proofs.is_some() && config.network.warnings.is_empty());
    }
}

#[tokio::test]
async fn the_environment_overrides_the_network_file_which_overrides_the_network_profile() {
    let host = Host::new();
    let sub_slot = async |changes: &[(&str, &str)]| {
        let config = host.resolve(changes).await;
        config.print().lines().find(|line| line.starts_with("block_duration_ms")).unwrap().to_owned()
    };
    assert_eq!(sub_slot(&[]).await, "block_duration_ms = 6000 # the profile of testnet");
    host.publish(&file_with(&json!({"blockDurationMs": 8000})));
    assert_eq!(sub_slot(&[]).await, format!("block_duration_ms = 8000 # the network's file at {}", host.file().display()));
    assert_eq!(sub_slot(&[("SEQ_BLOCK_DURATION_MS", "0")]).await, "block_duration_ms = 0 # SEQ_BLOCK_DURATION_MS");
}

#[tokio::test]
async fn blob_stores_that_are_not_http_or_are_repeated_are_skipped() {
    let host = Host::new();
    host.publish(&file_with(&json!({"blobFileStoreUrls": ["gs://bucket", "http://127.0.0.1:1", "http://127.0.0.1:1/"]})));
    let stores = host.resolve(&[]).await.l1.unwrap().blob_file_store_urls;
    assert_eq!(stores, ["http://127.0.0.1:1".parse::<reqwest::Url>().unwrap()]);
}

#[tokio::test]
async fn signing_only_replicas_and_witnesses_without_l1_ignore_the_network_file() {
    let host = Host::new();
    host.publish("not even JSON");
    let signing = StartRequest { modules: Modules { node: true, ..Modules::default() }, ..request() };
    let environment = host.environment(&[("L1_CHAIN_ID", "11155111"), ("REGISTRY_CONTRACT_ADDRESS", &REGISTRY.to_string())]);
    let config = NodeConfig::resolve(&signing, &environment).await.unwrap();
    let printed = config.print();
    let from_network: Vec<_> =
        printed.lines().filter(|line| line.contains("the profile of") || line.contains("public chain")).collect();
    assert_eq!(from_network, ["l1_publishing_time_s = 36 # default on a public chain"], "only the nodes' timetable applies");
    let unset = ["KEY_STORE_DIRECTORY", "ETHEREUM_HOSTS", "L1_CONSENSUS_HOST_URLS"].map(|name| (name, ""));
    assert!(host.resolve(&[&unset[..], &[("OLLIN_WITNESS", "true")]].concat()).await.l1.is_none());
}

#[tokio::test]
async fn proofs_are_verified_on_public_chains_except_devnet_and_always_on_mainnet() {
    let (host, registry) = (Host::new(), REGISTRY.to_string());
    let local_on = |chain_id| [("NETWORK", "local"), ("L1_CHAIN_ID", chain_id), ("REGISTRY_CONTRACT_ADDRESS", registry.as_str())];
    assert!(host.resolve(&[("NETWORK", "next-net")]).await.proofs.is_some());
    assert!(host.resolve(&local_on("560048")).await.proofs.is_some());
    assert!(host.resolve(&local_on("31337")).await.proofs.is_none());
    let devnet = host.resolve(&[("NETWORK", "devnet")]).await;
    assert!(devnet.proofs.is_none() && devnet.network.warnings.is_empty());

    let off = ("PROVER_REAL_PROOFS", "false");
    assert!(host.resolve(&[off]).await.network.warnings[0].contains("PROVER_REAL_PROOFS is false"));
    for changes in [vec![("NETWORK", "mainnet"), off], [&local_on("1")[..], &[off]].concat()] {
        assert!(host.refusal(&changes).await.contains("(PROVER_REAL_PROOFS) is false, expected true on Ethereum mainnet"));
    }
}

#[tokio::test]
async fn a_sequencer_without_p2p_is_refused_on_mainnet_and_warned_on_testnet() {
    let (host, off) = (Host::new(), ("P2P_ENABLED", "false"));
    assert!(
        host.refusal(&[("NETWORK", "mainnet"), off]).await.contains("(P2P_ENABLED) is false, expected true on Ethereum mainnet")
    );
    let unnamed = [("NETWORK", "local"), ("L1_CHAIN_ID", "1"), ("REGISTRY_CONTRACT_ADDRESS", &REGISTRY.to_string())];
    assert!(host.refusal(&unnamed).await.contains("set P2P_ENABLED=true"), "the chain decides, not the network's name");
    assert!(host.resolve(&[off]).await.network.warnings[0].contains("slashed for inactivity"));
}

#[tokio::test]
async fn a_bad_network_file_fails_the_first_start_but_later_starts_use_the_saved_copy() {
    let (first, later) = (Host::new(), Host::new());
    later.resolve(&[]).await.network.save_copy().unwrap();
    for (content, words) in [
        ("\n<html>".to_owned(), "is not a JSON object in UTF-8 (the fault is at line 2)"),
        ("[]".to_owned(), "is not a JSON object"),
        ("{}".to_owned(), "has no entry for testnet"),
        (" ".repeat(2 << 20), "more than 1048576 bytes"),
        (file_with(&json!({"registryAddress": "0x12"})), "has no valid `registryAddress`"),
        (file_with(&json!({"l1ChainId": null})), "has no valid `l1ChainId`"),
        (file_with(&json!({"l1ChainId": 5})), "is 5, expected the chain of NETWORK"),
        (file_with(&json!({"bootnodes": "enr:x"})), "has no valid `bootnodes`"),
        (file_with(&json!({"bootnodes": ["enr:x"]})), "p2p.bootstrap_nodes (the network's file at"),
        (file_with(&json!({"blockDurationMs": -1})), "has no valid `blockDurationMs`"),
        (file_with(&json!({"txPublicSetupAllowListExtend": "x"})), "pool.setup_allow_list (the network's file at"),
    ] {
        first.publish(&content);
        let refusal = first.refusal(&[]).await;
        assert!(refusal.contains(words) && refusal.contains("networks.json"), "{refusal}");
        later.publish(&content);
        let config = later.resolve(&[]).await;
        let warning = &config.network.warnings[0];
        assert!(warning.contains(words) && warning.contains("using the copy"), "{warning}");
        config.network.save_copy().unwrap();
    }
}

#[tokio::test]
async fn an_unreadable_or_unsupported_network_file_location_is_rejected() {
    let host = Host::new();
    for (location, words) in [
        ("/nowhere/networks.json", "/nowhere/networks.json cannot be read"),
        ("file:///dev/zero", "not a regular file"),
        ("ftp://user:SECRET@127.0.0.1/x", "expected an http or https URL"),
    ] {
        let refusal = host.refusal(&[("NETWORK_CONFIG_LOCATION", location)]).await;
        assert!(
            refusal.contains(words) && refusal.contains("NETWORK_CONFIG_LOCATION") && !refusal.contains("SECRET"),
            "{refusal}"
        );
    }
}

#[tokio::test]
async fn a_restart_keeps_the_saved_registry_address_if_the_network_file_changes_it() {
    let host = Host::new();
    host.resolve(&[]).await.network.save_copy().unwrap();
    host.publish(&file_with(&json!({"registryAddress": Address::repeat_byte(0x22)})));
    let config = host.resolve(&[]).await;
    assert!(config.network.warnings[0].contains("now names the registry 0x2222"));
    assert_eq!(config.l1.unwrap().registry, REGISTRY);
}

#[tokio::test]
async fn a_replica_restarts_without_a_network_file_if_the_registry_address_is_set() {
    let host = Host::new();
    fs::remove_file(host.file()).unwrap();
    fs::create_dir(host.0.path().join("consensus")).unwrap();
    let refusal = host.refusal(&[]).await;
    assert!(refusal.contains("cannot be read") && refusal.contains("REGISTRY_CONTRACT_ADDRESS"), "{refusal}");
    let config = host.resolve(&[("REGISTRY_CONTRACT_ADDRESS", &REGISTRY.to_string())]).await;
    assert!(config.network.warnings[0].ends_with("starting without the file"));
    host.publish(&file_with(&json!({"bootnodes": ["enr:x"]})));
    let config = host.resolve(&[("REGISTRY_CONTRACT_ADDRESS", &REGISTRY.to_string())]).await;
    assert!(config.network.warnings[0].ends_with("starting without the file"), "one bad value does not stop it either");
}

#[test]
fn every_variable_in_a_network_profile_is_a_known_setting() {
    for (variable, _) in ["devnet", "testnet", "mainnet", "next-net"].into_iter().flat_map(super::profile::of) {
        assert!(crate::setting::SETTINGS.iter().any(|setting| setting.env == variable), "{variable}");
    }
}
