//! Queries about a past slot that work with a rollup of any release.

use alloy::eips::BlockId;
use ollin_protocol::units::Slot;

use crate::block::L1Block;
use crate::contract::IRollup;
use crate::error::L1Error;
use crate::rollup_basics::RollupBasics;

impl RollupBasics {
    /// Checks whether a checkpoint was proposed during `slot`. The slot must have ended by the L1 block `head`. The check takes a
    /// dozen L1 requests or more.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read, or if the endpoint has pruned its state from that time.
    pub async fn has_checkpoint_in(&self, slot: Slot, head: &L1Block) -> Result<bool, L1Error> {
        let (schedule, rollup) = (self.schedule(), self.rollup().address);
        let before = self.last_block_before(schedule.slot_start(slot), head).await?;
        let after = self.last_block_before(schedule.slot_end(slot), head).await?;
        let tips = |block| self.reader.call_at("Rollup.getTips", rollup, IRollup::getTipsCall {}, block);
        let pending = tips(after).await?.pending;
        if tips(before).await?.pending < pending {
            return Ok(true);
        }
        // A proposal that comes with a prune or an invalidation does not lengthen the chain. It replaces a checkpoint.
        let archive =
            |block| self.reader.call_at("Rollup.archiveAt", rollup, IRollup::archiveAtCall { checkpointNumber: pending }, block);
        Ok(archive(before).await? != archive(after).await?)
    }

    async fn last_block_before(&self, timestamp: u64, head: &L1Block) -> Result<BlockId, L1Error> {
        // L1 blocks are at least one second apart, which gives a lower bound for the search.
        let low = head.number.saturating_sub(head.timestamp.saturating_sub(timestamp));
        Ok(BlockId::number(self.reader.first_block_from(timestamp, low, head.number).await?.saturating_sub(1).get()))
    }
}
