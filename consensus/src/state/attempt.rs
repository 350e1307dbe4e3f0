//! The attempt ledger, which records the L1 transactions that may be sent at each nonce of a publisher (safety rules R20 to R23).
//!
//! Only recorded attempts are ever broadcast. An attempt's tip, fee cap and blob fee cap are at least twice those of every
//! earlier attempt at the same publisher and nonce, whether it was sent or not. Once an attempt has carried blobs, all later
//! attempts at its nonce carry blobs too. An L1 transaction pool replaces a pending transaction only if all three fees rise (by
//! 100 % for blobs). The newest attempt therefore wins, in whatever order the attempts reach the pool.
//!
//! A [plain cancellation](AttemptContent::PlainCancellation) is the one exception, for a pool that refuses the account's blobs. An
//! older attempt may be mined in its place, which costs one fee at most.
//!
//! The ledger also assigns the nonces. L1's transaction count only confirms a nonce, or reveals a [`NonceOutcome::ForeignSpend`].

mod ledger;
mod outcome;
#[cfg(test)]
mod tests;

use alloy_primitives::{Address, B256};
use ollin_guard::{Duty, DutyKind};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::{L1BlockNumber, SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use crate::primitives::rules::RulesVersion;

pub use ledger::{AttemptLedger, MAX_ATTEMPTS, MAX_NONCES, MAX_PUBLISHERS, REMEMBERED_NONCES};
pub use outcome::NonceOutcome;

/// The content of an L1 transaction that a publisher sends. The position of a variant is part of the log's format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum AttemptContent {
    /// The transaction is a blob transaction that publishes the claimed bundle of a slot.
    Bundle {
        /// The bundle duty (of kind `AttestationsAndSigners`) whose claim holds the bundle to publish.
        duty: Duty,
    },
    /// The transaction publishes nothing and only replaces the earlier attempts at its nonce. If an earlier attempt carried
    /// blobs, the cancellation must carry a blob too, or L1 pools refuse the replacement. See [`RecordedAttempt::holds_blobs`].
    Cancellation,
    /// The transaction is a blob transaction with a proposer's calls for one slot. Without a bundle it carries a blob of zeros,
    /// so that a later bundle can replace it in L1's pools. This content needs rules version 4.
    Calls(ProposerCalls),
    /// The transaction is a cancellation that never carries a blob. L1 pools take no blob transaction from an account while they
    /// hold another kind of transaction from it, and only this can replace that one. This content needs rules version 8.
    PlainCancellation,
}

impl AttemptContent {
    /// Checks whether the transaction only uses up its nonce.
    pub const fn is_cancellation(self) -> bool {
        matches!(self, Self::Cancellation | Self::PlainCancellation)
    }
}

/// The calls in a proposer's L1 transaction. Each call that needs a signature refers to a duty of `attester` in the attempt's
/// slot, which must be bound (safety rule R27).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ProposerCalls {
    /// The slot's proposer.
    pub attester: Address,
    pub has_bundle: bool,
    pub has_signal: bool,
    pub has_slashing_vote: bool,
    /// The hash of the call that executes a slashing round, if the transaction makes that call. See `RoundExecution::hash`.
    pub execution: Option<B256>,
}

/// The fees that an L1 transaction offers, in wei.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fees {
    /// The maximum tip per gas.
    pub max_priority_fee_per_gas: u128,
    /// The maximum fee per gas, including the tip.
    pub max_fee_per_gas: u128,
    /// The maximum fee per blob gas. Like the other fees, it must at least double with each attempt at a nonce, even for a
    /// transaction without blobs.
    pub max_fee_per_blob_gas: u128,
}

impl std::fmt::Display for Fees {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { max_fee_per_gas, max_priority_fee_per_gas, max_fee_per_blob_gas } = self;
        write!(
            f,
            "{max_fee_per_gas} wei per gas, {max_priority_fee_per_gas} as priority fee, {max_fee_per_blob_gas} per blob gas"
        )
    }
}

/// A request to record an L1 transaction that the leader wants to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AttemptRequest {
    /// The slot that the transaction is sent for. A cancellation uses the current slot.
    pub slot: Slot,
    /// The L1 account that signs and pays.
    pub publisher: Address,
    /// The transaction's nonce. It is [`PublisherState::next_nonce`], or L1's transaction count if the log has no record of the
    /// publisher.
    pub nonce: u64,
    pub content: AttemptContent,
    pub gas_limit: u64,
    pub fees: Fees,
}

