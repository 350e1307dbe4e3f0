//! From executed payloads to signatures: each is claimed, and signed by its grant.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_builder::proposal::Proposal;
use ollin_consensus::{ClaimRequest, Grant, SigningLog, failpoint};
use ollin_guard::{Duty, DutyKind, Refusal};
use ollin_keystore::{Keystore, SignError};
use ollin_protocol::attestations::required_signatures;
use ollin_protocol::payload::{AttestationPayload, BlockPayload, DutyPayload};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{BlockIndex, SigningRoot, Slot};

use crate::bundle;
use crate::outcome::{Pass, Retry, SlotOutcome};

/// The log and the keys.
pub(crate) struct Signing {
    pub(crate) log: SigningLog,
    pub(crate) keystore: Arc<Keystore>,
    pub(crate) claim_timeout: Duration,
}

/// Attestations to one checkpoint, all under one root.
struct Attestations {
    root: SigningRoot,
    signatures: BTreeMap<Address, Signature>,
}

impl Signing {
    /// The key of a drop-in attester may be here for the signer port; its duties are built by official nodes (rule R26).
    pub(crate) fn builds_for(&self, attester: &Address) -> bool {
        self.keystore.holds(attester) && !self.log.is_drop_in(attester)
    }

    /// Claims and signs a block that goes out by itself.
    pub(crate) async fn propose_block(&self, proposer: Address, block: &BlockPayload) -> Result<(), Pass> {
        let slot = block.header.global_variables.slot;
        let grant = self.claim(slot, vec![request(proposer, DutyPayload::Block(block.clone()))]).await?.pop();
        failpoint::reach_in("claim-committed", slot, block.index).await;
        self.sign(grant.ok_or(Retry::Unanswered)?).await?;
        failpoint::reach_in("block-signed", slot, block.index).await;
        Ok(())
    }

    /// From a closed checkpoint to the claim of its bundle.
    pub(crate) async fn conclude(&self, proposer: Address, committee: &[Address], proposal: &Proposal) -> Result<(), Pass> {
        let slot = proposal.checkpoint.header.slot;
        let signature = self.propose_checkpoint(slot, proposer, proposal).await?;
        let attestations = self.attest(slot, committee, proposal, (proposer, signature)).await?;
        self.claim_bundle(slot, proposer, committee, proposal, &attestations).await
    }

    /// Claims the checkpoint in one entry with the block that travels in it, then signs both. Returns the checkpoint's signature.
    async fn propose_checkpoint(&self, slot: Slot, proposer: Address, proposal: &Proposal) -> Result<Signature, Pass> {
        let checkpoint = &proposal.checkpoint;
        let block = Some(&checkpoint.last_block).filter(|block| block.is_last);
        let payloads = block.cloned().map(DutyPayload::Block).into_iter().chain([DutyPayload::Checkpoint(checkpoint.clone())]);
        let mut grants = self.claim(slot, payloads.map(|payload| request(proposer, payload)).collect()).await?.into_iter();
        let index = block.map_or(BlockIndex::new(checkpoint.block_count.into()), |block| block.index);
        failpoint::reach_in("claim-committed", slot, index).await;
        if block.is_some() {
            self.sign(grants.next().ok_or(Retry::Unanswered)?).await?;
            failpoint::reach_in("block-signed", slot, index).await;
        }
        let signature = self.sign(grants.next().ok_or(Retry::Unanswered)?).await?;
        failpoint::reach("checkpoint-claimed", slot).await;
        Ok(signature)
    }

