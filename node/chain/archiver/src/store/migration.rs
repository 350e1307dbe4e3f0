//! Migrates a store from an earlier schema. A step that is interrupted runs again at the next start.
//!
//! | Schema | Change |
//! |---|---|
//! | 3 | blocks, effects and the world state |
//! | 4 | announced upgrades are kept in the order of official nodes; the root of an invalid checkpoint may be any 32 bytes |

use std::collections::BTreeSet;

use ollin_protocol::tx::ContractUpdate;
use rocksdb::{IteratorMode, PrefixRange, ReadOptions, WriteBatch};

use super::contract::{update_key, update_rows};
use super::{ArchiverStore, ArchiverTable, SCHEMA_KEY, key};
use crate::error::ArchiverError;
use crate::tx_position::TxPosition;

/// The version of the database layout that this release writes. Raising it requires a new step in [`ArchiverStore::migrate`].
pub(super) const SCHEMA: u32 = 4;
/// The oldest schema that is migrated. Earlier schemas held nothing that cannot be read from L1 again.
pub(super) const OLDEST_MIGRATED: u32 = 3;

impl ArchiverStore {
    pub(super) fn migrate(&self, schema: u32) -> Result<(), ArchiverError> {
        if schema == 3 {
            tracing::info!(path = %self.path.display(), "the archive is migrated from schema 3 to 4");
            self.rank_updates()?;
        }
        Ok(())
    }

    /// Migrates from schema 3 to 4 by rebuilding the rows of contract upgrade announcements from their blocks. The last batch
    /// deletes the old rows and raises the schema number.
    fn rank_updates(&self) -> Result<(), ArchiverError> {
        let (old, mut options, mut done) = (ArchiverTable::UPDATE_OF_SCHEMA_3, ReadOptions::default(), BTreeSet::new());
        options.set_iterate_range(PrefixRange(key(old, &[])));
        // Clear the new table first. An interrupted migration may have left rows for blocks that the earlier release has unwound
        // since.
        let mut batch = WriteBatch::default();
        batch.delete_range(key(ArchiverTable::UPDATE, &[]), ArchiverTable::UPDATE.end());
        self.write(batch)?;
        for row in self.db.iterator_opt(IteratorMode::Start, options) {
            let (old_key, value) = row.map_err(|source| self.database_error(source))?;
            let place = TxPosition::from_key(&old_key).ok_or_else(|| self.corrupt("the key of an upgrade".to_owned()))?;
            if done.contains(&place.block) {
                continue;
            }
            let mut batch = WriteBatch::default();
            if let Some(block) = self.block(place.block)? {
                update_rows(&block, &self.required_effects(&block)?).for_each(|(key, value)| batch.put(key, value));
                done.insert(place.block);
            } else {
                // An earlier release deleted the block, so its timestamp is unknown. The block number is used instead, which
                // sorts before every real timestamp.
                let update: ContractUpdate = self.decode(&value, "contract update")?;
                batch.put(update_key(update.address, (place.block.get(), place.index.into()), place.block), value);
            }
            self.write(batch)?;
        }
        let mut batch = WriteBatch::default();
        batch.delete_range(key(old, &[]), old.end());
        self.put(&mut batch, key(ArchiverTable::META, SCHEMA_KEY), &4_u32)?;
        self.write(batch)
    }
}
