//! Stores *held* transactions, which were fetched for a proposed block. They bypass admission, so they are kept apart from
//! pending transactions until their block is on L1.

use ollin_protocol::tx::TxHash;
use ollin_protocol::units::Slot;

use crate::entry::TxMetadata;
use crate::error::PoolError;
use crate::index::{PoolChange, TxSource};
use crate::pool::{Pool, now_ms};
use crate::proof::VerifiedTx;

impl Pool {
    /// Protects the transactions that a block of `slot` lists from being evicted or dropped until that slot is over.
    pub fn reserve(&self, slot: Slot, listed: &[TxHash]) {
        let mut index = self.index.write();
        listed.iter().for_each(|hash| index.protect(*hash, slot));
    }

    /// Stores transactions for a block of `slot` without running admission. Transactions beyond the per-slot limit are skipped.
    ///
    /// # Errors
    /// [`PoolError::Store`].
    pub fn hold(&self, slot: Slot, transactions: &[VerifiedTx]) -> Result<(), PoolError> {
        let mut index = self.index.upgradable_read();
        let new: Vec<_> =
            transactions.iter().filter(|tx| !index.holds(tx.hash)).take(index.remaining_hold_capacity(slot)).collect();
        self.apply_changes(&mut index, new.iter().map(|tx| PoolChange::Held(TxMetadata::of(tx, now_ms()), slot)).collect(), &new)
    }

    /// Updates the transactions that are held for proposed blocks. A transaction whose block has reached L1 is marked as mined. A
    /// transaction that is in no block, and whose slot is before the current slot `open`, becomes pending if it passes admission,
    /// and is removed otherwise.
    pub(crate) fn follow_held(&self, open: Slot) -> Result<(), PoolError> {
        let held: Vec<(TxHash, Slot)> = self.index.read().held().collect();
        let on_l1 = self.archiver.view().borrow().tips.checkpointed.block;
        for (hash, slot) in held {
            let change = match self.archiver.block_of(hash)? {
                Some(block) if block <= on_l1 => PoolChange::Mined(hash, block),
                None if slot < open => {
                    if let Some(tx) = self.verified_body(hash) {
                        drop(self.add(&tx, TxSource::Replica)?);
                    }
                    PoolChange::Settled(hash)
                }
                Some(_) | None => continue,
            };
            let mut index = self.index.upgradable_read();
            // The entry is checked again under the lock, because the transaction may have been admitted or listed by a later
            // block in the meantime.
            if index.held().any(|held| held == (hash, slot)) {
                self.apply_changes(&mut index, vec![change], &[])?;
            }
        }
        Ok(())
    }
}
