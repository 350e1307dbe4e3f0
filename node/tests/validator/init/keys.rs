//! Tests that each node keeps its own accounts, in whatever form its keystores have them.

use alloy_primitives::Address;
use serde_json::{Value, json};

use super::folder::{APPLY, key, keystore_of};
use super::{CLUSTER, HOSTS};
use crate::host::{FinishedCommand, OperatorShell, RECIPIENT};

const NODES: [&str; 2] = ["node-1", "node-2"];
const PHRASE: &str = "test test test test test test test test test test test junk";
/// The first two accounts of `PHRASE`. The first is also in `KEY_FILE`, whose password is `test`.
const OF_PHRASE: [&str; 2] = ["0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266", "0x70997970C51812dc3A010C7d01b50e0d17dc79C8"];
const KEY_FILE: &str = include_str!("../../../duties/keystore/fixtures/v3.json");
const SIGNER: &str = "http://signer.test:9000";

fn address(number: u8) -> String {
    let key = k256::ecdsa::SigningKey::from_slice(&hex::decode(&key(number)[2..]).unwrap()).unwrap();
    Address::from_raw_public_key(&key.verifying_key().to_sec1_point(false).as_bytes()[1..]).to_string()
}

/// Returns a keystore with one entry, and with the top-level `fields`.
fn keystore(attester: impl Into<Value>, publisher: impl Into<Value>, mut fields: Value) -> Value {
    fields["schemaVersion"] = json!(1);
    fields["validators"] = json!([{ "attester": attester.into(), "publisher": publisher.into(), "feeRecipient": RECIPIENT }]);
    fields
}

/// Returns a shell with a copy of each node's folder of keys, named after its host.
fn with_old_keys(keystore_of_node: impl Fn(u8) -> Value) -> OperatorShell {
    let shell = OperatorShell::new();
    // The hosts' names sort in the other order than the nodes do.
    shell.write("old-keys/b.example/key1.json", keystore_of_node(1));
    shell.write("old-keys/a.example/key1.json", keystore_of_node(2));
    shell
}

async fn init(shell: &OperatorShell, flags: &str) -> FinishedCommand {
    shell.run(&format!("{CLUSTER} {HOSTS} --use signing --node-hosts b.example,a.example --keystore old-keys{flags}")).await
}

fn at_each_node(shell: &OperatorShell, pointer: &str) -> [Value; 2] {
    NODES.map(|node| keystore_of(shell, node).pointer(pointer).cloned().unwrap_or_default())
}

#[tokio::test]
async fn each_node_gets_one_file_with_the_attesters_of_all_files_and_its_own_accounts() {
    let shell = with_old_keys(|node| keystore(key(1), key(20 + node), json!({ "fundingAccount": key(30 + node) })));
    shell.write("old-keys/a.example/key2.json", keystore(key(2), key(22), json!({})));
    init(&shell, "").await.assert_exit(0).assert_contains(&format!("{} stays idle", address(32)));
    assert_eq!(NODES.map(|node| shell.path(node).join("ollin-keys").read_dir().unwrap().count()), [1, 1]);
    assert_eq!(at_each_node(&shell, "/validators/1/attester/0"), [2, 2].map(address));
    assert_eq!(at_each_node(&shell, "/validators/1/publisher"), [21, 22].map(address));
    assert_eq!(at_each_node(&shell, "/fundingAccount"), [json!(address(31)), Value::Null], "the second node had several files");
}

#[tokio::test]
async fn different_funding_accounts_in_the_files_of_one_node_are_refused() {
    let shell = with_old_keys(|node| keystore(key(1), key(20 + node), json!({ "fundingAccount": key(30 + node) })));
    shell.write("old-keys/a.example/key2.json", keystore(key(2), key(22), json!({ "fundingAccount": key(33) })));
    init(&shell, "").await.assert_exit(3).assert_contains("key2.json").assert_contains("fundingAccount").assert_omits(&key(33));
}

#[tokio::test]
async fn a_funding_account_without_an_owner_goes_to_the_node_that_its_file_is_named_after() {
    let shell = OperatorShell::new();
    for (host, node) in [("b", 1), ("a", 2)] {
        shell.write(
            &format!("old-keys/{host}.example.json"),
            keystore(key(1), key(20 + node), json!({ "fundingAccount": key(30 + node) })),
        );
    }
    init(&shell, "").await.assert_exit(0);
    // Release 0.6.0 listed only the publishers.
    shell.write("publishers.txt", format!("node-1 {}\nnode-2 {}\n", address(21), address(22)));
    shell.run(APPLY).await.assert_exit(0);
    assert_eq!(at_each_node(&shell, "/fundingAccount"), [31, 32].map(address));
}

