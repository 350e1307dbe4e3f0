//! Stores blocks by number, and the effects of their transactions by transaction hash.

use ollin_protocol::blob::{TxEffect, decode_transaction};
use ollin_protocol::field::{Fr, fields_from_bytes, fields_to_bytes};
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::BlockNumber;
use rocksdb::{IteratorMode, PrefixRange, ReadOptions, WriteBatch};

use super::{ArchiverStore, ArchiverTable, key};
use crate::error::ArchiverError;
use crate::record::{MinedTx, StoredBlock};
use crate::tx_position::TxPosition;
use crate::verification::VerifiedBlock;

/// A database row that `ArchiverStore::find` returned, with the position of the transaction that added it.
pub(super) struct FoundRow {
    place: TxPosition,
    pub(super) value: Box<[u8]>,
}

impl ArchiverStore {
    pub(crate) fn block(&self, number: BlockNumber) -> Result<Option<StoredBlock>, ArchiverError> {
        self.get(&block_key(number), "block")
    }

    /// Returns the effects of a block's transactions, or `None` if the block has been unwound since the caller read it.
    pub(crate) fn effects(&self, block: &StoredBlock) -> Result<Option<Vec<TxEffect>>, ArchiverError> {
        effect_keys(block).map(|key| self.effect(&key)).collect()
    }

    pub(crate) fn transaction_at(&self, place: TxPosition) -> Result<Option<MinedTx>, ArchiverError> {
        let Some(block) = self.block(place.block)? else { return Ok(None) };
        let Some(hash) = block.transactions.get(usize::from(place.index)) else { return Ok(None) };
        Ok(self.effect(&ArchiverTable::EFFECT.row(hash.get(), place))?.map(|effect| MinedTx {
            block,
            index: place.index,
            effect,
        }))
    }

    pub(crate) fn block_of(&self, hash: TxHash) -> Result<Option<BlockNumber>, ArchiverError> {
        Ok(self.find(ArchiverTable::EFFECT, hash.get(), IteratorMode::Start)?.map(|found| found.place.block))
    }

    pub(crate) fn transaction(&self, hash: TxHash) -> Result<Option<MinedTx>, ArchiverError> {
        let Some(FoundRow { place, value }) = self.find(ArchiverTable::EFFECT, hash.get(), IteratorMode::Start)? else {
            return Ok(None);
        };
        let effect = self.decode_effect(&value)?;
        // A reorg may have replaced the block between the two reads, so check that it still contains the transaction.
        let block = self.block(place.block)?.filter(|block| block.transactions.get(usize::from(place.index)) == Some(&hash));
        Ok(block.map(|block| MinedTx { block, index: place.index, effect }))
    }

    pub(super) fn put_block(&self, batch: &mut WriteBatch, block: &VerifiedBlock) -> Result<(), ArchiverError> {
        let number = block.record.number();
        for (effect, place) in block.effects.iter().zip(TxPosition::all_in(number)) {
            // Effects are stored in the blob encoding, because the official byte encoding pads every log to its full width.
            let fields = effect.to_fields().map_err(|error| self.corrupt(format!("effect not written: {error}")))?;
            batch.put(ArchiverTable::EFFECT.row(effect.tx_hash, place), fields_to_bytes(&fields.to_fields()));
            for (key, value) in super::contract::rows(effect, place) {
                batch.put(key, value);
            }
        }
        super::contract::update_rows(&block.record, &block.effects).for_each(|(key, value)| batch.put(key, value));
        self.index(batch, &block.record, &block.effects)?;
        self.put(batch, block_key(number), &block.record)
    }

    /// Deletes the last block, together with its effects, contracts and index rows.
    pub(super) fn unwind_block(&self, batch: &mut WriteBatch, number: BlockNumber) -> Result<(), ArchiverError> {
        let block: StoredBlock = self.require(&block_key(number), "block to unwind")?;
        let effects = self.required_effects(&block)?;
        for (effect, place) in effects.iter().zip(TxPosition::all_in(number)) {
            super::contract::rows(effect, place).for_each(|(key, _)| batch.delete(key));
        }
        super::contract::update_rows(&block, &effects).for_each(|(key, _)| batch.delete(key));
        effect_keys(&block).for_each(|key| batch.delete(key));
        batch.delete(block_key(number));
        self.unindex(batch, &block, &effects)
    }

    /// Returns the effects of a block's transactions, and treats a missing effect as corruption. Only the store's single writer
    /// may call this, because for any other caller the block could be unwound concurrently.
    pub(super) fn required_effects(&self, block: &StoredBlock) -> Result<Vec<TxEffect>, ArchiverError> {
        self.effects(block)?.ok_or_else(|| self.corrupt(format!("block {} lacks the effect of a transaction", block.number())))
    }

    /// Returns the first or the last row that `table` holds for `name`, which is a transaction hash, class id or address. Rows
    /// are in chain order, and `which` selects the end from which to read.
    pub(super) fn find(
        &self,
        table: ArchiverTable,
        name: Fr,
        which: IteratorMode<'_>,
    ) -> Result<Option<FoundRow>, ArchiverError> {
        let mut options = ReadOptions::default();
        options.set_iterate_range(PrefixRange(key(table, &name.to_be_bytes())));
        let row = self.db.iterator_opt(which, options).next().transpose().map_err(|source| self.database_error(source))?;
        Ok(row.and_then(|(key, value)| Some(FoundRow { place: TxPosition::from_key(&key)?, value })))
    }

    fn effect(&self, key: &[u8]) -> Result<Option<TxEffect>, ArchiverError> {
        let value = self.db.get_pinned(key).map_err(|source| self.database_error(source))?;
        value.map(|value| self.decode_effect(&value)).transpose()
    }

    fn decode_effect(&self, bytes: &[u8]) -> Result<TxEffect, ArchiverError> {
        let fields = fields_from_bytes(bytes).ok().and_then(|fields| decode_transaction(&fields).ok());
        fields.and_then(|fields| fields.try_into().ok()).ok_or_else(|| self.corrupt("the effect of a transaction".to_owned()))
    }
}

fn block_key(number: BlockNumber) -> Vec<u8> {
    key(ArchiverTable::BLOCK, &number.get().to_be_bytes())
}

fn effect_keys(block: &StoredBlock) -> impl Iterator<Item = Vec<u8>> {
    block
        .transactions
        .iter()
        .zip(TxPosition::all_in(block.number()))
        .map(|(hash, place)| ArchiverTable::EFFECT.row(hash.get(), place))
}
