//! Describes how official nodes of 4.x, 5 and 6 sign their duties, as seen by the database and the remote signer that they use.
//!
//! Each question about a [`Family`] is an exhaustive `match` in this file, so that a new family must answer all of them.
//!
//! Source: npm @aztec/validator-client 4.1.2, `src/key_store/ha_key_store.ts`; aztec-node v6.0.0-nightly.20260822,
//! `stdlib/src/p2p/signature_utils.ts`, `ethereum/src/contracts/slashing_proposer.ts`.

use std::str::FromStr;

use alloy_primitives::{Address, B256, U256, keccak256};
use alloy_sol_types::Eip712Domain;
use serde::{Deserialize, Serialize};

use crate::signature::eip191;
use crate::units::DutyKind;
use crate::units::SigningRoot;

/// A group of official node releases that use the same signing formats. The order of the variants is part of the signing log's
/// format. Append new variants, and never reorder them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
pub enum Family {
    /// Official releases 4.1.2 and later within major version 4.
    #[serde(rename = "4.x")]
    #[display("4.x")]
    V4,
    /// Official releases of major versions 5 and 6.
    #[serde(rename = "5/6")]
    #[display("5/6")]
    V5,
}

/// An error from parsing a string that is not the name of a family of official nodes.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no family {0:?} of official nodes: expected 4.x or 5/6")]
pub struct UnknownFamily(String);

/// The rule that turns an official node's message hash into the signing root. The order of the variants is part of the stored
/// format. Append new variants, and never reorder them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HashForm {
    /// The signing root is the message hash, hashed again with the EIP-191 prefix.
    Prefixed,
    /// The message hash is already an EIP-712 digest, and is used directly as the signing root.
    Digest,
}

/// An EIP-712 type that official nodes of versions 5 and 6 sign in the rollup contract's domain. Each type has the single field
/// `bytes32 payloadHash`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RollupEip712Type {
    BlockProposal,
    CheckpointProposal,
    CheckpointAttestation,
    /// The type of a bundle, which holds a checkpoint's collected attestations and the list of their signers.
    AttestationsAndSigners,
    /// The type of the full transactions that a proposer attaches to a proposal. Signing them is not a duty.
    SignedTxs,
}

impl Family {
    /// All families, from the oldest to the newest.
    pub const ALL: [Self; 2] = [Self::V4, Self::V5];
    /// The furthest that the nodes of any family build ahead.
    pub const MAX_SLOTS_AHEAD: u64 = 1;

    /// Returns the family of the nodes that use a schema version.
    pub fn of_schema(version: i32) -> Option<Self> {
        Self::ALL.into_iter().rfind(|family| version >= family.schema_version())
    }

    /// Returns the database schema version that official nodes of this family require in order to start.
    pub const fn schema_version(self) -> i32 {
        match self {
            Self::V4 => 1,
            Self::V5 => 2,
        }
    }

