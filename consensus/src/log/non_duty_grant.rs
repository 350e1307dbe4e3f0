//! Permissions to sign messages without a claim. This is safe only for messages whose signing root cannot be the root of a duty
//! (safety rule R26).

use alloy_primitives::{Address, B256};
use ollin_guard::{SetupPhase, Usage};
use ollin_planted::{Fault, planted};
use ollin_protocol::field::Fr;
use ollin_protocol::gossip::challenge_hash;
use ollin_protocol::official::{Family, HashForm, RollupEip712Type};
use ollin_protocol::units::SigningRoot;
use static_assertions::assert_not_impl_any;

use crate::state::ReplicatedState;
use crate::state::rollup_state::RollupKey;

/// A permission to sign a message that is not a duty, and therefore needs no claim.
///
/// An official node sends only a hash, so it gets this permission only in a cluster for versions 5 and 6. In those versions,
/// every duty is signed under its own EIP-712 type, which such a message cannot imitate. In 4.x, the hash could be that of a
/// conflicting block. Ollin's own node gets the permission for a peer's authentication challenge, which this module hashes
/// itself.
#[derive(Debug)]
pub struct NonDutyGrant {
    rollup: Address,
    attester: Address,
    message: NonDutyMessage,
}

/// A message that an attester can sign without a claim, because it is not a duty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NonDutyMessage {
    /// The hash of a peer's authentication challenge, which is signed according to EIP-191.
    Authentication(B256),
    /// The hash of the full transactions that a proposer attaches to a proposal. It is signed under the EIP-712 type `SignedTxs`.
    Transactions(B256),
}

impl NonDutyGrant {
    pub(crate) fn of(state: &ReplicatedState, key: RollupKey, attester: Address, message: NonDutyMessage) -> Option<Self> {
        let rollup = state.rollup(key).address()?;
        let is_no_duty = state.family().is_some_and(Family::allows_unclaimed_messages) || planted(Fault::UnboundSignIn4);
        (is_in_service(state, &attester, Usage::DropIn) && is_no_duty).then_some(Self { rollup, attester, message })
    }

    pub(crate) fn of_challenge(state: &ReplicatedState, attester: Address, challenge: Fr) -> Option<Self> {
        let rollup = state.rollup(RollupKey::First).address()?;
        is_in_service(state, &attester, Usage::Native).then(|| Self {
            rollup,
            attester,
            message: NonDutyMessage::Authentication(challenge_hash(challenge)),
        })
    }

    /// Returns the rollup for which the message is signed.
    pub const fn rollup(&self) -> Address {
        self.rollup
    }

    pub const fn attester(&self) -> Address {
        self.attester
    }

    pub const fn message(&self) -> NonDutyMessage {
        self.message
    }
}

impl NonDutyMessage {
    /// Returns the message's signing root, the 32 bytes that are signed with ECDSA.
    pub fn root(self, chain_id: u64, rollup: Address) -> SigningRoot {
        match self {
            Self::Authentication(hash) => HashForm::Prefixed.root(hash),
            Self::Transactions(hash) => RollupEip712Type::SignedTxs.root(chain_id, rollup, hash),
        }
    }
}

/// Checks whether `attester` may currently sign. The cluster must be open, and the attester must be bound in the mode `usage` and
/// be neither released nor frozen.
fn is_in_service(state: &ReplicatedState, attester: &Address, usage: Usage) -> bool {
    let attester_entry = state.guard().attester(attester).filter(|_| state.guard().phase() == SetupPhase::Open);
    attester_entry.is_some_and(|attester_entry| {
        attester_entry.usage == usage && attester_entry.released.is_none() && attester_entry.frozen.is_none()
    })
}

assert_not_impl_any!(NonDutyGrant: Clone, Default, serde::Serialize, serde::de::DeserializeOwned);
