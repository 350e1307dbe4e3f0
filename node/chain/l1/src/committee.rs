//! Reads committees and proposers from the rollup, and makes the calls that a proposer needs before it builds a checkpoint.

use alloy::primitives::{Address, B256, U256, keccak256};
use ollin_protocol::field::Fr;
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::units::{CheckpointNumber, Epoch, Slot};

use crate::block::L1Block;
use crate::client::L1;
use crate::committee_cache::CacheValidity;
use crate::contract::IRollup;
use crate::error::L1Error;
use crate::reader::to_u64;

/// The rollup's confirmation that it would accept a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proposable {
    /// The slot in which the checkpoint would be proposed.
    pub slot: Slot,
    /// The number that the checkpoint would get.
    pub checkpoint: CheckpointNumber,
}

/// The committee and the random seed of an epoch. The proposer of each of its slots can be computed from them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EpochCommittee {
    pub epoch: Epoch,
    /// The committee's members in order, or an empty list if the epoch had no committee.
    pub committee: Vec<Address>,
    pub(crate) seed: U256,
}

impl EpochCommittee {
    /// Returns the value for an epoch in which nobody has a duty.
    pub const fn empty(epoch: Epoch) -> Self {
        Self { epoch, committee: Vec::new(), seed: U256::ZERO }
    }

    /// Returns the proposer of a slot in this epoch, or `None` if there was no committee.
    ///
    /// Source: npm @aztec/l1-artifacts 4.1.2, `ValidatorSelectionLib.computeProposerIndex`.
    pub fn proposer(&self, slot: Slot) -> Option<Address> {
        let words = [U256::from(self.epoch.get()), U256::from(slot.get()), self.seed].map(|word| word.to_be_bytes::<32>());
        let index = U256::from_be_bytes(keccak256(words.concat()).0).checked_rem(U256::from(self.committee.len()))?;
        self.committee.get(usize::try_from(index).ok()?).copied()
    }
}

impl L1 {
    /// Returns the committee of the slot's epoch, in committee order. The list is empty if the rollup has committees turned off
    /// or has too few attesters.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read. The rollup reverts with `ValidatorSelection__EpochNotStable` for an epoch whose
    /// committee is not determined yet.
    pub async fn committee(&self, slot: Slot) -> Result<Vec<Address>, L1Error> {
        let epoch = self.schedule().epoch_of(slot);
        let basis = self.cache_validity(epoch).await?;
        if let Some(known) = self.inner.committees.lock().select(epoch, basis).committee.clone() {
            return Ok(known);
        }
        let call = IRollup::getEpochCommitteeCall { epoch: U256::from(epoch.get()) };
        let committee = allow_missing_committee(self.call_rollup("Rollup.getEpochCommittee", call).await)?.unwrap_or_default();
        self.inner.committees.lock().select(epoch, basis).committee = Some(committee.clone());
        Ok(committee)
    }

    /// Returns the slot's proposer, or `None` if there is no committee.
    ///
    /// # Errors
    /// The same as for [`Self::committee`].
    pub async fn proposer(&self, slot: Slot) -> Result<Option<Address>, L1Error> {
        let schedule = self.schedule();
        let epoch = schedule.epoch_of(slot);
        let basis = self.cache_validity(epoch).await?;
        if let Some(known) = self.inner.committees.lock().select(epoch, basis).proposers.get(&slot).copied() {
            return Ok(known);
        }
        let call = IRollup::getProposerAtCall { ts: U256::from(schedule.slot_start(slot)) };
        let proposer = allow_missing_committee(self.call_rollup("Rollup.getProposerAt", call).await)?;
        let proposer = proposer.filter(|address| *address != Address::ZERO);
        self.inner.committees.lock().select(epoch, basis).proposers.insert(slot, proposer);
        Ok(proposer)
    }

    /// Fetches the committee and the seed of an epoch that has already begun, which takes two calls for all of its slots. The
    /// cache of the current epoch is not affected.
    ///
    /// # Errors
    /// The same as for [`Self::committee`].
    pub async fn past_epoch(&self, epoch: Epoch) -> Result<EpochCommittee, L1Error> {
        let call = IRollup::getEpochCommitteeCall { epoch: U256::from(epoch.get()) };
        let committee = allow_missing_committee(self.call_rollup("Rollup.getEpochCommittee", call).await)?.unwrap_or_default();
        let schedule = self.schedule();
        let call = IRollup::getSampleSeedAtCall { ts: U256::from(schedule.slot_start(schedule.epoch_start(epoch))) };
        let seed = self.call_rollup("Rollup.getSampleSeedAt", call).await?;
        Ok(EpochCommittee { epoch, committee, seed })
    }