    /// Returns the releases whose SQL statements the database port supports.
    pub const fn releases(self) -> &'static str {
        match self {
            Self::V4 => "4.1.2",
            Self::V5 => "5.0.0 and later",
        }
    }

    /// Returns the names of the migrations that lead to [`Self::schema_version`].
    pub const fn migrations(self) -> &'static [&'static str] {
        match self {
            Self::V4 => &["1_initial-schema"],
            Self::V5 => &["1_initial-schema", "2_add-checkpoint-number"],
        }
    }

    /// Checks whether a release of this family may require a later schema than [`Self::schema_version`].
    pub const fn has_later_schemas(self) -> bool {
        match self {
            Self::V4 => false,
            Self::V5 => true,
        }
    }

    /// Checks whether a claim has the column `checkpoint_number`.
    pub const fn states_checkpoint_number(self) -> bool {
        match self {
            Self::V4 => false,
            Self::V5 => true,
        }
    }

    /// Checks whether one node must sign all blocks and the checkpoint of a slot (safety rule R28).
    pub const fn has_one_builder(self) -> bool {
        match self {
            Self::V4 => false,
            Self::V5 => true,
        }
    }

    /// Checks whether nodes sign the types of [`RollupEip712Type`].
    pub const fn signs_rollup_types(self) -> bool {
        match self {
            Self::V4 => false,
            Self::V5 => true,
        }
    }

    /// Checks whether a peer's challenge and attached transactions may be signed without a claim. That is safe only if no duty
    /// has the same form (safety rule R26).
    pub const fn allows_unclaimed_messages(self) -> bool {
        match self {
            Self::V4 => false,
            Self::V5 => true,
        }
    }

    /// Checks whether one cluster may serve several rollups. That is safe only if each signature names its rollup (safety rule R32).
    pub const fn allows_several_rollups(self) -> bool {
        match self {
            Self::V4 => false,
            Self::V5 => true,
        }
    }

    /// Checks whether a node builds on a proposed checkpoint that is not on L1 yet.
    pub const fn builds_on_proposed_parent(self) -> bool {
        match self {
            Self::V4 => false,
            Self::V5 => true,
        }
    }

    /// Checks whether a node reserves the end of its building time for the L1 transaction.
    pub const fn reserves_publishing_time(self) -> bool {
        match self {
            Self::V4 => true,
            Self::V5 => false,
        }
    }

    /// Checks whether a node uses its signature although its `UPDATE` has changed no row.
    pub const fn ignores_empty_update(self) -> bool {
        match self {
            Self::V4 => true,
            Self::V5 => false,
        }
    }

    /// Checks whether a node exits when the database closes an idle connection.
    pub const fn exits_on_closed_connection(self) -> bool {
        match self {
            Self::V4 => true,
            Self::V5 => false,
        }
    }

    /// Returns how many slots ahead this family's nodes build, counted from the slot of the next L1 block.
    pub const fn slots_ahead(self) -> u64 {
        match self {
            Self::V4 => 0,
            Self::V5 => 1,
        }
    }

    /// Returns the rule by which this family turns the message hash of a `kind` duty into its signing root.
    pub const fn form(self, kind: DutyKind) -> HashForm {
        match kind {
            DutyKind::GovernanceVote | DutyKind::SlashingVote => HashForm::Digest,
            DutyKind::BlockProposal { .. }
            | DutyKind::CheckpointProposal
            | DutyKind::Attestation
            | DutyKind::AttestationsAndSigners => match self {
                Self::V4 => HashForm::Prefixed,
                Self::V5 => HashForm::Digest,
            },
        }
    }

    /// Returns the EIP-712 domain name under which this family signs slashing votes.
    pub const fn slashing_domain(self) -> &'static str {
        match self {
            Self::V4 => "TallySlashingProposer",
            Self::V5 => "SlashingProposer",
        }
    }
}

impl FromStr for Family {
    type Err = UnknownFamily;

    fn from_str(text: &str) -> Result<Self, UnknownFamily> {
        Self::ALL.into_iter().find(|family| family.to_string() == text).ok_or_else(|| UnknownFamily(text.to_owned()))
    }
}

impl HashForm {
    /// Converts a message hash to the signing root, which is the 32 bytes that ECDSA signs.
    pub fn root(self, hash: B256) -> SigningRoot {
        match self {
            Self::Prefixed => eip191(hash),
            Self::Digest => SigningRoot::new(hash),
        }
    }
}

impl RollupEip712Type {
    /// The name of the rollup contract's EIP-712 domain.
    pub const DOMAIN: &str = "Aztec Rollup";
    /// All EIP-712 types for which an official node requests signatures. The rollup's `AttesterExit` type has the same domain but
    /// is left out on purpose, because its signature withdraws the stake.
    pub const ALL: [Self; 5] = [
        Self::BlockProposal,
        Self::CheckpointProposal,
        Self::CheckpointAttestation,
        Self::AttestationsAndSigners,
        Self::SignedTxs,
    ];

