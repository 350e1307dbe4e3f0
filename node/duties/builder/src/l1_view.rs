//! Derives the inputs of a checkpoint from what this replica has read of L1.

use alloy_primitives::Address;
use ollin_archiver::{ArchiverHandle, ArchiverView};
use ollin_l1::L1;
use ollin_protocol::units::Slot;

use crate::error::TransientError;
use crate::proposal::L1Inputs;

/// This replica's view of L1: a client for live calls, and the archiver for the history synced so far.
#[derive(Clone, Debug)]
pub struct L1View {
    pub l1: L1,
    pub archiver: ArchiverHandle,
}

impl L1View {
    /// Checks whether the archiver has synced far enough to build `slot`. It must have read the last L1 block that could contain
    /// the previous slot's checkpoint, and must report no fault.
    pub fn is_synced(&self, slot: Slot) -> bool {
        let (view, schedule) = (self.archiver.view().borrow().clone(), self.l1.schedule());
        let read_until = view.synced_at.as_ref().map(|head| head.timestamp.saturating_add(schedule.ethereum_slot_duration));
        view.fault.is_none() && read_until.is_some_and(|read| read >= schedule.slot_start(slot))
    }

    /// Reads the values that L1 prescribes for `proposer`'s checkpoint in `slot`. All reads use the L1 block that the archiver
    /// has synced to.
    ///
    /// # Errors
    /// [`TransientError`] if the archiver is behind, a read fails, or the contract would not accept the proposal.
    pub async fn inputs(&self, slot: Slot, proposer: Address) -> Result<L1Inputs, TransientError> {
        let (view, schedule) = (self.archiver.view().borrow().clone(), self.l1.schedule());
        let Some(synced) = view.synced_at else {
            return Err(TransientError::NotSynced);
        };
        let slot_start = schedule.slot_start(slot);
        let next_l1_block = slot_start.max(synced.timestamp.saturating_add(schedule.ethereum_slot_duration));
        let checkpoint = view.tip.checkpoint.saturating_add(1);
        let tip_archive = view.tip.chain.archive().root;
        let invalidation = view.invalidation();
        // Check the escape hatch separately. `canProposeAtTime` ignores it, but `propose` does not.
        let (proposable, is_hatch_open) = tokio::join!(
            self.l1.can_propose(synced.hash, next_l1_block, tip_archive, proposer, invalidation),
            self.l1.escape_hatch_open(synced.hash, schedule.epoch_of(slot)),
        );
        if is_hatch_open? {
            return Err(TransientError::NotProposable("the epoch's escape hatch is open".to_owned()));
        }
        match proposable {
            Ok(proposable) if proposable.slot == slot && proposable.checkpoint == checkpoint => {}
            Ok(other) => {
                let (next_slot, next_checkpoint) = (other.slot, other.checkpoint);
                let reason =
                    format!("L1 expects checkpoint {next_checkpoint} in slot {next_slot}, not {checkpoint} in slot {slot}");
                return Err(TransientError::NotProposable(reason));
            }
            Err(error) if error.revert().is_some() => return Err(TransientError::NotProposable(error.to_string())),
            Err(error) => return Err(error.into()),
        }
        let fee_per_l2_gas = self.l1.mana_min_fee(synced.hash, next_l1_block, invalidation).await?;
        self.inputs_on(&view, slot, fee_per_l2_gas)
    }

    /// Returns the inputs for another proposer's checkpoint on top of the archiver's tip, without any request to L1.
    ///
    /// The fee is taken from the proposal and not checked. Official validators do not check it either, and L1 rejects a wrong
    /// fee.
    ///
    /// # Errors
    /// [`TransientError`] if the archiver is behind or cannot be read, or if L1 already has a checkpoint for this slot or a later
    /// one.
    pub fn inputs_for_other_proposer(&self, slot: Slot, fee_per_l2_gas: u128) -> Result<L1Inputs, TransientError> {
        let view = self.archiver.view().borrow().clone();
        check_follows(view.tip.slot, slot)?;
        self.inputs_on(&view, slot, fee_per_l2_gas)
    }

    fn inputs_on(&self, view: &ArchiverView, slot: Slot, fee_per_l2_gas: u128) -> Result<L1Inputs, TransientError> {
        let (schedule, constants, checkpoint) = (self.l1.schedule(), self.l1.constants(), view.tip.checkpoint.saturating_add(1));
        let synced = view.synced_at.ok_or(TransientError::NotSynced)?;
        Ok(L1Inputs {
            l1_block: synced.number,
            l1_block_hash: synced.hash,
            chain_id: constants.chain_id,
            rollup_version: constants.rollup_version,
            parent: view.tip.chain.clone(),
            checkpoint,
            block: view.tip.block.saturating_add(1),
            timestamp: schedule.slot_start(slot),
            fee_per_l2_gas,
            mana_limit: constants.mana_limit,
            messages: self.archiver.messages(checkpoint)?.ok_or(TransientError::NotSynced)?,
            previous_out_hashes: view.tip.previous_out_hashes(schedule.epoch_of(slot)),
            invalidation: view.invalidation().cloned(),
        })
    }
}

/// Checks that `slot` is later than the slot of the tip checkpoint. Otherwise a proposer could make us attest a second checkpoint
/// on top of its first in the same slot.
fn check_follows(tip_slot: Option<Slot>, slot: Slot) -> Result<(), TransientError> {
    if tip_slot >= Some(slot) {
        return Err(TransientError::NotProposable(format!("L1 has a checkpoint of slot {slot} or a later one")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_needs_a_later_slot_than_its_parent() {
        let may_follow = |tip: Option<u64>| check_follows(tip.map(Slot::new), Slot::new(7)).is_ok();
        assert_eq!([None, Some(6), Some(7), Some(8)].map(may_follow), [true, true, false, false]);
    }
}
