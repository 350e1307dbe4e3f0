//! Names the kinds of duty in Ollin's own files and in its status.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{BlockIndex, DutyKind};

/// The name of a kind of duty, without a block index. Interchange files, outlet records and the status spell it in snake case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DutyName {
    BlockProposal,
    CheckpointProposal,
    Attestation,
    AttestationsAndSigners,
    GovernanceVote,
    SlashingVote,
}

impl DutyName {
    /// Returns the kind with this name and `index`. Returns `None` if a block lacks its index, or if another kind has one.
    pub fn with_index(self, index: Option<BlockIndex>) -> Option<DutyKind> {
        let kind = match self {
            Self::BlockProposal => DutyKind::BlockProposal { index: index? },
            Self::CheckpointProposal => DutyKind::CheckpointProposal,
            Self::Attestation => DutyKind::Attestation,
            Self::AttestationsAndSigners => DutyKind::AttestationsAndSigners,
            Self::GovernanceVote => DutyKind::GovernanceVote,
            Self::SlashingVote => DutyKind::SlashingVote,
        };
        (kind.block_index() == index).then_some(kind)
    }
}

impl DutyKind {
    pub const fn name(self) -> DutyName {
        match self {
            Self::BlockProposal { .. } => DutyName::BlockProposal,
            Self::CheckpointProposal => DutyName::CheckpointProposal,
            Self::Attestation => DutyName::Attestation,
            Self::AttestationsAndSigners => DutyName::AttestationsAndSigners,
            Self::GovernanceVote => DutyName::GovernanceVote,
            Self::SlashingVote => DutyName::SlashingVote,
        }
    }
}

impl fmt::Display for DutyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

#[cfg(test)]
mod tests {
    use serde::de::value::{Error, StringDeserializer};

    use super::*;

    #[test]
    fn each_kind_is_found_again_by_its_written_name_and_its_index() {
        for kind in DutyKind::ALL.into_iter().chain([DutyKind::BlockProposal { index: BlockIndex::new(7) }]) {
            let written = kind.name().to_string();
            assert_eq!(written, kind.official_name().to_lowercase());
            let name = DutyName::deserialize(StringDeserializer::<Error>::new(written)).unwrap();
            assert_eq!(name.with_index(kind.block_index()), Some(kind));
            let wrong_index = if kind.is_block() { None } else { Some(BlockIndex::new(0)) };
            assert_eq!(name.with_index(wrong_index), None, "{kind}");
        }
    }
}
