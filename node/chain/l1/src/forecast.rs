//! Reads the committees of the current and the next epoch, as far as they are final.
//!
//! With a lag of one epoch for the randao, as on mainnet, the rollup answers for the next epoch too early. That epoch's seed changes
//! once more when the current epoch's randao is stored, which the epoch's first checkpoint or a call by anybody does.
//!
//! Source: npm @aztec/l1-artifacts 4.1.2, `ValidatorSelectionLib.checkpointRandao` and `getSampleSeed`.

use alloy::eips::BlockId;
use alloy::primitives::U256;
use alloy::sol_types::SolCall;
use ollin_protocol::multicall::MULTICALL3;
use ollin_protocol::units::{Epoch, Slot};

use crate::block::L1Block;
use crate::committee::EpochCommittee;
use crate::contract::{Call3, IMulticall3, IRollup};
use crate::error::L1Error;
use crate::rollup_basics::RollupBasics;

/// A reader of one rollup's coming committees, which makes no request while they are known.
#[derive(Debug)]
pub struct CommitteeForecast {
    l1: RollupBasics,
    /// The L1 block at which the committees hold.
    read_at: Option<L1Block>,
    /// The committee of the current epoch. It is empty while the escape hatch is open.
    current: Option<EpochCommittee>,
    next: Option<EpochCommittee>,
}

impl CommitteeForecast {
    pub const fn new(l1: RollupBasics) -> Self {
        Self { l1, read_at: None, current: None, next: None }
    }

    /// Returns the committees that are final, in the order of their epochs.
    pub fn committees(&self) -> Vec<EpochCommittee> {
        self.current.iter().chain(&self.next).cloned().collect()
    }

    /// Reads what is new at the L1 block `head`. `last_checkpoint` is the slot of a recent checkpoint in that block's chain.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read. What is known stays.
    pub async fn update(&mut self, head: L1Block, last_checkpoint: Option<Slot>) -> Result<(), L1Error> {
        let schedule = self.l1.schedule();
        let epoch = schedule.epoch_of(schedule.slot_at(head.timestamp).unwrap_or_default());
        // A reorg may have removed the block that has stored a randao.
        if let Some(read_at) = self.read_at
            && !self.l1.follower().leads_to(read_at, head).await?
        {
            (self.current, self.next) = (None, None);
        }
        self.read_at = Some(head);
        if self.current.as_ref().is_none_or(|current| current.epoch != epoch) {
            self.enter_epoch(head, epoch).await?;
        }
        if self.next.is_none() {
            let next_slot = schedule.epoch_start(epoch.saturating_add(1));
            // The checkpoints of an open escape hatch store no randao.
            let has_committee = self.current.as_ref().is_some_and(|current| !current.committee.is_empty());
            let is_stored = has_committee && last_checkpoint.is_some_and(|slot| schedule.epoch_of(slot) == epoch);
            if self.is_seed_final(head, next_slot).await?.unwrap_or(is_stored) {
                self.next = unless_reverted(self.l1.epoch_committee(head.hash, next_slot).await)?;
            }
        }
        Ok(())
    }

    async fn enter_epoch(&mut self, head: L1Block, epoch: Epoch) -> Result<(), L1Error> {
        let schedule = self.l1.schedule();
        let mut current = self.l1.epoch_committee(head.hash, schedule.epoch_start(epoch)).await?;
        let mut next = None;
        if current.committee.is_empty() {
            // A retired rollup stores no randao any more. With too few validators, it has no committee for any seed.
            let found = self.l1.epoch_committee(head.hash, schedule.epoch_start(epoch.saturating_add(1))).await;
            next = unless_reverted(found)?.filter(|next| next.committee.is_empty());
        } else if self.l1.escape_hatch_open(head.hash, epoch).await? {
            current = EpochCommittee::empty(epoch);
        }
        (self.current, self.next) = (Some(current), next);
        Ok(())
    }

    /// Checks whether the seed of `slot` would stay the same if the current epoch's randao were stored now. This is only
    /// simulated, and holds for any lag. Returns `None` if the rollup's release does not allow the simulation.
    async fn is_seed_final(&self, head: L1Block, slot: Slot) -> Result<Option<bool>, L1Error> {
        let read_seed = IRollup::getSampleSeedAtCall { ts: U256::from(self.l1.schedule().slot_start(slot)) }.abi_encode();
        let calls = [read_seed.clone(), IRollup::checkpointRandaoCall {}.abi_encode(), read_seed].map(|calldata| Call3 {
            target: self.l1.rollup().address,
            allowFailure: false,
            callData: calldata.into(),
        });
        let bundle = IMulticall3::aggregate3Call { calls: calls.into() };
        let results = self.l1.reader.call_at("Rollup.checkpointRandao", MULTICALL3, bundle, BlockId::hash(head.hash)).await;
        Ok(match unless_reverted(results)?.as_deref() {
            Some([before, _, after]) => Some(before.returnData == after.returnData),
            _ => None,
        })
    }
}

fn unless_reverted<T>(result: Result<T, L1Error>) -> Result<Option<T>, L1Error> {
    match result {
        Err(error) if error.is_revert_or_missing_contract() => Ok(None),
        result => result.map(Some),
    }
}
