//! Packs a checkpoint's data into EIP-4844 blobs of 4096 field elements each, decodes such blobs into blocks, and computes their
//! KZG commitments.

mod batch;
mod checkpoint;
mod kzg;
mod marker;
mod tx_effect;
mod tx_fields;

pub use batch::commitments_match;
pub use checkpoint::{
    BlockEnd, DecodedBlock, DecodedCheckpoint, block_end_fields, checkpoint_fields, decode_checkpoint, decode_transaction,
};
pub use kzg::{BlobCommitment, kzg_settings, warm_up};
pub use marker::{BlockEndMarker, BlockEndState, TxStartMarker, checkpoint_end_marker, parse_checkpoint_end_marker};
pub use tx_effect::{ContractClassLog, EffectError, PublicDataWrite, PublicLog, TxEffect};
pub use tx_fields::TxFields;

use alloy_primitives::B256;

use crate::field::{FIELD_BYTES, FieldError, Fr};
use crate::hash::{SpongeFull, sha256_to_field};

pub const BLOB_BYTES: usize = 131_072;

pub const FIELDS_PER_BLOB: usize = 4096;

/// The maximum number of blobs in a checkpoint. Source: npm @aztec/constants 4.1.2, `BLOBS_PER_CHECKPOINT`.
pub const MAX_BLOBS: usize = 6;

const COMMITMENT_BYTES: usize = 48;

/// One EIP-4844 blob. Each Aztec field element occupies one 32-byte blob element, in big-endian order.
#[derive(Clone, PartialEq, Eq)]
pub struct Blob(Box<[u8; BLOB_BYTES]>);

