//! The JSON-RPC methods that submit transactions and look up pending and mined transactions.

use ollin_archiver::{ArchiverTips, MinedTx};
use ollin_execution::InvalidReasons;
use ollin_mempool::{PoolStatus, TxElsewhere};
use ollin_protocol::tx::TxHash;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{ChainApi, MAX_ITEMS, json};
use crate::call::{MethodError, MethodResult, Params, list, optional, result};

/// The values of a receipt's `executionResult`, indexed by revert code.
const EXECUTION_RESULTS: [&str; 4] = ["success", "app_logic_reverted", "teardown_reverted", "both_reverted"];
/// The error text that an official node puts in the receipt of any unknown transaction hash.
const DROPPED: &str = "Tx dropped by P2P node";

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ValidationOptions {
    is_simulation: Option<bool>,
    skip_fee_enforcement: Option<bool>,
}

impl ChainApi {
    pub(super) async fn send_tx(&self, params: Params) -> MethodResult {
        let tx = self.blocking(params, |_, params| params.get(0)).await?;
        self.mempool.send(tx).await?.map(|()| None).map_err(|refusal| MethodError::Refused(refusal.to_string()))
    }

    pub(super) async fn is_valid_tx(&self, params: Params) -> MethodResult {
        let options = params.get::<Option<ValidationOptions>>(1)?.unwrap_or_default();
        let (tx, skips_gas) =
            (self.blocking(params, |_, params| params.get(0)).await?, options.skip_fee_enforcement == Some(true));
        let reasons = if options.is_simulation == Some(true) {
            self.mempool.check_without_proof(tx).await?
        } else {
            self.mempool.check(tx).await?
        };
        let reasons: InvalidReasons =
            reasons.all().iter().filter(|reason| !(skips_gas && reason.is_about_gas())).cloned().collect();
        if reasons.is_empty() {
            return result(json!({ "result": "valid" }));
        }
        let words: Vec<String> = reasons.all().iter().map(ToString::to_string).collect();
        result(json!({ "result": if reasons.is_skipped() { "skipped" } else { "invalid" }, "reason": words }))
    }

    pub(super) async fn get_tx_receipt(&self, params: Params) -> MethodResult {
        let hash: TxHash = params.get(0)?;
        if let Some(receipt) = self.blocking(params, Self::local_receipt).await? {
            return result(receipt);
        }
        match self.mempool.look_elsewhere(hash).await {
            TxElsewhere::Held => result(json!({ "txHash": hash, "status": "pending" })),
            TxElsewhere::Absent => result(json!({ "txHash": hash, "status": "dropped", "error": DROPPED })),
            // Do not guess `dropped`, because a wallet treats that status as final.
            TxElsewhere::Undecided => Err(MethodError::Unavailable),
        }
    }

    /// Returns the receipt of a transaction that this replica's pool or archive knows.
    fn local_receipt(&self, params: &Params) -> Result<Option<Value>, MethodError> {
        let hash: TxHash = params.get(0)?;
        let view = self.archiver.view().borrow().clone();
        // Ignore the tips until L1 has been read once. Before that they point to genesis, whatever the store contains.
        let is_among_tips = |mined: &MinedTx| view.synced_at.is_none() || mined.block.number() <= view.tips.proposed.block;
        // Query the pool before the archiver. A transaction that is mined between the two lookups is then still found in the
        // archiver.
        Ok(Some(match (self.mempool.pool().status(hash), self.archiver.transaction(hash)?) {
            (_, Some(mined)) if is_among_tips(&mined) => self.receipt(&mined, &view.tips),
            // A stored transaction stays pending until the tips include its block, which can take a moment. The wallet uses the
            // tips to choose the notes for its next transaction.
            (_, Some(_)) | (PoolStatus::Held, None) => json!({ "txHash": hash, "status": "pending" }),
            (PoolStatus::Dropped(reason), None) => {
                json!({ "txHash": hash, "status": "dropped", "error": format!("{DROPPED}: {reason}") })
            }
            (PoolStatus::Unknown, None) => return Ok(None),
        }))
    }

    pub(super) fn get_tx_effect(&self, params: &Params) -> MethodResult {
        let Some(MinedTx { block, index, effect }) = self.archiver.transaction(params.get(0)?)? else { return Ok(None) };
        result(
            json!({ "data": json::effect(&effect), "l2BlockNumber": block.number(), "l2BlockHash": block.hash, "txIndexInBlock": index }),
        )
    }

    pub(super) fn get_tx_by_hash(&self, params: &Params) -> MethodResult {
        optional(self.mempool.pool().body(params.get(0)?))
    }

    pub(super) fn get_txs_by_hash(&self, params: &Params) -> MethodResult {
        list(params.items(0, MAX_ITEMS)?.into_iter().filter_map(|hash| self.mempool.pool().body(hash)).map(result))
    }

    /// Returns the priority fees that the highest-ranked pending transaction offers.
    pub(super) fn get_max_priority_fees(&self, _: &Params) -> MethodResult {
        let best = self.mempool.pool().pending().into_iter().find_map(|hash| self.mempool.pool().body(hash));
        result(json::gas_fees(&best.map(|tx| tx.data.constants.gas_settings.max_priority_fees_per_gas).unwrap_or_default()))
    }

    pub(super) fn get_pending_txs(&self, params: &Params) -> MethodResult {
        let (limit, pool) = (params.limit(0, MAX_ITEMS)?, self.mempool.pool());
        let mut pending = pool.pending().into_iter();
        if let Some(after) = params.get::<Option<TxHash>>(1)? {
            pending.find(|hash| *hash == after);
        }
        list(pending.filter_map(|hash| pool.body(hash)).take(limit).map(result))
    }

    fn receipt(&self, MinedTx { block, effect, .. }: &MinedTx, tips: &ArchiverTips) -> Value {
        let reached =
            [("finalized", tips.finalized), ("proven", tips.proven)].into_iter().find(|(_, tip)| block.number() <= tip.block);
        let is_proposed = tips.checkpointed.block < block.number() && block.number() <= tips.proposed.block;
        json!({
            "txHash": effect.tx_hash,
            "status": reached.map_or(if is_proposed { "proposed" } else { "checkpointed" }, |(status, _)| status),
            "executionResult": EXECUTION_RESULTS.get(usize::from(effect.revert_code)),
            "transactionFee": effect.transaction_fee.to_u256().to_string(),
            "blockHash": block.hash,
            "blockNumber": block.number(),
            "epochNumber": self.l1.schedule().epoch_of(block.header.global_variables.slot),
        })
    }
}
