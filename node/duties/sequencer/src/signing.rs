//! Turns executed payloads into signatures. Each payload is claimed in the log, signed with the resulting grant, and released to
//! gossip.

use alloy_primitives::Address;
use ollin_builder::proposal::ClosedCheckpoint;
use ollin_consensus::{ClaimRequest, Grant, failpoint};
use ollin_gossip::{Gossip, Release};
use ollin_guard::{Duty, DutyKind, Refusal};
use ollin_keystore::{SignError, SignedDuty};
use ollin_protocol::payload::{AttestationPayload, BlockPayload, BundlePayload, DutyPayload};
use ollin_protocol::propose::ProposeArgs;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{BlockIndex, Slot};
use ollin_validator::{AttestError, AttestationSigner};

use crate::bundle::OwnAttestations;
use crate::outcome::{Interrupt, Retry, SlotOutcome};

/// The handles that the sequencer needs to claim, sign and gossip a payload.
pub(crate) struct ProposalSigner {
    pub(crate) attester: AttestationSigner,
    /// The gossip handle, or `None` if p2p is off.
    pub(crate) gossip: Option<Gossip>,
}

impl ProposalSigner {
    /// Claims, signs and gossips a block that is sent separately from its checkpoint.
    pub(crate) async fn propose_block(&self, proposer: Address, block: &BlockPayload) -> Result<(), Interrupt> {
        let slot = block.header.global_variables.slot;
        let grant = self.claim(slot, vec![request(proposer, DutyPayload::Block(block.clone()))]).await?.pop();
        failpoint::reach_in("claim-committed", slot, block.index).await;
        let signed = self.sign(grant).await?;
        failpoint::reach_in("block-signed", slot, block.index).await;
        self.release(&signed, None);
        Ok(())
    }

    /// Claims, signs and gossips the checkpoint, and returns its signature. If the last block is sent together with the
    /// checkpoint, both are claimed in one log entry.
    pub(crate) async fn propose_checkpoint(
        &self,
        proposer: Address,
        proposal: &ClosedCheckpoint,
    ) -> Result<Signature, Interrupt> {
        let (checkpoint, slot) = (&proposal.checkpoint, proposal.checkpoint.header.slot);
        let block = Some(&checkpoint.last_block).filter(|block| block.is_last);
        let payloads = block.cloned().map(DutyPayload::Block).into_iter().chain([DutyPayload::Checkpoint(checkpoint.clone())]);
        let mut grants = self.claim(slot, payloads.map(|payload| request(proposer, payload)).collect()).await?.into_iter();
        let index = block.map_or(BlockIndex::new(checkpoint.block_count.into()), |block| block.index);
        failpoint::reach_in("claim-committed", slot, index).await;
        let mut block_signature = None;
        if block.is_some() {
            block_signature = Some(self.sign(grants.next()).await?.signature);
            failpoint::reach_in("block-signed", slot, index).await;
        }
        let signed = self.sign(grants.next()).await?;
        failpoint::reach("checkpoint-claimed", slot).await;
        self.release(&signed, block_signature);
        Ok(signed.signature)
    }

    /// Claims, signs and gossips the attestations to our own checkpoint, for all of our attesters on the committee.
    pub(crate) async fn attest(
        &self,
        committee: &[Address],
        proposal: &ClosedCheckpoint,
        (proposer, proposer_signature): (Address, Signature),
    ) -> Result<OwnAttestations, Interrupt> {
        let ProposeArgs { archive, fee_asset_price_modifier, header } = proposal.checkpoint.propose_args();
        let payload = AttestationPayload { header, archive, fee_asset_price_modifier, proposer_signature };
        let root = DutyPayload::Attestation(payload.clone()).signing_root();
        match self.attester.attest(&self.attester.members_of(committee), payload, self.gossip.as_ref()).await {
            Ok(batch) => OwnAttestations::gather(batch, root, proposer).map_err(on_sign_error),
            Err(AttestError::Claim(error)) => Err(error.into()),
            Err(AttestError::Conflict(conflict)) => Err(Retry::Adopt(conflict).into()),
            Err(AttestError::Refused(refusal)) => Err(Interrupt::concluded(SlotOutcome::Refused(*refusal))),
        }
    }

    pub(crate) async fn claim_bundle(&self, proposer: Address, bundle: BundlePayload) -> Result<(), Interrupt> {
        // Drop the grant. The publisher claims the bundle again when it needs to sign it.
        self.claim(bundle.propose.header.slot, vec![request(proposer, DutyPayload::Bundle(bundle))]).await.map(drop)
    }

    /// Checks whether the log has bound the duty of `kind` for `proposer` in `slot`.
    pub(crate) fn is_bound(&self, proposer: Address, slot: Slot, kind: DutyKind) -> bool {
        self.attester.log.bound(&Duty { attester: proposer, slot, kind }).is_some()
    }

    /// Submits claims and returns their grants. If a duty is already bound to another payload, the step is retried and continues
    /// with that payload. Any other refusal ends the slot.
    async fn claim(&self, slot: Slot, requests: Vec<ClaimRequest>) -> Result<Vec<Grant>, Interrupt> {
        let verdicts = self.attester.log.claim(requests, self.attester.deadline()).await?;
        match verdicts.into_iter().collect() {
            Ok(grants) => Ok(grants),
            Err(conflict @ Refusal::Conflict { .. }) => {
                tracing::warn!(%slot, "another payload is bound for the duty: adopting it");
                Err(Retry::Adopt(Box::new(conflict)).into())
            }
            Err(refusal) => Err(Interrupt::concluded(SlotOutcome::Refused(refusal))),
        }
    }

    async fn sign(&self, grant: Option<Grant>) -> Result<SignedDuty, Interrupt> {
        self.attester.keystore.sign(grant.ok_or(Retry::Unanswered)?, self.attester.deadline()).await.map_err(on_sign_error)
    }

    fn release(&self, signed: &SignedDuty, block_signature: Option<Signature>) {
        if let Some(gossip) = &self.gossip {
            gossip.release(Release { duty: signed.duty, signature: signed.signature, block_signature });
        }
    }
}

/// Converts a signing error into a retry or a final outcome. A remote signer that did not respond is retried while the slot
/// lasts, and any other error ends the slot.
pub(crate) fn on_sign_error(error: SignError) -> Interrupt {
    if error.is_transient() { Retry::Signer(error).into() } else { Interrupt::concluded(error) }
}

fn request(proposer: Address, payload: DutyPayload) -> ClaimRequest {
    ClaimRequest { duties: vec![Duty { attester: proposer, slot: payload.slot(), kind: payload.kind() }], payload }
}
