//! Tests `ollin keys`. The scenario `official-keys` compares the command with the official tools.

use std::fs::File;
use std::os::unix::fs::MetadataExt;

use serde_json::json;

use crate::host::{OperatorShell, RECIPIENT};

const WORDS: &str = "test test test test test test test test test test test junk";

fn new(flags: &str) -> String {
    format!("keys new --fee-recipient {RECIPIENT} {flags}")
}

#[tokio::test]
async fn a_known_mnemonic_derives_the_expected_keystore_without_printing_secrets() {
    let host = OperatorShell::new();
    let made = host
        .run_with_input(&new("--count 1 --from-mnemonic -"), &format!("\u{feff}{}\r\n", WORDS.replace(' ', " \n")))
        .await
        .assert_exit(0);
    let validator = json!({
        "attester": ["0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80"],
        "publisher": ["0x59c6995e998f97a5a0044966f0945389dc9e86dae88c7a8412f4603b6b78690d"],
        "coinbase": "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266",
        "feeRecipient": RECIPIENT,
    });
    assert_eq!(host.read_json("keys/keystore.json"), json!({"schemaVersion": 1, "validators": [validator]}));
    assert_eq!(["keys", "keys/keystore.json"].map(|name| host.path(name).metadata().unwrap().mode() & 0o777), [0o700, 0o600]);
    for ran in [made, host.run("keys list").await, host.run("keys list --json").await] {
        ran.assert_contains("0x70997970").assert_omits("ac0974be").assert_omits("59c6995e").assert_omits("junk");
    }
    host.refused("keys list --staker-output", "bls_key").await;
}

#[tokio::test]
async fn a_new_mnemonic_is_not_stored_and_restores_the_same_keys_to_an_encrypted_keystore() {
    let host = OperatorShell::new();
    let made = host.run_json(&new("--count 3 --staker-output")).await;
    let words = made["mnemonic"].as_str().unwrap();
    assert_eq!((words.split(' ').count(), made["attesters"].as_array().unwrap().len()), (24, 3));
    assert!(!host.read("keys/keystore.json").contains(words));
    assert_ne!(host.run_json(&new("--out other")).await["mnemonic"], words);

    host.write("words", words);
    let again = host.run_json(&new("--count 3 --from-mnemonic words --encrypted --out locked --staker-output again.json")).await;
    assert_eq!((&again["attesters"], &again["mnemonic"]), (&made["attesters"], &json!(null)));
    assert_eq!(host.read("again.json"), host.read("staker_output.json"));
    let plain = host.run_json("keys list keys --staker-output plain.json").await;
    assert_eq!(host.run_json("keys list locked --staker-output opened.json").await["attesters"], plain["attesters"]);
    assert_eq!(host.read("opened.json"), host.read("plain.json"));
    let key = host.read_json("keys/keystore.json")["validators"][0]["attester"][0]["eth"].take();
    let files = host.path("locked/encrypted").read_dir().unwrap().map(|entry| entry.unwrap().path());
    for file in files.chain([host.path("locked/keystore.json")]) {
        assert!(!std::fs::read_to_string(&file).unwrap().contains(&key.as_str().unwrap()[2..]));
        assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);
    }
}

#[tokio::test]
async fn an_encrypted_keystore_uses_the_given_password_file_and_mount_path() {
    let (host, line) = (OperatorShell::new(), new("--encrypted --password-file password --mounted-at /var/lib/keystore"));
    host.write("password", "short\n");
    host.refused(&line, "content").await;
    host.write("password", "a long enough password\n");
    host.run(&line).await.assert_exit(0).assert_omits("long enough");
    let account = host.read_json("keys/keystore.json")["validators"][0]["attester"][0].take();
    let file = host.read_json(&account["path"].as_str().unwrap().replace("/var/lib/keystore/", "keys/"));
    assert_eq!((&account["password"], &file["crypto"]["kdfparams"]["c"]), (&json!("a long enough password"), &json!(262_144)));
}

#[tokio::test]
async fn a_failed_keys_new_command_neither_changes_nor_creates_files() {
    let host = OperatorShell::new();
    host.write("taken/keystore.json", "mine");
    host.refused(&new("--out taken --encrypted"), "exists").await.assert_omits("Write these words");
    host.refused(&new("--staker-output taken/keystore.json"), "exists").await;
    host.refused(&new("--staker-output keys/staker.json"), "beside_keystore").await;
    for (words, fault) in
        [("junk junk", "2 words"), (&WORDS.replace("junk", "junky"), "position 12"), (&"junk ".repeat(12), "checksum")]
    {
        host.write("words", words);
        host.refused(&new("--count 1 --from-mnemonic words"), "content").await.assert_contains(fault).assert_omits("junk");
    }
    host.run(&new(&format!("--count 1 --from-mnemonic {}", WORDS.replace(' ', "\t")))).await.assert_exit(1).assert_omits("junk");
    host.run(&new("--coinbase 0xF39Fd6e51aad88F6F4ce6aB8827279cffFb92266")).await.assert_exit(2).assert_contains("checksum");
    let unseen = host.command(&new("--count 1")).stdout(File::create("/dev/full").unwrap()).status().await.unwrap();
    assert_eq!(unseen.code(), Some(1));
    assert_eq!(host.read("taken/keystore.json"), "mine");
    assert_eq!(["keys", "taken/encrypted"].map(|folder| host.path(folder).read_dir().unwrap().count()), [0, 0]);
}

#[tokio::test]
async fn keys_check_reports_the_file_field_and_remedy_of_every_error() {
    let (host, key) = (OperatorShell::new(), "ab".repeat(32));
    let attester = json!({"eth": "ETH_PRIVATE_KEY_0", "bls": "0x12"});
    let validator = json!({"attester": attester, "publisher": [key], "coinbase": 7, "feeRecipient": RECIPIENT});
    host.write("keys/keystore.json", json!({"schemaVersion": 1, "validators": [validator]}));
    let faults = host.run("keys check --json").await.assert_exit(3).assert_omits(&key).json()["faults"].take();
    let expected =
        [("attester.bls", "copy"), ("attester.eth", "ollin keys new"), ("publisher[0]", "0x in front"), ("coinbase", "change")];
    for (index, (field, remedy)) in expected.into_iter().enumerate() {
        let fault = &faults[index];
        assert!(fault["file"] == "keys/keystore.json" && fault["field"] == format!("validators[0].{field}"), "{fault}");
        assert!(fault["remedy"].as_str().unwrap().contains(remedy), "{fault}");
    }
    host.run("keys check").await.assert_exit(3).assert_contains("4 faults").assert_omits(&key);
    host.run(&format!("keys check 0x{key}")).await.assert_exit(1).assert_omits(&key);
}
