//! What an attester signs.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::units::BlockIndex;

/// The kinds of duty, as the official HA key tells them apart.
///
/// The position of a variant is part of the log's and the snapshot's format: append, never reorder.
///
/// Source: npm @aztec/validator-ha-signer 4.1.2, `src/types.ts` (`DutyType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum DutyKind {
    /// A block of the proposer's checkpoint; each index is a duty of its own.
    BlockProposal {
        /// Position of the block in its checkpoint, from 0.
        index: BlockIndex,
    },
    /// The proposer's checkpoint of the slot.
    CheckpointProposal,
    /// A committee member's attestation to the slot's checkpoint.
    Attestation,
    /// The proposer's signature under the collected attestations and their signers.
    AttestationsAndSigners,
    /// A vote in a governance round.
    GovernanceVote,
    /// A vote in a slashing round.
    SlashingVote,
}

impl fmt::Display for DutyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BlockProposal { index } => write!(f, "block proposal {index}"),
            Self::CheckpointProposal => f.write_str("checkpoint proposal"),
            Self::Attestation => f.write_str("attestation"),
            Self::AttestationsAndSigners => f.write_str("attestations and signers"),
            Self::GovernanceVote => f.write_str("governance vote"),
            Self::SlashingVote => f.write_str("slashing vote"),
        }
    }
}
