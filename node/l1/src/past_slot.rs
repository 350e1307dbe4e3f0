//! What a rollup of any release tells of a slot that is over.

use alloy::eips::BlockId;
use alloy::primitives::{Address, U256};
use ollin_protocol::units::Slot;

use crate::committee::unless_too_few;
use crate::contract::IRollup;
use crate::error::L1Error;
use crate::outline::Outline;
use crate::reader::L1Block;

impl Outline {
    /// The slot's proposer and committee; `None` and empty if there was no committee.
    ///
    /// # Errors
    /// [`L1Error`].
    pub async fn turn(&self, slot: Slot) -> Result<(Option<Address>, Vec<Address>), L1Error> {
        let (rollup, ts) = (self.rollup().address, U256::from(self.schedule().slot_start(slot)));
        let turn = futures::try_join!(
            self.reader.call("Rollup.getProposerAt", rollup, IRollup::getProposerAtCall { ts }),
            self.reader.call("Rollup.getCommitteeAt", rollup, IRollup::getCommitteeAtCall { ts }),
        );
        let (proposer, committee) = unless_too_few(turn)?.unwrap_or_default();
        Ok((Some(proposer).filter(|proposer| !proposer.is_zero()), committee))
    }

    /// Whether the pending chain grew during a slot that was over at `head`. Takes a dozen requests and more.
    ///
    /// # Errors
    /// [`L1Error`], also where the endpoint has pruned the state of that time.
    pub async fn has_grown_in(&self, slot: Slot, head: &L1Block) -> Result<bool, L1Error> {
        let schedule = self.schedule();
        Ok(self.pending_before(schedule.slot_start(slot), head).await?
            < self.pending_before(schedule.slot_end(slot), head).await?)
    }

    async fn pending_before(&self, timestamp: u64, head: &L1Block) -> Result<U256, L1Error> {
        // Blocks are at least a second apart.
        let low = head.number.saturating_sub(head.timestamp.saturating_sub(timestamp));
        let before = self.reader.first_block_from(timestamp, low, head.number).await?.saturating_sub(1);
        let tips =
            self.reader.call_at("Rollup.getTips", self.rollup().address, IRollup::getTipsCall {}, BlockId::number(before.get()));
        Ok(tips.await?.pending)
    }
}
