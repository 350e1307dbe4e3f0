//! Tests `ollin sequencer` by taking a stake through all its states.

use alloy_primitives::{Address, U256};
use ollin_dev_l1::DevL1;
use serde_json::{Value, json};

use crate::host::{OperatorShell, RECIPIENT, address, on_l1, until, whole};
use crate::relay;

const SEND: &str = "--key-file withdrawer.key --yes";

async fn status(host: &OperatorShell, attester: Address) -> Value {
    host.run_json(&format!("sequencer status {attester} --epochs 0")).await["attesters"][0].take()
}

#[tokio::test]
#[ignore = "needs the development L1"]
async fn a_stake_can_be_registered_slashed_and_withdrawn_after_the_exit_delay() {
    let (l1, host, withdrawer) = on_l1().await;
    an_endpoint_is_all_that_status_needs(&l1, &host).await;
    let made = host.run_json(&format!("keys new --fee-recipient {RECIPIENT} --count 2 --staker-output")).await;
    let [zombie, leaver] = [0, 1].map(|index| address(&made["attesters"][index]["address"]));
    host.refused(&format!("sequencer exit {zombie} --print"), "no_stake").await;
    wrong_registrations_send_nothing(&l1, &host, withdrawer).await;
    a_registration_that_broke_off_goes_on(&l1, &host, withdrawer, leaver).await;
    slashing_makes_a_zombie(&l1, &host, zombie).await;
    printed_calldata_exits(&l1, &host, leaver).await;

    let (recipient, finalize) = (Address::repeat_byte(0x11), format!("sequencer finalize {zombie} {SEND}"));
    host.refused(&finalize, "not_exiting").await;
    host.run_json(&format!("sequencer exit {zombie} --recipient {recipient} {SEND}")).await;
    host.refused(&format!("sequencer exit {zombie} {SEND}"), "exiting").await;
    let exit = status(&host, zombie).await["exit"].take();
    let due = exit["finalizable_at"].as_u64().unwrap();
    l1.pause_mining().await.unwrap();
    l1.leap_to(due - 1).await.unwrap();
    host.refused(&finalize, "too_early").await.assert_contains(exit["date"].as_str().unwrap());
    l1.leap_to(due).await.unwrap();
    assert!(host.run_json(&format!("sequencer finalize {zombie} --print")).await["transactions"][0]["gas"].is_u64());
    relay::ask(&l1, "evm_setIntervalMining", json!([1])).await;
    host.run_json(&finalize).await;
    assert_eq!(l1.staking_balance(recipient).await.unwrap(), whole(97));
    assert_eq!(status(&host, zombie).await["state"], "none");
    host.refused(&format!("sequencer register --withdrawer {withdrawer} {SEND}"), "used").await;
}

