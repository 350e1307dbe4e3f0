//! Tests how `ollin cluster apply --files-only` derives the hosts' files from the folder. `tests/scripts/apply-compose` delivers them.

use serde_json::{Value, json};

use super::{CLUSTER, HOSTS, shell_with_keystore};
use crate::host::{OperatorShell, RECIPIENT};

pub(super) const APPLY: &str = "cluster apply --files-only";
const COINBASE: &str = "0x00000000000000000000000000000000000000c0";

pub(super) fn key(number: u8) -> String {
    format!("{number:#066x}")
}

pub(super) fn keystore_of(shell: &OperatorShell, node: &str) -> Value {
    serde_json::from_str(&shell.read(&format!("{node}/ollin-keys/keystore.json"))).unwrap()
}

#[tokio::test]
async fn each_node_gets_a_keystore_with_every_coinbase_its_own_publisher_and_no_key_of_the_cluster() {
    let mnemonic = json!({ "mnemonic": "test test test test test test test test test test test junk", "addressCount": 2 });
    let validators = json!([{ "attester": { "eth": key(1), "bls": key(8) }, "coinbase": COINBASE }, { "attester": mnemonic }]);
    let default = COINBASE.replace('c', "d");
    for flag in ["", " --without-publishers"] {
        let shell = OperatorShell::new();
        let keystore = json!({
            "schemaVersion": 2, "coinbase": default, "feeRecipient": RECIPIENT, "validators": validators, "publisher": [key(2), key(3)],
        });
        shell.write("keystore.json", keystore);
        shell.run(&format!("{CLUSTER} {HOSTS} --use signing --keystore keystore.json{flag}")).await.assert_exit(0);
        let [first, second] = ["node-1", "node-2"].map(|node| keystore_of(&shell, node));
        assert_eq!(
            [&first["coinbase"], &first["validators"][0]["coinbase"], &first["feeRecipient"]],
            [&default, COINBASE, RECIPIENT]
        );
        assert_eq!(first["validators"][1]["attester"][1], "0x70997970C51812dc3A010C7d01b50e0d17dc79C8");
        assert_ne!(first["validators"][0]["publisher"], second["validators"][0]["publisher"]);
        assert_eq!([1, 2, 3, 8].map(|number| first.to_string().contains(&key(number))), [false, !flag.is_empty(), false, false]);
    }
}

#[tokio::test]
async fn publishers_are_offered_and_made_once_for_a_keystore_without_any() {
    let shell = shell_with_keystore();
    let printed = shell.run(&format!("{CLUSTER} {HOSTS} --use signing --keystore keystore.json")).await.assert_exit(0);
    printed.assert_contains("--make-publishers");
    let printed = shell.run(&format!("{APPLY} --make-publishers")).await.assert_exit(0);
    for node in ["node-1", "node-2"] {
        let publisher = keystore_of(&shell, node)["validators"][0]["publisher"].take();
        printed.assert_contains(&format!("{node} has the new publisher {}", publisher.as_str().unwrap()));
    }
    shell.run(&format!("{APPLY} --make-publishers")).await.assert_exit(0).assert_omits("new publisher");
}

#[tokio::test]
async fn a_companion_asks_its_node_by_the_name_of_its_service() {
    let shell = shell_with_keystore();
    shell.run(&format!("{CLUSTER} {HOSTS} --use signing --keystore keystore.json")).await.assert_exit(0);
    let description = shell.read("cluster.toml").replace("\n[nodes.node-1]", "\n[nodes.node-1]\nservice = \"node\"");
    std::fs::write(shell.path("cluster.toml"), description).unwrap();
    shell.run(APPLY).await.assert_exit(0);
    assert!(shell.read("node-1/companion/companion.env").contains("http://node:8080"));
    assert!(shell.read("node-2/companion/companion.env").contains("http://aztec-sequencer:8080"));
}

#[tokio::test]
async fn a_fetch_keeps_the_publishers_that_only_the_folder_has() {
    let shell = OperatorShell::new();
    let validator = json!({ "attester": key(1), "publisher": [key(2), key(3)], "feeRecipient": RECIPIENT });
    shell.write("keystore.json", json!({ "schemaVersion": 1, "validators": [validator] }));
    shell.run(&format!("{CLUSTER} {HOSTS} --use signing --keystore keystore.json --without-publishers")).await.assert_exit(0);
    let mut folder = ollin_folder::source::SourceFolder::open(&shell.path(".")).unwrap();
    let mut fetch = |text: String| folder.absorb(&[(1, [("keys/keystore.json".to_owned(), Some(text.into()))].into())].into());
    let delivered = shell.read("host-1/keys/keystore.json");
    assert!(fetch(delivered.replace(&key(1), &key(4))).unwrap_err().to_string().contains("publishers' keys"));
    fetch(delivered).unwrap();
    assert!(folder.unsaved().is_empty());
}

