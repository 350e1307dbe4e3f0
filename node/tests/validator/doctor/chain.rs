//! Tests the doctor's checks of L1 and of the attester's stake. They cover the section "Sequencer not syncing" of Aztec's
//! operator guide.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use alloy_primitives::{Address, B256, U64};
use ollin_dev_l1::DevL1;
use ollin_doctor::CheckCode;
use serde_json::{Value, json};

use super::fixture::DoctorFixture;
use crate::cluster::UNUSED;
use crate::host::{RECIPIENT, address, whole};
use crate::relay::{self, answering, without};

fn number(quantity: &Value) -> Option<u64> {
    Some(quantity.as_str()?.parse::<U64>().ok()?.to())
}

/// Returns the URL of an L1 endpoint whose block timestamps are shifted by `seconds`. This simulates a host with a wrong clock.
async fn shifted(l1: &DevL1, seconds: i64) -> String {
    relay::endpoint(l1, move |_, mut result| {
        if let Some(time) = number(&result["timestamp"]) {
            result["timestamp"] = json!(U64::from(time.saturating_add_signed(seconds)));
        }
        Some(result)
    })
    .await
}

pub(super) async fn endpoints(patient @ DoctorFixture { l1, host, cluster, .. }: &DoctorFixture) {
    let dead = format!("{}/v3/my-api-key", cluster.url(1, UNUSED));
    patient
        .expect_diagnoses(&host.with("ETHEREUM_HOSTS", dead), &[CheckCode::L1Unreachable, CheckCode::L1Missing])
        .await
        .assert_omits("my-api-key");
    let in_a_row = Arc::new(AtomicU32::new(0));
    let throttle = move |request: &Value, result| {
        if request["method"] != "eth_chainId" {
            in_a_row.store(0, Ordering::Relaxed);
        }
        (in_a_row.fetch_add(1, Ordering::Relaxed) % 11 != 10).then_some(result)
    };
    let ten_blocks = |request: &Value, result| {
        let [from, to] = ["fromBlock", "toBlock"].map(|end| number(&request["params"][0][end]).unwrap_or(0));
        (to - from < 10).then_some(result)
    };
    for (url, diagnosis) in [
        (answering(l1, "eth_chainId", json!("0x7")).await, CheckCode::L1WrongChain),
        (answering(l1, "eth_syncing", json!({"currentBlock": "0x1", "highestBlock": "0x99"})).await, CheckCode::L1Syncing),
        (answering(l1, "eth_getBlockByNumber", json!({"number": "0x1", "timestamp": "0x1"})).await, CheckCode::L1Stalled),
        (relay::endpoint(l1, throttle).await, CheckCode::L1Throttled),
        (relay::endpoint(l1, ten_blocks).await, CheckCode::L1ShortRanges),
        (without(l1, "eth_getLogs").await, CheckCode::L1NoLogs),
        (answering(l1, "eth_getLogs", json!([])).await, CheckCode::L1NoHistory),
        (without(l1, "eth_blobBaseFee").await, CheckCode::L1NoBlobFees),
        (without(l1, "eth_getBalance").await, CheckCode::L1Unread),
    ] {
        patient.expect_diagnoses(&host.with("ETHEREUM_HOSTS", url), &[diagnosis]).await;
    }
}

pub(super) async fn clock(patient @ DoctorFixture { l1, host, .. }: &DoctorFixture) {
    let (early, late) = (shifted(l1, 90).await, shifted(l1, -90).await);
    patient.expect_diagnoses(&host.with("ETHEREUM_HOSTS", early), &[CheckCode::ClockBehind]).await;
    patient.expect_diagnoses(&host.with("ETHEREUM_HOSTS", &late), &[CheckCode::ClockAhead]).await;
    patient.expect_diagnoses(&host.with("ETHEREUM_HOSTS", format!("{late},{}", l1.info().rpc_url)), &[CheckCode::L1Behind]).await;
}

pub(super) async fn rollup(patient @ DoctorFixture { l1, host, .. }: &DoctorFixture) {
    patient.expect_diagnoses(&host.with("REGISTRY_CONTRACT_ADDRESS", Address::repeat_byte(1)), &[CheckCode::RollupMissing]).await;
    patient.expect_diagnoses(&host.with("ETHEREUM_SLOT_DURATION", 12), &[CheckCode::SlotDuration]).await;
    let other_circuits = answering(l1, "eth_getStorageAt", json!(B256::with_last_byte(1))).await;
    patient
        .expect_diagnoses(&host.with("ETHEREUM_HOSTS", other_circuits), &[CheckCode::RollupIncompatible])
        .await
        .assert_contains("vk tree root");
}

pub(super) async fn blobs(patient @ DoctorFixture { l1, host, cluster, .. }: &DoctorFixture) {
    // The development L1 has no beacon chain, so serve mock beacon responses.
    let beacon = async |is_syncing: bool, chain_id: &str| {
        let documents = json!({
            "/eth/v1/node/syncing": {"data": {"is_syncing": is_syncing}},
            "/eth/v1/config/deposit_contract": {"data": {"chain_id": chain_id}},
        });
        format!("http://127.0.0.1:{}", relay::documents(documents).await)
    };
    let beacons = [beacon(false, "31337").await, beacon(true, "31337").await, beacon(false, "7").await, cluster.url(1, UNUSED)];
    let ill = host.with("L1_CONSENSUS_HOST_URLS", beacons.join(",")).with("ETHEREUM_HOSTS", without(l1, "trace").await);
    let expected = [
        CheckCode::BeaconSyncing,
        CheckCode::BeaconWrongChain,
        CheckCode::BeaconUnreachable,
        CheckCode::BlobSourceLacks,
        CheckCode::L1NoTraces,
        CheckCode::L1TracesMissing,
    ];
    patient.expect_diagnoses(&ill, &expected).await.assert_contains(&format!("{} is synced", beacons[0]));
    let bare = host.with("BLOB_FILE_STORE_URLS", cluster.url(1, UNUSED)).with("ETHEREUM_HOSTS", without(l1, "anvil_").await);
    patient.expect_diagnoses(&bare, &[CheckCode::BlobsMissing]).await;
}

pub(super) async fn stake(patient @ DoctorFixture { l1, withdrawer, .. }: &DoctorFixture) {
    let host = &patient.host.with("KEY_STORE_DIRECTORY", "new").with("ETHEREUM_HOSTS", patient.without_checkpoints().await);
    let send = async |words: &str| host.run_json(&format!("sequencer {words} --key-file withdrawer.key --yes")).await;
    let made = host.run_json(&format!("keys new --fee-recipient {RECIPIENT} --out new --count 3 --staker-output")).await;
    let [slashed, zombie, leaver] = [0, 1, 2].map(|index| address(&made["attesters"][index]["address"]));
    patient.expect_diagnoses(host, &[CheckCode::Unregistered, CheckCode::FundsLow, CheckCode::FundsGone]).await;
    host.run("doctor --node").await.assert_contains("note  stake").assert_contains("registration and funds are not examined");
    patient.provoked.borrow_mut().insert(CheckCode::StakeUntold);
    send(&format!("register --withdrawer {withdrawer} --stay")).await;
    patient.expect_diagnoses(host, &[CheckCode::Queued]).await;
    send("flush").await;
    l1.slash(slashed, whole(1)).await.unwrap();
    l1.slash(zombie, whole(10)).await.unwrap();
    send(&format!("exit {leaver}")).await;
    patient.expect_diagnoses(host, &[CheckCode::Slashed, CheckCode::Zombie, CheckCode::Exiting]).await;
}
