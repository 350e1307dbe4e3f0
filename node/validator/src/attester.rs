//! Claims and signs attestations.

use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_consensus::{ClaimError, ClaimRequest, Duty, DutyKind, Refusal, SigningLog, failpoint};
use ollin_gossip::{Gossip, Release};
use ollin_keystore::{Keystore, SignError, Signed};
use ollin_protocol::payload::{AttestationPayload, DutyPayload};

/// The log and the keys with which our attesters attest.
#[derive(Clone)]
pub struct Attester {
    /// The signing log.
    pub log: SigningLog,
    /// The keys.
    pub keystore: Arc<Keystore>,
    /// Time after which the outcome of a claim or a signature counts as unknown.
    pub timeout: Duration,
}

/// The reason why no attestation of a batch was granted.
#[derive(Debug, thiserror::Error)]
pub enum AttestError {
    /// The claim is not decided. The same root may be claimed again.
    #[error(transparent)]
    Claim(#[from] ClaimError),
    /// The log binds another attestation for the slot. Only that one may be sent.
    #[error(transparent)]
    Conflict(Box<Refusal>),
    /// The log refuses all of the attesters for good.
    #[error(transparent)]
    Refused(Box<Refusal>),
}

impl Attester {
    /// Tells whether our own engines sign for `attester`. The key of a drop-in attester may be here for official nodes (rule R26).
    pub fn signs_for(&self, attester: &Address) -> bool {
        self.keystore.holds(attester) && !self.log.is_drop_in(attester)
    }

    /// Returns our members of a committee.
    pub fn members_of(&self, committee: &[Address]) -> Vec<Address> {
        committee.iter().copied().filter(|member| self.signs_for(member)).collect()
    }

    /// Claims the attestations of `members` in one entry, signs them, and releases them to `gossip`.
    ///
    /// An attester that the log refuses, or whose signer fails, loses its own attestation and no other's.
    ///
    /// # Errors
    /// [`AttestError`]; nothing is signed then.
    pub async fn attest(
        &self,
        members: &[Address],
        payload: AttestationPayload,
        gossip: Option<&Gossip>,
    ) -> Result<Vec<Result<Signed, SignError>>, AttestError> {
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
                (Ok(Signed { duty, signature, .. }), Some(gossip)) => {
                    gossip.release(Release { duty: *duty, signature: *signature, block_signature: None });
                }
                (Ok(_), None) => {}
                (Err(error), _) => tracing::warn!(%slot, %error, "an attestation is not signed"),
            }
        }
        Ok(batch)
    }

    /// Returns the deadline of a claim or a signature that begins now.
    pub fn deadline(&self) -> Instant {
        Instant::now() + self.timeout
    }
}
