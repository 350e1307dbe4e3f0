//! The proposed blocks in step with the disk: they always follow its tip.

use ollin_protocol::units::Slot;
use rocksdb::WriteBatch;

use super::Store;
use crate::error::ArchiverError;
use crate::proposed::Proposed;

impl Store {
    /// Whoever reads both takes these first: a block that leaves them for the disk is then found in one of the two.
    pub(crate) fn proposed(&self) -> Proposed {
        self.proposed.read().clone()
    }

    /// Takes blocks that follow the tip in place of those before. Whether they do.
    pub(crate) fn propose(&self, blocks: Proposed) -> Result<bool, ArchiverError> {
        let mut proposed = self.proposed.write();
        let tip = self.state.tip().map_err(|error| self.unread(error))?.state().archive;
        let do_follow = blocks.first().is_some_and(|first| first.header.last_archive == tip);
        if do_follow {
            *proposed = blocks;
        }
        Ok(do_follow)
    }

    /// Forgets proposed blocks of slots before `open`: L1 takes them no more.
    pub(crate) fn expire_proposed(&self, open: Slot) {
        let mut proposed = self.proposed.write();
        if proposed.slot().is_some_and(|slot| slot < open) {
            *proposed = Proposed::default();
        }
    }

    /// Writes a batch that moves the tip.
    pub(super) fn move_tip(&self, batch: WriteBatch) -> Result<(), ArchiverError> {
        let mut proposed = self.proposed.write();
        self.write(batch)?;
        *proposed = Proposed::default();
        Ok(())
    }
}
