//! Packs, unpacks and validates a committee's attestations in the rollup contract's format. The format is a bitmap of signers,
//! followed by a signature or an address for each member.

use alloy_primitives::{Address, B256, keccak256};
use alloy_sol_types::SolType;
use alloy_sol_types::sol_data;
use serde::{Deserialize, Serialize};

use crate::signature::{RawSignature, Signature, SignatureError, recover};
use crate::units::SigningRoot;

const SIGNATURE_BYTES: usize = 65;
const ADDRESS_BYTES: usize = 20;
/// The maximum number of entries that `CommitteeAttestations::signatures` reads from packed attestations, which bounds its work
/// on untrusted calldata. It is five times the largest committee of any known rollup.
const MAX_ENTRIES_READ: usize = 256;

/// The domain separator for the message in which the proposer signs the attestations and their signers. Source: npm @aztec/stdlib
/// 4.1.2, `src/p2p/signature_utils.ts`.
const ATTESTATIONS_AND_SIGNERS_DOMAIN: u8 = 2;

/// A committee's attestations in packed form, exactly as they appear in L1 calldata.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/block/proposal/attestations_and_signers.ts`; npm @aztec/l1-artifacts 4.1.2,
/// `AttestationLib`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitteeAttestations {
    /// The bitmap of signers. Bit 7-(i mod 8) of byte i/8 is set if committee member i signed.
    pub signature_indices: Vec<u8>,
    /// One entry per committee member, concatenated. An entry is a 65-byte signature (v, r, s) if the member signed, and
    /// otherwise its 20-byte address.
    pub signatures_or_addresses: Vec<u8>,
}

/// One committee member's entry in the packed attestations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitteeEntry {
    /// The member signed. Its address is not stored, because it can be recovered from the signature.
    Signed(Signature),
    /// The member did not sign.
    Unsigned(Address),
}

/// An error from unpacking attestations for a committee of a given size.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AttestationsError {
    /// The bitmap's length does not match the committee size.
    #[error("bitmap of {found} bytes for a committee of {members}")]
    Bitmap { found: usize, members: usize },
    /// The total length of the entries does not match the bitmap.
    #[error("{found} bytes of entries, the bitmap needs {expected}")]
    Entries { found: usize, expected: usize },
    /// A member's signature is malformed.
    #[error("signature of member {index}: {source}")]
    Signature { index: usize, source: SignatureError },
}

/// The reason that a checkpoint's attestations are invalid. Only the first fault in committee order is reported.
///
/// Source: npm @aztec/archiver 4.1.2, `src/modules/validation.ts`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AttestationFault {
    /// The packed bytes do not match the committee size. The rollup contract rejects such a proposal.
    #[error(transparent)]
    Malformed(AttestationsError),
    /// An entry does not belong to the committee member at its index. Its signature is unrecoverable or from another key, or its
    /// address is wrong.
    #[error("attestation {index} does not belong to committee member {expected}")]
    Invalid {
        /// The entry's index in the committee, which the invalidation call on L1 takes as an argument.
        index: usize,
        /// The address of the committee member to whom the entry should belong.
        expected: Address,
    },
    /// The signatures are valid, but do not come from more than two thirds of the committee.
    #[error("{have} signatures, {needed} needed")]
    Insufficient {
        have: usize,
        /// The minimum number of signatures for a committee of this size (see [`required_signatures`]).
        needed: usize,
    },
}

/// One committee member's entry in the packed attestations, before its signature is validated.
enum RawEntry {
    Signature(RawSignature),
    Address(Address),
}

impl CommitteeAttestations {
    /// Packs the entries, which are in committee order.
    pub fn pack(entries: &[CommitteeEntry]) -> Self {
        let mut packed = Self { signature_indices: vec![0; entries.len().div_ceil(8)], signatures_or_addresses: Vec::new() };
        for (index, entry) in entries.iter().enumerate() {
            match entry {
                CommitteeEntry::Signed(signature) => {
                    packed.signature_indices[index / 8] |= mask(index);
                    packed.signatures_or_addresses.extend(signature.to_packed65());
                }
                CommitteeEntry::Unsigned(address) => packed.signatures_or_addresses.extend(address.as_slice()),
            }
        }
        packed
    }