impl AttemptRequest {
    /// Returns the duty whose bundle the transaction publishes, or `None` if it publishes no checkpoint.
    pub fn bundle_duty(&self) -> Option<Duty> {
        match self.content {
            AttemptContent::Bundle { duty } => Some(duty),
            AttemptContent::Cancellation | AttemptContent::PlainCancellation | AttemptContent::Calls(_) => {
                self.duty_if(DutyKind::AttestationsAndSigners, |calls| calls.has_bundle)
            }
        }
    }

    /// Returns the duty whose governance signal the transaction carries, if any.
    pub fn signal_duty(&self) -> Option<Duty> {
        self.duty_if(DutyKind::GovernanceVote, |calls| calls.has_signal)
    }

    /// Returns the duty whose slashing vote the transaction carries, if any.
    pub fn slashing_vote_duty(&self) -> Option<Duty> {
        self.duty_if(DutyKind::SlashingVote, |calls| calls.has_slashing_vote)
    }

    /// Returns the transaction's calls, or `None` if it is a cancellation or carries only a bundle.
    pub const fn calls(&self) -> Option<ProposerCalls> {
        if let AttemptContent::Calls(calls) = self.content { Some(calls) } else { None }
    }

    /// Checks that the rules `version` knows the transaction's content.
    pub(crate) fn check_rules(&self, version: RulesVersion) -> Result<(), AttemptRefusal> {
        match self.content {
            AttemptContent::Calls(_) if version < RulesVersion::VOTES => Err(AttemptRefusal::Rules { version }),
            AttemptContent::PlainCancellation
                if version < RulesVersion::PLAIN_CANCELLATION && !planted(Fault::PlainCancellationTooEarly) =>
            {
                Err(AttemptRefusal::PlainCancellationRules { version })
            }
            AttemptContent::Bundle { .. }
            | AttemptContent::Cancellation
            | AttemptContent::Calls(_)
            | AttemptContent::PlainCancellation => Ok(()),
        }
    }

    fn duty_if(&self, kind: DutyKind, is_carried: fn(&ProposerCalls) -> bool) -> Option<Duty> {
        self.calls().filter(is_carried).map(|calls| Duty { attester: calls.attester, slot: self.slot, kind })
    }
}

/// An L1 transaction as recorded in the signing log. Sending it again produces the same bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RecordedAttempt {
    /// The position of this attempt among the attempts at its nonce, counted from 0.
    pub number: u32,
    pub request: AttemptRequest,
    /// True if the transaction must carry a blob. This applies to a proposer's calls and to every later attempt at the same
    /// nonce, except a plain cancellation.
    pub holds_blobs: bool,
    /// The signing root that the bundle's duty is bound to, or `None` if the transaction carries no bundle.
    pub root: Option<SigningRoot>,
}

/// The L1 transaction and block in which one of our attempts was mined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MinedAt {
    pub tx_hash: B256,
    pub l1_block: L1BlockNumber,
    pub l1_block_hash: B256,
}

/// A nonce at which one of our attempts was mined, in an L1 block that is not final yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MinedNonce {
    pub nonce: u64,
    pub at: MinedAt,
    /// The attempts recorded at this nonce, oldest first. They are kept because a reorg can reopen the nonce.
    pub attempts: Vec<RecordedAttempt>,
}

/// The nonces and attempts that the ledger holds for one publisher.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PublisherState {
    /// The nonce for the next attempt, or `None` before the first attempt. It is the lowest open (not yet spent) nonce, or else
    /// the first unused nonce.
    pub next_nonce: Option<u64>,
    /// The attempts at nonces that are not known to be spent, sorted by nonce and attempt number.
    pub open: Vec<RecordedAttempt>,
    /// The nonces that were spent in L1 blocks that are not final yet.
    pub mined: Vec<MinedNonce>,
}

