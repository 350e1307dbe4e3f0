//! The messages that are signed without a claim, for no duty can have their roots (safety rule R26).

use alloy_primitives::{Address, B256};
use ollin_guard::{Phase, Usage};
use ollin_planted::{Fault, planted};
use ollin_protocol::field::Fr;
use ollin_protocol::gossip::challenge_hash;
use ollin_protocol::official::{Family, HashForm, RollupType};
use ollin_protocol::units::SigningRoot;
use static_assertions::assert_not_impl_any;

use crate::state::State;

/// Permission to sign what is no duty.
///
/// An official node shows only a hash. It gets a waiver only in a cluster of the family 5/6, where every duty is typed data of another
/// type; in 4.x the hash could be that of a second block. Our own node gets one for a peer's challenge, which is hashed here.
#[derive(Debug)]
pub struct Waiver {
    attester: Address,
    message: NoDuty,
}

/// What is no duty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoDuty {
    /// The hash of a peer's challenge, signed by EIP-191.
    Authentication(B256),
    /// The payload hash of `SignedTxs`.
    Transactions(B256),
}

impl Waiver {
    pub(crate) fn of(state: &State, attester: Address, message: NoDuty) -> Option<Self> {
        let is_no_duty = state.family() == Some(Family::V5) || planted(Fault::UnboundSignIn4);
        (signs(state, &attester, Usage::DropIn) && is_no_duty).then_some(Self { attester, message })
    }

    pub(crate) fn of_challenge(state: &State, attester: Address, challenge: Fr) -> Option<Self> {
        signs(state, &attester, Usage::Native)
            .then(|| Self { attester, message: NoDuty::Authentication(challenge_hash(challenge)) })
    }

    /// Whose key may sign.
    pub const fn attester(&self) -> Address {
        self.attester
    }

    /// What it may sign.
    pub const fn message(&self) -> NoDuty {
        self.message
    }
}

impl NoDuty {
    /// The 32 bytes that enter ECDSA.
    pub fn root(self, chain_id: u64, rollup: Address) -> SigningRoot {
        match self {
            Self::Authentication(hash) => HashForm::Prefixed.root(hash),
            Self::Transactions(hash) => RollupType::SignedTxs.root(chain_id, rollup, hash),
        }
    }
}

/// Tells whether `attester` is in service, and used in that way.
fn signs(state: &State, attester: &Address, usage: Usage) -> bool {
    let standing = state.guard().attester(attester).filter(|_| state.guard().phase() == Phase::Open);
    standing.is_some_and(|standing| standing.usage == usage && standing.released.is_none() && standing.frozen.is_none())
}

assert_not_impl_any!(Waiver: Clone, Default, serde::Serialize, serde::de::DeserializeOwned);