    /// Unpacks the entries for a committee of size `members`.
    ///
    /// # Errors
    /// [`AttestationsError`] if a signature is malformed, or the lengths do not match the committee. The rollup contract also
    /// rejects such lengths.
    pub fn unpack(&self, members: usize) -> Result<Vec<CommitteeEntry>, AttestationsError> {
        let parse = |(index, entry)| match entry {
            RawEntry::Address(address) => Ok(CommitteeEntry::Unsigned(address)),
            RawEntry::Signature(raw) => {
                raw.parse().map(CommitteeEntry::Signed).map_err(|source| AttestationsError::Signature { index, source })
            }
        };
        self.raw_entries(members)?.into_iter().enumerate().map(parse).collect()
    }

    /// Computes `keccak256(abi.encode(attestations))`, which is the hash that the rollup contract stores and emits for a
    /// checkpoint.
    pub fn attestations_hash(&self) -> B256 {
        let parts = (self.signature_indices.as_slice(), self.signatures_or_addresses.as_slice());
        keccak256(<(sol_data::Bytes, sol_data::Bytes)>::abi_encode(&parts))
    }

    /// Validates the attestations against `committee` and the signing root `root`, and returns the number of signatures. A rollup
    /// without a committee requires no attestations.
    ///
    /// # Errors
    /// The first [`AttestationFault`] that is found.
    pub fn validate(&self, committee: &[Address], root: &SigningRoot) -> Result<usize, AttestationFault> {
        if committee.is_empty() {
            return Ok(0);
        }
        let entries = self.raw_entries(committee.len()).map_err(AttestationFault::Malformed)?;
        let mut have = 0;
        for (index, (entry, member)) in entries.iter().zip(committee).enumerate() {
            let found = match entry {
                RawEntry::Address(address) => Some(*address),
                RawEntry::Signature(raw) => {
                    have += 1;
                    raw.parse().and_then(|signature| recover(root, &signature)).ok()
                }
            };
            if found != Some(*member) {
                return Err(AttestationFault::Invalid { index, expected: *member });
            }
        }
        let needed = required_signatures(committee.len());
        if have < needed { Err(AttestationFault::Insufficient { have, needed }) } else { Ok(have) }
    }

    /// Returns the signatures without validating them, and without needing the committee size. Only the first 256 entries are
    /// read, because the rollup contract accepts a list of any length while its escape hatch (proposing without a committee) is
    /// open.
    pub fn signatures(&self) -> Vec<RawSignature> {
        let mut rest = self.signatures_or_addresses.as_slice();
        let mut found = Vec::new();
        for index in 0..MAX_ENTRIES_READ {
            let signed = self.signature_indices.get(index / 8).is_some_and(|bits| bits & mask(index) != 0);
            let Some((entry, tail)) = rest.split_at_checked(if signed { SIGNATURE_BYTES } else { ADDRESS_BYTES }) else { break };
            if let (true, Ok(bytes)) = (signed, entry.try_into()) {
                found.push(RawSignature::from_packed65(bytes));
            }
            rest = tail;
        }
        found
    }

    fn raw_entries(&self, members: usize) -> Result<Vec<RawEntry>, AttestationsError> {
        if self.signature_indices.len() != members.div_ceil(8) {
            return Err(AttestationsError::Bitmap { found: self.signature_indices.len(), members });
        }
        let signed: Vec<bool> = (0..members).map(|index| self.signature_indices[index / 8] & mask(index) != 0).collect();
        let expected = signed.iter().map(|signed| if *signed { SIGNATURE_BYTES } else { ADDRESS_BYTES }).sum();
        let wrong_length = AttestationsError::Entries { found: self.signatures_or_addresses.len(), expected };
        if self.signatures_or_addresses.len() != expected {
            return Err(wrong_length);
        }
        let mut rest = self.signatures_or_addresses.as_slice();
        let mut entries = Vec::with_capacity(members);
        for signed in signed {
            let entry = if signed {
                rest.split_first_chunk().map(|(bytes, tail)| (RawEntry::Signature(RawSignature::from_packed65(bytes)), tail))
            } else {
                rest.split_first_chunk::<ADDRESS_BYTES>().map(|(bytes, tail)| (RawEntry::Address(Address::new(*bytes)), tail))
            };
            let (entry, tail) = entry.ok_or_else(|| wrong_length.clone())?;
            entries.push(entry);
            rest = tail;
        }
        Ok(entries)
    }
}

