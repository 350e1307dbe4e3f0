//! Tests `ollin sequencer rewards` against a mock of mainnet whose endpoints limit the range of a query for logs.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use alloy_primitives::{Address, B256, U64, keccak256};
use ollin_test_servers::json_rpc::serve;
use serde_json::{Value, json};

use crate::host::{OperatorShell, RECIPIENT};

const FIRST_BLOCK: u64 = 23_786_836;
const HEAD: u64 = FIRST_BLOCK + 200_000;

/// A delegation's block, and the last bytes of its provider, its attester and its Split.
type MockDelegation = (u64, [u8; 3]);

const DELEGATIONS: [MockDelegation; 7] = [
    (FIRST_BLOCK, [7, 1, 0x11]),
    (FIRST_BLOCK + 70_000, [7, 2, 0x12]),
    (FIRST_BLOCK + 80_000, [8, 3, 0x66]),
    (FIRST_BLOCK + 90_000, [7, 4, 0x14]),
    (FIRST_BLOCK + 90_001, [7, 4, 0x24]),
    (HEAD - 1, [7, 5, 0x15]),
    (HEAD - 64, [7, 6, 0x16]),
];

fn logs(delegations: &[MockDelegation], filter: &Value) -> Value {
    let [from, to] = ["fromBlock", "toBlock"].map(|name| filter[name].as_str().unwrap().parse::<U64>().unwrap().to::<u64>());
    if to - from >= 50_000 {
        return json!({ "error": { "code": -32602, "message": "the block range is too large" } });
    }
    let found = delegations.iter().filter(|(block, _)| (from..=to).contains(block)).map(|(block, bytes)| {
        let [provider, attester, split] = bytes.map(B256::with_last_byte);
        let topics = [keccak256("StakedWithProvider(uint256,address,address,address,address)"), provider, B256::ZERO, attester];
        json!({ "address": filter["address"], "blockNumber": U64::from(*block), "topics": topics, "data": format!("{split}{:064x}", 0) })
    });
    json!({ "result": Vec::from_iter(found.filter(|log| filter["topics"].is_null() || log["topics"][1] == filter["topics"][1])) })
}

/// Returns an endpoint's URL, and the number of its requests.
async fn endpoint(delegations: &'static [MockDelegation]) -> (String, Arc<AtomicU64>) {
    let requests = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&requests);
    let url = serve(move |request| {
        counter.fetch_add(1, Ordering::Relaxed);
        let response = match request["method"].as_str().unwrap() {
            "eth_chainId" => json!({ "result": "0x1" }),
            "eth_call" => json!({ "result": format!("0x{:0>64}", "35b22e09ee0390539439e24f06da43d83f90e298") }),
            "eth_getLogs" => logs(delegations, &request["params"][0]),
            _ => json!({ "result": { "number": U64::from(HEAD), "timestamp": "0x1" } }),
        };
        std::future::ready((200, response))
    });
    (url.await.to_string(), requests)
}

/// Returns a keystore's text, in which `<N>` in `entries` stands for the address that ends with the hexadecimal byte N.
fn keystore(entries: &str) -> String {
    let entries = (0..=255).fold(entries.to_owned(), |text, byte| {
        text.replace(&format!("<{byte:x}>"), &format!("\"{}\"", Address::with_last_byte(byte)))
    });
    format!(
        "{{ \"validators\": [\r\n  {entries} ],\t\"schemaVersion\":2, \"remoteSigner\": \"http://x\", \"feeRecipient\": \"{RECIPIENT}\"}}"
    )
}

fn command(urls: &str) -> String {
    format!("sequencer rewards --provider 7 --key-store-directory k.json --l1-rpc-urls {urls}")
}

#[tokio::test]
async fn only_the_certain_coinbases_of_our_provider_are_corrected_and_all_other_bytes_stay() {
    let shell = OperatorShell::new();
    let before = keystore(r#"{"coinbase": <11>, "attester": [<1>, <2>, <3>]}, {"attester": [<4>,<5>]}, { "attester": <6> }"#);
    std::fs::write(shell.path("k.json"), &before).unwrap();
    let (url, requests) = endpoint(&DELEGATIONS).await;
    shell.run(&command(&url)).await.assert_exit(5).assert_contains("6 attesters, 5 delegated, 4 with a wrong");
    let of_first_scan = requests.swap(0, Ordering::Relaxed);
    shell.refused(&format!("{} --write", command(&url)), "not_confirmed").await;
    assert_eq!(shell.read("k.json"), before);

    requests.store(0, Ordering::Relaxed);
    let report = shell.run(&format!("{} --write --yes --json", command(&url))).await.assert_exit(5).json();
    assert!(requests.load(Ordering::Relaxed) + 6 < of_first_scan, "the scan continues");
    assert_eq!(
        [0, 1, 2, 3].map(|index| &report["findings"][index]["verdict"]),
        ["corrected", "several_splits", "recent", "corrected"]
    );
    let divided =
        [(11, 1), (12, 2), (11, 3)].map(|(coinbase, key)| format!(r#"{{"coinbase": <{coinbase}>, "attester": [<{key}>]}}"#));
    let rest = r#", {"attester": [<4>,<5>]}, { "attester": <6>, "coinbase": <16> }"#;
    assert_eq!(shell.read("k.json"), keystore(&(divided.join(",\r\n  ") + rest)));
    assert_eq!(std::fs::read_to_string(report["copies"][0].as_str().unwrap()).unwrap(), before);

    let to_wallet = format!("{} --wallet {}", command(&url), Address::with_last_byte(0x77));
    shell.run(&format!("{to_wallet} --write --yes")).await.assert_exit(0).assert_contains("Corrected 5 coinbases");
    shell.run(&to_wallet).await.assert_exit(0);
}

#[tokio::test]
async fn no_coinbase_is_written_on_the_word_of_endpoints_that_disagree_or_lack_old_logs() {
    let shell = OperatorShell::new();
    let before = keystore(r#"{"attester": <1>}"#);
    std::fs::write(shell.path("k.json"), &before).unwrap();
    let (honest, _) = endpoint(&DELEGATIONS[..1]).await;
    for (delegations, code) in [(&[(FIRST_BLOCK, [7, 1, 0x66])][..], "endpoints_disagree"), (&[], "endpoint_limits")] {
        let (other, _) = endpoint(delegations).await;
        shell.refused(&format!("{} --write --yes", command(&format!("{honest},{other}"))), code).await;
    }
    shell.refused(&command(&honest).replace("provider 7", "provider 9"), "no_delegation").await;
    assert_eq!(shell.read("k.json"), before);
}
