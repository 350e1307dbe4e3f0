//! The reasons for which another proposer's checkpoint is not attested.

use ollin_builder::Unavailable;
use ollin_consensus::Refusal;
use ollin_protocol::field::Fr;
use ollin_protocol::units::{BlockIndex, Slot};

/// A slot that has ended without our attestation, for whoever records missed duties.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unattested {
    /// The slot.
    pub slot: Slot,
    /// The last thing that stood in the way.
    pub obstacle: Obstacle,
}

/// Something that keeps this replica from attesting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// The slot's committee is unknown.
    #[error("the slot's committee could not be read from L1")]
    CommitteeUnread,
    /// Nobody attests in this epoch.
    #[error("the epoch's escape hatch is open")]
    HatchOpen,
    /// No message of the proposer's checkpoint has come.
    #[error("no checkpoint proposal was heard by any replica; this one had {peers} peers")]
    CheckpointNotHeard {
        /// Number of this replica's peers when it began to wait.
        peers: usize,
    },
    /// The checkpoint has come, and one of its blocks has not. No protocol asks for a missed one.
    #[error("block {0} of the checkpoint was not heard by any replica")]
    BlockNotHeard(BlockIndex),
    /// A block's transactions are not all here.
    #[error("no peer and no replica delivered all transactions of block {0}")]
    TransactionsMissing(BlockIndex),
    /// The archiver has not reached the proposal's parent.
    #[error("the proposal builds on archive {0}, and L1 was not read up to that")]
    ParentUnknown(Fr),
    /// A block's execution could not be finished.
    #[error("block {index} was not executed: {reason}")]
    NotExecuted {
        /// The block's position.
        index: BlockIndex,
        /// What was missing.
        reason: String,
    },
    /// The proposal breaks a rule, or its execution gives another result.
    #[error("the proposal is invalid: {0}")]
    Invalid(String),
    /// The claim was not decided.
    #[error("{0}")]
    NoQuorum(String),
    /// The log refuses the attestation.
    #[error(transparent)]
    Refused(Box<Refusal>),
    /// A key has failed.
    #[error("{0}")]
    SignerFailed(String),
}

impl Obstacle {
    pub(crate) fn not_executed(index: BlockIndex, missing: &Unavailable) -> Self {
        Self::NotExecuted { index, reason: missing.to_string() }
    }
}
