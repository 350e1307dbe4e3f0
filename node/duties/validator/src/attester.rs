//! Claims and signs attestations.

use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_consensus::{ClaimError, ClaimRequest, Duty, DutyKind, Refusal, SigningLog, failpoint};
use ollin_gossip::{Gossip, Release};
use ollin_keystore::{Keystore, SignError, SignedDuty};
use ollin_protocol::payload::{AttestationPayload, DutyPayload};

/// A handle that claims and signs attestations for our attesters.
#[derive(Clone)]
pub struct AttestationSigner {
    pub log: SigningLog,
    pub keystore: Arc<Keystore>,
    /// The timeout after which the outcome of a claim or a signature counts as unknown.
    pub timeout: Duration,
}

/// The reason why no attestation of a batch was granted.
#[derive(Debug, thiserror::Error)]
pub enum AttestError {
    /// The claim got no decision from the log. The same root may be claimed again.
    #[error(transparent)]
    Claim(#[from] ClaimError),
    /// The log has bound a different attestation for the slot. Only the bound attestation may be sent.
    #[error(transparent)]
    Conflict(Box<Refusal>),
    /// The log refused every attester, and a retry would not help.
    #[error(transparent)]
    Refused(Box<Refusal>),
}

impl AttestationSigner {
    /// Checks whether Ollin's own sequencer and validator sign for `attester`. A drop-in attester does not count, even if its key
    /// is in the keystore for the use of official nodes (rule R26).
    pub fn signs_for(&self, attester: &Address) -> bool {
        self.keystore.holds(attester) && !self.log.is_drop_in(attester)
    }

    /// Returns the members of `committee` that this replica signs for.
    pub fn members_of(&self, committee: &[Address]) -> Vec<Address> {
        committee.iter().copied().filter(|member| self.signs_for(member)).collect()
    }

    /// Claims the attestations of `members` in one log entry, signs them, and releases them to `gossip`.
    ///
    /// If the log refuses an attester or its signer fails, only that attester's attestation is lost.
    ///
    /// # Errors
    /// [`AttestError`] if no attestation was granted. Nothing is signed then.
    pub async fn attest(
        &self,
        members: &[Address],
        payload: AttestationPayload,
        gossip: Option<&Gossip>,
    ) -> Result<Vec<Result<SignedDuty, SignError>>, AttestError> {
        let slot = payload.header.slot;
        let duties = members.iter().map(|attester| Duty { attester: *attester, slot, kind: DutyKind::Attestation }).collect();
        let request = ClaimRequest { duties, payload: DutyPayload::Attestation(payload) };
        let (mut grants, mut refused) = (Vec::new(), None);
        for verdict in self.log.claim(vec![request], self.deadline()).await? {
            match verdict {
                Ok(grant) => grants.push(grant),
                Err(conflict @ Refusal::Conflict { .. }) => return Err(AttestError::Conflict(Box::new(conflict))),
                Err(refusal) => {
                    tracing::warn!(%slot, %refusal, "an attestation is not granted");
                    refused = refused.or(Some(refusal));
                }
            }
        }
        if let Some(refusal) = refused.filter(|_| grants.is_empty()) {
            return Err(AttestError::Refused(Box::new(refusal)));
        }
        failpoint::reach("attestation-claimed", slot).await;
        let batch = self.keystore.sign_all(grants, self.deadline()).await;
        failpoint::reach("attestation-signed", slot).await;
        for signed in &batch {
            match (signed, gossip) {
                (Ok(SignedDuty { duty, signature, .. }), Some(gossip)) => {
                    gossip.release(Release { duty: *duty, signature: *signature, block_signature: None });
                }
                (Ok(_), None) => {}
                (Err(error), _) => tracing::warn!(%slot, %error, "an attestation is not signed"),
            }
        }
        Ok(batch)
    }

    /// Returns the deadline for a claim or a signature that starts now.
    pub fn deadline(&self) -> Instant {
        Instant::now() + self.log.pace().stretch(self.timeout)
    }
}
