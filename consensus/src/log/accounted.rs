//! The check that runs before a signature is gossiped. This replica's own applied state must bind the duty to the signed root
//! (safety rule R4).

use std::time::Duration;

use alloy_primitives::Address;
use ollin_guard::{Duty, Refusal};
use ollin_planted::{Fault, planted};
use ollin_protocol::field::Fr;
use ollin_protocol::payload::DutyPayload;
use ollin_protocol::signature::{Signature, recover};
use ollin_protocol::units::{SigningRoot, Slot};
use static_assertions::assert_not_impl_any;

use super::{BoundDuty, SigningLog};
use crate::log::non_duty_grant::NonDutyGrant;
use crate::runtime;

/// A signature that may be gossiped, with the payload that the log holds for it. Only [`SigningLog::check_for_gossip`] makes one.
#[derive(Debug)]
pub struct AccountedSignature {
    duty: Duty,
    root: SigningRoot,
    signature: Signature,
    payload: Option<DutyPayload>,
}

/// The reason why a signature may not be gossiped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unaccounted {
    /// This replica has not applied a claim of the duty. It may be behind the leader.
    #[error("this replica's log does not bind the duty")]
    Unbound,
    /// The signature is over a different root than the bound root, or was made with another key.
    #[error("the signature is not the attester's over the root that the log binds")]
    OtherRoot,
    /// The log has recorded a different signature for the duty. Only the first recorded signature may be released (safety rule
    /// R18).
    #[error("the log has recorded another signature of the duty")]
    OtherSignature,
    /// The guard would no longer grant the duty, for example because its slot is closed or its attester is frozen. Another root
    /// may have been signed for the duty.
    #[error(transparent)]
    Withdrawn(Box<Refusal>),
    /// The cluster may have lost a claim, and the leader has not yet closed the slots that have begun (safety rule R7).
    #[error("the slots that have begun are about to be closed")]
    Closing,
}

impl SigningLog {
    /// Checks that a signature of `duty` may be gossiped, according to this replica's current applied state.
    ///
    /// # Errors
    /// [`Unaccounted`].
    pub fn check_for_gossip(&self, duty: Duty, signature: Signature) -> Result<AccountedSignature, Unaccounted> {
        let (BoundDuty { root, payload }, recorded) = {
            let state = self.inner.state.read();
            let guard = state.guard();
            let (attester, bound) = guard.attester(&duty.attester).zip(guard.bound(&duty)).ok_or(Unaccounted::Unbound)?;
            if let Some(refusal) = guard.refusal(&duty, attester.usage, &bound.root) {
                return Err(Unaccounted::Withdrawn(Box::new(refusal)));
            }
            if self.closing_is_demanded(&state) {
                return Err(Unaccounted::Closing);
            }
            (BoundDuty::from(&bound), state.signatures().of(&duty).copied())
        };
        if recover(&root, &signature) != Ok(duty.attester) && !planted(Fault::UnboundRootGossiped) {
            return Err(Unaccounted::OtherRoot);
        }
        if recorded.is_some_and(|recorded| recorded != signature) {
            return Err(Unaccounted::OtherSignature);
        }
        Ok(AccountedSignature { duty, root, signature, payload })
    }

    /// Checks that a signature of `duty` may be gossiped, using [`Self::check_for_gossip`]. If this replica has not applied the
    /// duty's claim yet, it waits for that for up to `max_wait`.
    ///
    /// # Errors
    /// [`Unaccounted`].
    pub async fn wait_and_check_for_gossip(
        &self,
        duty: Duty,
        signature: Signature,
        max_wait: Duration,
    ) -> Result<AccountedSignature, Unaccounted> {
        let mut applied = self.applied();
        let claim_applied = async {
            loop {
                match self.check_for_gossip(duty, signature) {
                    Err(Unaccounted::Unbound) if applied.changed().await.is_ok() => {}
                    answer => return answer,
                }
            }
        };
        runtime::timeout(max_wait, claim_applied).await.unwrap_or(Err(Unaccounted::Unbound))
    }

    /// Checks whether this cluster is responsible for `attester`'s signatures in `slot`. This is true if the attester is bound
    /// and was not released before that slot.
    pub fn is_responsible_for(&self, attester: &Address, slot: Slot) -> bool {
        let state = self.inner.state.read();
        state.guard().attester(attester).is_some_and(|attester| attester.released.is_none_or(|last_slot| slot <= last_slot))
    }

    /// Returns a permission for `attester` to sign a peer's authentication challenge. Returns `None` unless the attester is
    /// native and is neither released nor frozen.
    pub fn grant_challenge(&self, attester: Address, challenge: Fr) -> Option<NonDutyGrant> {
        NonDutyGrant::of_challenge(&self.inner.state.read(), attester, challenge)
    }
}

impl AccountedSignature {
    pub const fn duty(&self) -> &Duty {
        &self.duty
    }

    /// Returns the root that the log binds for the duty.
    pub const fn root(&self) -> &SigningRoot {
        &self.root
    }

    /// Returns the attester's signature over the bound root.
    pub const fn signature(&self) -> Signature {
        self.signature
    }

    /// Returns the bound payload, or `None` if the root was imported or the payload was dropped.
    pub const fn payload(&self) -> Option<&DutyPayload> {
        self.payload.as_ref()
    }
}

// An `AccountedSignature` proves a check against this replica's own state, so it must be impossible to build one from data that
// another replica sends.
assert_not_impl_any!(AccountedSignature: Clone, Default, serde::de::DeserializeOwned);
