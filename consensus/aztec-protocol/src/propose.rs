//! Encodes and decodes the calldata of `Rollup.propose`, and computes the digest that attesters sign.

use alloy_primitives::{Address, B256, I256, U256, keccak256};
use alloy_sol_types::SolCall;
use serde::{Deserialize, Serialize};

use crate::attestations::CommitteeAttestations;
use crate::field::{FieldError, Fr};
use crate::gossip::attestation_message;
use crate::hash::sha256_to_field;
use crate::header::{CheckpointHeader, GasFees};
use crate::signature::{RawSignature, eip191};
use crate::units::{SigningRoot, Slot};

/// The maximum change to the fee asset's price in one checkpoint, in basis points.
///
/// Source: npm @aztec/ethereum 4.1.2, `src/contracts/fee_asset_price_oracle.ts`; npm @aztec/l1-artifacts 4.1.2, `FeeLib`.
pub const MAX_FEE_ASSET_PRICE_MODIFIER: i64 = 100;

pub const PROPOSE_SELECTOR: [u8; 4] = abi::proposeCall::SELECTOR;

mod abi {
    #![allow(unreachable_pub, clippy::too_many_arguments, reason = "generated")]
    alloy_sol_types::sol! {
        struct GasFees { uint128 feePerDaGas; uint128 feePerL2Gas; }
        struct ProposedHeader {
            bytes32 lastArchiveRoot; bytes32 blockHeadersHash; bytes32 blobsHash; bytes32 inHash; bytes32 outHash;
            uint256 slotNumber; uint256 timestamp; address coinbase; bytes32 feeRecipient; GasFees gasFees; uint256 totalManaUsed;
        }
        struct OracleInput { int256 feeAssetPriceModifier; }
        struct ProposeArgs { bytes32 archive; OracleInput oracleInput; ProposedHeader header; }
        struct CommitteeAttestations { bytes signatureIndices; bytes signaturesOrAddresses; }
        struct Signature { uint8 v; bytes32 r; bytes32 s; }
        function propose(
            ProposeArgs args, CommitteeAttestations attestations, address[] signers,
            Signature attestationsAndSignersSignature, bytes blobInput
        );
    }
}

/// The proposed checkpoint, as the first argument of the rollup contract's `propose` function.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProposeArgs {
    /// The root of the archive tree once all blocks of the checkpoint have been added.
    pub archive: Fr,
    /// The proposed change to the fee asset's price, in basis points from -100 to 100.
    pub fee_asset_price_modifier: i64,
    pub header: CheckpointHeader,
}

/// All arguments of a call to the rollup contract's `propose` function, which publishes a checkpoint.
///
/// Source: npm @aztec/l1-artifacts 4.1.2, `IRollupCore.propose`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProposeCall {
    pub args: ProposeArgs,
    /// The committee's attestations, in the rollup contract's packed format.
    pub attestations: CommitteeAttestations,
    /// The committee members that signed, in committee order.
    pub signers: Vec<Address>,
    /// The proposer's signature over the attestations and signers. It is all zeros if the rollup has no committee.
    pub signature: RawSignature,
    /// The number of blobs, followed by their KZG commitments.
    pub blob_input: Vec<u8>,
}

/// A decoded `propose` call whose checkpoint may be malformed, because the rollup contract does not check that the archive root
/// and the header's values are field elements. Callers must verify the attestations before they rely on the arguments.
#[derive(Debug)]
pub struct RawProposeCall {
    /// The slot in the checkpoint header, which the rollup contract requires to be the current slot.
    pub slot: Slot,
    /// The digest that attesters sign. It is computed from the raw calldata, so it is available even if the checkpoint is
    /// malformed.
    pub payload_digest: B256,
    /// The parsed checkpoint, or the error that shows it to be malformed. No node can use a malformed checkpoint.
    pub args: Result<ProposeArgs, ProposeError>,
    /// The committee's attestations, in the rollup contract's packed format.
    pub attestations: CommitteeAttestations,
    /// The committee members that the L1 caller listed as signers. No hash stored on L1 covers this list, the proposer's
    /// signature or the blob input.
    pub signers: Vec<Address>,
    /// The proposer's signature over attestations and signers.
    pub signature: RawSignature,
    /// The number of blobs, followed by their KZG commitments.
    pub blob_input: Vec<u8>,
}

