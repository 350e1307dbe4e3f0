//! Tests the commands with keystores as operators and other tools write them.

use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};

use super::replica_shell;
use crate::host::{OperatorShell, RECIPIENT};

/// A private key from the publicly known development mnemonic.
const KEY: &str = "0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80";
const ADDRESS: &str = "0x70997970C51812dc3A010C7d01b50e0d17dc79C8";
/// The error with which [`start`] ends if the keystore is accepted.
const AFTER_THE_KEYSTORE: &str = "cannot listen on 127.0.0.1";

/// Returns the shell of a replica whose keystore has one validator. `fields` are added to the keystore's top level.
async fn shell_with(validator: Value, fields: Value) -> OperatorShell {
    let host = replica_shell();
    let mut keystore = json!({"schemaVersion": 2, "feeRecipient": RECIPIENT, "validators": [validator]});
    keystore.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    host.write("keys/keystore.json", keystore);
    host.run_json("cluster certificates --out cluster --replica 1=127.0.0.1:3").await;
    host
}

/// Runs `ollin start` with a port that is taken, so that it ends right after it has loaded the keystore.
async fn start(host: &OperatorShell, flags: &str) -> crate::host::FinishedCommand {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    host.with("AZTEC_PORT", taken.local_addr().unwrap().port()).run(&format!("start {flags}")).await.assert_exit(1)
}

#[tokio::test]
async fn a_local_publisher_key_is_required_only_in_sequencer_mode() {
    let remote = json!({"address": ADDRESS, "remoteSignerUrl": "http://127.0.0.1:1"});
    for (validator, fields) in [
        (json!({"attester": remote}), json!({})),
        (json!({"attester": KEY, "publisher": remote}), json!({})),
        (json!({"attester": KEY}), json!({"publisher": ADDRESS, "remoteSigner": "http://127.0.0.1:1"})),
    ] {
        let host = shell_with(validator, fields).await;
        start(&host, "--node").await.assert_contains(AFTER_THE_KEYSTORE);
        host.run("doctor --node --json").await.assert_omits("keystore_invalid");
        host.run("keys check").await.assert_exit(0).assert_contains("--sequencer refuses");
        assert_eq!(host.run_json("keys list").await["attesters"][0]["publishers"][0], ADDRESS.to_lowercase());
        host.run("sequencer status").await.assert_contains("no L1 endpoint answered");

        start(&host, "--node --sequencer").await.assert_contains("under `publisher`");
        host.run("keys check --sequencer").await.assert_exit(3);
    }
    let elsewhere = json!({"attester": KEY, "publisher": {"path": "/on/the/official/node.json", "password": "x"}});
    start(&shell_with(elsewhere, json!({})).await, "--node").await.assert_contains(AFTER_THE_KEYSTORE);
}

#[tokio::test]
async fn an_unusable_keystore_account_blocks_startup_only_if_its_role_is_needed() {
    for (account, cause) in [
        (json!({"address": ADDRESS, "remoteSignerUrl": "http://127.0.0.1:1", "certPath": "client.p12"}), "certPath is set"),
        (json!({"path": "/on/the/official/node.json"}), "password is missing"),
    ] {
        let host =
            shell_with(json!({"attester": KEY, "publisher": account}), json!({"slasher": account, "prover": account})).await;
        start(&host, "--node").await.assert_contains(AFTER_THE_KEYSTORE);
        start(&host, "--node --sequencer").await.assert_contains(cause).assert_omits(AFTER_THE_KEYSTORE);
        let host = shell_with(json!({"attester": account}), json!({})).await;
        start(&host, "--node").await.assert_contains(cause).assert_omits(AFTER_THE_KEYSTORE);
    }
}

