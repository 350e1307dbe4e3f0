//! The `node_*` JSON-RPC methods for blocks, state and transactions.
//!
//! Source: npm @aztec/aztec-node 4.1.2, `src/aztec-node/server.ts`.

mod block;
mod checkpoint;
mod contract;
mod json;
mod log;
mod simulation;
mod state;
mod transaction;
mod validator;

use std::sync::Arc;

use ollin_archiver::ArchiverHandle;
use ollin_archiver::{ArchiverTips, Tip};
use ollin_execution::{AllowList, ExecutionRuntime};
use ollin_l1::L1;
use ollin_mempool::Mempool;
use ollin_schema::view::{BlockRef, CheckpointRef, CheckpointTip};

pub(crate) use self::checkpoint::header as checkpoint_header;
use crate::call::{MethodError, MethodResult, Params, optional, result};
use crate::committee::PastCommitteeCache;
use crate::worker::Workers;
use ollin_schema::view::L2Tips;

/// The maximum number of blocks, checkpoints or transactions in one response.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/interfaces/api_limit.ts`.
const MAX_ITEMS: usize = 50;
/// The maximum number of leaves, tags or function signatures in one request.
const MAX_QUERY_ITEMS: usize = 100;

/// The handler of the JSON-RPC methods that read from the archiver and the transaction pool.
#[derive(Clone)]
pub struct ChainApi {
    archiver: ArchiverHandle,
    mempool: Mempool,
    l1: L1,
    /// The runtime that simulates transactions for clients. It is separate from the runtime that executes blocks, so that
    /// simulations, which cost the client nothing, cannot evict contract code that blocks need from the cache.
    runtime: Arc<ExecutionRuntime>,
    committees: Arc<PastCommitteeCache>,
    workers: Workers,
}

/// A JSON-RPC method that `ChainApi` handles.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ChainMethod {
    /// The method reads only this replica's local data.
    Read(fn(&ChainApi, &Params) -> MethodResult),
    /// The method reads only local data, but possibly megabytes of it. It therefore runs on the single worker that is allowed for
    /// long jobs.
    Scan(fn(&ChainApi, &Params) -> MethodResult),
    SendTx,
    TxReceipt,
    IsValidTx,
    CurrentMinFees,
    SimulatePublicCalls,
    ValidatorsStats,
    ValidatorStats,
}

