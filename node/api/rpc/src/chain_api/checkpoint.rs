//! The JSON-RPC methods for checkpoints published on L1, by number and by epoch.

use alloy_primitives::Address;
use ollin_archiver::{StoredBlock, StoredCheckpoint};
use ollin_protocol::attestations::CommitteeEntry;
use ollin_protocol::header::CheckpointHeader;
use ollin_protocol::units::{BlockNumber, CheckpointNumber, Epoch};
use serde_json::{Value, json};

use super::{ChainApi, MAX_ITEMS, json};
use crate::call::{IntegerParam, MethodError, MethodResult, Params, list, object, page, result};

impl ChainApi {
    pub(super) fn get_checkpoints(&self, params: &Params) -> MethodResult {
        result(page(params.numbers(MAX_ITEMS)?.map(|number| self.published(CheckpointNumber::new(number))))?)
    }

    pub(super) fn get_checkpointed_blocks(&self, params: &Params) -> MethodResult {
        result(page(params.numbers(MAX_ITEMS)?.map(|number| self.checkpointed(BlockNumber::new(number))))?)
    }

    pub(super) fn get_checkpoints_data_for_epoch(&self, params: &Params) -> MethodResult {
        list(self.blocks_of_epoch(params)?.chunk_by(same_checkpoint).map(|blocks| {
            let Some(checkpoint) = self.checkpoint(blocks[0].checkpoint)? else { return Ok(None) };
            result(json!({
                "checkpointNumber": checkpoint.number,
                "header": header(&checkpoint.header),
                "archive": json::snapshot(&checkpoint.archive),
                "checkpointOutHash": checkpoint.out_hash,
                "startBlock": checkpoint.first_block,
                "blockCount": checkpoint.blocks().count(),
                "l1": on_l1(&checkpoint),
                "attestations": self.attestations(&checkpoint),
            }))
        }))
    }

    /// Returns an epoch's L2-to-L1 messages, grouped by checkpoint, block and transaction.
    ///
    /// The grouping is derived from the stored blocks and not from the stored checkpoints. A user may need the messages for a
    /// withdrawal on L1 long after the archiver has deleted the checkpoint.
    pub(super) fn get_l2_to_l1_messages(&self, params: &Params) -> MethodResult {
        let messages = |block: &StoredBlock| {
            let effects = self.archiver.effects(block)?.ok_or(MethodError::Unavailable)?;
            result(effects.iter().map(|effect| &effect.l2_to_l1_messages).collect::<Vec<_>>())
        };
        list(self.blocks_of_epoch(params)?.chunk_by(same_checkpoint).map(|blocks| list(blocks.iter().map(messages))))
    }

    /// Returns a checkpoint's attestation entries, one per committee member. The list is empty if no committee had to attest.
    pub(super) fn committee_entries(&self, checkpoint: &StoredCheckpoint) -> Vec<CommitteeEntry> {
        let members = usize::try_from(self.l1.constants().target_committee_size).unwrap_or(usize::MAX);
        checkpoint.attestations.unpack(members).unwrap_or_default()
    }

    fn published(&self, number: CheckpointNumber) -> MethodResult {
        let Some(checkpoint) = self.checkpoint(number)? else { return Ok(None) };
        let blocks = list(checkpoint.blocks().map(|block| self.full_block_json(block)));
        // Check that the checkpoint is still in the chain. A reorg between the reads could have removed or replaced some of its
        // blocks.
        if self.archiver.block_by_archive(checkpoint.archive.root)?.is_none() {
            return Ok(None);
        }
        let own = object([
            ("number", result(number)),
            ("header", result(header(&checkpoint.header))),
            ("archive", result(json::snapshot(&checkpoint.archive))),
            ("feeAssetPriceModifier", result(checkpoint.fee_asset_price_modifier.to_string())),
            ("blocks", blocks),
        ]);
        object([
            ("checkpoint", own),
            ("l1", result(on_l1(&checkpoint))),
            ("attestations", result(self.attestations(&checkpoint))),
        ])
    }

    fn checkpointed(&self, number: BlockNumber) -> MethodResult {
        let Some(block) = self.archiver.block(number)? else { return Ok(None) };
        let (Some(checkpoint), Some(whole)) = (self.checkpoint(block.checkpoint)?, self.with_effects(&block)?) else {
            return Ok(None);
        };
        object([
            ("checkpointNumber", result(checkpoint.number)),
            ("block", Ok(Some(whole))),
            ("l1", result(on_l1(&checkpoint))),
            ("attestations", result(self.attestations(&checkpoint))),
        ])
    }

    /// Returns a checkpoint, or `None` if it is beyond the tip.
    ///
    /// An old checkpoint that is no longer stored is an error, because a client would take an empty result for the end of the
    /// chain.
    fn checkpoint(&self, number: CheckpointNumber) -> Result<Option<StoredCheckpoint>, MethodError> {
        let (finalized, checkpoint) = (self.tips().finalized.checkpoint.number, self.archiver.checkpoint(number)?);
        if checkpoint.is_none() && number < finalized {
            return Err(MethodError::Refused(format!("Checkpoint {number} is no longer kept: ask for its blocks")));
        }
        Ok(checkpoint)
    }

    fn blocks_of_epoch(&self, params: &Params) -> Result<Vec<StoredBlock>, MethodError> {
        let (epoch, schedule, tip) =
            (Epoch::new(params.get::<IntegerParam>(0)?.0), self.l1.schedule(), self.archiver.state().tip()?.block());
        let first = self.first_block(tip, |header| schedule.epoch_of(header.global_variables.slot) >= epoch)?;
        let end = self.first_block(tip, |header| schedule.epoch_of(header.global_variables.slot) > epoch)?;
        (first.get().max(1)..end.get())
            .map(|number| self.archiver.block(BlockNumber::new(number))?.ok_or(MethodError::Unavailable))
            .collect()
    }

    fn attestations(&self, checkpoint: &StoredCheckpoint) -> Value {
        self.committee_entries(checkpoint).into_iter().map(attestation).collect()
    }
}

fn same_checkpoint(one: &StoredBlock, other: &StoredBlock) -> bool {
    one.checkpoint == other.checkpoint
}

/// Formats an attestation as official nodes do. A signed entry has the zero address, and an empty signature's `v` has only one
/// hex digit.
fn attestation(entry: CommitteeEntry) -> Value {
    let (address, signature) = match entry {
        CommitteeEntry::Signed(signature) => (Address::ZERO, hex::encode(signature.to_rsv65())),
        CommitteeEntry::Unsigned(address) => (address, "0".repeat(129)),
    };
    json!({ "address": format!("{address:#x}"), "signature": format!("0x{signature}") })
}

pub(crate) fn header(header: &CheckpointHeader) -> Value {
    json!({
        "lastArchiveRoot": header.last_archive_root,
        "blockHeadersHash": header.block_headers_hash,
        "blobsHash": header.blobs_hash,
        "inHash": header.in_hash,
        "epochOutHash": header.epoch_out_hash,
        "slotNumber": header.slot,
        "timestamp": header.timestamp.to_string(),
        "coinbase": format!("{:#x}", header.coinbase),
        "feeRecipient": header.fee_recipient,
        "gasFees": json::gas_fees(&header.gas_fees),
        "totalManaUsed": header.total_mana_used,
    })
}

fn on_l1(checkpoint: &StoredCheckpoint) -> Value {
    json!({
        "blockNumber": checkpoint.l1_block.to_string(),
        "timestamp": checkpoint.l1_timestamp.to_string(),
        "blockHash": checkpoint.l1_block_hash,
    })
}