#[tokio::test]
async fn a_staking_command_tolerates_unreadable_keys_that_it_does_not_need() {
    const REACHED_L1: &str = "no L1 endpoint answered";
    let elsewhere = json!({"attester": KEY, "publisher": {"path": "/on/the/official/node.json", "password": "x"}});
    let host = shell_with(elsewhere, json!({})).await;
    host.run("sequencer status").await.assert_contains("without the keystore's publishers").assert_contains(REACHED_L1);
    host.run("sequencer flush --key-file sender.key").await.assert_exit(3).assert_contains("node.json").assert_omits(REACHED_L1);

    let unmounted = host.with("KEY_STORE_DIRECTORY", "absent");
    unmounted
        .run(&format!("sequencer status {ADDRESS}"))
        .await
        .assert_contains("without the keystore")
        .assert_contains(REACHED_L1);
    unmounted.run("sequencer status").await.assert_exit(1).assert_omits(REACHED_L1);
}

#[tokio::test]
async fn a_zero_coinbase_is_refused_for_a_sequencer_unless_a_validator_overrides_it() {
    let (zeros, bare) = (format!("0x{:040}", 0), format!("{:040}", 0));
    for (validator, fields, field) in [
        (json!({"attester": KEY, "coinbase": zeros}), json!({}), "validators[0].coinbase is zero"),
        (json!({"attester": KEY, "coinbase": bare}), json!({}), "validators[0].coinbase is zero"),
        (json!({"attester": KEY, "coinbase": zeros}), json!({"coinbase": ADDRESS}), "validators[0].coinbase is zero"),
        (json!({"attester": KEY}), json!({"coinbase": zeros}), "json: coinbase is zero"),
    ] {
        let host = shell_with(validator, fields).await;
        host.run("keys check").await.assert_exit(3).assert_contains(field);
        host.run("doctor").await.assert_exit(2).assert_contains(field);
        start(&host, "--node --sequencer").await.assert_contains(field).assert_omits(AFTER_THE_KEYSTORE);
        start(&host, "--node").await.assert_contains(field).assert_contains(AFTER_THE_KEYSTORE);
    }
    let overridden = shell_with(json!({"attester": KEY, "coinbase": ADDRESS}), json!({"coinbase": zeros})).await;
    overridden.run("keys check").await.assert_exit(0);
}

#[tokio::test]
async fn a_zero_fee_recipient_or_a_bls_key_in_the_keystore_gives_a_note_not_a_warning() {
    let (zeros, bare) = (format!("0x{:064}", 0), format!("{:064}", 0));
    for (validator, fields) in [
        (json!({"attester": KEY, "feeRecipient": zeros}), json!({})),
        (json!({"attester": KEY, "feeRecipient": bare}), json!({})),
        (json!({"attester": KEY}), json!({"feeRecipient": zeros})),
        (json!({"attester": {"eth": KEY, "bls": RECIPIENT}}), json!({})),
    ] {
        let host = shell_with(validator, fields).await;
        host.run("keys check").await.assert_exit(0).assert_contains("note: ").assert_omits("warning");
        host.run("doctor").await.assert_omits("WARN  keystore");
        start(&host, "--node --sequencer").await.assert_contains(AFTER_THE_KEYSTORE).assert_omits("keystore_");
    }
}

#[tokio::test]
async fn keys_check_never_advises_removing_a_secret_that_may_have_no_backup() {
    let words = "word ".repeat(12);
    for (validator, fields, advice) in [
        (json!({"attester": KEY}), json!({"generatedMnemonic": words}), "write the words down"),
        (json!({"attester": KEY}), json!({"schemaVersion": null, "keystore": {"generatedMnemonic": words}}), "keep this file"),
        (json!({"attester": KEY, "withdrawerKey": KEY}), json!({}), "backup"),
        (json!({"attester": {"eth": KEY, "blsKey": KEY}}), json!({}), "backup"),
        (json!({"attester": [KEY, {"eth": KEY, "bls": RECIPIENT}]}), json!({}), "backup"),
    ] {
        let checked = shell_with(validator, fields).await.run("keys check").await;
        checked.assert_exit(3).assert_contains(advice).assert_omits("remove").assert_omits("word word");
    }
}