impl PublisherState {
    /// Returns the attempts at `next_nonce`, oldest first. After a reorg, higher nonces may be open too, but L1 mines this nonce
    /// first.
    pub fn at_next_nonce(&self) -> &[RecordedAttempt] {
        self.next_nonce.map_or(&[], |nonce| at_nonce(&self.open, nonce))
    }

    /// Returns the lowest open (not yet spent) nonce that has attempts, together with those attempts.
    pub fn lowest_open(&self) -> Option<(u64, &[RecordedAttempt])> {
        let nonce = self.open.first()?.request.nonce;
        Some((nonce, at_nonce(&self.open, nonce)))
    }

    /// Checks whether L1 has already spent a nonce that still has open attempts in the ledger. `count` is the publisher's
    /// transaction count on L1.
    pub fn has_spent_open_nonce(&self, count: u64) -> bool {
        self.lowest_open().is_some_and(|(nonce, _)| count > nonce)
    }

    /// Checks whether the ledger's next nonce is above `count`, the publisher's transaction count on L1. L1 cannot mine the next
    /// attempt while this gap exists.
    pub fn has_nonce_gap(&self, count: u64) -> bool {
        self.next_nonce.is_some_and(|nonce| nonce > count)
    }
}

fn at_nonce(lowest: &[RecordedAttempt], nonce: u64) -> &[RecordedAttempt] {
    let count = lowest.iter().take_while(|attempt| attempt.request.nonce == nonce).count();
    lowest.get(..count).unwrap_or(&[])
}

/// The reason why the ledger refused to record an attempt or an outcome. The ledger is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum AttemptRefusal {
    /// The request does not use the nonce that the ledger expects.
    #[error("nonce {requested} of {publisher}, expected {expected}")]
    Nonce { publisher: Address, requested: u64, expected: u64 },
    /// The publisher already has an attempt for a later slot than the requested slot. The ledger accepts no new transaction for a
    /// slot that has passed.
    #[error("attempt for slot {requested}, but this publisher already has an attempt for slot {newest}")]
    PastSlot { requested: Slot, newest: Slot },
    /// A fee is not at least twice that of every earlier attempt at this nonce.
    #[error("{fee} is {requested} wei, expected at least {least} wei")]
    FeeTooLow {
        /// The name of the field of `Fees` that is too low.
        fee: String,
        requested: u128,
        least: u128,
    },
    /// The tip is above the fee cap, or the gas limit is zero. No L1 pool would accept the transaction.
    #[error("no transaction: tip {tip} wei, fee cap {fee_cap} wei, gas limit {gas_limit}")]
    NotATransaction { tip: u128, fee_cap: u128, gas_limit: u64 },
    /// The attempt's duty is not a bundle duty, belongs to another slot, or is not bound to a root.
    #[error("{duty} is not a bound bundle duty of slot {slot}")]
    NoBundle { duty: Duty, slot: Slot },
    /// The ledger has reached its limit on publishers, on nonces per publisher, or on attempts per nonce.
    #[error("{count} {what}, expected at most {limit}")]
    Full {
        /// The name of the limited resource: `publishers`, `nonces` or `attempts`.
        what: String,
        count: usize,
        limit: usize,
    },
    /// The outcome refers to a publisher or nonce that the ledger has no record of.
    #[error("nothing is recorded for nonce {nonce} of {publisher}")]
    Unknown { publisher: Address, nonce: u64 },
    /// The nonce was reported as final before it was reported as mined.
    #[error("nonce {nonce} of {publisher} is not mined")]
    NotMined { publisher: Address, nonce: u64 },
    /// The attempt names a vote whose duty is not bound to a root.
    #[error("{duty} is not bound, so no transaction may carry its vote")]
    UnboundVote { duty: Duty },
    /// The attempt carries votes, which the rules version in force does not allow.
    #[error(
        "version {version} of the rules is in force, and votes need version {}: run `ollin cluster upgrade --all`",
        RulesVersion::VOTES
    )]
    Rules { version: RulesVersion },
    /// The attempt is a plain cancellation, which the rules version in force does not allow.
    #[error(
        "L1's pool holds a transaction without blobs from the publisher. Cancelling it needs version {} of the rules, and version \
         {version} is in force: run `ollin cluster upgrade --all`",
        RulesVersion::PLAIN_CANCELLATION
    )]
    PlainCancellationRules { version: RulesVersion },
}