#[tokio::test]
async fn each_node_keeps_its_publisher_from_a_mnemonic() {
    let shell = with_old_keys(|node| keystore(key(1), json!({ "mnemonic": PHRASE, "addressIndex": node - 1 }), json!({})));
    init(&shell, "").await.assert_exit(0);
    assert_eq!(at_each_node(&shell, "/validators/0/publisher"), OF_PHRASE);
}

#[tokio::test]
async fn accounts_at_a_remote_signer_stay_there_and_with_their_node_without_a_warning() {
    let shell = with_old_keys(|node| {
        let prover = (node == 1).then(|| json!({ "id": address(40), "publisher": address(41) }));
        let fields =
            json!({ "remoteSigner": SIGNER, "prover": prover, "slasher": address(50 + node), "fundingAccount": key(30 + node) });
        keystore(address(1), address(20 + node), fields)
    });
    init(&shell, "").await.assert_exit(0).assert_omits("no publisher").assert_omits("no separate").assert_omits("no transaction");
    let remote = |number| json!({ "address": address(number), "remoteSignerUrl": SIGNER });
    assert_eq!(at_each_node(&shell, "/validators/0/publisher"), [21, 22].map(remote));
    assert_eq!(at_each_node(&shell, "/slasher"), [51, 52].map(remote));
    assert_eq!(at_each_node(&shell, "/prover/publisher"), [remote(41), Value::Null]);
    assert_eq!(at_each_node(&shell, "/fundingAccount"), [31, 32].map(key), "the replicas would fund no remote publisher");
}

#[tokio::test]
async fn an_encrypted_attester_reaches_only_the_replicas_under_a_path_that_they_have() {
    for (path, flags, directory) in [
        ("/var/lib/keystore/v3/key1.json", "", "/var/lib/keystore"),
        ("/usr/src/keys/v3", " --systemd", "/etc/ollin/keys"),
        ("old-keys/a.example/v3/key1.json", "", "/var/lib/keystore"),
    ] {
        let shell = with_old_keys(|node| keystore(json!({ "path": path, "password": "test" }), key(20 + node), json!({})));
        ["a", "b"].iter().for_each(|host| shell.write(&format!("old-keys/{host}.example/v3/key1.json"), KEY_FILE));
        init(&shell, flags).await.assert_exit(0).assert_omits("is not used");
        std::fs::remove_dir_all(shell.path("old-keys")).unwrap();
        shell.run(APPLY).await.assert_exit(0).assert_omits("passwords");
        let named = shell.read_json("host-2/keys/a.example-key1.json")["validators"][0]["attester"]["path"].take();
        assert_eq!(shell.read(&named.as_str().unwrap().replace(directory, "host-2/keys")), KEY_FILE, "{path}");
        assert_eq!(at_each_node(&shell, "/validators/0/attester/0"), [OF_PHRASE[0]; 2]);
        assert!(!shell.path("node-1/ollin-keys/encrypted").exists());
    }
}

#[tokio::test]
async fn a_missing_key_file_or_a_wrong_password_is_refused_for_attesters_and_publishers() {
    let shell = with_old_keys(|node| keystore(key(1), key(20 + node), json!({})));
    init(&shell, "").await.assert_exit(0);
    shell.write("keys/encrypted/present.json", KEY_FILE);
    for (name, password, cause) in [("absent", "test", "copy it into keys/encrypted"), ("present", "SwordFish", "password")] {
        let file = json!({ "path": format!("/var/lib/keystore/{name}.json"), "password": password });
        for new in [keystore(file.clone(), key(23), json!({})), keystore(key(2), file.clone(), json!({}))] {
            shell.write("keys/new.json", new);
            shell.refused(APPLY, "folder").await.assert_contains(cause).assert_omits("SwordFish");
        }
    }
}

#[tokio::test]
async fn a_keystore_that_no_loader_reads_is_named_in_a_warning() {
    let shell = with_old_keys(|node| keystore(key(1), key(20 + node), json!({})));
    shell.write("old-keys/c.example/key1.json", "{}");
    init(&shell, "").await.assert_exit(0).assert_contains("old-keys/c.example/key1.json is not used");
    for name in ["keys/batch/key2.json", "keys/key2.json.txt", "keys/encrypted/key2.json"] {
        shell.write(name, keystore(key(2), key(21), json!({})));
        shell.run(APPLY).await.assert_exit(0).assert_contains(&format!("{name} is not used"));
    }
}

#[tokio::test]
async fn an_unknown_node_in_the_file_of_publishers_is_refused() {
    let shell = with_old_keys(|node| keystore(key(1), key(20 + node), json!({})));
    init(&shell, "").await.assert_exit(0);
    shell.write("publishers.txt", shell.read("publishers.txt").replace("node-2", "node2"));
    shell.refused(APPLY, "folder").await.assert_contains("names node2, expected one of node-1, node-2");
}