    /// Returns the name of the EIP-712 primary type.
    pub const fn name(self) -> &'static str {
        match self {
            Self::BlockProposal => "BlockProposal",
            Self::CheckpointProposal => "CheckpointProposal",
            Self::CheckpointAttestation => "CheckpointAttestation",
            Self::AttestationsAndSigners => "AttestationsAndSigners",
            Self::SignedTxs => "SignedTxs",
        }
    }

    /// Returns the EIP-712 type that is signed for a duty, or `None` for votes, which have their own domains.
    pub const fn for_duty(kind: DutyKind) -> Option<Self> {
        match kind {
            DutyKind::BlockProposal { .. } => Some(Self::BlockProposal),
            DutyKind::CheckpointProposal => Some(Self::CheckpointProposal),
            DutyKind::Attestation => Some(Self::CheckpointAttestation),
            DutyKind::AttestationsAndSigners => Some(Self::AttestationsAndSigners),
            DutyKind::GovernanceVote | DutyKind::SlashingVote => None,
        }
    }

    /// Computes the signing root for `payload_hash`, which is its EIP-712 digest under this type.
    pub fn root(self, chain_id: u64, rollup: Address, payload_hash: B256) -> SigningRoot {
        let domain =
            Eip712Domain::new(Some(Self::DOMAIN.into()), Some("1".into()), Some(U256::from(chain_id)), Some(rollup), None);
        let type_hash = keccak256(format!("{}(bytes32 payloadHash)", self.name()));
        let struct_hash = keccak256([type_hash.0, payload_hash.0].concat());
        SigningRoot::new(keccak256([&[0x19, 0x01], domain.separator().as_slice(), struct_hash.as_slice()].concat()))
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{address, b256};
    use serde::de::value::{Error, U32Deserializer};

    use super::*;

    #[test]
    fn the_list_has_every_family_at_its_stored_position() {
        let stored: Vec<_> =
            (0..).map_while(|position| Family::deserialize(U32Deserializer::<Error>::new(position)).ok()).collect();
        assert_eq!(stored, Family::ALL);
    }

    #[test]
    fn no_family_builds_further_ahead_than_the_floors_allow_for() {
        assert_eq!(Family::ALL.map(Family::slots_ahead).into_iter().max(), Some(Family::MAX_SLOTS_AHEAD));
    }

    #[test]
    fn a_family_that_signs_a_duty_as_a_bare_hash_has_one_rollup_and_no_unclaimed_messages() {
        for family in Family::ALL {
            if DutyKind::ALL.into_iter().any(|kind| family.form(kind) == HashForm::Prefixed) {
                assert!(!family.allows_unclaimed_messages(), "{family}");
                assert!(!family.allows_several_rollups(), "{family}");
            }
        }
    }

    /// Checks the EIP-712 digest of each type against the value that the JavaScript library viem computed for the version 6
    /// rollup on mainnet.
    #[test]
    fn the_eip712_digests_of_aztec_version_6_match_those_computed_by_viem() {
        let rollup = address!("e37a2663cc9c119ba41572c40fab0bbb23a5402f");
        let expected = [
            b256!("b91107fe8295ad084d5c0c0aafd840447359a3423f8dd5c8eebcdfef553e2dc4"),
            b256!("0181bf0a7c869d2afbddb5f57c5fd45a0751fb152b425b6ad62ff7e5ba868e67"),
            b256!("0e7e743601b211586da7efc20afec60c1ad19feaa50dcc0c6c38c82b5ad8e4d0"),
            b256!("1ee76a2a235d5d5a2399dfc6f4516d0782aa8cc786a567e80262057ff5805373"),
            b256!("bcf670ab106e5591575b8020b298616f965b0fb7130b773ea6f84bce80c5d982"),
        ];
        assert_eq!(RollupEip712Type::ALL.map(|one| *one.root(1, rollup, B256::repeat_byte(0x11)).get()), expected);
    }
}