/// An error from packing field elements into blobs, or from decoding a checkpoint from blobs.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BlobCodecError {
    /// The input does not have the length of a blob.
    #[error("a blob has {BLOB_BYTES} bytes, got {0}")]
    Length(usize),
    /// The input is empty, but a checkpoint needs at least one field element and one blob.
    #[error("no blob fields")]
    Empty,
    /// The number of blobs exceeds the limit.
    #[error("{count} blobs exceed the limit of {limit}")]
    TooManyBlobs { count: usize, limit: usize },
    /// A blob element is not below the field modulus.
    #[error("element {index} of the blobs: {source}")]
    Element {
        /// The element's index, counted across all blobs.
        index: usize,
        source: FieldError,
    },
    /// In the `blobInput` argument of the rollup's `propose` function, the leading blob count does not match the length of the
    /// commitments that follow.
    #[error("the blob input declares {count} blobs, which does not match its length of {found} bytes")]
    Input { count: usize, found: usize },
    /// The blob fields end in the middle of an item.
    #[error("{wanted} fields are needed for {what}, but only {left} remain")]
    Truncated { what: &'static str, wanted: usize, left: usize },
    /// A field does not hold the marker that the format requires at its position.
    #[error("field {index} is not a valid {what}")]
    Marker { what: &'static str, index: usize },
    /// A count stored in a marker differs from the number of items that were read.
    #[error("the marker declares {expected} {what}, but {found} were read")]
    Count { what: &'static str, expected: usize, found: usize },
    /// The padding after the end of the checkpoint contains a non-zero field.
    #[error("field {index} after the end of the checkpoint is not zero")]
    Padding { index: usize },
    /// A number is too large for the bits reserved for it in a marker.
    #[error("{what} {number} does not fit its marker")]
    TooLarge { what: &'static str, number: u64 },
    /// The checkpoint has more blob fields than the protocol allows.
    #[error(transparent)]
    Sponge(#[from] SpongeFull),
    /// The KZG library rejected the blob, because an element is not below the scalar modulus of BLS12-381.
    #[error("no commitment can be made: an element of the blob is not below the scalar modulus of BLS12-381")]
    Kzg,
}

impl Blob {
    /// Creates a blob from exactly 131072 bytes. The elements are not validated until they are read.
    ///
    /// # Errors
    /// [`BlobCodecError::Length`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, BlobCodecError> {
        let boxed: Box<[u8]> = bytes.into();
        boxed.try_into().map(Self).map_err(|_| BlobCodecError::Length(bytes.len()))
    }

    /// Returns the blob's bytes, as they are sent to L1.
    pub fn as_bytes(&self) -> &[u8; BLOB_BYTES] {
        &self.0
    }

    /// Creates a blob from at most 4096 `fields`, padded with zeros.
    fn from_fields(fields: &[Fr]) -> Self {
        let mut bytes = vec![0; BLOB_BYTES];
        for (place, field) in bytes.as_chunks_mut().0.iter_mut().zip(fields) {
            *place = field.to_be_bytes();
        }
        Self(bytes.try_into().expect("BLOB_BYTES were allocated"))
    }
}

impl std::fmt::Debug for Blob {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Blob(sha256 {})", sha256_to_field(self.0.as_slice()))
    }
}

/// Packs a checkpoint's fields into blobs, the last one padded with zeros.
///
/// # Errors
/// [`BlobCodecError::Empty`] without fields, [`BlobCodecError::TooManyBlobs`] above 6 blobs.
///
/// Source: npm @aztec/blob-lib 4.1.2, `src/blob_utils.ts`.
pub fn blobs_from_fields(fields: &[Fr]) -> Result<Vec<Blob>, BlobCodecError> {
    let count = fields.len().div_ceil(FIELDS_PER_BLOB);
    match count {
        0 => Err(BlobCodecError::Empty),
        1..=MAX_BLOBS => Ok(fields.chunks(FIELDS_PER_BLOB).map(Blob::from_fields).collect()),
        _ => Err(BlobCodecError::TooManyBlobs { count, limit: MAX_BLOBS }),
    }
}

/// Returns all field elements of the blobs, including the padding.
///
/// # Errors
/// [`BlobCodecError::Element`] for an element that is not canonical, also in the padding; [`BlobCodecError::Empty`],
/// [`BlobCodecError::TooManyBlobs`].
pub fn fields_from_blobs(blobs: &[Blob]) -> Result<Vec<Fr>, BlobCodecError> {
    match blobs.len() {
        0 => return Err(BlobCodecError::Empty),
        1..=MAX_BLOBS => {}
        count => return Err(BlobCodecError::TooManyBlobs { count, limit: MAX_BLOBS }),
    }
    let elements = blobs.iter().flat_map(|blob| blob.0.as_chunks::<FIELD_BYTES>().0);
    elements
        .enumerate()
        .map(|(index, bytes)| Fr::try_from_slice(bytes).map_err(|source| BlobCodecError::Element { index, source }))
        .collect()
}

/// Computes the checkpoint header's `blobsHash`, which is [`sha256_to_field`] of the blobs' versioned hashes.
///
/// Source: npm @aztec/blob-lib 4.1.2, `src/hash.ts`.
pub fn blobs_hash(versioned_hashes: &[B256]) -> Fr {
    sha256_to_field(&versioned_hashes.iter().flat_map(|hash| hash.0).collect::<Vec<u8>>())
}

/// Extends the running hash that the rollup contract keeps over an epoch's blob commitments. `previous` is `None` for the epoch's
/// first checkpoint.
///
/// Source: npm @aztec/l1-artifacts 4.1.2, `BlobLib.calculateBlobCommitmentsHash`.
pub fn blob_commitments_hash(previous: Option<Fr>, commitments: &[BlobCommitment]) -> Option<Fr> {
    commitments.iter().fold(previous, |hash, commitment| {
        let head = hash.map(|hash| hash.to_be_bytes().to_vec()).unwrap_or_default();
        Some(sha256_to_field(&[head.as_slice(), commitment.as_bytes()].concat()))
    })
}

/// Encodes the `blobInput` argument of the rollup's `propose` function, which is the number of blobs followed by their
/// commitments.
///
/// # Errors
/// [`BlobCodecError::Empty`] without commitments, [`BlobCodecError::TooManyBlobs`] above 255.
pub fn encode_blob_input(commitments: &[BlobCommitment]) -> Result<Vec<u8>, BlobCodecError> {
    let count = u8::try_from(commitments.len())
        .map_err(|_| BlobCodecError::TooManyBlobs { count: commitments.len(), limit: usize::from(u8::MAX) })?;
    if count == 0 {
        return Err(BlobCodecError::Empty);
    }
    Ok(std::iter::once(count).chain(commitments.iter().flat_map(|commitment| *commitment.as_bytes())).collect())
}

/// Reads the `blobInput` argument of `propose`.
///
/// # Errors
/// [`BlobCodecError::Empty`] for no bytes or no blobs, [`BlobCodecError::Input`] unless the length is that of the announced
/// commitments.
pub fn decode_blob_input(bytes: &[u8]) -> Result<Vec<BlobCommitment>, BlobCodecError> {
    let (count, rest) = bytes.split_first().ok_or(BlobCodecError::Empty)?;
    let count = usize::from(*count);
    if count == 0 {
        return Err(BlobCodecError::Empty);
    }
    let (chunks, tail) = rest.as_chunks::<COMMITMENT_BYTES>();
    if chunks.len() != count || !tail.is_empty() {
        return Err(BlobCodecError::Input { count, found: bytes.len() });
    }
    Ok(chunks.iter().map(|chunk| BlobCommitment::new(*chunk)).collect())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_blob_with_an_element_above_the_bls_modulus_has_no_kzg_commitment() {
        assert_eq!(Blob::from_bytes(&[0xff; BLOB_BYTES]).unwrap().commitment(), Err(BlobCodecError::Kzg));
    }

    #[test]
    fn checkpoint_blob_fields_decode_unless_an_end_marker_is_overwritten() {
        let end = BlockEnd {
            marker: BlockEndMarker { num_txs: 0, block_number: crate::units::BlockNumber::new(3), timestamp: 9 },
            state: BlockEndState {
                l1_to_l2_message_size: 1024,
                note_hash_size: 0,
                nullifier_size: 128,
                public_data_size: 128,
                total_mana_used: 0,
            },
            last_archive_root: Fr::from_u64(1),
            note_hash_root: Fr::from_u64(2),
            nullifier_root: Fr::from_u64(3),
            public_data_root: Fr::from_u64(4),
            l1_to_l2_message_root: Some(Fr::from_u64(5)),
        };
        let fields = checkpoint_fields(block_end_fields(&end).unwrap()).unwrap();
        let decoded = decode_checkpoint(&fields).unwrap();
        assert_eq!((decoded.blocks.len(), decoded.num_fields, decoded.blocks[0].end), (1, 8, end));
        for place in 0..fields.len() {
            let mut changed = fields.clone();
            changed[place] = Fr::from_u64(77);
            // Only fields 1 to 6 may change, because the others are markers. A root can have any value, and 77 is also a valid
            // packed state field.
            assert_eq!(decode_checkpoint(&changed).is_ok(), (1..7).contains(&place), "field {place}");
        }
    }

    #[test]
    fn a_non_canonical_field_element_is_rejected_even_in_blob_padding() {
        let mut bytes = vec![0; BLOB_BYTES];
        bytes[BLOB_BYTES - FIELD_BYTES] = 0xff;
        let blob = Blob::from_bytes(&bytes).unwrap();
        assert_matches!(fields_from_blobs(&[blob]), Err(BlobCodecError::Element { index: 4095, .. }));
    }

    #[test]
    fn the_blob_codec_rejects_a_wrong_blob_length_empty_input_and_more_than_six_blobs() {
        assert_eq!(Blob::from_bytes(&[0; BLOB_BYTES - 1]), Err(BlobCodecError::Length(BLOB_BYTES - 1)));
        assert_eq!(Blob::from_bytes(&[0; BLOB_BYTES + 1]), Err(BlobCodecError::Length(BLOB_BYTES + 1)));
        assert_eq!(blobs_from_fields(&[]), Err(BlobCodecError::Empty));
        assert_eq!(blobs_from_fields(&vec![Fr::ZERO; 24_576]).unwrap().len(), 6);
        assert_eq!(blobs_from_fields(&vec![Fr::ZERO; 24_577]), Err(BlobCodecError::TooManyBlobs { count: 7, limit: 6 }));
        let blob = Blob::from_fields(&[]);
        assert!(fields_from_blobs(&vec![blob; 7]).is_err());
        assert_eq!(fields_from_blobs(&[]), Err(BlobCodecError::Empty));
    }

    proptest! {
        #[test]
        fn blob_commitments_round_trip_and_truncated_or_extended_input_is_rejected(commitments in prop::collection::vec(prop::collection::vec(any::<u8>(), 48), 1..8), extra in 1usize..60) {
            let commitments: Vec<_> = commitments.into_iter().map(|bytes| BlobCommitment::new(bytes.try_into().unwrap())).collect();
            let encoded = encode_blob_input(&commitments).unwrap();
            prop_assert_eq!(decode_blob_input(&encoded).unwrap(), commitments);
            for cut in 0..encoded.len() {
                prop_assert!(decode_blob_input(&encoded[..cut]).is_err());
            }
            prop_assert!(decode_blob_input(&[encoded, vec![0; extra]].concat()).is_err());
        }
    }
}
