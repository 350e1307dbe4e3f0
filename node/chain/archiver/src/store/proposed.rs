//! Keeps the in-memory proposed blocks consistent with the database, so that they always build on the stored tip.

use ollin_protocol::units::Slot;
use rocksdb::WriteBatch;

use super::ArchiverStore;
use crate::error::ArchiverError;
use crate::proposed::ProposedBlocks;

impl ArchiverStore {
    /// Returns the proposed blocks, which are kept in memory until they are on L1. A caller that also reads the database must
    /// call this first. Otherwise it could miss a block that moves from memory to the database between the two reads.
    pub(crate) fn proposed(&self) -> ProposedBlocks {
        self.proposed.read().clone()
    }

    /// Replaces the proposed blocks with `blocks` if they build on the stored tip. Returns `true` if they were accepted.
    pub(crate) fn propose(&self, blocks: ProposedBlocks) -> Result<bool, ArchiverError> {
        let mut proposed = self.proposed.write();
        let tip = self.state.tip().map_err(|error| self.state_error(error))?.state().archive;
        let do_follow = blocks.first().is_some_and(|first| first.header.last_archive == tip);
        if do_follow {
            *proposed = blocks;
        }
        Ok(do_follow)
    }

    /// Drops the proposed blocks if their slot is before `open`, the slot of the next L1 block. L1 no longer accepts their
    /// checkpoint.
    pub(crate) fn expire_proposed(&self, open: Slot) {
        let mut proposed = self.proposed.write();
        if proposed.slot().is_some_and(|slot| slot < open) {
            *proposed = ProposedBlocks::default();
        }
    }

    /// Writes a batch that changes the stored tip, and clears the proposed blocks, which built on the old tip.
    pub(super) fn move_tip(&self, batch: WriteBatch) -> Result<(), ArchiverError> {
        let mut proposed = self.proposed.write();
        self.write(batch)?;
        *proposed = ProposedBlocks::default();
        Ok(())
    }
}