const fn mask(index: usize) -> u8 {
    0x80 >> (index % 8)
}

/// Returns the number of signatures required from a committee of size n = `members`, which is floor(2n/3) + 1.
pub const fn required_signatures(members: usize) -> usize {
    // Dividing before multiplying avoids overflow for any committee size.
    members / 3 * 2 + members % 3 * 2 / 3 + 1
}

/// Returns the message in which the proposer signs the attestations and their signers, which is `abi.encode(uint8 2, (bytes,
/// bytes), address[])`.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/block/proposal/attestations_and_signers.ts`.
pub fn attestations_and_signers_message(attestations: &CommitteeAttestations, signers: &[Address]) -> Vec<u8> {
    let parts = (attestations.signature_indices.as_slice(), attestations.signatures_or_addresses.as_slice());
    <(sol_data::Uint<8>, (sol_data::Bytes, sol_data::Bytes), sol_data::Array<sol_data::Address>)>::abi_encode_params(&(
        ATTESTATIONS_AND_SIGNERS_DOMAIN,
        parts,
        signers,
    ))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;

    fn entry(signed: bool, seed: u8) -> CommitteeEntry {
        if signed {
            CommitteeEntry::Signed(Signature::new(B256::repeat_byte(seed), B256::repeat_byte(seed & 0x3f), 27).unwrap())
        } else {
            CommitteeEntry::Unsigned(Address::repeat_byte(seed))
        }
    }

    proptest! {
        #[test]
        fn packed_attestations_round_trip_and_a_wrong_length_is_rejected(signed in prop::collection::vec(any::<bool>(), 0..70), cut in 1usize..90) {
            let entries: Vec<_> = signed.iter().zip(0u8..).map(|(signed, seed)| entry(*signed, seed)).collect();
            let packed = CommitteeAttestations::pack(&entries);
            prop_assert_eq!(packed.unpack(entries.len()).unwrap(), entries.clone());
            let signatures = entries.iter().filter_map(|entry| match entry {
                CommitteeEntry::Signed(signature) => Some(RawSignature::from(*signature)),
                CommitteeEntry::Unsigned(_) => None,
            });
            prop_assert_eq!(packed.signatures(), signatures.collect::<Vec<_>>());
            let mut short = packed.clone();
            let left = short.signatures_or_addresses.len().saturating_sub(cut);
            short.signatures_or_addresses.truncate(left);
            prop_assert!(entries.is_empty() || short.unpack(entries.len()).is_err());
            let mut long = packed.clone();
            long.signatures_or_addresses.extend(vec![0; cut]);
            prop_assert!(long.unpack(entries.len()).is_err());
            let mut wide = packed;
            wide.signature_indices.push(0);
            prop_assert!(wide.unpack(entries.len()).is_err());
        }
    }

    #[test]
    fn a_committee_quorum_is_two_thirds_of_the_members_plus_one() {
        let expected = [(1, 1), (2, 2), (3, 3), (4, 3), (24, 17), (48, 33)];
        assert!(expected.into_iter().all(|(members, needed)| required_signatures(members) == needed));
        assert_eq!(required_signatures(usize::MAX), usize::MAX / 3 * 2 + 1);
    }

    #[test]
    fn a_malformed_attestation_signature_is_reported_with_its_committee_index() {
        let committee = [Address::repeat_byte(0), Address::repeat_byte(1)];
        let mut packed = CommitteeAttestations::pack(&[entry(false, 0), entry(true, 1)]);
        packed.signatures_or_addresses[20] = 0;
        let root = SigningRoot::new(B256::ZERO);
        assert_eq!(packed.validate(&committee, &root), Err(AttestationFault::Invalid { index: 1, expected: committee[1] }));
        assert_matches!(packed.unpack(2), Err(AttestationsError::Signature { index: 1, .. }));
    }

    #[test]
    fn unsigned_committee_entries_do_not_count_towards_the_attestation_quorum() {
        let committee = [Address::repeat_byte(0), Address::repeat_byte(1)];
        let packed = CommitteeAttestations::pack(&[entry(false, 0), entry(false, 1)]);
        let root = SigningRoot::new(B256::ZERO);
        assert_eq!(packed.validate(&committee, &root), Err(AttestationFault::Insufficient { have: 0, needed: 2 }));
        assert_eq!(CommitteeAttestations::default().validate(&[], &root), Ok(0));
    }
}
