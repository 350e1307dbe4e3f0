//! A mock L1 endpoint on the loopback interface. It serves the constants of the fixture's rollup, but none of its history.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use alloy_primitives::{Address, B256, U256, hex};
use alloy_sol_types::SolCall;
use ollin_l1::contract::{IRegistry, IRollup};
use ollin_l1::{L1, L1ClientConfig};
use ollin_protocol::genesis::Genesis;
use ollin_test_servers::json_rpc;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::fixture::UnpackedFixture;

/// The constants of the fixture's rollup, as recorded from the development L1 in `l1.json`.
#[derive(Clone, Copy, Deserialize)]
struct FixtureRollup {
    chain_id: u64,
    registry: Address,
    rollup: Address,
    inbox: Address,
    rollup_version: u64,
    genesis_time: u64,
    slot_duration: u64,
    epoch_duration: u64,
    ethereum_slot_duration: u64,
    committee_size: u64,
    /// The archive root before the first block. It is not in `l1.json`, so `connect` fills it in.
    #[serde(skip)]
    genesis_archive: B256,
}

/// Starts a mock L1 endpoint for the fixture's rollup, whose initial state is `genesis`, and returns a client connected to it.
pub(crate) async fn connect(kept: &UnpackedFixture, genesis: &Genesis) -> L1 {
    let rollup: FixtureRollup = serde_json::from_slice(&fs::read(kept.path("l1.json")).unwrap()).unwrap();
    let rollup = FixtureRollup { genesis_archive: genesis.archive().root.to_be_bytes().into(), ..rollup };
    let config = L1ClientConfig {
        rpc_urls: vec![json_rpc::serve_results(move |call| rollup.answer(call)).await],
        consensus_urls: Vec::new(),
        blob_file_store_urls: Vec::new(),
        trace_urls: Vec::new(),
        registry: rollup.registry,
        rollup_version: None,
        expected_chain_id: None,
        ethereum_slot_duration: rollup.ethereum_slot_duration,
        request_timeout: Duration::from_secs(30),
    };
    L1::connect(config).await.unwrap()
}

impl FixtureRollup {
    fn answer(&self, call: &Value) -> Value {
        let parameters = &call["params"];
        match call["method"].as_str().unwrap() {
            "eth_chainId" => json!(U256::from(self.chain_id)),
            "eth_getBlockByNumber" => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
                json!({ "number": "0x1", "timestamp": U256::from(now) })
            }
            "eth_getCode" => json!("0x01"),
            "eth_getStorageAt" => json!(B256::ZERO),
            "eth_call" => json!(self.constant(&hex::decode(parameters[0]["input"].as_str().unwrap()).unwrap())),
            other => panic!("an archive is opened without {other}"),
        }
    }

    /// Returns the 32-byte result of a contract call that reads one of the rollup's constants.
    fn constant(&self, calldata: &[u8]) -> B256 {
        let number = |number: u64| B256::from(U256::from(number));
        match calldata[..4].try_into().unwrap() {
            IRegistry::getCanonicalRollupCall::SELECTOR => self.rollup.into_word(),
            IRollup::getInboxCall::SELECTOR | IRollup::getOutboxCall::SELECTOR => self.inbox.into_word(),
            IRollup::getVersionCall::SELECTOR => number(self.rollup_version),
            IRollup::getGenesisTimeCall::SELECTOR => number(self.genesis_time),
            IRollup::getSlotDurationCall::SELECTOR => number(self.slot_duration),
            IRollup::getEpochDurationCall::SELECTOR => number(self.epoch_duration),
            IRollup::getTargetCommitteeSizeCall::SELECTOR => number(self.committee_size),
            IRollup::archiveAtCall::SELECTOR => self.genesis_archive,
            _ => number(1),
        }
    }
}
