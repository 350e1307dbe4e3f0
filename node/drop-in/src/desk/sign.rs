//! An official node's call of its signer: a key is touched for what the log binds, and for what no duty can be (safety rule R26).

use std::time::Instant;

use alloy_primitives::{Address, B256};
use ollin_consensus::{DropInRefusal, Duty, DutyKind, Grant, Hold, HoldError, NoDuty, Usage};
use ollin_keystore::{Keystore, SignError};
use ollin_protocol::official::{Family, HashForm, RollupType};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{SigningRoot, Slot};

use super::refusal::FinalRefusal;
use super::{Desk, Unavailable, is_unavailability};

/// What a signer is asked for, its domain checked and its digest computed here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    /// The hash of `eth_sign`.
    Prefixed(B256),
    /// Typed data of the rollup.
    Rollup { primary: RollupType, payload_hash: B256, digest: SigningRoot },
    /// Typed data of one of the two proposer contracts.
    Vote { kind: DutyKind, slot: Slot, digest: SigningRoot },
}

/// Why nothing was signed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotSigned {
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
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
    #[error("that hash is bound under {0}, which the message is not")]
    OtherDuty(Duty),
    #[error("{0} is granted no more: its slot is being closed, or its attester is frozen")]
    Withdrawn(Duty),
    #[error(transparent)]
    Refused(#[from] FinalRefusal),
    #[error(transparent)]
    Log(#[from] HoldError),
    #[error(transparent)]
    Keystore(#[from] Box<SignError>),
}

impl NotSigned {
    /// Tells whether the fault is this replica's own, so that a companion may ask another one. Every other error is final.
    pub(crate) fn is_unavailability(&self) -> bool {
        match self {
            Self::Unavailable(_) | Self::KeyMissing(_) => true,
            Self::Log(error) => is_unavailability(error),
            Self::Keystore(error) => {
                matches!(
                    **error,
                    SignError::Signer { .. } | SignError::NoAnswer { .. } | SignError::Unrecorded(_) | SignError::Outlet(_)
                )
            }
            Self::DropIn(_) | Self::NoKey(_) | Self::NoDuty(_) | Self::OtherDuty(_) | Self::Withdrawn(_) | Self::Refused(_) => {
                false
            }
        }
    }
}

impl Desk {
    /// The drop-in attesters whose keys are here. A released one stays listed: a node does not start if one of its keystore is missing.
    pub(crate) fn accounts(&self) -> Vec<Address> {
        let drop_in = self.parts.log.attesters().into_iter().filter(|(_, standing)| standing.usage == Usage::DropIn);
        drop_in.map(|(address, _)| address).filter(|address| self.keystore(*address).is_ok()).collect()
    }

    /// Fails if attesters are bound for official nodes, and this replica has the key of none.
    ///
    /// Its list of accounts is then empty, and a node that got that list would refuse to start.
    pub(crate) fn require_some_key(&self) -> Result<(), NotSigned> {
        let attesters = self.parts.log.attesters().into_iter();
        let in_use = attesters.filter(|(_, standing)| standing.usage == Usage::DropIn && standing.released.is_none());
        in_use.map(|(address, _)| self.keystore(address).map(drop)).reduce(Result::or).unwrap_or(Ok(()))
    }

    /// Whether keys are here and none of them can sign, as when this host does not reach the operator's remote signer.
    pub(crate) fn signers_fail(&self) -> bool {
        let Some(keystore) = &self.parts.keystore else { return false };
        let mut ours =
            keystore.attesters().map(|entry| entry.address).filter(|address| self.parts.log.is_drop_in(address)).peekable();
        ours.peek().is_some() && ours.all(|address| keystore.signer_fault(&address).is_some())
    }

    /// `typed_data` is the text that `message` was read from, for the operator's own remote signer.
    pub(crate) async fn sign(
        &self,
        attester: Address,
        message: Message,
        typed_data: Option<&str>,
    ) -> Result<Signature, NotSigned> {
        let deadline = Instant::now() + self.waits.request;
        self.can_finish()?;
        let keystore = self.keystore(attester)?;
        if let Some(waiver) = message.no_duty().and_then(|no_duty| self.log.waive(attester, no_duty)) {
            return Ok(keystore.sign_waived(waiver, typed_data, deadline).await.map_err(Box::new)?);
        }
        let grant = self.grant(attester, message, deadline).await?;
        let signed = keystore.sign_as_asked(grant, typed_data, deadline).await.map_err(Box::new)?;
        // A remote signer takes its time, in which a slot may be closed.
        if self.log.may_leave(&signed.duty, &signed.root) {
            return Ok(signed.signature);
        }
        // A replica that has halted meanwhile cannot tell whether the signature is withdrawn, so a companion may ask another.
        self.log.ready().map_err(Unavailable::from)?;
        Err(NotSigned::Withdrawn(signed.duty))
    }

    async fn grant(&self, attester: Address, message: Message, deadline: Instant) -> Result<Grant, NotSigned> {
        let hash = message.hash();
        if self.log.duty_of(attester, hash).is_none() {
            self.log.catch_up(deadline).await?;
        }
        let duty = self.log.duty_of(attester, hash).ok_or(NotSigned::NoDuty(attester))?;
        if !message.is_of(&duty, self.log.require_family()?) {
            return Err(NotSigned::OtherDuty(duty));
        }
        self.require_timely(&duty)?;
        match self.grants.take(&duty).filter(|grant| self.log.may_leave(&duty, grant.root())) {
            Some(grant) => Ok(grant),
            None => Ok(self.log.hold(Hold { duty, hash, holder: None, replaces: None }, deadline).await?),
        }
    }

    fn keystore(&self, attester: Address) -> Result<&Keystore, NotSigned> {
        let lacking =
            || if self.parts.log.is_drop_in(&attester) { NotSigned::KeyMissing(attester) } else { NotSigned::NoKey(attester) };
        self.parts.keystore.as_deref().filter(|keystore| keystore.holds(&attester)).ok_or_else(lacking)
    }
}

impl Message {
    /// What the node has put into its row.
    pub(crate) const fn hash(&self) -> B256 {
        match self {
            Self::Prefixed(hash) => *hash,
            Self::Rollup { digest, .. } | Self::Vote { digest, .. } => *digest.get(),
        }
    }

    const fn no_duty(&self) -> Option<NoDuty> {
        match *self {
            Self::Prefixed(hash) => Some(NoDuty::Authentication(hash)),
            Self::Rollup { primary: RollupType::SignedTxs, payload_hash, .. } => Some(NoDuty::Transactions(payload_hash)),
            Self::Rollup { .. } | Self::Vote { .. } => None,
        }
    }

    /// Whether all that the message shows fits the duty under which its hash was claimed.
    fn is_of(&self, duty: &Duty, family: Family) -> bool {
        match (*self, family.form(duty.kind)) {
            (Self::Prefixed(_), HashForm::Prefixed) => true,
            (Self::Rollup { primary, .. }, HashForm::Digest) => RollupType::of(duty.kind) == Some(primary),
            (Self::Vote { kind, slot, .. }, HashForm::Digest) => (kind, slot) == (duty.kind, duty.slot),
            (Self::Prefixed(_), HashForm::Digest) | (Self::Rollup { .. } | Self::Vote { .. }, HashForm::Prefixed) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Else whoever may insert could claim any digest as a vote, an exit's or a transaction's, and have it signed by `eth_sign`.
    #[test]
    fn a_bound_digest_is_signed_only_for_whoever_shows_typed_data_of_that_very_duty() {
        let (slot, digest) = (Slot::new(7), SigningRoot::new(B256::ZERO));
        let rollup = |primary| Message::Rollup { primary, payload_hash: B256::ZERO, digest };
        let vote = |kind, slot| Message::Vote { kind, slot, digest };
        let mut messages = vec![Message::Prefixed(B256::ZERO), vote(DutyKind::SlashingVote, Slot::new(8))];
        messages.extend([DutyKind::SlashingVote, DutyKind::GovernanceVote].map(|kind| vote(kind, slot)));
        messages.extend(RollupType::ALL.map(rollup));
        let fitting = |kind, family| -> Vec<_> {
            messages
                .iter()
                .copied()
                .filter(|message| message.is_of(&Duty { slot, kind, attester: Address::ZERO }, family))
                .collect()
        };
        assert_eq!(fitting(DutyKind::Attestation, Family::V4), [Message::Prefixed(B256::ZERO)]);
        assert_eq!(fitting(DutyKind::Attestation, Family::V5), [rollup(RollupType::CheckpointAttestation)]);
        for family in [Family::V4, Family::V5] {
            assert_eq!(fitting(DutyKind::SlashingVote, family), [vote(DutyKind::SlashingVote, slot)]);
        }
    }
}