/// An error from decoding the calldata of the rollup contract's `propose` function.
#[derive(Debug, thiserror::Error)]
pub enum ProposeError {
    /// The function selector is wrong, or the arguments are not valid ABI encoding.
    #[error("calldata of propose: {0}")]
    Abi(#[from] alloy_sol_types::Error),
    /// A 32-byte value that must be a field element is not below the modulus.
    #[error("{what} in calldata of propose: {source}")]
    Field { what: &'static str, source: FieldError },
    /// A number is too large for the Rust type that holds it.
    #[error("{what} in calldata of propose is out of range")]
    Range { what: &'static str },
}

impl ProposeArgs {
    /// Returns the message that an attester signs, which is the four ABI words `uint8 1 | archive | int256 modifier | header
    /// hash`.
    ///
    /// Source: npm @aztec/stdlib 4.1.2, `src/p2p/consensus_payload.ts`.
    pub fn attestation_message(&self) -> [u8; 128] {
        attestation_message(self.header.hash(), self.archive.to_word(), modifier_word(self.fee_asset_price_modifier))
    }

    /// Returns the digest that the rollup contract stores and emits for the checkpoint. It is the keccak-256 hash of
    /// [`Self::attestation_message`], without the EIP-191 prefix.
    pub fn payload_digest(&self) -> B256 {
        keccak256(self.attestation_message())
    }

    /// Returns the signing root of an attestation, which is the EIP-191 hash of [`Self::payload_digest`].
    pub fn attestation_root(&self) -> SigningRoot {
        eip191(self.payload_digest())
    }
}

impl ProposeCall {
    /// Returns the calldata, starting with the function selector.
    pub fn encode(&self) -> Vec<u8> {
        let call = abi::proposeCall {
            args: abi::ProposeArgs {
                archive: self.args.archive.to_word(),
                oracleInput: abi::OracleInput {
                    feeAssetPriceModifier: I256::from_raw(U256::from_be_bytes(modifier_word(self.args.fee_asset_price_modifier))),
                },
                header: encode_header(&self.args.header),
            },
            attestations: abi::CommitteeAttestations {
                signatureIndices: self.attestations.signature_indices.clone().into(),
                signaturesOrAddresses: self.attestations.signatures_or_addresses.clone().into(),
            },
            signers: self.signers.clone(),
            attestationsAndSignersSignature: abi::Signature { v: self.signature.v, r: self.signature.r, s: self.signature.s },
            blobInput: self.blob_input.clone().into(),
        };
        call.abi_encode()
    }

    /// Decodes calldata that starts with the function selector. It accepts every ABI layout that the rollup contract accepts.
    ///
    /// # Errors
    /// [`ProposeError`] if the call is not `propose`, a value is not a field element, or a number is out of range.
    pub fn decode(calldata: &[u8]) -> Result<Self, ProposeError> {
        RawProposeCall::decode(calldata)?.parse()
    }
}

impl RawProposeCall {
    /// Decodes calldata that starts with the function selector. It succeeds for every call that the rollup contract can have
    /// accepted.
    ///
    /// # Errors
    /// [`ProposeError`] if the call is not `propose`, or its slot or timestamp is out of range.
    pub fn decode(calldata: &[u8]) -> Result<Self, ProposeError> {
        let call = abi::proposeCall::abi_decode(calldata)?;
        Ok(Self {
            slot: slot(&call.args.header)?,
            payload_digest: raw_payload_digest(&call.args)?,
            args: decode_args(&call.args),
            attestations: CommitteeAttestations {
                signature_indices: call.attestations.signatureIndices.into(),
                signatures_or_addresses: call.attestations.signaturesOrAddresses.into(),
            },
            signers: call.signers,
            signature: RawSignature {
                v: call.attestationsAndSignersSignature.v,
                r: call.attestationsAndSignersSignature.r,
                s: call.attestationsAndSignersSignature.s,
            },
            blob_input: call.blobInput.into(),
        })
    }

    /// Returns the signing root that the committee's attestations to this checkpoint must have signed.
    pub fn attestation_root(&self) -> SigningRoot {
        eip191(self.payload_digest)
    }

    /// Converts the call to a `ProposeCall`, which requires a well-formed checkpoint.
    ///
    /// # Errors
    /// [`ProposeError`] if a value is not a field element, or a number is out of range.
    pub fn parse(self) -> Result<ProposeCall, ProposeError> {
        let Self { args, attestations, signers, signature, blob_input, .. } = self;
        Ok(ProposeCall { args: args?, attestations, signers, signature, blob_input })
    }
}

/// Computes [`ProposeArgs::payload_digest`] from the raw ABI words, without requiring them to be field elements.
///
/// Source: npm @aztec/l1-artifacts 4.1.2, `ProposeLib.digest` and `ProposedHeaderLib.hash`.
fn raw_payload_digest(args: &abi::ProposeArgs) -> Result<B256, ProposeError> {
    let header = &args.header;
    let roots = [header.lastArchiveRoot, header.blockHeadersHash, header.blobsHash, header.inHash, header.outHash];
    let fees = [header.gasFees.feePerDaGas, header.gasFees.feePerL2Gas].map(u128::to_be_bytes);
    let packed: [&[u8]; 7] = [
        &roots.map(|root| root.0).concat(),
        &header.slotNumber.to_be_bytes::<32>(),
        &timestamp(header)?.to_be_bytes(),
        header.coinbase.as_slice(),
        header.feeRecipient.as_slice(),
        fees.as_flattened(),
        &header.totalManaUsed.to_be_bytes::<32>(),
    ];
    let modifier = args.oracleInput.feeAssetPriceModifier.to_be_bytes();
    Ok(keccak256(attestation_message(sha256_to_field(&packed.concat()), args.archive, modifier)))
}

fn decode_args(args: &abi::ProposeArgs) -> Result<ProposeArgs, ProposeError> {
    let modifier = i64::try_from(args.oracleInput.feeAssetPriceModifier);
    Ok(ProposeArgs {
        archive: field("archive", args.archive)?,
        fee_asset_price_modifier: modifier.map_err(|_| ProposeError::Range { what: "feeAssetPriceModifier" })?,
        header: decode_header(&args.header)?,
    })
}

fn slot(header: &abi::ProposedHeader) -> Result<Slot, ProposeError> {
    let slot = u32::try_from(header.slotNumber).map_err(|_| ProposeError::Range { what: "slotNumber" })?;
    Ok(Slot::new(slot.into()))
}

fn timestamp(header: &abi::ProposedHeader) -> Result<u64, ProposeError> {
    u64::try_from(header.timestamp).map_err(|_| ProposeError::Range { what: "timestamp" })
}

fn encode_header(header: &CheckpointHeader) -> abi::ProposedHeader {
    abi::ProposedHeader {
        lastArchiveRoot: header.last_archive_root.to_word(),
        blockHeadersHash: header.block_headers_hash.to_word(),
        blobsHash: header.blobs_hash.to_word(),
        inHash: header.in_hash.to_word(),
        outHash: header.epoch_out_hash.to_word(),
        slotNumber: U256::from(header.slot.get()),
        timestamp: U256::from(header.timestamp),
        coinbase: header.coinbase,
        feeRecipient: header.fee_recipient.to_word(),
        gasFees: abi::GasFees { feePerDaGas: header.gas_fees.fee_per_da_gas, feePerL2Gas: header.gas_fees.fee_per_l2_gas },
        totalManaUsed: header.total_mana_used.to_u256(),
    }
}

fn decode_header(header: &abi::ProposedHeader) -> Result<CheckpointHeader, ProposeError> {
    Ok(CheckpointHeader {
        last_archive_root: field("lastArchiveRoot", header.lastArchiveRoot)?,
        block_headers_hash: field("blockHeadersHash", header.blockHeadersHash)?,
        blobs_hash: field("blobsHash", header.blobsHash)?,
        in_hash: field("inHash", header.inHash)?,
        epoch_out_hash: field("outHash", header.outHash)?,
        slot: slot(header)?,
        timestamp: timestamp(header)?,
        coinbase: header.coinbase,
        fee_recipient: field("feeRecipient", header.feeRecipient)?,
        gas_fees: GasFees { fee_per_da_gas: header.gasFees.feePerDaGas, fee_per_l2_gas: header.gasFees.feePerL2Gas },
        total_mana_used: Fr::from_u256(header.totalManaUsed)
            .map_err(|source| ProposeError::Field { what: "totalManaUsed", source })?,
    })
}

fn field(what: &'static str, word: B256) -> Result<Fr, ProposeError> {
    Fr::try_from(word).map_err(|source| ProposeError::Field { what, source })
}

/// Encodes a signed number as a 32-byte ABI word, in two's complement.
pub(crate) fn modifier_word(modifier: i64) -> [u8; 32] {
    let mut word = if modifier < 0 { [0xff; 32] } else { [0; 32] };
    word[24..].copy_from_slice(&modifier.to_be_bytes());
    word
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn decoding_a_propose_call_names_the_field_that_is_out_of_range() {
        let calldata = ProposeCall {
            args: ProposeArgs::default(),
            attestations: CommitteeAttestations::default(),
            signers: Vec::new(),
            signature: RawSignature::default(),
            blob_input: Vec::new(),
        }
        .encode();
        // Counting 32-byte words from 0 after the selector, word 1 is the price modifier, word 7 the slot and word 8 the
        // timestamp.
        for (word, name) in [(1, "feeAssetPriceModifier"), (7, "slotNumber"), (8, "timestamp")] {
            let mut wild = calldata.clone();
            wild[4 + 32 * word + 8] = 1;
            assert_matches!(ProposeCall::decode(&wild), Err(ProposeError::Range { what }) if what == name);
        }
        let mut wild = calldata;
        wild[4 + 32 * 10] = 0xff;
        assert_matches!(ProposeCall::decode(&wild), Err(ProposeError::Field { what: "feeRecipient", .. }));
        assert_eq!(RawProposeCall::decode(&wild).unwrap().slot, Slot::new(0), "L1 takes it, so its attestations must be read");
    }

    proptest! {
        #[test]
        fn a_propose_call_survives_encoding_and_decoding(
            archive in any::<u64>(), modifier in -100i64..=100, slot in any::<u32>(), lengths in (0usize..70, 0usize..70, 0usize..5, 0usize..70), v in any::<u8>(),
        ) {
            let header = CheckpointHeader { slot: Slot::new(slot.into()), total_mana_used: Fr::from_u64(archive), ..CheckpointHeader::default() };
            let call = ProposeCall {
                args: ProposeArgs { archive: Fr::from_u64(archive), fee_asset_price_modifier: modifier, header },
                attestations: CommitteeAttestations { signature_indices: vec![1; lengths.0], signatures_or_addresses: vec![2; lengths.1] },
                signers: vec![Address::repeat_byte(3); lengths.2],
                signature: RawSignature { v, r: B256::repeat_byte(4), s: B256::repeat_byte(0xff) },
                blob_input: vec![5; lengths.3],
            };
            prop_assert_eq!(RawProposeCall::decode(&call.encode()).unwrap().payload_digest, call.args.payload_digest());
            prop_assert_eq!(ProposeCall::decode(&call.encode()).unwrap(), call);
        }

        #[test]
        fn decoding_random_propose_calldata_never_panics(noise in prop::collection::vec(any::<u8>(), 0..900)) {
            let _ = ProposeCall::decode(&[PROPOSE_SELECTOR.as_slice(), &noise].concat());
        }
    }
}
