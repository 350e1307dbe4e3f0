//! The fields of L1's blocks that Ollin reads. Each reader requires only the fields that it uses, because forks of Ethereum add,
//! change and remove the others.

use alloy::eips::BlockId;
use alloy::primitives::{B256, U64};
use alloy::providers::Provider;
use alloy::rpc::json_rpc::RpcRecv;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::L1BlockNumber;
use serde::Deserialize;

use crate::error::L1Error;
use crate::reader::{ContractReader, name_call_error};

/// The number of slots by which L1's newest block may trail the present, besides one L1 block.
const MAX_LAG_SLOTS: u64 = 2;

/// The number, hash and timestamp of an L1 block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct L1Block {
    pub number: L1BlockNumber,
    pub hash: B256,
    /// The block's timestamp, in Unix seconds.
    pub timestamp: u64,
}

/// The fields that place a block in the chain.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BlockHeader {
    number: U64,
    hash: B256,
    timestamp: U64,
    pub(crate) parent_hash: Option<B256>,
}

impl BlockHeader {
    pub(crate) fn block(&self) -> L1Block {
        L1Block { number: L1BlockNumber::new(self.number.to()), hash: self.hash, timestamp: self.timestamp.to() }
    }
}

impl ContractReader {
    /// Fetches a block without its transactions' bodies, and parses the fields of `T`.
    pub(crate) async fn block_fields<T: RpcRecv>(&self, id: BlockId) -> Result<Option<T>, L1Error> {
        let client = self.provider().client();
        let block = match id {
            BlockId::Hash(hash) => client.request("eth_getBlockByHash", (hash.block_hash, false)).await,
            BlockId::Number(number) => client.request("eth_getBlockByNumber", (number, false)).await,
        };
        name_call_error("eth_getBlock", block)
    }

    pub(crate) async fn block(&self, id: BlockId) -> Result<Option<L1Block>, L1Error> {
        Ok(self.block_fields::<BlockHeader>(id).await?.map(|header| header.block()))
    }

    pub(crate) async fn existing_block(&self, id: BlockId) -> Result<L1Block, L1Error> {
        self.block(id).await?.ok_or_else(|| L1Error::Malformed { call: "eth_getBlockByNumber", reason: format!("no block {id}") })
    }
}

/// Returns the age in slots of an L1 block with the Unix time `block_time`, if the block is too old to show the state of `now`.
pub fn excessive_lag_slots(schedule: &Schedule, block_time: u64, now: u64) -> Option<u64> {
    let allowed_s = schedule.slot_duration.saturating_mul(MAX_LAG_SLOTS).saturating_add(schedule.ethereum_slot_duration);
    let behind_s = now.saturating_sub(block_time);
    (behind_s > allowed_s).then(|| behind_s / schedule.slot_duration)
}