impl ChainMethod {
    pub(crate) fn find(name: &str) -> Option<Self> {
        Some(match name {
            "getBlock" | "getBlockByHash" => Self::Read(ChainApi::get_block),
            "getBlocks" => Self::Scan(ChainApi::get_blocks),
            "getBlockHeader" => Self::Read(ChainApi::get_block_header),
            "getBlockByArchive" => Self::Read(ChainApi::get_block_by_archive),
            "getBlockHeaderByArchive" => Self::Read(ChainApi::get_block_header_by_archive),
            "getCheckpoints" => Self::Scan(ChainApi::get_checkpoints),
            "getCheckpointedBlocks" => Self::Scan(ChainApi::get_checkpointed_blocks),
            "getCheckpointsDataForEpoch" => Self::Read(ChainApi::get_checkpoints_data_for_epoch),
            "getL2ToL1Messages" => Self::Scan(ChainApi::get_l2_to_l1_messages),
            "getL1ToL2MessageCheckpoint" => {
                Self::Read(|api, params| optional(api.archiver.checkpoint_of_message(params.get(0)?)?))
            }
            "isL1ToL2MessageSynced" => {
                Self::Read(|api, params| result(api.archiver.checkpoint_of_message(params.get(0)?)?.is_some()))
            }
            "getPrivateLogsByTags" => Self::Scan(ChainApi::get_private_logs_by_tags),
            "getPublicLogsByTagsFromContract" => Self::Scan(ChainApi::get_public_logs_by_tags_from_contract),
            "getPublicLogs" => Self::Scan(ChainApi::get_public_logs),
            "getContractClassLogs" => Self::Scan(ChainApi::get_contract_class_logs),
            "findLeavesIndexes" => Self::Read(ChainApi::find_leaves_indexes),
            "getNullifierMembershipWitness" => Self::Read(ChainApi::get_nullifier_membership_witness),
            "getLowNullifierMembershipWitness" => Self::Read(ChainApi::get_low_nullifier_membership_witness),
            "getNoteHashMembershipWitness" => Self::Read(ChainApi::get_note_hash_membership_witness),
            "getBlockHashMembershipWitness" => Self::Read(ChainApi::get_block_hash_membership_witness),
            "getL1ToL2MessageMembershipWitness" => Self::Read(ChainApi::get_l1_to_l2_message_membership_witness),
            "getPublicDataWitness" => Self::Read(ChainApi::get_public_data_witness),
            "getPublicStorageAt" => Self::Read(ChainApi::get_public_storage_at),
            "getWorldStateSyncStatus" => Self::Read(ChainApi::get_world_state_sync_status),
            "getContract" => Self::Read(ChainApi::get_contract),
            "getContractClass" => Self::Read(ChainApi::get_contract_class),
            "getAllowedPublicSetup" => Self::Read(ChainApi::get_allowed_public_setup),
            "registerContractFunctionSignatures" => Self::Read(ChainApi::register_contract_function_signatures),
            "getTxEffect" => Self::Read(ChainApi::get_tx_effect),
            "getTxReceipt" => Self::TxReceipt,
            "getTxByHash" => Self::Read(ChainApi::get_tx_by_hash),
            "getTxsByHash" => Self::Read(ChainApi::get_txs_by_hash),
            "getMaxPriorityFees" => Self::Read(ChainApi::get_max_priority_fees),
            "getPendingTxs" => Self::Read(ChainApi::get_pending_txs),
            "getPendingTxCount" => Self::Read(|api, _| result(api.mempool.pool().summary().pending)),
            "sendTx" => Self::SendTx,
            "isValidTx" => Self::IsValidTx,
            "getCurrentMinFees" => Self::CurrentMinFees,
            "simulatePublicCalls" => Self::SimulatePublicCalls,
            "getValidatorsStats" => Self::ValidatorsStats,
            "getValidatorStats" => Self::ValidatorStats,
            _ => return None,
        })
    }
}

impl ChainApi {
    pub fn new(archiver: ArchiverHandle, mempool: Mempool, l1: L1) -> Self {
        let runtime = ExecutionRuntime::new(archiver.clone(), AllowList::default());
        Self { archiver, mempool, l1, runtime, committees: Arc::default(), workers: Workers::default() }
    }

    pub(crate) fn tips(&self) -> L2Tips {
        l2_tips(self.archiver.view().borrow().tips)
    }

    pub(crate) async fn call(&self, method: ChainMethod, params: Params) -> MethodResult {
        match method {
            ChainMethod::Read(read) => self.blocking(params, read).await,
            ChainMethod::Scan(scan) => {
                let this = self.clone();
                self.workers.run_long(move || scan(&this, &params)).await?
            }
            ChainMethod::SendTx => self.send_tx(params).await,
            ChainMethod::TxReceipt => self.get_tx_receipt(params).await,
            ChainMethod::IsValidTx => self.is_valid_tx(params).await,
            ChainMethod::CurrentMinFees => result(json::gas_fees(&self.mempool.min_fees().await?)),
            ChainMethod::SimulatePublicCalls => self.simulate_public_calls(params).await,
            ChainMethod::ValidatorsStats => self.get_validators_stats().await,
            ChainMethod::ValidatorStats => self.get_validator_stats(params).await,
        }
    }

    async fn blocking<T: Send + 'static>(
        &self,
        params: Params,
        work: fn(&Self, &Params) -> Result<T, MethodError>,
    ) -> Result<T, MethodError> {
        let this = self.clone();
        self.workers.run(move || work(&this, &params)).await?
    }
}

/// Converts the archiver's tips to the `L2Tips` document of `node_getL2Tips` and the cluster status.
pub fn l2_tips(tips: ArchiverTips) -> L2Tips {
    let block = |tip: Tip| BlockRef { number: tip.block, hash: tip.block_hash.to_word() };
    let [proven, finalized, checkpointed] = [tips.proven, tips.finalized, tips.checkpointed].map(|tip| CheckpointTip {
        block: block(tip),
        checkpoint: CheckpointRef { number: tip.checkpoint, hash: tip.checkpoint_hash.to_word() },
    });
    L2Tips { proposed: block(tips.proposed), proven, finalized, checkpointed }
}
