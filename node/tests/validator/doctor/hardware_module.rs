//! Tests the doctor and the commands for keys with a token of SoftHSM.

use ollin_doctor::CheckCode;
use ollin_test_servers::soft_token::SoftToken;
use serde_json::json;

use super::fixture::DoctorFixture;
use crate::host::{OperatorShell, RECIPIENT};

const KEY: &str = "0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80";
const ADDRESS: &str = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";
const ABSENT_KEY: &str = "0x59c6995e998f97a5a0044966f0945389dc9e86dae88c7a8412f4603b6b78690d";
const ABSENT: &str = "0x70997970C51812dc3A010C7d01b50e0d17dc79C8";

/// Returns a token with one key, and a shell with its settings. The shell's `addresses.json` also names a key that the token lacks.
fn with_token(host: &OperatorShell) -> (SoftToken, OperatorShell) {
    let token = SoftToken::create().unwrap();
    token.import(KEY, 1).unwrap();
    let validator = json!({"attester": ADDRESS, "publisher": ABSENT, "feeRecipient": RECIPIENT});
    host.write("addresses.json", json!({"schemaVersion": 1, "validators": [validator]}));
    let host = token.environment().into_iter().fold(host.clone(), |host, (name, value)| host.with(name, value));
    (token, host)
}

pub(super) async fn diagnose(patient: &DoctorFixture) {
    let (token, host) = with_token(&patient.host);
    let host = host.with("KEY_STORE_DIRECTORY", "addresses.json").with("ETHEREUM_HOSTS", patient.without_checkpoints().await);
    patient.expect_diagnoses(&host, &[CheckCode::ModuleLacksKey]).await.assert_contains(ABSENT);
    token.import(ABSENT_KEY, 2).unwrap();
    host.run("doctor").await.assert_contains("the hardware module signs with 2 keys");
    let _hanging = token.hang().unwrap();
    patient.expect_diagnoses(&host, &[CheckCode::ModuleFaulty]).await.assert_contains("does not answer");
}

#[tokio::test]
#[ignore = "needs SoftHSM"]
async fn the_keys_command_lists_a_tokens_addresses_or_names_the_setting_that_is_wrong() {
    let plain = OperatorShell::new();
    let (token, host) = with_token(&plain);
    assert_eq!(host.run_json("keys list").await["token"], json!([ADDRESS.to_lowercase()]));
    let listed = host.run("keys list addresses.json").await.assert_exit(0);
    listed.assert_contains(&format!("in the token   {ADDRESS}\n")).assert_contains(&format!("NOT in token   {ABSENT}"));
    host.run("keys check --sequencer addresses.json").await.assert_exit(0);
    plain.run("keys check addresses.json").await.assert_exit(3).assert_contains("OLLIN_PKCS11_MODULE");
    host.write("wrong-pin", "hunter2");
    host.write("empty", "");
    for (variable, value, words) in [
        ("OLLIN_PKCS11_PIN_FILE", "wrong-pin", "refused the PIN"),
        ("OLLIN_PKCS11_PIN_FILE", "empty", "it is empty"),
        ("OLLIN_PKCS11_TOKEN", "other", "its tokens are: ollin"),
        ("OLLIN_PKCS11_MODULE", "./empty", "OLLIN_PKCS11_MODULE cannot be loaded"),
        ("SOFTHSM2_CONF", "missing", "in C_Initialize"),
    ] {
        host.with(variable, value).run("keys list").await.assert_exit(1).assert_contains(words).assert_omits("hunter2");
    }
    token.report_final_try().unwrap();
    host.run("keys list").await.assert_exit(1).assert_contains("would lock the token");
    let with_uri = host.with("KEY_STORE_DIRECTORY", "addresses.json").with("OLLIN_PKCS11_TOKEN", "pkcs11:token=ollin");
    with_uri.run("start --node").await.assert_contains("and no URI");
    let incomplete = plain.with("OLLIN_PKCS11_TOKEN", "ollin");
    incomplete.run("start --node").await.assert_contains("no value without a keystore");
    let started = incomplete.with("KEY_STORE_DIRECTORY", "addresses.json").run("start --node").await;
    started.assert_contains("OLLIN_PKCS11_MODULE").assert_contains("OLLIN_PKCS11_PIN_FILE");
}
