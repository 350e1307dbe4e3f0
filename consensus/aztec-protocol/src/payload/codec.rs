//! Validates payloads, and encodes them for storage as a version byte followed by postcard data. The decoder rejects any bytes
//! that the encoder would not produce.

use super::{BlockPayload, BundlePayload, DutyPayload};
use crate::attestations::CommitteeAttestations;
use crate::blob::{BlobCodecError, decode_blob_input};
use crate::header::HeaderError;
use crate::propose::MAX_FEE_ASSET_PRICE_MODIFIER;
use crate::units::Slot;

/// The version of the stored payload format, which is the first byte of an encoded payload.
pub const PAYLOAD_VERSION: u8 = 2;

/// The maximum size of a stored payload in bytes. It allows for 65536 transaction hashes plus the other fields.
pub const MAX_PAYLOAD_BYTES: usize = 4 << 20;

/// The maximum number of transactions in a block proposal. Source: npm @aztec/stdlib 4.1.2, `src/p2p/block_proposal.ts`.
pub const MAX_TX_HASHES: usize = 65_536;

/// The maximum number of signers in a bundle.
pub const MAX_SIGNERS: usize = 4096;

/// The maximum size of the packed votes in a slashing vote, in bytes. It allows two bits for each of 512 committee members.
///
/// Source: npm @aztec/l1-artifacts 4.1.2, `TallySlashingProposer` (`VoteSizeTooBig`).
pub const MAX_VOTE_BYTES: usize = 128;

