//! Checkpoints that were executed here and may not be on L1 yet. Their blob fields are all that a successor needs to finish the slot.

use ollin_protocol::field::{Fr, fields_from_bytes, fields_to_bytes};
use ollin_protocol::header::CheckpointHeader;
use ollin_protocol::units::Slot;
use rocksdb::{WriteBatch, WriteOptions};

use super::{Store, Table, key};
use crate::error::ArchiverError;

/// Slots for which they stay. L1 takes a checkpoint in its own slot only; afterwards they spare the archiver a download.
const KEPT_SLOTS: u64 = 32;

impl Store {
    /// Returns once they are on the disk (safety rule R17): the only write to this store that L1 could not make good.
    pub(crate) fn keep_executed(&self, header: &CheckpointHeader, fields: &[Fr]) -> Result<(), ArchiverError> {
        let mut value = fields_to_bytes(fields);
        value.extend(crc32fast::hash(&value).to_be_bytes());
        let mut batch = WriteBatch::default();
        batch.delete_range(slot_key(Slot::new(0)), slot_key(header.slot.saturating_sub(KEPT_SLOTS)));
        batch.put(executed_key(header), value);
        let mut options = WriteOptions::default();
        options.set_sync(true);
        self.db.write_opt(batch, &options).map_err(|source| self.failed(source))
    }

    /// Damaged ones count as missing: they are made again from the transactions, or fetched from L1.
    pub(crate) fn executed(&self, header: &CheckpointHeader) -> Result<Option<Vec<Fr>>, ArchiverError> {
        let Some(value) = self.db.get_pinned(executed_key(header)).map_err(|source| self.failed(source))? else {
            return Ok(None);
        };
        let whole = value.split_last_chunk().filter(|(bytes, sum)| crc32fast::hash(bytes).to_be_bytes() == **sum);
        let fields = whole.and_then(|(bytes, _)| fields_from_bytes(bytes).ok());
        if fields.is_none() {
            tracing::warn!(slot = %header.slot, "the executed checkpoint is damaged on disk");
        }
        Ok(fields)
    }
}

fn slot_key(slot: Slot) -> Vec<u8> {
    key(Table::EXECUTED, &slot.get().to_be_bytes())
}

pub(super) fn executed_key(header: &CheckpointHeader) -> Vec<u8> {
    [slot_key(header.slot), header.hash().to_be_bytes().to_vec()].concat()
}
