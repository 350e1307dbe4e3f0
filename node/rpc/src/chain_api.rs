//! The `node_*` methods over blocks, state and transactions.
//!
//! Source: npm @aztec/aztec-node 4.1.2, `src/aztec-node/server.ts`.

mod block;
mod json;
mod transaction;

use std::sync::Arc;

use ollin_archiver::ArchiverHandle;
use ollin_mempool::{Mempool, PoolError};
use ollin_protocol::schedule::Schedule;
use tokio::sync::Semaphore;

use crate::call::{CallError, Outcome, Params, result};

/// Blocks or transactions in one answer. Source: npm @aztec/stdlib 4.1.2, `src/interfaces/api_limit.ts`.
const MAX_ITEMS: usize = 50;
/// Calls that read the disk or hash at one time.
const WORKERS: usize = 2;

/// Answers from the archiver and the pool.
#[derive(Clone)]
pub struct ChainApi {
    archiver: ArchiverHandle,
    mempool: Mempool,
    schedule: Schedule,
    workers: Arc<Semaphore>,
}

/// One of its methods.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ChainMethod {
    /// Needs nothing but this replica's disk.
    Read(fn(&ChainApi, &Params) -> Outcome),
    SendTx,
    IsValidTx,
    CurrentMinFees,
}

impl ChainMethod {
    pub(crate) fn find(name: &str) -> Option<Self> {
        Some(match name {
            "getBlock" | "getBlockByHash" => Self::Read(ChainApi::get_block),
            "getBlocks" => Self::Read(ChainApi::get_blocks),
            "getBlockHeader" => Self::Read(ChainApi::get_block_header),
            "getPublicStorageAt" => Self::Read(ChainApi::get_public_storage_at),
            "getWorldStateSyncStatus" => Self::Read(ChainApi::get_world_state_sync_status),
            "getContract" => Self::Read(ChainApi::get_contract),
            "getContractClass" => Self::Read(ChainApi::get_contract_class),
            "getTxEffect" => Self::Read(ChainApi::get_tx_effect),
            "getTxReceipt" => Self::Read(ChainApi::get_tx_receipt),
            "getTxByHash" => Self::Read(ChainApi::get_tx_by_hash),
            "getPendingTxs" => Self::Read(ChainApi::get_pending_txs),
            "getPendingTxCount" => Self::Read(|api, _| result(api.mempool.pool().summary().pending)),
            "sendTx" => Self::SendTx,
            "isValidTx" => Self::IsValidTx,
            "getCurrentMinFees" => Self::CurrentMinFees,
            _ => return None,
        })
    }
}

impl ChainApi {
    /// The methods over this chain and pool.
    pub fn new(archiver: ArchiverHandle, mempool: Mempool, schedule: Schedule) -> Self {
        Self { archiver, mempool, schedule, workers: Arc::new(Semaphore::new(WORKERS)) }
    }

    pub(crate) async fn call(&self, method: ChainMethod, params: Params) -> Outcome {
        match method {
            ChainMethod::Read(read) => self.blocking(params, read).await,
            ChainMethod::SendTx => self.send_tx(params).await,
            ChainMethod::IsValidTx => self.is_valid_tx(params).await,
            ChainMethod::CurrentMinFees => result(json::gas_fees(&self.mempool.min_fees().await?)),
        }
    }

    /// The turn goes with the work, not with the request: a client that hangs up frees nothing.
    async fn blocking<T: Send + 'static>(
        &self,
        params: Params,
        work: fn(&Self, &Params) -> Result<T, CallError>,
    ) -> Result<T, CallError> {
        let (this, turn) = (self.clone(), Arc::clone(&self.workers).acquire_owned().await);
        let worked = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            work(&this, &params)
        });
        worked.await.map_err(PoolError::from)?
    }
}
