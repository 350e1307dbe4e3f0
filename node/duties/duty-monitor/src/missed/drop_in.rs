//! Collects the facts about a slot of drop-in attesters from the signing log, from L1 and from the ports. The module `official`
//! turns them into missed duties.

use std::time::Duration;

use ollin_consensus::DutyKind;
use ollin_l1::{EpochCommittee, L1Block, L1Error};
use ollin_protocol::official::Family;
use ollin_protocol::units::Slot;
use ollin_schema::view::{DutyName, MissedDuty};

use super::evaluation::FinishedSlot;
use super::official::{self, ClaimedCheckpoint, LossCause};
use super::{ChainHandles, MissedDutyRecorder};

impl MissedDutyRecorder {
    /// Evaluates a slot that has ended by the L1 block `head`.
    pub(super) async fn evaluate_drop_in(
        &mut self,
        slot: Slot,
        head: L1Block,
    ) -> Result<(FinishedSlot, Vec<MissedDuty>), L1Error> {
        let epoch = self.committee_of(slot, head).await?;
        let drop_in = self.rollup.drop_in();
        // Only the state of the cluster while the nodes were building can explain why they asked for nothing.
        let built_in = slot.saturating_sub(drop_in.family().map_or(0, Family::slots_ahead));
        let facts = FinishedSlot { seen: self.seen.of(built_in), ..self.facts(slot, epoch.proposer(slot), epoch.committee) };
        let builder = official::builder(&facts, |duty| drop_in.record(duty));
        let mut missed = official::unsigned(&facts, |duty| drop_in.record(duty));
        missed.extend(official::unproposed(&facts, builder.as_ref()));
        let unattested = official::unrequested(&facts, DutyKind::Attestation, &facts.committee);
        // A proposal that was not signed is recorded already, and needs no second record for not reaching L1.
        let unsigned_kinds = [DutyName::BlockProposal, DutyName::CheckpointProposal, DutyName::AttestationsAndSigners];
        let is_signed = !missed.iter().any(|duty| unsigned_kinds.contains(&duty.kind));
        let checkpoint = official::claimed_checkpoint(&facts, builder.as_ref()).filter(|_| is_signed);
        // A slot without a checkpoint may have had nothing to attest. Query L1 for the checkpoint only if an attestation is
        // missing, or if the checkpoint is ours.
        if !unattested.is_empty() || checkpoint.is_some() {
            match (self.has_checkpoint(slot, &head).await?, checkpoint) {
                (Some(true), _) => missed.extend(unattested),
                (Some(false), Some(checkpoint)) => {
                    let cause = self.loss_cause(slot, &checkpoint, &head).await?;
                    missed.push(official::unpublished(&facts, &checkpoint, cause));
                }
                (Some(false), None) | (None, _) => {}
            }
        }
        Ok((facts, missed))
    }

    /// Returns the committee of a slot's epoch, which is read from L1 once.
    async fn committee_of(&mut self, slot: Slot, head: L1Block) -> Result<EpochCommittee, L1Error> {
        let rollup = &self.sources.chain.rollup;
        let epoch = rollup.schedule().epoch_of(slot);
        if let Some(known) = self.committee.as_ref().filter(|known| known.epoch == epoch) {
            return Ok(known.clone());
        }
        match rollup.epoch_committee(head.hash, slot).await {
            Err(error) if error.is_revert_or_missing_contract() => {
                tracing::warn!(%slot, %error, "cannot read the slot's proposer and committee from L1");
                Ok(EpochCommittee::empty(epoch))
            }
            found => Ok(self.committee.insert(found?).clone()),
        }
    }

    /// Returns the known cause for which the checkpoint of `slot` is not on L1. Our own refusal comes first, because the operator
    /// can remove it.
    async fn loss_cause(
        &self,
        slot: Slot,
        checkpoint: &ClaimedCheckpoint<'_>,
        head: &L1Block,
    ) -> Result<Option<LossCause>, L1Error> {
        if let Some(reason) = self.refused_transaction(slot, checkpoint) {
            return Ok(Some(LossCause::RefusedTransaction(reason)));
        }
        let Some(parent) = self.proposed_parent(slot) else { return Ok(None) };
        Ok((self.has_checkpoint(parent, head).await? == Some(false)).then_some(LossCause::LostParent(parent)))
    }

    /// Returns the reason for which a replica has refused a transaction of the builder while the checkpoint could be published.
    /// Without a bundle there was nothing to publish, so a refused transaction was about something else.
    fn refused_transaction(&self, slot: Slot, checkpoint: &ClaimedCheckpoint<'_>) -> Option<String> {
        let (builder, schedule) = (checkpoint.builder.filter(|_| checkpoint.has_bundle)?, self.sources.chain.rollup.schedule());
        let publishing = Duration::from_secs(schedule.build_start(slot))..Duration::from_secs(schedule.slot_end(slot));
        self.sources.official_nodes.as_ref()?.refused_transaction(builder.login.as_ref(), publishing)
    }

    /// Returns the slot before `slot` if the checkpoint of `slot` was built on one that was proposed there. Nodes of versions 5
    /// and 6 do that before the parent is on L1. The log knows the parent only if one of our attesters has signed it.
    fn proposed_parent(&self, slot: Slot) -> Option<Slot> {
        let parent =
            slot.previous().filter(|_| self.sources.log.drop_in().family().is_some_and(Family::builds_on_proposed_parent))?;
        let signed = self.rollup.duties_in_slot(parent);
        let was_proposed = signed.iter().any(|duty| duty.kind.shows_proposed_checkpoint());
        let address = self.sources.chain.rollup.rollup().address;
        let was_passed_over =
            self.sources.official_nodes.as_ref().is_some_and(|nodes| nodes.has_passed_over_parent(address, slot));
        (was_proposed && !was_passed_over).then_some(parent)
    }

    /// Checks whether L1 has gained a checkpoint in `slot`. Returns `None` if the endpoints respond but cannot tell.
    async fn has_checkpoint(&self, slot: Slot, head: &L1Block) -> Result<Option<bool>, L1Error> {
        let ChainHandles { rollup, signers, .. } = &self.sources.chain;
        if let Some(recorded) = signers.has_checkpoint_in(rollup.rollup().address, slot).await {
            return Ok(Some(recorded));
        }
        match rollup.has_checkpoint_in(slot, head).await {
            Ok(has_checkpoint) => Ok(Some(has_checkpoint)),
            Err(error @ L1Error::Unreachable(_)) => Err(error),
            Err(error) => {
                tracing::warn!(%slot, %error, "cannot read from L1 whether the slot had a checkpoint");
                Ok(None)
            }
        }
    }
}