#[tokio::test]
async fn a_mnemonic_with_quotes_commas_or_numbering_is_refused_with_the_reason() {
    let words = "legal winner thank year wave sausage worth useful legal winner thank yellow";
    let numbered: String = words.split(' ').zip(1..).map(|(word, number)| format!("{number}. {word} ")).collect();
    for (pasted, cause) in [
        (format!("\"{words}\""), "holds quotes"),
        (format!("“{words}”"), "holds quotes"),
        (words.replace(' ', ", "), "holds commas"),
        (numbered, "holds numbers"),
    ] {
        let host = shell_with(json!({"attester": {"mnemonic": pasted}}), json!({})).await;
        host.run("keys check").await.assert_exit(3).assert_contains(cause).assert_omits("winner");
        host.write("words", pasted);
        let line = format!("keys new --fee-recipient {RECIPIENT} --out new --count 1 --from-mnemonic words");
        host.refused(&line, "content").await.assert_contains(cause).assert_omits("winner");
    }
}

#[tokio::test]
async fn the_error_for_a_missing_relative_path_names_the_working_directory() {
    let host = shell_with(json!({"attester": {"path": "key.json", "password": "x"}}), json!({})).await;
    let folder = format!("working directory, {})", host.path(".").canonicalize().unwrap().display());
    for line in [
        "keys check",
        "keys list missing",
        "status --url http://127.0.0.1:1 --api-key-file missing",
        "start --node --cluster-directory missing",
        &format!("keys new --fee-recipient {RECIPIENT} --count 1 --from-mnemonic missing"),
    ] {
        host.run(line).await.assert_contains(&folder);
    }
    host.run("keys check /missing").await.assert_omits("working directory");
}

#[tokio::test]
async fn a_dangling_link_fails_keys_check_but_not_a_start_and_hidden_files_fail_neither() {
    let host = shell_with(json!({"attester": KEY}), json!({})).await;
    std::fs::write(host.path("keys/._keystore.json"), b"\0\x05\x16\x07\xb0").unwrap();
    std::os::unix::fs::symlink("user@host.1234", host.path("keys/.#keystore.json")).unwrap();
    host.run("keys check").await.assert_exit(0);

    std::os::unix::fs::symlink("../mount/batch.json", host.path("keys/linked.json")).unwrap();
    host.run("keys check").await.assert_exit(1).assert_contains("linked.json").assert_contains("mount/batch.json");
    for flags in ["--node", "--node --sequencer"] {
        start(&host, flags).await.assert_contains("linked.json").assert_contains(AFTER_THE_KEYSTORE);
    }
}

#[tokio::test]
async fn an_empty_list_of_publishers_is_refused_only_in_sequencer_mode() {
    for (validator, fields) in
        [(json!({"attester": KEY, "publisher": []}), json!({})), (json!({"attester": KEY}), json!({"publisher": []}))]
    {
        let host = shell_with(validator, fields).await;
        start(&host, "--node").await.assert_contains(AFTER_THE_KEYSTORE);
        host.run("keys check").await.assert_exit(0).assert_contains("--sequencer refuses");
        start(&host, "--node --sequencer").await.assert_contains("leave the field out");
    }
}

#[tokio::test]
async fn a_replica_that_decrypts_many_keys_logs_its_progress_and_stops_on_sigterm() {
    // The changed cost makes the password fail, so each of the entries is decrypted anew.
    let host = shell_with(json!({"attester": vec![json!({"path": "key", "password": "test"}); 10_000]}), json!({})).await;
    host.write("key", include_str!("../../../duties/keystore/fixtures/v3.json").replace(r#""n":4,"#, r#""n":4096,"#));
    let mut replica = host.command("start --node").stdout(Stdio::piped()).spawn().unwrap();
    let mut log = BufReader::new(replica.stdout.take().unwrap()).lines();
    let stop = async {
        while !log.next_line().await.unwrap().unwrap().contains("still decrypting") {}
        kill(Pid::from_raw(replica.id().unwrap().try_into().unwrap()), Signal::SIGTERM).unwrap();
        replica.wait().await.unwrap()
    };
    assert!(tokio::time::timeout(Duration::from_secs(60), stop).await.unwrap().success());
}