#[tokio::test]
#[ignore = "needs the development L1"]
async fn every_subcommand_takes_its_defaults_from_the_clusters_folder() {
    let (l1, _, _) = on_l1().await;
    let (shell, facts) = (OperatorShell::new(), l1.info());
    let (attester, publisher) = (&facts.validators[0], &facts.publisher_keys[0]);
    let validator = json!({ "attester": attester.private_key, "publisher": publisher.private_key, "feeRecipient": RECIPIENT });
    shell.write("keystore.json", json!({ "schemaVersion": 1, "validators": [validator] }));
    shell.write("publisher.key", publisher.private_key);
    let network = format!("--l1-rpc-urls {} --registry-contract-address {}", facts.rpc_url, facts.registry);
    shell.run(&format!("cluster init --use signing --hosts a,b,c --keystore keystore.json {network}")).await.assert_exit(0);

    assert_eq!(address(&shell.run_json("sequencer status").await["attesters"][0]["address"]), attester.address);
    shell.run_json(&format!("sequencer exit {} --print", attester.address)).await;
    shell.refused(&format!("sequencer finalize {} --print", attester.address), "not_exiting").await;
    shell.refused("sequencer flush --key-file publisher.key --yes", "publisher").await;
    shell.refused("sequencer status --l1-chain-id 7", "setting").await.assert_contains("serves chain 31337");

    let description = shell.read("cluster.toml");
    let rewrite = |text: String| std::fs::write(shell.path("cluster.toml"), text).unwrap();
    let without_endpoints = description.replace("\nETHEREUM_HOSTS", "\n# ETHEREUM_HOSTS");
    rewrite(format!("{without_endpoints}\n[hosts.2.settings]\nETHEREUM_HOSTS = \"{}\"\n", facts.rpc_url));
    shell.run_json("sequencer status").await;
    rewrite(description.replace("\n[settings]", "\n[settings]\nROLLUP_VERSION = \"newest\""));
    shell.run_json("sequencer status").await;

    let key_file: Value = serde_json::from_str(include_str!("../../duties/keystore/fixtures/v3.json")).unwrap();
    std::fs::create_dir_all(shell.path("keys/encrypted")).unwrap();
    shell.write("keys/encrypted/a.json", &key_file);
    let of_node = json!({ "attester": { "path": "/var/lib/keystore/v3/a.json", "password": "test" }, "feeRecipient": RECIPIENT });
    shell.write("keys/second.json", json!({ "schemaVersion": 1, "validators": [of_node] }));
    assert_eq!(shell.run_json("sequencer status").await["attesters"].as_array().unwrap().len(), 2, "a key file by a node's path");
    rewrite(description.replace("release =", "relaese ="));
    shell.refused("sequencer status", "folder").await;
    let given = shell.run(&format!("sequencer status --l1-rpc-urls {}", facts.rpc_url)).await;
    given.assert_exit(0).assert_contains("going on without this folder");
}

async fn an_endpoint_is_all_that_status_needs(l1: &DevL1, host: &OperatorShell) {
    let (facts, line) = (l1.info(), format!("sequencer status {} --epochs 2", l1.info().validators[0].address));
    let all = host.run_json(&line).await;
    assert_eq!((address(&all["registry"]), address(&all["rollup"])), (facts.registry, facts.rollup));
    for (name, tokens) in [("activation", 100), ("ejection", 50), ("local_ejection", 98)] {
        assert_eq!(all[format!("{name}_threshold")], whole(tokens).to_string());
    }
    let slots = all["performance"]["until_slot"].as_u64().unwrap() - all["performance"]["from_slot"].as_u64().unwrap();
    assert!((8..12).contains(&slots));
    assert_eq!(all["attesters"][0]["performance"]["proposals"], json!({"done": 0, "due": slots}), "nobody runs it");

    let through = |url: String| host.with("ETHEREUM_HOSTS", url);
    through(relay::without(l1, "eth_getLogs").await)
        .run(&line)
        .await
        .assert_exit(0)
        .assert_contains("validating")
        .assert_contains("not known: ");
    let elsewhere = through(relay::answering(l1, "eth_chainId", json!("0x7")).await);
    elsewhere.refused(&line, "setting").await.assert_contains("none is known for chain 7");
    assert_eq!(elsewhere.run_json(&format!("{line} --registry-address {}", facts.registry)).await["chain_id"], 7);
    host.with("L1_CHAIN_ID", 7).refused(&line, "setting").await.assert_contains("serves chain 31337");
    through("no-scheme/my-api-key".to_owned()).refused(&line, "setting").await.assert_omits("my-api-key");
}

