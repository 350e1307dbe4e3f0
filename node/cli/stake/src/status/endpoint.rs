//! An L1 endpoint for tests. It serves a rollup with one committee, in which L1 block N is the only block of slot N.

use alloy::primitives::{Address, B256, Bytes, U256};
use alloy::rpc::types::Block;
use alloy::sol_types::{SolCall, SolEvent, SolValue};
use ollin_l1::contract::IRollup;
use ollin_l1::staking::abi::{IErc20, IStaking};
use ollin_test_servers::json_rpc;
use serde_json::{Value, json};
use url::Url;

/// The start of slot 0 on the mock L1, as a Unix time in the year 2100. If the mock's newest block were in the past, the L1
/// client would reject the endpoint as still syncing.
const GENESIS_TIME: u64 = 4_102_444_800;
const SLOT_DURATION_S: u64 = 12;
/// The single address that the mock L1 returns for all of the rollup's contracts.
const CONTRACT: Address = Address::with_last_byte(1);

/// An L1 transaction that proposed a checkpoint, as the mock endpoint serves it. It includes the hashes in the rollup's
/// `CheckpointProposed` event.
#[derive(Clone, serde::Deserialize)]
pub(super) struct MockProposal {
    pub(super) input: Bytes,
    pub(super) payload_digest: B256,
    pub(super) attestations_hash: B256,
}

/// A mock L1 endpoint and the rollup state that it serves. Slot N contains proposal N, and the slot after the last proposal has
/// begun.
#[derive(Clone)]
pub(super) struct MockL1Endpoint {
    pub(super) committee: Vec<Address>,
    pub(super) proposals: Vec<MockProposal>,
    /// The staking status that the mock reports for any attester, as a value of the staking contract's `Status` enum.
    pub(super) status: u8,
}

impl MockL1Endpoint {
    /// Starts a server that shows the present state, and returns its URL.
    pub(super) async fn serve(&self) -> Url {
        let state = self.clone();
        json_rpc::serve_results(move |request| state.result(request["method"].as_str().unwrap(), &request["params"][0])).await
    }

    fn result(&self, method: &str, parameter: &Value) -> Value {
        let number = || serde_json::from_value::<U256>(parameter.clone()).map_or(self.proposals.len(), |number| number.to());
        match method {
            "eth_chainId" => json!("0x7a69"),
            "eth_getCode" => json!("0x01"),
            "eth_getStorageAt" | "eth_blobBaseFee" | "eth_getBalance" => json!("0x1"),
            "eth_getBlockByNumber" => block(number()),
            "eth_getLogs" => self.proposals.iter().enumerate().map(log).collect(),
            "eth_getTransactionByHash" => transaction(parameter, &self.proposals[number()]),
            "eth_call" => json!(Bytes::from(self.call(&serde_json::from_value(parameter["input"].clone()).unwrap()))),
            other => panic!("unexpected method {other}"),
        }
    }

    fn call(&self, input: &Bytes) -> Vec<u8> {
        match *input.first_chunk().unwrap() {
            IRollup::getGenesisTimeCall::SELECTOR => GENESIS_TIME.abi_encode(),
            IRollup::getSlotDurationCall::SELECTOR => SLOT_DURATION_S.abi_encode(),
            IRollup::getEpochDurationCall::SELECTOR => 32_u64.abi_encode(),
            IRollup::getTargetCommitteeSizeCall::SELECTOR => U256::from(self.committee.len()).abi_encode(),
            IRollup::getEpochCommitteeCall::SELECTOR => self.committee.abi_encode(),
            IRollup::L1_BLOCK_AT_GENESISCall::SELECTOR
            | IRollup::getEscapeHatchForEpochCall::SELECTOR
            | IStaking::getEntryQueueLengthCall::SELECTOR => U256::ZERO.abi_encode(),
            IStaking::getAttesterViewCall::SELECTOR => [U256::from(self.status).abi_encode(), vec![0; 10 * 32]].concat(),
            IErc20::symbolCall::SELECTOR => "STK".abi_encode(),
            // Return nine ABI words with the value 1, which decodes as a number, an address or a boolean. None of the remaining
            // calls returns more than nine words.
            _ => CONTRACT.abi_encode().repeat(9),
        }
    }
}

/// Returns the hash that the mock uses for both the block and the transaction of this slot.
fn hash(slot: usize) -> B256 {
    U256::from(slot).into()
}

fn block(slot: usize) -> Value {
    let mut block: Block = Block::default();
    block.header.hash = hash(slot);
    block.header.inner.number = slot.try_into().unwrap();
    block.header.inner.timestamp = GENESIS_TIME + SLOT_DURATION_S * block.header.inner.number;
    json!(block)
}

fn log((slot, proposal): (usize, &MockProposal)) -> Value {
    let data = (Vec::<B256>::new(), proposal.payload_digest, proposal.attestations_hash).abi_encode_params();
    json!({
        "address": CONTRACT, "topics": [IRollup::CheckpointProposed::SIGNATURE_HASH, hash(slot + 1), B256::ZERO],
        "data": Bytes::from(data), "blockNumber": U256::from(slot), "blockHash": hash(slot), "transactionHash": hash(slot),
        "transactionIndex": "0x0", "logIndex": "0x0", "removed": false,
    })
}

fn transaction(hash: &Value, proposal: &MockProposal) -> Value {
    json!({
        "type": "0x0", "hash": hash, "from": Address::repeat_byte(2), "to": CONTRACT, "input": proposal.input, "nonce": "0x0",
        "gas": "0x1", "gasPrice": "0x1", "value": "0x0", "v": "0x1b", "r": "0x1", "s": "0x1",
    })
}
