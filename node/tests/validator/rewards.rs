//! Tests `ollin sequencer rewards` with delegations that were recorded from the real contracts.

mod replay;

use alloy_primitives::{Address, keccak256};
use replay::{RECORDED, Replay, block_of};
use serde_json::{Value, json};

use crate::host::{OperatorShell, RECIPIENT, address};

const CHECK: &str = "sequencer rewards --provider 1";
const WRITE: &str = "sequencer rewards --provider 1 --write --yes";
const WALLET: Address = Address::repeat_byte(0x77);

fn attester(case: &str) -> Address {
    address(&RECORDED["cases"][case]["attester"])
}

fn split(case: &str, deposit: usize) -> Address {
    address(&RECORDED["cases"][case]["deposits"][deposit]["split"])
}

fn keystore(entries: &str) -> String {
    format!(
        "{{ \"validators\": [\r\n  {entries} ],\t\"schemaVersion\":2, \"remoteSigner\": \"http://x\", \"feeRecipient\": \"{RECIPIENT}\"}}"
    )
}

/// Returns a shell whose keystore has the key of each case with the given coinbase.
fn shell_with(keys: &[(&str, Address)]) -> OperatorShell {
    let entries = keys.iter().map(|(case, coinbase)| json!({ "attester": attester(case), "coinbase": coinbase }).to_string());
    let shell = OperatorShell::new().with("KEY_STORE_DIRECTORY", "k.json");
    shell.write("k.json", keystore(&Vec::from_iter(entries).join(",")));
    shell
}

async fn on(shell: &OperatorShell, replay: Replay) -> OperatorShell {
    shell.with("ETHEREUM_HOSTS", replay.serve_twice().await)
}

fn coinbases(shell: &OperatorShell) -> Vec<Address> {
    shell.read_json("k.json")["validators"].as_array().unwrap().iter().map(|entry| address(&entry["coinbase"])).collect()
}

/// Returns an endpoint that shows another Split for the case `plain`.
fn with_wrong_split() -> Replay {
    let mut replay = Replay::mainnet();
    replay.logs[1]["data"] = json!(format!("0x{:064x}{:064x}", 0x66, 0));
    replay
}

#[tokio::test]
async fn each_recorded_delegation_is_judged_rightly_and_no_rejected_one_gets_the_rewards() {
    let cases = RECORDED["cases"].as_object().unwrap();
    let keys = Vec::from_iter(cases.keys().map(|name| (name.as_str(), WALLET)));
    let after_upgrade = Replay { canonical_rollup: Address::repeat_byte(6), ..Replay::mainnet() };
    for replay in [Replay::mainnet(), after_upgrade] {
        let mut judged = 0;
        for provider in [1, 2] {
            let shell = on(&shell_with(&keys), replay.clone()).await;
            let report = shell.run_json(&format!("sequencer rewards --provider {provider} --write --yes")).await;
            for ((name, case), coinbase) in cases.iter().zip(coinbases(&shell)) {
                let mut ours = case["deposits"].as_array().unwrap().iter().filter(|deposit| deposit["provider"] == provider);
                let found = report["delegations"][case["attester"].as_str().unwrap()].as_array().into_iter().flatten();
                let summary = |deposit: &Value| (address(&deposit["split"]), deposit["outcome"].clone());
                assert_eq!(Vec::from_iter(found.map(summary)), Vec::from_iter(ours.clone().map(summary)), "{name}");
                judged += ours.clone().count();
                let paid = ours.find(|deposit| deposit["outcome"] != "rejected");
                assert_eq!(coinbase, paid.map_or(WALLET, |deposit| address(&deposit["split"])), "{name}");
            }
            shell.run("sequencer rewards").await.assert_exit(0).assert_contains("The rollup rejects");
        }
        assert_eq!(judged, 14);
    }
}