#[tokio::test]
async fn a_mistake_in_the_folder_is_refused_before_any_file_changes() {
    let shell = shell_with_keystore();
    shell.run(&format!("{CLUSTER} {HOSTS} --use signing --keystore keystore.json")).await.assert_exit(0);
    let before = shell.read("host-1/.env");
    for (file, old, new, cause) in [
        ("cluster.toml", "1234567890\"", "1234567890", "correct line"),
        ("cluster.toml", "release =", "relaese =", "relaese"),
        ("cluster.toml", "root@one.example", "-oProxyCommand=x", "no name of a host"),
        ("cluster.toml", "\n[settings]", "\n[settings]\nLOG_JSON = 7", "LOG_JSON"),
        ("cluster.toml", "\n[settings]", "\n[settings]\nLOG_LEVEL = \"a\\nB=1\"", "line break"),
        ("cluster.toml", "[nodes.node-2]", "[nodes.node-1.companion]\nLOG_JSON = \"ture\"\n[nodes.node-2]", "LOG_JSON"),
        (
            "cluster.toml",
            "[nodes.node-2]",
            "[nodes.node-1.companion]\nOLLIN_SIGNER_PORT = 15432\n[nodes.node-2]",
            "[nodes.node-1.companion]",
        ),
        (
            "cluster.toml",
            "[nodes.node-2]",
            "[nodes.node-1.companion]\nOLLIN_NODE_URL = \"aztec-sequencer\"\n[nodes.node-2]",
            "OLLIN_NODE_URL",
        ),
        ("cluster.toml", "[hosts.3]", "[hosts.three]", "correct line"),
        ("cluster.toml", "keys = \"keys\"", "keys = \"gone\"", "has no keystore"),
        ("all-hosts/secrets", "node-2 ", "node-1 ", "all-hosts/secrets"),
        ("keys/keystore.json", "0x12", "0x", "keys/keystore.json"),
    ] {
        let original = shell.read(file);
        std::fs::write(shell.path(file), original.replace(old, new)).unwrap();
        shell.refused(APPLY, "folder").await.assert_contains(cause).assert_omits("key-1234567890");
        std::fs::write(shell.path(file), original).unwrap();
    }
    shell.run(APPLY).await.assert_exit(0);
    assert_eq!(shell.read("host-1/.env"), before);
}

#[tokio::test]
async fn cluster_init_takes_the_registry_of_a_public_network_from_its_file() {
    let shell = OperatorShell::new();
    let line = "cluster init --use signing --hosts a,b,c --l1-rpc-urls http://127.0.0.1:1 --l1-chain-id 1 --network mainnet \
                --set NETWORK_CONFIG_LOCATION=networks.json";
    shell.refused(line, "init").await.assert_contains("--registry-contract-address");
    shell.write("networks.json", json!({ "mainnet": { "registryAddress": COINBASE, "l1ChainId": 1 } }));
    shell.run(line).await.assert_exit(0);
    assert!(shell.read("host-3/.env").to_lowercase().contains(&format!("registry_contract_address={COINBASE}")));
}

#[tokio::test]
async fn the_files_for_prometheus_follow_the_hosts_until_the_operator_edits_them() {
    let shell = OperatorShell::new();
    shell.run(&format!("{CLUSTER} {HOSTS} --use signing")).await.assert_exit(0);
    // Release 0.6.0 kept no record of its files.
    ["alerts.yml", ".generated.json"].iter().for_each(|file| std::fs::remove_file(shell.path(file)).unwrap());
    shell.run("cluster extend --host four.example").await.assert_exit(0);
    shell.write("cluster.toml", shell.read("cluster.toml").replace("\n[settings]", "\n[settings]\nAZTEC_PORT = 8081"));
    shell.run(APPLY).await.assert_exit(0);
    assert!(shell.read("prometheus.yml").contains("four.example:8081") && shell.path("alerts.yml").exists());

    let edited = shell.read("prometheus.yml").replace("15s", "30s");
    shell.write("prometheus.yml", &edited);
    shell.run("cluster extend --host five.example").await.assert_exit(0).assert_contains("prometheus.yml.new");
    shell.run(APPLY).await.assert_exit(0).assert_omits("prometheus.yml");
    assert!(shell.read("prometheus.yml") == edited && shell.read("prometheus.yml.new").contains("five.example"));
}
