//! Reads who has duties in an epoch, on a rollup of any release.

use alloy::eips::BlockId;
use alloy::primitives::{B256, U256};
use ollin_protocol::units::Slot;

use crate::committee::{EpochCommittee, allow_missing_committee};
use crate::contract::IRollup;
use crate::error::L1Error;
use crate::rollup_basics::RollupBasics;

impl RollupBasics {
    /// Reads the committee and the seed of a slot's epoch, as of the L1 block with hash `block`. They are final if the epoch has
    /// begun by then.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn epoch_committee(&self, block: B256, slot: Slot) -> Result<EpochCommittee, L1Error> {
        let rollup = self.rollup().address;
        let block = BlockId::hash(block);
        let epoch = self.schedule().epoch_of(slot);
        let ts = U256::from(self.schedule().slot_start(slot));
        let committee = self.reader.call_at("Rollup.getCommitteeAt", rollup, IRollup::getCommitteeAtCall { ts }, block).await;
        let committee = allow_missing_committee(committee)?.unwrap_or_default();
        if committee.is_empty() {
            return Ok(EpochCommittee::empty(epoch));
        }
        let seed = self.reader.call_at("Rollup.getSampleSeedAt", rollup, IRollup::getSampleSeedAtCall { ts }, block).await?;
        Ok(EpochCommittee { epoch, committee, seed })
    }
}