async fn wrong_registrations_send_nothing(l1: &DevL1, host: &OperatorShell, withdrawer: Address) {
    let register = format!("sequencer register --withdrawer {withdrawer}");
    let mut forged = host.read_json("staker_output.json");
    forged[0]["proofOfPossession"] = forged[1]["proofOfPossession"].clone();
    host.write("forged.json", forged);
    host.refused(&format!("{register} --staker-output forged.json {SEND}"), "content").await.assert_contains("wrong proof");
    host.write("publisher.key", host.read_json("keys/keystore.json")["validators"][0]["publisher"][0].as_str().unwrap());
    host.refused(&format!("{register} --key-file publisher.key"), "funds").await;
    host.with("KEY_STORE_DIRECTORY", "keys").refused(&format!("{register} --key-file publisher.key"), "publisher").await;
    host.refused(&format!("{register} --key-file forged.json"), "content").await;
    host.refused(&format!("{register} --key-file withdrawer.key"), "not_confirmed").await.assert_contains("simulated: succeeds");
    l1.set_balance(withdrawer, U256::from(1)).await.unwrap();
    host.refused(&format!("{register} {SEND}"), "funds").await.assert_contains("send it ether");
    l1.set_balance(withdrawer, whole(10)).await.unwrap();
    assert_eq!(host.run_json(&format!("{register} --print")).await["transactions"].as_array().unwrap().len(), 3);
    host.refused("sequencer flush --print", "nothing_to_flush").await;
    assert_eq!(relay::ask(l1, "eth_getTransactionCount", json!([withdrawer, "pending"])).await, "0x0");
}

async fn a_registration_that_broke_off_goes_on(l1: &DevL1, host: &OperatorShell, withdrawer: Address, second: Address) {
    let register = format!("sequencer register --withdrawer {withdrawer} --key-file withdrawer.key");
    host.run_with_input(&register, "yes\nyes\nno\n").await.assert_exit(1).assert_contains("2 transactions were mined");
    l1.pause_mining().await.unwrap();
    host.run(&format!("{register} --yes --timeout 1")).await.assert_exit(1).assert_contains("(unknown)");
    host.refused(&format!("{register} --yes"), "pending").await;
    l1.resume_mining().await.unwrap();
    let look = async || host.run(&format!("sequencer status {second}")).await;
    until("the second deposit", look, |ran| ran.out.contains("none (number 2 in the entry queue)")).await;
    host.refused(&format!("{register} --yes"), "registered").await;
    assert_eq!(l1.staking_balance(withdrawer).await.unwrap(), whole(100));
    host.run_json(&format!("sequencer flush {SEND}")).await;
    let admitted = status(host, second).await;
    assert_eq!((&admitted["state"], address(&admitted["withdrawer"])), (&json!("validating"), withdrawer));
}

async fn slashing_makes_a_zombie(l1: &DevL1, host: &OperatorShell, attester: Address) {
    l1.slash(attester, whole(3) / U256::from(2)).await.unwrap();
    host.run(&format!("sequencer status {attester}"))
        .await
        .assert_contains("validating")
        .assert_contains("98.5 STK, 0.5 STK above ejection");
    l1.slash(attester, whole(3) / U256::from(2)).await.unwrap();
    host.run(&format!("sequencer status {attester}")).await.assert_contains("zombie").assert_contains("97 STK to nobody yet");
}

async fn printed_calldata_exits(l1: &DevL1, host: &OperatorShell, attester: Address) {
    host.refused(&format!("sequencer exit {attester} --key-file publisher.key"), "not_withdrawer").await;
    let plan = host.run_json(&format!("sequencer exit {attester} --print")).await;
    let call = &plan["transactions"][0];
    host.run(&format!("sequencer exit {attester} --print")).await.assert_contains(call["data"].as_str().unwrap());
    assert_eq!(status(host, attester).await["state"], "validating");
    // Send the printed calldata through anvil, which acts as the operator's external wallet.
    let transaction = json!({"from": plan["from"], "to": call["to"], "data": call["data"], "gas": "0x200000"});
    relay::ask(l1, "eth_sendTransaction", json!([transaction])).await;
    let look = async || host.run(&format!("sequencer status {attester}")).await;
    until("the exit", look, |ran| ran.out.contains("exiting"))
        .await
        .assert_contains(&format!("100 STK to {}", address(&plan["from"])));
}

#[test]
fn ether_amounts_and_timestamps_are_formatted_readably() {
    use ollin_stake::display::{date, ether};
    assert_eq!([U256::ZERO, whole(10), U256::from(1_999_999_999)].map(ether), ["0 ETH", "10 ETH", "0.000000001 ETH"]);
    assert_eq!([1_709_168_523, u64::MAX].map(date), ["2024-02-29T01:02:03Z", "Unix time 18446744073709551615"]);
}
