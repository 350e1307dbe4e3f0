//! Defines the kinds of message that an attester signs.
//!
//! Each property of a kind is an exhaustive `match` in this file, so that a new kind must state all of them.

use serde::{Deserialize, Serialize};

use crate::BlockIndex;

/// The kind of a duty. The variants match the duty types of the official high-availability signer.
///
/// The order of the variants is part of the format of the signing log and its snapshots. Append new variants, and never reorder
/// them.
///
/// Source: npm @aztec/validator-ha-signer 4.1.2, `src/types.ts` (`DutyType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
pub enum DutyKind {
    /// The proposer signs one block of its checkpoint. Each block index is a separate duty.
    #[display("block proposal {index}")]
    BlockProposal { index: BlockIndex },
    /// The proposer signs the slot's checkpoint.
    #[display("checkpoint proposal")]
    CheckpointProposal,
    /// A committee member attests to the slot's checkpoint.
    #[display("attestation")]
    Attestation,
    /// The proposer signs the collected attestations together with the list of their signers.
    #[display("attestations and signers")]
    AttestationsAndSigners,
    /// The proposer votes in a governance round.
    #[display("governance vote")]
    GovernanceVote,
    /// The proposer votes in a slashing round.
    #[display("slashing vote")]
    SlashingVote,
}

impl DutyKind {
    pub const FIRST_BLOCK: Self = Self::BlockProposal { index: BlockIndex::new(0) };
    /// All kinds, with the first block in place of all blocks.
    pub const ALL: [Self; 6] = [
        Self::FIRST_BLOCK,
        Self::CheckpointProposal,
        Self::Attestation,
        Self::AttestationsAndSigners,
        Self::GovernanceVote,
        Self::SlashingVote,
    ];

    /// Returns the entry of [`Self::ALL`] that official nodes call `name`.
    pub fn from_official_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.official_name() == name)
    }

    /// Returns the value that official nodes write into the column `duty_type`.
    pub const fn official_name(self) -> &'static str {
        match self {
            Self::BlockProposal { .. } => "BLOCK_PROPOSAL",
            Self::CheckpointProposal => "CHECKPOINT_PROPOSAL",
            Self::Attestation => "ATTESTATION",
            Self::AttestationsAndSigners => "ATTESTATIONS_AND_SIGNERS",
            Self::GovernanceVote => "GOVERNANCE_VOTE",
            Self::SlashingVote => "SLASHING_VOTE",
        }
    }

    /// Returns the block's position in its checkpoint, or `None` if this kind is no block.
    pub const fn block_index(self) -> Option<BlockIndex> {
        match self {
            Self::BlockProposal { index } => Some(index),
            Self::CheckpointProposal
            | Self::Attestation
            | Self::AttestationsAndSigners
            | Self::GovernanceVote
            | Self::SlashingVote => None,
        }
    }

    pub const fn is_block(self) -> bool {
        self.block_index().is_some()
    }

    /// Checks whether this duty proposes the contents of a slot, so that safety rule R28 covers it.
    pub const fn is_proposal(self) -> bool {
        match self {
            Self::BlockProposal { .. } | Self::CheckpointProposal => true,
            Self::Attestation | Self::AttestationsAndSigners | Self::GovernanceVote | Self::SlashingVote => false,
        }
    }

    /// Checks whether only the slot's proposer has this duty. Otherwise each member of the committee has it.
    pub const fn belongs_to_proposer(self) -> bool {
        match self {
            Self::BlockProposal { .. }
            | Self::CheckpointProposal
            | Self::AttestationsAndSigners
            | Self::GovernanceVote
            | Self::SlashingVote => true,
            Self::Attestation => false,
        }
    }

    /// Checks whether a claim of this duty counts as evidence that the slot's checkpoint has been proposed.
    pub const fn shows_proposed_checkpoint(self) -> bool {
        match self {
            Self::CheckpointProposal | Self::Attestation => true,
            Self::BlockProposal { .. } | Self::AttestationsAndSigners | Self::GovernanceVote | Self::SlashingVote => false,
        }
    }

    /// Checks whether several official nodes may sign the bound root at the same time.
    ///
    /// This is safe for an attestation, because peers ignore a duplicate. It is useful because the attestation still reaches the
    /// proposer if the first node crashes before sending it, or has no peers.
    pub const fn allows_concurrent_signers(self) -> bool {
        match self {
            Self::Attestation => true,
            Self::BlockProposal { .. }
            | Self::CheckpointProposal
            | Self::AttestationsAndSigners
            | Self::GovernanceVote
            | Self::SlashingVote => false,
        }
    }

    /// Checks whether claiming this duty gives an official node work until the slot ends, so that a healthy node is preferred.
    pub const fn is_contested(self) -> bool {
        match self {
            Self::BlockProposal { index } => index.get() == 0,
            Self::GovernanceVote | Self::SlashingVote => true,
            Self::CheckpointProposal | Self::Attestation | Self::AttestationsAndSigners => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde::de::value::{Error, U32Deserializer};

    use super::*;

    #[test]
    fn the_list_has_as_many_kinds_as_the_stored_format() {
        let count = u32::try_from(DutyKind::ALL.len()).unwrap();
        let beyond = DutyKind::deserialize(U32Deserializer::<Error>::new(count)).unwrap_err();
        assert!(beyond.to_string().ends_with(&format!("variant index 0 <= i < {count}")), "{beyond}");
        assert!(DutyKind::ALL.is_sorted_by(|earlier, later| earlier < later));
    }
}
