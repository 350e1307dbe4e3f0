//! Defines the kinds of message that an attester signs.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::BlockIndex;

/// The kind of a duty. The variants match the duty types of the official high-availability signer.
///
/// The order of the variants is part of the format of the signing log and its snapshots. Append new variants, and never reorder
/// them.
///
/// Source: npm @aztec/validator-ha-signer 4.1.2, `src/types.ts` (`DutyType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum DutyKind {
    /// The proposer signs one block of its checkpoint. Each block index is a separate duty.
    BlockProposal { index: BlockIndex },
    /// The proposer signs the slot's checkpoint.
    CheckpointProposal,
    /// A committee member attests to the slot's checkpoint.
    Attestation,
    /// The proposer signs the collected attestations together with the list of their signers.
    AttestationsAndSigners,
    /// The proposer votes in a governance round.
    GovernanceVote,
    /// The proposer votes in a slashing round.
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