#[tokio::test]
async fn a_coinbase_is_corrected_only_after_the_question_and_all_other_bytes_stay() {
    let shell = on(&shell_with(&[]), Replay::mainnet()).await;
    let [right, wrong, own, bare] = ["plain", "queued_twice", "own_stake", "exiting"].map(attester);
    let [shared, of_wrong, of_bare] = ["plain", "queued_twice", "exiting"].map(|case| split(case, 0));
    let before = keystore(&format!(
        r#"{{"coinbase": "{shared}", "attester": ["{right}", "{wrong}", "{own}"]}}, {{ "attester": "{bare}" }}"#
    ));
    shell.write("k.json", &before);
    shell.run(CHECK).await.assert_exit(5).assert_contains("4 attesters, 3 delegated, 2 with a wrong");
    shell.refused(&format!("{CHECK} --write"), "not_confirmed").await;
    assert_eq!(shell.read("k.json"), before);

    let report = shell.run_json(WRITE).await;
    let divided = [(shared, right), (of_wrong, wrong), (shared, own)]
        .map(|(coinbase, key)| format!(r#"{{"coinbase": "{coinbase}", "attester": ["{key}"]}}"#));
    let rest = format!(r#", {{ "attester": "{bare}", "coinbase": "{of_bare}" }}"#);
    assert_eq!(shell.read("k.json"), keystore(&(divided.join(",\r\n  ") + &rest)));
    assert_eq!(shell.read(report["copies"][0].as_str().unwrap()), before);
}

#[tokio::test]
async fn a_coinbase_without_clear_evidence_is_named_and_left_alone() {
    let recent = Replay { head: Replay::mainnet().head - 1, ..Replay::mainnet() };
    let mut without_rollup_logs = Replay::mainnet();
    without_rollup_logs.logs.retain(|log| log["address"] != RECORDED["rollup"]);
    for (case, coinbase, replay, verdict) in [
        ("still_queued", WALLET, recent, "recent"),
        ("own_stake_then_queued", WALLET, without_rollup_logs.clone(), "unclear"),
        ("queued_twice", WALLET, without_rollup_logs, "several_splits"),
        ("own_stake_then_queued", split("own_stake_then_queued", 1), Replay::mainnet(), "rejected_split"),
    ] {
        let shell = on(&shell_with(&[(case, coinbase)]), replay).await;
        let report = shell.run(&format!("{WRITE} --json")).await.assert_exit(5).json();
        assert_eq!(report["findings"][0]["verdict"], verdict);
        assert_eq!(coinbases(&shell), [coinbase], "{verdict}");
    }
}

#[tokio::test]
async fn no_coinbase_is_written_on_the_word_of_endpoints_that_disagree_or_lack_old_logs() {
    let honest = Replay::mainnet().serve().await;
    let pruned = Replay { oldest: Replay::mainnet().head - 3_600, ..Replay::mainnet() };
    let mut without_stakes = Replay::mainnet();
    for view in without_stakes.views.as_object_mut().unwrap().values_mut() {
        *view = json!(format!("0x{}", "00".repeat(11 * 32)));
    }
    for (other, code) in [
        (with_wrong_split(), "endpoints_disagree"),
        (without_stakes, "endpoints_disagree"),
        (pruned.clone(), "endpoint_limits"),
        (Replay { reports_pruning: true, ..pruned }, "endpoint_limits"),
    ] {
        let shell = shell_with(&[("plain", WALLET)]).with("ETHEREUM_HOSTS", format!("{honest},{}", other.serve().await));
        shell.refused(WRITE, code).await;
        assert_eq!(coinbases(&shell), [WALLET]);
    }
}

#[tokio::test]
async fn pruned_endpoints_continue_a_scan_of_delegations_unless_they_leave_a_gap() {
    let shell = shell_with(&[("plain", WALLET), ("exiting", WALLET)]);
    let head = block_of(&RECORDED["logs"][2]) + 64;
    on(&shell, Replay { head, ..Replay::mainnet() }).await.run(CHECK).await.assert_exit(5).assert_contains("1 delegated");
    on(&shell, Replay { oldest: head, ..Replay::mainnet() }).await.refused(WRITE, "endpoint_limits").await;
    // Endpoints that are still syncing must not shorten the saved scan.
    on(&shell, Replay { head: head - 1_000, ..Replay::mainnet() }).await.run(CHECK).await.assert_exit(5);
    on(&shell, Replay { oldest: head - 63, ..Replay::mainnet() }).await.run(WRITE).await.assert_exit(0).assert_omits("warning");
    assert_eq!(coinbases(&shell), [split("plain", 0), split("exiting", 0)]);
}

#[tokio::test]
async fn delegations_that_only_one_endpoint_has_shown_are_read_again_by_others() {
    let shell = shell_with(&[("plain", split("plain", 0))]);
    let wrong = with_wrong_split().serve().await;
    shell.with("ETHEREUM_HOSTS", format!("{wrong},{wrong}")).run(CHECK).await.assert_exit(5).assert_contains("a single endpoint");
    let pruned = Replay { oldest: Replay::mainnet().head - 3_600, ..Replay::mainnet() };
    on(&shell, pruned).await.run(CHECK).await.assert_exit(5).assert_contains("cannot confirm");
    on(&shell, Replay::mainnet()).await.run(CHECK).await.assert_exit(0);
}

#[tokio::test]
async fn a_scan_file_of_0_6_0_opens_and_its_rejected_delegation_does_not_count() {
    let case = "own_stake_then_queued";
    let Replay { staking_registry, head, .. } = Replay::mainnet();
    let url = Replay::mainnet().serve().await;
    let shell = shell_with(&[(case, WALLET), ("plain", WALLET)]).with("ETHEREUM_HOSTS", &url);
    let name = keccak256(format!("{url} 1 {staking_registry} 1 23786836")).to_string();
    let entry = json!({ "next_block": head - 63, "found": [{ "block": 23_962_836, "attester": attester(case), "split": split(case, 1) }] });
    shell.write(".ollin-delegations", json!({ &name: entry }));
    shell.run(WRITE).await.assert_exit(0).assert_omits("cannot be read");
    assert_eq!(coinbases(&shell), [WALLET, split("plain", 0)]);
    assert_eq!(shell.read_json(".ollin-delegations")[&name], entry);

    shell.write(".ollin-delegations", "{");
    shell.run(CHECK).await.assert_exit(0).assert_contains("the scan starts anew");
}

#[tokio::test]
async fn the_folder_remembers_each_providers_wallet_for_one_chain() {
    let shell = on(&shell_with(&[("plain", split("plain", 0)), ("other_provider_first", WALLET)]), Replay::mainnet()).await;
    shell.refused("sequencer rewards --provider 9 --write --yes", "no_delegation").await;
    shell.run(&format!("{CHECK} --wallet {WALLET}")).await.assert_exit(5).assert_contains("not remembered");
    shell.refused("sequencer rewards", "setting").await;

    shell.run(&format!("{WRITE} --wallet {WALLET}")).await.assert_exit(0);
    shell.run("sequencer rewards --no-wallet").await.assert_exit(5);
    shell.run(WRITE).await.assert_exit(0).assert_contains(&format!("the wallet {WALLET}"));
    shell.run("sequencer rewards").await.assert_exit(0);
    assert_eq!(coinbases(&shell), [WALLET; 2]);

    let testnet = Replay {
        chain_id: 11_155_111,
        registry: "0xa0bfb1b494fb49041e5c6e8c2c1be09cd171c6ba".parse().unwrap(),
        staking_registry: "0xc6ecc1832c8bf6a41c927beb4e9ec610fbedd1c2".parse().unwrap(),
        ..Replay::mainnet()
    };
    on(&shell, testnet).await.run(&format!("{CHECK} --from-block 23786836")).await.assert_exit(5).assert_omits("the wallet");
    shell.run("sequencer rewards --provider 2").await.assert_exit(5).assert_omits("the wallet");
    shell.refused("sequencer rewards", "setting").await.assert_contains("name one");

    shell.run(&format!("{WRITE} --no-wallet")).await.assert_exit(0);
    shell.run(CHECK).await.assert_exit(0).assert_omits("the wallet");
    shell.write(".ollin-provider", "{");
    shell.refused(WRITE, "folder").await;
}

#[tokio::test]
async fn a_check_remembers_a_wallet_that_a_delegated_key_already_pays() {
    let shell = on(&shell_with(&[("plain", WALLET), ("exiting", attester("exiting"))]), Replay::mainnet()).await;
    shell.run(&format!("{CHECK} --wallet {WALLET}")).await.assert_exit(5);
    shell.run(WRITE).await.assert_exit(0);
    assert_eq!(coinbases(&shell), [WALLET; 2]);
}

#[tokio::test]
async fn a_check_remembers_no_wallet_while_another_key_pays_its_split() {
    let shell = on(&shell_with(&[("plain", split("plain", 0)), ("exiting", WALLET)]), Replay::mainnet()).await;
    shell.run(&format!("{CHECK} --wallet {WALLET}")).await.assert_exit(5).assert_contains("not remembered");
    shell.run(WRITE).await.assert_exit(0);
    assert_eq!(coinbases(&shell), [split("plain", 0), split("exiting", 0)]);
}
