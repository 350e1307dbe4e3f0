//! Handles an official node's signer calls. A key signs only a message that the log binds to a duty, or a message that cannot
//! belong to any duty (safety rule R26).

use std::time::Instant;

use alloy_primitives::{Address, B256};
use ollin_consensus::{DropInRefusal, Duty, DutyKind, Grant, HoldError, HoldRequest, NonDutyMessage, Usage};
use ollin_keystore::{Keystore, Requester, SignError};
use ollin_protocol::official::{Family, HashForm, RollupEip712Type};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{SigningRoot, Slot};

use super::SigningService;
use crate::claim_service::{FinalRefusal, ReplicaUnavailable, SelectedRollup, is_unavailability};
use crate::login_keys::AllowedKeys;

/// A message that an official node wants signed. If it is EIP-712 typed data, this replica has already validated the domain and
/// computed the digest itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageToSign {
    /// The message is a hash passed to `eth_sign`, which adds the Ethereum message prefix.
    Prefixed(B256),
    /// The message is EIP-712 typed data in the rollup contract's domain.
    Rollup { primary: RollupEip712Type, payload_hash: B256, digest: SigningRoot },
    /// The message is EIP-712 typed data for the slashing proposer or the governance proposer contract.
    Vote { kind: DutyKind, slot: Slot, digest: SigningRoot },
}

