//! Queries about a past slot that work with a rollup of any release.

use alloy::eips::BlockId;
use alloy::primitives::{Address, U256};
use ollin_protocol::units::Slot;

use crate::committee::allow_missing_committee;
use crate::contract::IRollup;
use crate::error::L1Error;
use crate::reader::L1Block;
use crate::rollup_basics::RollupBasics;

impl RollupBasics {
    /// Returns the slot's proposer and committee. If the slot had no committee, the result is `None` and an empty list.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn proposer_and_committee(&self, slot: Slot) -> Result<(Option<Address>, Vec<Address>), L1Error> {
        let (rollup, ts) = (self.rollup().address, U256::from(self.schedule().slot_start(slot)));
        let turn = futures::try_join!(
            self.reader.call("Rollup.getProposerAt", rollup, IRollup::getProposerAtCall { ts }),
            self.reader.call("Rollup.getCommitteeAt", rollup, IRollup::getCommitteeAtCall { ts }),
        );
        let (proposer, committee) = allow_missing_committee(turn)?.unwrap_or_default();
        Ok((Some(proposer).filter(|proposer| !proposer.is_zero()), committee))
    }

    /// Checks whether the rollup's pending chain gained a checkpoint during `slot`. The slot must have ended by the L1 block
    /// `head`. The check takes a dozen L1 requests or more.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read, or if the endpoint has pruned its state from that time.
    pub async fn has_grown_in(&self, slot: Slot, head: &L1Block) -> Result<bool, L1Error> {
        let schedule = self.schedule();
        Ok(self.pending_before(schedule.slot_start(slot), head).await?
            < self.pending_before(schedule.slot_end(slot), head).await?)
    }

    async fn pending_before(&self, timestamp: u64, head: &L1Block) -> Result<U256, L1Error> {
        // L1 blocks are at least one second apart, which gives a lower bound for the search.
        let low = head.number.saturating_sub(head.timestamp.saturating_sub(timestamp));
        let before = self.reader.first_block_from(timestamp, low, head.number).await?.saturating_sub(1);
        let tips =
            self.reader.call_at("Rollup.getTips", self.rollup().address, IRollup::getTipsCall {}, BlockId::number(before.get()));
        Ok(tips.await?.pending)
    }
}
