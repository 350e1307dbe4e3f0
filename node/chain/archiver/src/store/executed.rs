//! Stores the blob fields of blocks and checkpoints that this replica has executed and that may not be on L1 yet. A new leader
//! needs only these fields to finish the slot.

use ollin_protocol::blob::{BlockEnd, DecodedBlock, checkpoint_fields, decode_checkpoint};
use ollin_protocol::chain::BlockContent;
use ollin_protocol::field::{Fr, fields_from_bytes, fields_to_bytes};
use ollin_protocol::header::{BlockHeader, CheckpointHeader};
use ollin_protocol::units::{BlockIndex, Slot};
use rocksdb::{WriteBatch, WriteOptions};

use super::{ArchiverStore, ArchiverTable, key};
use crate::error::ArchiverError;
use crate::proposed::ProposedBlock;

/// The number of slots for which this replica keeps the blob fields of the blocks and checkpoints that it has executed. A new
/// leader can use them only within their own slot, the only slot in which L1 accepts the checkpoint. Later, they merely save the
/// archiver from downloading the blobs.
const KEPT_SLOTS: u64 = 32;

/// The choice of whether a write of executed effects is fsynced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// The write is fsynced, because a new leader may need the effects to finish our slot (safety rule R17).
    Synced,
    /// The write is not fsynced. This suffices for the effects of another proposer's blocks, because the archiver can download
    /// them from L1 if they are lost.
    Buffered,
}

impl ArchiverStore {
    pub(crate) fn keep_executed(
        &self,
        header: &CheckpointHeader,
        fields: &[Fr],
        durability: Durability,
    ) -> Result<(), ArchiverError> {
        self.put_executed_fields(header.slot, header.hash(), fields, durability)
    }

    pub(crate) fn executed(&self, header: &CheckpointHeader) -> Result<Option<Vec<Fr>>, ArchiverError> {
        self.executed_fields(header.slot, header.hash())
    }

    /// Stores the effects of an executed block. They are encoded as a checkpoint with only this block, so that the blob decoder
    /// can read them back.
    pub(crate) fn keep_executed_block(&self, block: &ProposedBlock, durability: Durability) -> Result<(), ArchiverError> {
        let fields =
            single_block_fields(block).ok_or_else(|| self.corrupt(format!("block {} fits no blob", block.record.number())))?;
        self.put_executed_fields(block.record.header.global_variables.slot, block.record.hash, &fields, durability)
    }

    pub(crate) fn executed_block(&self, header: &BlockHeader) -> Result<Option<BlockContent>, ArchiverError> {
        let fields = self.executed_fields(header.global_variables.slot, header.hash())?;
        Ok(fields.and_then(|fields| decode_checkpoint(&fields).ok()?.blocks.pop()?.try_into().ok()))
    }

    fn put_executed_fields(&self, slot: Slot, hash: Fr, fields: &[Fr], durability: Durability) -> Result<(), ArchiverError> {
        let mut value = fields_to_bytes(fields);
        value.extend(crc32fast::hash(&value).to_be_bytes());
        let mut batch = WriteBatch::default();
        batch.delete_range(slot_key(Slot::new(0)), slot_key(slot.saturating_sub(KEPT_SLOTS)));
        batch.put(executed_key(slot, hash), value);
        let mut options = WriteOptions::default();
        options.set_sync(durability == Durability::Synced);
        self.db.write_opt(batch, &options).map_err(|source| self.database_error(source))
    }

    /// Returns the stored blob fields of an executed block or checkpoint. A damaged entry counts as missing, because the fields
    /// can be rebuilt from the transactions or fetched from L1.
    fn executed_fields(&self, slot: Slot, hash: Fr) -> Result<Option<Vec<Fr>>, ArchiverError> {
        let Some(value) = self.db.get_pinned(executed_key(slot, hash)).map_err(|source| self.database_error(source))? else {
            return Ok(None);
        };
        let whole = value.split_last_chunk().filter(|(bytes, sum)| crc32fast::hash(bytes).to_be_bytes() == **sum);
        let fields = whole.and_then(|(bytes, _)| fields_from_bytes(bytes).ok());
        if fields.is_none() {
            tracing::warn!(%slot, "the stored effects of an executed block or checkpoint are damaged and are ignored");
        }
        Ok(fields)
    }
}

fn single_block_fields(block: &ProposedBlock) -> Option<Vec<Fr>> {
    let transactions = block.effects.iter().map(|effect| effect.to_fields().ok()).collect::<Option<Vec<_>>>()?;
    let end = BlockEnd::from_header(&block.record.header, BlockIndex::new(0), u16::try_from(transactions.len()).ok()?).ok()?;
    checkpoint_fields(DecodedBlock { transactions, end }.to_fields().ok()?).ok()
}

fn slot_key(slot: Slot) -> Vec<u8> {
    key(ArchiverTable::EXECUTED, &slot.get().to_be_bytes())
}

pub(super) fn executed_key(slot: Slot, hash: Fr) -> Vec<u8> {
    [slot_key(slot), hash.to_be_bytes().to_vec()].concat()
}