/// An error from a request to sign a message.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SignRequestError {
    #[error(transparent)]
    Unavailable(#[from] ReplicaUnavailable),
    #[error(transparent)]
    DropIn(#[from] DropInRefusal),
    #[error("unknown attester: this replica's keystore holds no key of {0}")]
    NoKey(Address),
    #[error("this replica's keystore holds no key of {0}, which is bound for official nodes: give every replica the same keys")]
    KeyMissing(Address),
    #[error(
        "no duty of {0} is bound to that message: a node claims at the database port first (VALIDATOR_HA_SIGNING_ENABLED=true), for an \
         attester that is bound as drop-in"
    )]
    NoDuty(Address),
    #[error(
        "eth_sign is refused, because nodes of 4.x sign their duties with it. Nodes of 5 and 6 need it only for a peer that accepts \
         only validators: if you have such a peer, set OLLIN_ALLOW_ETH_SIGN=true on every replica"
    )]
    EthSign,
    #[error("that hash is bound under {0}, but the message does not match that duty")]
    OtherDuty(Duty),
    #[error("{0} is no longer granted: its slot is being closed, or its attester is frozen")]
    Withdrawn(Duty),
    #[error(transparent)]
    Refused(#[from] FinalRefusal),
    #[error(transparent)]
    Log(#[from] HoldError),
    #[error(transparent)]
    Keystore(#[from] Box<SignError>),
}

impl SignRequestError {
    /// Checks whether the error is a verdict of the signing log or of a confirmed time, which holds at every replica.
    pub(crate) fn is_verdict(&self) -> bool {
        match self {
            Self::DropIn(_) | Self::NoDuty(_) | Self::OtherDuty(_) | Self::Withdrawn(_) | Self::Refused(_) => true,
            // One replica that allows the call must not overrule those that refuse it.
            Self::EthSign => true,
            Self::Log(error) => !is_unavailability(error),
            Self::Unavailable(_) | Self::NoKey(_) | Self::KeyMissing(_) | Self::Keystore(_) => false,
        }
    }

    /// Checks whether the error is specific to this replica, so that a companion may try this replica again or another one.
    pub(crate) fn is_unavailability(&self) -> bool {
        match self {
            Self::Unavailable(_) | Self::KeyMissing(_) => true,
            Self::Log(error) => is_unavailability(error),
            Self::Keystore(error) => {
                matches!(
                    **error,
                    SignError::Signer { .. }
                        | SignError::NoAnswer { .. }
                        | SignError::Module { .. }
                        | SignError::Unrecorded(_)
                        | SignError::Outlet(_)
                )
            }
            Self::DropIn(_)
            | Self::NoKey(_)
            | Self::NoDuty(_)
            | Self::EthSign
            | Self::OtherDuty(_)
            | Self::Withdrawn(_)
            | Self::Refused(_) => false,
        }
    }
}

impl SigningService {
    /// Returns the drop-in attesters whose keys this replica holds, or before the creation all those of its keystore.
    ///
    /// Released attesters stay in the list, because a node refuses to start if an attester in its keystore is missing from the
    /// signer.
    pub(crate) fn accounts(&self) -> Vec<Address> {
        if self.claims.awaits_creation() {
            return self.parts.keystore.iter().flat_map(|keystore| keystore.attesters()).map(|entry| entry.address).collect();
        }
        let drop_in = self.log.attesters().into_iter().filter(|(_, attester_entry)| attester_entry.usage == Usage::DropIn);
        drop_in.map(|(address, _)| address).filter(|address| self.keystore(*address).is_ok()).collect()
    }

    /// Fails if there are unreleased drop-in attesters among `allowed`, but this replica holds none of their keys.
    ///
    /// The replica's account list would then be empty, and a node that received that list would refuse to start.
    pub(crate) fn require_some_key(&self, allowed: &AllowedKeys) -> Result<(), SignRequestError> {
        let attesters = self.log.attesters().into_iter().filter(|(address, _)| allowed.contains(address));
        let in_use =
            attesters.filter(|(_, attester_entry)| attester_entry.usage == Usage::DropIn && attester_entry.released.is_none());
        let mut keys = in_use.map(|(address, _)| self.keystore(address).map(drop));
        keys.next().unwrap_or(Ok(())).or_else(|missing| keys.find(Result::is_ok).unwrap_or(Err(missing)))
    }

    /// Checks whether this replica has keys of drop-in attesters and all of them are failing, for example because the operator's
    /// remote signer is unreachable. A fault of the hardware module does not count if it would stop a publisher outside the module.
    pub(crate) fn signers_fail(&self) -> bool {
        let Some(keystore) = &self.parts.keystore else { return false };
        let mut ours = keystore.attesters().map(|entry| entry.address).filter(|address| self.log.is_drop_in(address)).peekable();
        !keystore.has_publisher_outside_module()
            && ours.peek().is_some()
            && ours.all(|address| keystore.signer_fault(&address).is_some())
    }

    /// Signs `message` with the attester's key, if the log binds the message to a duty or the message cannot belong to any duty.
    ///
    /// `typed_data` is the JSON text from which `message` was parsed. It is passed on if the key is at the operator's remote
    /// signer.
    pub(crate) async fn sign(
        &self,
        rollup: &SelectedRollup,
        attester: Address,
        message: MessageToSign,
        typed_data: Option<&str>,
        requester: &Requester,
    ) -> Result<Signature, SignRequestError> {
        let deadline = Instant::now() + self.claims.waits().request;
        self.claims.can_finish()?;
        let keystore = self.keystore(attester)?;
        if let Some(non_duty_grant) = message.no_duty().and_then(|no_duty| rollup.log.grant_non_duty(attester, no_duty)) {
            // The hash may be a duty of a 4.x rollup on which the same key is staked.
            if matches!(message, MessageToSign::Prefixed(_)) && !self.parts.allows_eth_sign {
                return Err(SignRequestError::EthSign);
            }
            return Ok(keystore.sign_non_duty(non_duty_grant, typed_data, requester, deadline).await.map_err(Box::new)?);
        }
        let grant = self.grant(rollup, attester, message, deadline).await?;
        let signed = keystore.sign_with_typed_data(grant, typed_data, requester, deadline).await.map_err(Box::new)?;
        // Check the grant again, because the slot may have been closed while a remote signer was working.
        if rollup.log.may_return_signature(&signed.duty, &signed.root) {
            return Ok(signed.signature);
        }
        // If this replica has halted meanwhile, it cannot tell whether the signature may be used. Report it as unavailable, so
        // that a companion may try another replica.
        self.claims.drop_in.ready().map_err(ReplicaUnavailable::from)?;
        Err(SignRequestError::Withdrawn(signed.duty))
    }

    async fn grant(
        &self,
        rollup: &SelectedRollup,
        attester: Address,
        message: MessageToSign,
        deadline: Instant,
    ) -> Result<Grant, SignRequestError> {
        let hash = message.hash();
        if rollup.log.duty_of(attester, hash).is_none() {
            self.claims.drop_in.catch_up(deadline).await?;
        }
        let duty = rollup.log.duty_of(attester, hash).ok_or(SignRequestError::NoDuty(attester))?;
        if !message.matches_duty(&duty, self.claims.drop_in.require_family()?) {
            return Err(SignRequestError::OtherDuty(duty));
        }
        if let Some(refusal) = self.claims.refusal_if_late(rollup, &duty)? {
            return Err(refusal.into());
        }
        match self.claims.take_grant(rollup, duty) {
            Some(grant) => Ok(grant),
            None => Ok(rollup.log.hold(HoldRequest { duty, hash, holder: None, replaces: None }, deadline).await?),
        }
    }

    fn keystore(&self, attester: Address) -> Result<&Keystore, SignRequestError> {
        let lacking = || {
            if self.log.is_drop_in(&attester) {
                SignRequestError::KeyMissing(attester)
            } else {
                SignRequestError::NoKey(attester)
            }
        };
        self.parts.keystore.as_deref().filter(|keystore| keystore.holds(&attester)).ok_or_else(lacking)
    }
}

impl MessageToSign {
    /// Returns the hash that the node sent as `message_hash` in its `INSERT` for this message.
    pub(crate) const fn hash(&self) -> B256 {
        match self {
            Self::Prefixed(hash) => *hash,
            Self::Rollup { digest, .. } | Self::Vote { digest, .. } => *digest.get(),
        }
    }

    const fn no_duty(&self) -> Option<NonDutyMessage> {
        match *self {
            Self::Prefixed(hash) => Some(NonDutyMessage::Authentication(hash)),
            Self::Rollup { primary: RollupEip712Type::SignedTxs, payload_hash, .. } => {
                Some(NonDutyMessage::Transactions(payload_hash))
            }
            Self::Rollup { .. } | Self::Vote { .. } => None,
        }
    }

    /// Checks whether the message matches the duty under which its hash was claimed: in its form (prefixed hash or typed data),
    /// in its EIP-712 type, and for a vote also in its slot.
    fn matches_duty(&self, duty: &Duty, family: Family) -> bool {
        match (*self, family.form(duty.kind)) {
            (Self::Prefixed(_), HashForm::Prefixed) => true,
            (Self::Rollup { primary, .. }, HashForm::Digest) => RollupEip712Type::for_duty(duty.kind) == Some(primary),
            (Self::Vote { kind, slot, .. }, HashForm::Digest) => (kind, slot) == (duty.kind, duty.slot),
            (Self::Prefixed(_), HashForm::Digest) | (Self::Rollup { .. } | Self::Vote { .. }, HashForm::Prefixed) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that a claimed EIP-712 digest is signed only if the request shows typed data of that exact duty.
    ///
    /// Otherwise, any client of the database port could claim an arbitrary digest as a vote, such as the digest of an exit or a
    /// transaction, and have `eth_sign` sign it.
    #[test]
    fn a_message_to_sign_matches_only_a_duty_of_its_kind_slot_and_protocol_version() {
        let (slot, digest) = (Slot::new(7), SigningRoot::new(B256::ZERO));
        let rollup = |primary| MessageToSign::Rollup { primary, payload_hash: B256::ZERO, digest };
        let vote = |kind, slot| MessageToSign::Vote { kind, slot, digest };
        let mut messages = vec![MessageToSign::Prefixed(B256::ZERO), vote(DutyKind::SlashingVote, Slot::new(8))];
        messages.extend([DutyKind::SlashingVote, DutyKind::GovernanceVote].map(|kind| vote(kind, slot)));
        messages.extend(RollupEip712Type::ALL.map(rollup));
        let fitting = |kind, family| -> Vec<_> {
            messages
                .iter()
                .copied()
                .filter(|message| message.matches_duty(&Duty { slot, kind, attester: Address::ZERO }, family))
                .collect()
        };
        assert_eq!(fitting(DutyKind::Attestation, Family::V4), [MessageToSign::Prefixed(B256::ZERO)]);
        assert_eq!(fitting(DutyKind::Attestation, Family::V5), [rollup(RollupEip712Type::CheckpointAttestation)]);
        for family in [Family::V4, Family::V5] {
            assert_eq!(fitting(DutyKind::SlashingVote, family), [vote(DutyKind::SlashingVote, slot)]);
        }
    }
}