    /// Checks whether `who` may propose on top of the archive root `archive` at `timestamp`, and returns the slot and checkpoint
    /// number that the proposal would get. The check uses the state at the L1 block `block`, after `invalidation` has removed any
    /// invalid checkpoints. `timestamp` is the time of the next L1 block.
    ///
    /// # Errors
    /// [`L1Error::Reverted`] with the rollup's reason if `who` may not propose. Another [`L1Error`] if L1 cannot be read.
    pub async fn can_propose(
        &self,
        block: B256,
        timestamp: u64,
        archive: Fr,
        who: Address,
        invalidation: Option<&Invalidation>,
    ) -> Result<Proposable, L1Error> {
        const CALL: &str = "Rollup.canProposeAtTime";
        let archive = B256::from(archive.to_be_bytes());
        let call = IRollup::canProposeAtTimeCall { ts: U256::from(timestamp), archive, who };
        let answer = self.call_rollup_after(invalidation, CALL, call, block).await?;
        Ok(Proposable {
            slot: Slot::new(to_u64(CALL, answer.slot)?),
            checkpoint: CheckpointNumber::new(to_u64(CALL, answer.checkpointNumber)?),
        })
    }

    /// Returns the minimum fee per mana at `timestamp`, in units of the fee asset, as of the L1 block with hash `block`. A
    /// checkpoint's header must contain exactly this value. The fee depends on the previous checkpoint, so `invalidation` is
    /// applied first.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn mana_min_fee(&self, block: B256, timestamp: u64, invalidation: Option<&Invalidation>) -> Result<u128, L1Error> {
        const CALL: &str = "Rollup.getManaMinFeeAt";
        let call = IRollup::getManaMinFeeAtCall { ts: U256::from(timestamp), inFeeAsset: true };
        let fee = self.call_rollup_after(invalidation, CALL, call, block).await?;
        u128::try_from(fee).map_err(|_| L1Error::Malformed { call: CALL, reason: format!("{fee} does not fit 128 bits") })
    }

    /// Returns the condition under which the epoch's committee may be cached. It depends on whether the epoch has begun as of the
    /// last known L1 head.
    async fn cache_validity(&self, epoch: Epoch) -> Result<CacheValidity, L1Error> {
        let known = *self.inner.last_head.lock();
        let head = match known {
            Some(head) => L1Block { number: head.number, hash: head.hash, timestamp: head.timestamp },
            // A drop-in replica needs no fees, and its endpoint may refuse the request for them.
            None => self.follower().head().await?,
        };
        let schedule = self.schedule();
        let current = schedule.slot_at(head.timestamp).map(|slot| schedule.epoch_of(slot));
        Ok(if current.is_some_and(|current| epoch <= current) { CacheValidity::Current } else { CacheValidity::Head(head.hash) })
    }
}

/// Converts the rollup's "insufficient validator set" revert into `None`. A rollup with fewer attesters than its committee size
/// has no committee.
pub(crate) fn allow_missing_committee<T>(answer: Result<T, L1Error>) -> Result<Option<T>, L1Error> {
    match answer {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.revert().is_some_and(|revert| revert.is("ValidatorSelection__InsufficientValidatorSetSize")) => {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that proposers are computed as in the rollup contract. The expected committee indices were obtained by compiling
    /// and calling the contract's own Solidity library.
    #[test]
    fn proposer_selection_matches_the_rollup_contract() {
        for (epoch, slot, seed, size, index) in [
            (379_750, 12_152_009, "0xb395e7fb8f91b89007b46d014e00a037e3df061b4c566e46097251506c7be2d3", 1, 0),
            (681_909, 21_821_101, "0xe86599ee9a1f6fa7d2b2fc5be8c03f68bd48dec74fb122692271657deb7383b5", 2, 1),
            (303_153, 9_700_907, "0x5aa8507c4d2d9baa0349de2545b86f33f15779331ba88963edcbe6a8de028785", 4, 3),
            (381_062, 12_194_011, "0xecdc4f7ef03717888daeb4f9cb3c208cf2fde2a90970ee7514e529ffcf63b6e4", 24, 23),
            (463_432, 14_829_829, "0x7f6c936bcbbb7434e02b9031ef9b70981710a9b0593668c3ab7600170a78a862", 48, 13),
        ] {
            let committee = (0..size).map(Address::repeat_byte).collect();
            let past = EpochCommittee { epoch: Epoch::new(epoch), committee, seed: seed.parse().unwrap() };
            assert_eq!(past.proposer(Slot::new(slot)), Some(Address::repeat_byte(index)), "{epoch}");
        }
        let nobody = EpochCommittee { epoch: Epoch::new(1), committee: vec![], seed: U256::ZERO };
        assert_eq!(nobody.proposer(Slot::new(32)), None);
    }
}