    /// Claims and signs the attestations of all our attesters in the committee: one entry, one payload.
    async fn attest(
        &self,
        slot: Slot,
        committee: &[Address],
        proposal: &Proposal,
        (proposer, proposer_signature): (Address, Signature),
    ) -> Result<Attestations, Pass> {
        let ours = committee.iter().copied().filter(|member| self.builds_for(member));
        let duties: Vec<Duty> = ours.map(|attester| Duty { attester, slot, kind: DutyKind::Attestation }).collect();
        let checkpoint = &proposal.checkpoint;
        let payload = DutyPayload::Attestation(AttestationPayload {
            header: checkpoint.header,
            archive: checkpoint.archive,
            fee_asset_price_modifier: checkpoint.fee_asset_price_modifier,
            proposer_signature,
        });
        let root = payload.signing_root();
        let grants = self.claim_attestations(slot, ClaimRequest { duties, payload }).await?;
        let signed = self.keystore.sign_all(grants, self.deadline()).await;
        for error in signed.iter().filter_map(|one| one.as_ref().err()) {
            tracing::warn!(%slot, %error, "an attestation is not signed");
        }
        let signatures = bundle::gather(signed, proposer, required_signatures(committee.len())).map_err(unsigned)?;
        Ok(Attestations { root, signatures })
    }

    async fn claim_bundle(
        &self,
        slot: Slot,
        proposer: Address,
        committee: &[Address],
        proposal: &Proposal,
        attestations: &Attestations,
    ) -> Result<(), Pass> {
        let bundle = bundle::assemble(proposal, &attestations.root, committee, proposer, &attestations.signatures)
            .map_err(Pass::concluded)?;
        // The publisher claims it again to sign it: the grant made here is not needed.
        self.claim(slot, vec![request(proposer, DutyPayload::Bundle(bundle))]).await?;
        Ok(())
    }

    /// Claims attestations. What the log refuses to one attester (not bound yet, released, frozen, below its own floor) costs that one's
    /// signature and no other's: whether enough are left is decided when the bundle is assembled.
    async fn claim_attestations(&self, slot: Slot, request: ClaimRequest) -> Result<Vec<Grant>, Pass> {
        let (mut granted, mut refused) = (Vec::new(), None);
        for verdict in self.log.claim(vec![request], self.deadline()).await? {
            match verdict {
                Ok(grant) => granted.push(grant),
                Err(conflict @ Refusal::Conflict { .. }) => return Err(Retry::Adopt(Box::new(conflict)).into()),
                Err(refusal) => {
                    tracing::warn!(%slot, %refusal, "an attestation is not granted");
                    refused = refused.or(Some(refusal));
                }
            }
        }
        match refused.filter(|_| granted.is_empty()) {
            Some(refusal) => Err(Pass::concluded(SlotOutcome::Refused(refusal))),
            None => Ok(granted),
        }
    }

    /// Claims, and turns refusals into the next step: adopt a bound payload, or leave the slot.
    async fn claim(&self, slot: Slot, requests: Vec<ClaimRequest>) -> Result<Vec<Grant>, Pass> {
        let verdicts = self.log.claim(requests, self.deadline()).await?;
        verdicts
            .into_iter()
            .map(|verdict| match verdict {
                Ok(grant) => Ok(grant),
                Err(conflict @ Refusal::Conflict { .. }) => {
                    tracing::warn!(%slot, "another payload is bound for the duty: adopting it");
                    Err(Retry::Adopt(Box::new(conflict)).into())
                }
                Err(refusal) => Err(Pass::concluded(SlotOutcome::Refused(refusal))),
            })
            .collect()
    }

    async fn sign(&self, grant: Grant) -> Result<Signature, Pass> {
        Ok(self.keystore.sign(grant, self.deadline()).await.map_err(unsigned)?.signature)
    }

    /// Of one claim or signature.
    fn deadline(&self) -> Instant {
        Instant::now() + self.claim_timeout
    }
}

/// A remote signer that did not answer is asked again while the slot lasts; whatever else went wrong stays so.
fn unsigned(error: SignError) -> Pass {
    if error.may_pass() { Retry::Signer(error).into() } else { Pass::concluded(error) }
}

fn request(proposer: Address, payload: DutyPayload) -> ClaimRequest {
    ClaimRequest { duties: vec![Duty { attester: proposer, slot: payload.slot(), kind: payload.kind() }], payload }
}
