//! Stores proposers' offences by slot. Releases without votes ignore this table, so it needs no new version of the schema.

use ollin_protocol::units::Slot;
use rocksdb::{IteratorMode, ReadOptions, WriteBatch};

use super::{ArchiverStore, ArchiverTable, key};
use crate::error::ArchiverError;
use crate::offence::Offence;

/// The number of slots before the newest offence for which offences are kept. It equals 16 slashing rounds of the greatest
/// possible length, and official networks vote on an offence two rounds later.
const KEPT_SLOTS: u64 = 16 << 10;

impl ArchiverStore {
    pub(crate) fn insert_offence(&self, offence: &Offence) -> Result<(), ArchiverError> {
        let mut batch = WriteBatch::default();
        let oldest_kept = offence.slot.saturating_sub(KEPT_SLOTS);
        for expired in self.offences_in(Slot::new(0), offence_key(oldest_kept))? {
            batch.delete(offence_key(expired.slot));
        }
        self.put(&mut batch, offence_key(offence.slot), offence)?;
        self.write(batch)
    }

    /// Returns the offences of slot `first` and of all later slots, oldest first.
    pub(crate) fn offences_from(&self, first: Slot) -> Result<Vec<Offence>, ArchiverError> {
        self.offences_in(first, ArchiverTable::OFFENCE.end())
    }

    fn offences_in(&self, first: Slot, end_key: Vec<u8>) -> Result<Vec<Offence>, ArchiverError> {
        let mut options = ReadOptions::default();
        options.set_iterate_range(offence_key(first)..end_key);
        let entries = self.db.iterator_opt(IteratorMode::Start, options);
        entries.map(|entry| self.decode(&entry.map_err(|source| self.database_error(source))?.1, "offence")).collect()
    }
}

fn offence_key(slot: Slot) -> Vec<u8> {
    key(ArchiverTable::OFFENCE, &slot.get().to_be_bytes())
}
