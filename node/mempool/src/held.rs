//! Transactions that were fetched for a proposed block. They bypass admission, so they are kept apart until L1 has their block.

use ollin_protocol::tx::{Tx, TxHash};
use ollin_protocol::units::Slot;

use crate::entry::Entry;
use crate::error::PoolError;
use crate::form::CheckedTx;
use crate::index::{Change, Source};
use crate::pool::{Pool, now_ms};

impl Pool {
    /// Keeps the transactions that a block of `slot` lists from being pushed out or dropped until that slot is over.
    pub fn reserve(&self, slot: Slot, listed: &[TxHash]) {
        let mut index = self.index.write();
        listed.iter().for_each(|hash| index.protect(*hash, slot));
    }

    /// Holds transactions for a block of `slot`. Those beyond the limit of a slot are left out.
    ///
    /// # Errors
    /// [`PoolError::Store`].
    pub fn hold(&self, slot: Slot, transactions: &[CheckedTx]) -> Result<(), PoolError> {
        let mut index = self.index.upgradable_read();
        let new: Vec<&Tx> =
            transactions.iter().map(|tx| &**tx).filter(|tx| !index.holds(tx.hash)).take(index.room_to_hold(slot)).collect();
        self.change(&mut index, new.iter().map(|tx| Change::Held(Entry::of(tx, now_ms()), slot)).collect(), &new)
    }

    /// Marks the held transactions that L1 has as mined. Those whose slot lies before `open` pass admission or go.
    pub(crate) fn follow_held(&self, open: Slot) -> Result<(), PoolError> {
        let held: Vec<(TxHash, Slot)> = self.index.read().held().collect();
        let on_l1 = self.archiver.view().borrow().tips.checkpointed.block;
        for (hash, slot) in held {
            let change = match self.archiver.block_of(hash)? {
                Some(block) if block <= on_l1 => Change::Mined(hash, block),
                None if slot < open => {
                    if let Some(tx) = self.body(hash) {
                        drop(self.add(&tx, Source::Replica)?);
                    }
                    Change::Settled(hash)
                }
                Some(_) | None => continue,
            };
            let mut index = self.index.upgradable_read();
            // It may have been admitted meanwhile, or listed by a later block.
            if index.held().any(|held| held == (hash, slot)) {
                self.change(&mut index, vec![change], &[])?;
            }
        }
        Ok(())
    }
}