/// An error from decoding or validating a payload.
#[derive(Debug, thiserror::Error)]
pub enum PayloadError {
    #[error("empty payload")]
    Empty,
    /// The input exceeds the maximum size of a payload.
    #[error("payload of {found} bytes exceeds {MAX_PAYLOAD_BYTES}")]
    TooLong { found: usize },
    /// The payload was stored in a format version that this binary does not read.
    #[error("payload version {found}, this binary reads {PAYLOAD_VERSION}")]
    Version { found: u8 },
    /// The bytes are not a valid postcard encoding of a payload.
    #[error("payload cannot be decoded")]
    Encoding(#[from] postcard::DeserializerError<postcard::UnexpectedEnd, !>),
    /// The encoding is not canonical, because it has trailing bytes or a number in an unnecessarily long form.
    #[error("payload is not in its canonical form")]
    NotCanonical,
    /// The fee asset price modifier is outside the range that the rollup contract accepts.
    #[error("fee asset price modifier {0} is outside -100..=100")]
    Modifier(i64),
    /// A list has more items than the protocol allows.
    #[error("{count} {what} exceed the limit of {limit}")]
    TooMany { what: &'static str, count: usize, limit: usize },
    /// A number does not fit the four bytes that the wire format has for it.
    #[error("{what} {number} exceeds 32 bits")]
    TooLarge { what: &'static str, number: u64 },
    /// The first block of a checkpoint lacks its `CheckpointStart`, the parent state and L1 inputs from which the checkpoint is
    /// built.
    #[error("block index 0 lacks its checkpoint start")]
    StartMissing,
    /// A block other than the checkpoint's first has a `CheckpointStart` (the inputs from which the checkpoint is built). Only
    /// the first block may have that.
    #[error("block index {index} carries a checkpoint start")]
    StartUnexpected { index: u64 },
    /// The block header's number or slot does not fit in the four bytes that its serialization allows.
    #[error(transparent)]
    Header(#[from] HeaderError),
    /// The bundle's list of blob commitments is malformed.
    #[error("blob input: {0}")]
    BlobInput(#[from] BlobCodecError),
}

impl DutyPayload {
    /// Encodes the payload for storage in the signing log.
    pub fn encode(&self) -> Vec<u8> {
        postcard::serialize_with_flavor(self, vec![PAYLOAD_VERSION]).expect("a payload has no unsized or unserialisable part")
    }

    /// Decodes a stored payload.
    ///
    /// # Errors
    /// [`PayloadError`] if the version is unknown, the bytes are not exactly one payload in canonical form, or [`Self::check`]
    /// fails.
    pub fn decode(bytes: &[u8]) -> Result<Self, PayloadError> {
        if bytes.len() > MAX_PAYLOAD_BYTES {
            return Err(PayloadError::TooLong { found: bytes.len() });
        }
        let (version, body) = bytes.split_first().ok_or(PayloadError::Empty)?;
        if *version != PAYLOAD_VERSION {
            return Err(PayloadError::Version { found: *version });
        }
        let (payload, _) = postcard::take_from_bytes::<Self>(body)?;
        payload.check()?;
        // Only the canonical encoding is accepted, so that equal payloads always have equal bytes.
        if payload.encode() == bytes { Ok(payload) } else { Err(PayloadError::NotCanonical) }
    }

    /// Checks that all values are within the protocol's limits. A payload that was constructed rather than decoded must pass this
    /// check before it is claimed.
    ///
    /// # Errors
    /// [`PayloadError`] for the first limit that is exceeded.
    pub fn check(&self) -> Result<(), PayloadError> {
        match self {
            Self::Block(block) => check_block(block),
            Self::Checkpoint(checkpoint) => {
                check_slot(checkpoint.header.slot)?;
                check_modifier(checkpoint.fee_asset_price_modifier)?;
                check_block(&checkpoint.last_block)
            }
            Self::Attestation(attestation) => {
                check_slot(attestation.header.slot)?;
                check_modifier(attestation.fee_asset_price_modifier)
            }
            Self::Bundle(bundle) => check_bundle(bundle),
            Self::GovernanceVote(signal) => check_slot(signal.slot),
            Self::SlashingVote(vote) => {
                check_slot(vote.slot)?;
                check_count("bytes of votes", vote.votes.len(), MAX_VOTE_BYTES)
            }
            Self::Opaque(_) => Ok(()),
        }
    }
}

fn check_block(block: &BlockPayload) -> Result<(), PayloadError> {
    block.header.check()?;
    check_four_bytes("block index", block.index.get())?;
    check_count("transaction hashes", block.tx_hashes.len(), MAX_TX_HASHES)?;
    match (block.index.get(), block.start) {
        (0, None) => Err(PayloadError::StartMissing),
        (index @ 1.., Some(_)) => Err(PayloadError::StartUnexpected { index }),
        (0, Some(_)) | (1.., None) => Ok(()),
    }
}

fn check_bundle(bundle: &BundlePayload) -> Result<(), PayloadError> {
    check_slot(bundle.propose.header.slot)?;
    check_modifier(bundle.propose.fee_asset_price_modifier)?;
    check_count("signers", bundle.signers.len(), MAX_SIGNERS)?;
    check_attestations(&bundle.attestations)?;
    if let Some(invalidation) = &bundle.invalidation {
        check_count("members of a committee", invalidation.committee.len(), MAX_SIGNERS)?;
        check_attestations(&invalidation.attestations)?;
    }
    decode_blob_input(&bundle.blob_input)?;
    Ok(())
}

fn check_attestations(attestations: &CommitteeAttestations) -> Result<(), PayloadError> {
    check_count("bytes of attestation bitmap", attestations.signature_indices.len(), MAX_SIGNERS / 8)?;
    check_count("bytes of attestations", attestations.signatures_or_addresses.len(), MAX_SIGNERS * 65)
}

fn check_slot(slot: Slot) -> Result<(), PayloadError> {
    check_four_bytes("slot", slot.get())
}

fn check_four_bytes(what: &'static str, number: u64) -> Result<(), PayloadError> {
    if number > u64::from(u32::MAX) { Err(PayloadError::TooLarge { what, number }) } else { Ok(()) }
}

const fn check_modifier(modifier: i64) -> Result<(), PayloadError> {
    if modifier.unsigned_abs() > MAX_FEE_ASSET_PRICE_MODIFIER.unsigned_abs() {
        Err(PayloadError::Modifier(modifier))
    } else {
        Ok(())
    }
}

const fn check_count(what: &'static str, count: usize, limit: usize) -> Result<(), PayloadError> {
    if count > limit { Err(PayloadError::TooMany { what, count, limit }) } else { Ok(()) }
}

#[cfg(test)]
pub(super) mod tests;