#[tokio::test]
async fn each_account_stays_with_its_node_when_its_line_is_lost() {
    let shell = with_old_keys(|node| {
        keystore(key(1), key(20 + node), json!({ "fundingAccount": key(30 + node), "slasher": key(50 + node) }))
    });
    init(&shell, "").await.assert_exit(0);
    // The accounts change their nodes, so that the lines differ from what a new assignment would give.
    let lines = shell.read("publishers.txt").replace("node-1", "other").replace("node-2", "node-1").replace("other", "node-2");
    let first_only = lines.lines().take(2).collect::<Vec<_>>().join("\n");
    for text in [lines.replace('\n', "\r"), String::new(), first_only, lines.replace('\n', " "), lines.replace("node", "# node")]
    {
        shell.write("publishers.txt", &text);
        shell.run(APPLY).await.assert_exit(0);
        assert_eq!(at_each_node(&shell, "/validators/0/publisher"), [22, 21].map(address), "{text}");
        assert_eq!(at_each_node(&shell, "/fundingAccount"), [32, 31].map(address), "{text}");
        assert_eq!(at_each_node(&shell, "/slasher"), [52, 51].map(key), "{text}");
    }
    shell.write("publishers.txt", format!("* {}", address(51)));
    shell.run(APPLY).await.assert_exit(0);
    assert!(at_each_node(&shell, "/slasher").iter().all(|slashers| slashers.to_string().contains(&key(51))));
    shell.write("publishers.txt", format!("* {}", address(21)));
    shell.refused(APPLY, "folder").await.assert_contains("needs one node");
}

#[tokio::test]
async fn a_range_of_publishers_that_release_0_6_listed_by_its_first_address_stays_with_its_node() {
    let range = json!({ "mnemonic": PHRASE, "addressCount": 2 });
    let shell = with_old_keys(|node| keystore(key(node), if node == 1 { range.clone() } else { json!(key(22)) }, json!({})));
    init(&shell, " --without-publishers").await.assert_exit(0);
    shell.write("publishers.txt", format!("node-1 {}\nnode-2 {}\n", OF_PHRASE[0], address(22)));
    shell.run(APPLY).await.assert_exit(0);
    assert!(shell.read("publishers.txt").contains(&format!("node-1 {}", OF_PHRASE[1])));
}

/// Saves a file again as Windows PowerShell does.
fn save_as_utf16(shell: &OperatorShell, name: &str) {
    let text = format!("\u{feff}{}", shell.read(name).replace('\n', "\r\n"));
    std::fs::write(shell.path(name), Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes))).unwrap();
}

#[tokio::test]
async fn files_in_utf16_give_the_same_hosts_files_as_clean_ones() {
    let shell = with_old_keys(|node| keystore(key(1), key(20 + node), json!({})));
    save_as_utf16(&shell, "old-keys/b.example/key1.json");
    init(&shell, "").await.assert_exit(0);
    assert_eq!(at_each_node(&shell, "/validators/0/publisher"), [21, 22].map(address));
    let generated = || ["host-1/.env", "node-1/ollin-keys/keystore.json"].map(|name| shell.read(name));
    let (clean, keystore) = (generated(), shell.path("keys").read_dir().unwrap().next().unwrap().unwrap().file_name());
    let keystore = format!("keys/{}", keystore.display());
    for name in ["cluster.toml", "publishers.txt", &keystore] {
        save_as_utf16(&shell, name);
    }
    shell.run(APPLY).await.assert_exit(0);
    assert_eq!(generated(), clean);
    assert!(shell.read(&format!("host-1/{keystore}")).starts_with('{'), "a host gets UTF-8");
}

#[tokio::test]
async fn a_long_list_of_default_publishers_is_divided_evenly_and_stands_once_in_each_keystore() {
    let keys = |numbers: std::ops::Range<u32>| numbers.map(|number| format!("{number:#066x}"));
    let validators = Vec::from_iter(keys(1..202).map(|attester| json!({ "attester": attester })));
    let publishers = Vec::from_iter(keys(1_000..1_100));
    let shell = OperatorShell::new();
    shell.write(
        "old-keys/keys.json",
        json!({ "schemaVersion": 2, "feeRecipient": RECIPIENT, "validators": validators, "publisher": publishers }),
    );
    init(&shell, "").await.assert_exit(0);
    let [first, second] = at_each_node(&shell, "/publisher").map(|list| list.as_array().unwrap().clone());
    assert!(first.len() == 50 && second.len() == 50 && first.iter().all(|publisher| !second.contains(publisher)));
    assert_eq!(at_each_node(&shell, "/validators/200/publisher"), [Value::Null, Value::Null]);
    shell.run("keys list old-keys").await.assert_exit(0).assert_contains("the 100 of attester");
}
