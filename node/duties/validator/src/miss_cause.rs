//! Defines the reasons why another proposer's checkpoint was not attested.

use ollin_builder::TransientError;
use ollin_consensus::Refusal;
use ollin_protocol::field::Fr;
use ollin_protocol::units::{BlockIndex, Slot};

/// A report that a slot ended without our attestation, for the recorder of missed duties.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnattestedSlot {
    pub slot: Slot,
    /// The last problem that prevented the attestation.
    pub cause: AttestationMissCause,
}

/// A problem that prevents this replica from attesting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AttestationMissCause {
    #[error("the slot's committee could not be read from L1")]
    CommitteeUnread,
    /// The rollup's escape hatch is open for this epoch, so the committee does not attest.
    #[error("the epoch's escape hatch is open")]
    HatchOpen,
    /// No checkpoint proposal for the slot was received.
    #[error("no checkpoint proposal was heard by any replica; this one had {peers} peers")]
    CheckpointNotHeard {
        /// The number of this replica's p2p peers when it began to wait for the checkpoint proposal.
        peers: usize,
    },
    /// The checkpoint was received, but one of its blocks was not. The p2p network has no protocol for requesting a missed block
    /// proposal.
    #[error("block {0} of the checkpoint was not heard by any replica")]
    BlockNotHeard(BlockIndex),
    /// Some of a block's transactions could not be fetched.
    #[error("no peer and no replica delivered all transactions of block {0}")]
    TransactionsMissing(BlockIndex),
    /// The archiver has not synced the proposal's parent yet.
    #[error("the proposal builds on archive {0}, which the archiver has not synced from L1 yet")]
    ParentUnknown(Fr),
    /// A block's execution could not be finished.
    #[error("block {index} was not executed: {reason}")]
    NotExecuted { index: BlockIndex, reason: String },
    /// The proposal breaks a rule, or executing it gives a different result.
    #[error("the proposal is invalid: {0}")]
    Invalid(String),
    /// The attestation's claim got no decision from the signing log.
    #[error("{0}")]
    NoQuorum(String),
    /// The signing log refused the attestation.
    #[error(transparent)]
    Refused(Box<Refusal>),
    #[error("{0}")]
    SignerFailed(String),
}

impl AttestationMissCause {
    pub(crate) fn not_executed(index: BlockIndex, missing: &TransientError) -> Self {
        Self::NotExecuted { index, reason: missing.to_string() }
    }
}
