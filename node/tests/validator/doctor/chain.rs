//! Tests the doctor's checks of L1 and of the attester's stake. They cover the section "Sequencer not syncing" of Aztec's
//! operator guide.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use alloy_primitives::{Address, B256, U64};
use ollin_dev_l1::DevL1;
use ollin_doctor::Ailment;
use serde_json::{Value, json};

use super::patient::Patient;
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

pub(super) async fn endpoints(patient @ Patient { l1, host, cluster, .. }: &Patient) {
    let dead = format!("{}/v3/my-api-key", cluster.url(1, UNUSED));
    patient.finds(&host.with("ETHEREUM_HOSTS", dead), &[Ailment::L1Unreachable, Ailment::L1Missing]).await.hides("my-api-key");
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
    for (url, ailment) in [
        (answering(l1, "eth_chainId", json!("0x7")).await, Ailment::L1WrongChain),
        (answering(l1, "eth_syncing", json!({"currentBlock": "0x1", "highestBlock": "0x99"})).await, Ailment::L1Syncing),
        (answering(l1, "eth_getBlockByNumber", json!({"number": "0x1", "timestamp": "0x1"})).await, Ailment::L1Stalled),
        (relay::endpoint(l1, throttle).await, Ailment::L1Throttled),
        (relay::endpoint(l1, ten_blocks).await, Ailment::L1ShortRanges),
        (without(l1, "eth_getLogs").await, Ailment::L1NoLogs),
        (answering(l1, "eth_getLogs", json!([])).await, Ailment::L1NoHistory),
        (without(l1, "eth_blobBaseFee").await, Ailment::L1NoBlobFees),
        (without(l1, "eth_getBalance").await, Ailment::L1Unread),
    ] {
        patient.finds(&host.with("ETHEREUM_HOSTS", url), &[ailment]).await;
    }
}

pub(super) async fn clock(patient @ Patient { l1, host, .. }: &Patient) {
    let (early, late) = (shifted(l1, 90).await, shifted(l1, -90).await);
    patient.finds(&host.with("ETHEREUM_HOSTS", early), &[Ailment::ClockBehind]).await;
    patient.finds(&host.with("ETHEREUM_HOSTS", &late), &[Ailment::ClockAhead]).await;
    patient.finds(&host.with("ETHEREUM_HOSTS", format!("{late},{}", l1.info().rpc_url)), &[Ailment::L1Behind]).await;
}

pub(super) async fn rollup(patient @ Patient { l1, host, .. }: &Patient) {
    patient.finds(&host.with("REGISTRY_CONTRACT_ADDRESS", Address::repeat_byte(1)), &[Ailment::RollupMissing]).await;
    patient.finds(&host.with("ETHEREUM_SLOT_DURATION", 12), &[Ailment::SlotDuration]).await;
    let other_circuits = answering(l1, "eth_getStorageAt", json!(B256::with_last_byte(1))).await;
    patient.finds(&host.with("ETHEREUM_HOSTS", other_circuits), &[Ailment::RollupIncompatible]).await.says("vk tree root");
}

pub(super) async fn blobs(patient @ Patient { l1, host, cluster, .. }: &Patient) {
    // // The development L1 has no beacon chain, so serve mock beacon responses.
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
        Ailment::BeaconSyncing,
        Ailment::BeaconWrongChain,
        Ailment::BeaconUnreachable,
        Ailment::BlobSourceLacks,
        Ailment::L1NoTraces,
        Ailment::L1TracesMissing,
    ];
    patient.finds(&ill, &expected).await.says(&format!("{} is synced", beacons[0]));
    let bare = host.with("BLOB_FILE_STORE_URLS", cluster.url(1, UNUSED)).with("ETHEREUM_HOSTS", without(l1, "anvil_").await);
    patient.finds(&bare, &[Ailment::BlobsMissing]).await;
}

pub(super) async fn stake(patient @ Patient { l1, withdrawer, .. }: &Patient) {
    let host = &patient.host.with("KEY_STORE_DIRECTORY", "new").with("ETHEREUM_HOSTS", patient.without_checkpoints().await);
    let send = async |words: &str| host.done(&format!("sequencer {words} --key-file withdrawer.key --yes")).await;
    let made = host.done(&format!("keys new --fee-recipient {RECIPIENT} --out new --count 3 --staker-output")).await;
    let [slashed, zombie, leaver] = [0, 1, 2].map(|index| address(&made["attesters"][index]["address"]));
    patient.finds(host, &[Ailment::Unregistered, Ailment::FundsLow, Ailment::FundsGone]).await;
    host.run("doctor --node").await.says("note  stake").says("registration and funds are not examined");
    patient.provoked.borrow_mut().insert(Ailment::StakeUntold);
    send(&format!("register --withdrawer {withdrawer} --stay")).await;
    patient.finds(host, &[Ailment::Queued]).await;
    send("flush").await;
    l1.slash(slashed, whole(1)).await.unwrap();
    l1.slash(zombie, whole(10)).await.unwrap();
    send(&format!("exit {leaver}")).await;
    patient.finds(host, &[Ailment::Slashed, Ailment::Zombie, Ailment::Exiting]).await;
}
