//! Encodes a checkpoint's blocks as the field elements of its blobs, and decodes them again.

use super::{BlobCodecError, BlockEndMarker, BlockEndState, TxFields, checkpoint_end_marker, parse_checkpoint_end_marker};
use crate::field::Fr;
use crate::header::{BlockHeader, StateReference};
use crate::units::{BlockIndex, BlockNumber};

/// The fields that follow a block's transactions in a blob. They describe the state after the block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockEnd {
    /// The block's transaction count, number and timestamp.
    pub marker: BlockEndMarker,
    /// The sizes of the state trees after the block, and the mana (Aztec's gas) that the block used.
    pub state: BlockEndState,
    /// The root of the archive tree before the block.
    pub last_archive_root: Fr,
    /// The root of the note hash tree after the block.
    pub note_hash_root: Fr,
    /// The root of the nullifier tree after the block.
    pub nullifier_root: Fr,
    /// The root of the public data tree after the block.
    pub public_data_root: Fr,
    /// The root of the L1-to-L2 message tree. Only the first block of a checkpoint has this field.
    pub l1_to_l2_message_root: Option<Fr>,
}

/// A block as decoded from blob fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecodedBlock {
    /// The block's transactions. They have been split into their parts, but not validated.
    pub transactions: Vec<TxFields>,
    /// The state after the block's transactions.
    pub end: BlockEnd,
}

/// A checkpoint as decoded from blob fields. It has at least one block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecodedCheckpoint {
    pub blocks: Vec<DecodedBlock>,
    /// The number of blob fields in the checkpoint, including the end marker and excluding the padding.
    pub num_fields: u32,
}

impl DecodedBlock {
    pub const fn number(&self) -> BlockNumber {
        self.end.marker.block_number
    }

    /// Encodes the block as blob fields.
    ///
    /// # Errors
    /// [`BlobCodecError::TooLarge`] if a number was modified after decoding and no longer fits its marker.
    pub fn to_fields(&self) -> Result<Vec<Fr>, BlobCodecError> {
        let mut fields: Vec<Fr> = self.transactions.iter().flat_map(TxFields::to_fields).collect();
        fields.extend(block_end_fields(&self.end)?);
        Ok(fields)
    }
}

impl BlockEnd {
    /// Builds the block-end fields from the block's header. `index` is the block's position in its checkpoint.
    ///
    /// # Errors
    /// [`BlobCodecError::TooLarge`] for mana above 64 bits.
    pub fn from_header(header: &BlockHeader, index: BlockIndex, num_txs: u16) -> Result<Self, BlobCodecError> {
        let StateReference { l1_to_l2_message, partial } = &header.state;
        let mana = BlobCodecError::TooLarge { what: "mana", number: u64::MAX };
        Ok(Self {
            marker: BlockEndMarker {
                num_txs,
                block_number: header.global_variables.block_number,
                timestamp: header.global_variables.timestamp,
            },
            state: BlockEndState {
                l1_to_l2_message_size: l1_to_l2_message.next_available_leaf_index.into(),
                note_hash_size: partial.note_hash.next_available_leaf_index.into(),
                nullifier_size: partial.nullifier.next_available_leaf_index.into(),
                public_data_size: partial.public_data.next_available_leaf_index.into(),
                total_mana_used: header.total_mana_used.to_u64().ok_or(mana)?,
            },
            last_archive_root: header.last_archive.root,
            note_hash_root: partial.note_hash.root,
            nullifier_root: partial.nullifier.root,
            public_data_root: partial.public_data.root,
            l1_to_l2_message_root: (index == BlockIndex::new(0)).then_some(l1_to_l2_message.root),
        })
    }
}

/// Encodes the markers and tree roots that follow a block's transactions as blob fields. There are seven fields if `end` has the
/// root of the L1-to-L2 message tree, and otherwise six.
///
/// # Errors
/// [`BlobCodecError::TooLarge`] if a number does not fit its marker.
///
/// Source: npm @aztec/blob-lib 4.1.2, `src/encoding/block_blob_data.ts`.
pub fn block_end_fields(end: &BlockEnd) -> Result<Vec<Fr>, BlobCodecError> {
    let mut fields = vec![
        end.marker.to_field()?,
        end.state.to_field()?,
        end.last_archive_root,
        end.note_hash_root,
        end.nullifier_root,
        end.public_data_root,
    ];
    fields.extend(end.l1_to_l2_message_root);
    Ok(fields)
}

/// Returns all blob fields of a checkpoint, by appending the checkpoint end marker to the fields of its blocks.
///
/// # Errors
/// [`BlobCodecError::TooLarge`] for a count above 32 bits.
pub fn checkpoint_fields(block_fields: Vec<Fr>) -> Result<Vec<Fr>, BlobCodecError> {
    let count = block_fields.len() + 1;
    let marker = u32::try_from(count)
        .map(checkpoint_end_marker)
        .map_err(|_| BlobCodecError::TooLarge { what: "number of fields", number: u64::try_from(count).unwrap_or(u64::MAX) })?;
    let mut fields = block_fields;
    fields.push(marker);
    Ok(fields)
}

/// Decodes a checkpoint from the fields of all its blobs, including the padding.
///
/// # Errors
/// [`BlobCodecError`], wherever the official decoder fails.
///
/// Source: npm @aztec/blob-lib 4.1.2, `src/encoding/checkpoint_blob_data.ts`.
pub fn decode_checkpoint(fields: &[Fr]) -> Result<DecodedCheckpoint, BlobCodecError> {
    if fields.is_empty() {
        return Err(BlobCodecError::Empty);
    }
    let position = |rest: &[Fr]| fields.len() - rest.len();
    let mut blocks = Vec::new();
    let mut rest = fields;
    loop {
        let (block, behind) = read_block(rest, blocks.is_empty(), position(rest))?;
        blocks.push(block);
        let (next, tail) =
            behind.split_first().ok_or(BlobCodecError::Truncated { what: "checkpoint end marker", wanted: 1, left: 0 })?;
        rest = behind;
        if let Some(num_fields) = parse_checkpoint_end_marker(*next) {
            let found = position(tail);
            let expected = usize::try_from(num_fields).unwrap_or(usize::MAX);
            if found != expected {
                return Err(BlobCodecError::Count { what: "fields", expected, found });
            }
            return match tail.iter().position(|field| !field.is_zero()) {
                Some(offset) => Err(BlobCodecError::Padding { index: found + offset }),
                None => Ok(DecodedCheckpoint { blocks, num_fields }),
            };
        }
    }
}

/// Decodes a single transaction from blob fields.
///
/// # Errors
/// [`BlobCodecError`] if the fields are malformed, or if any fields follow the transaction.
pub fn decode_transaction(fields: &[Fr]) -> Result<TxFields, BlobCodecError> {
    let (transaction, rest) = TxFields::read(fields, 0)?;
    if rest.is_empty() {
        Ok(transaction)
    } else {
        Err(BlobCodecError::Count { what: "fields", expected: fields.len() - rest.len(), found: fields.len() })
    }
}

fn read_block(fields: &[Fr], first: bool, position: usize) -> Result<(DecodedBlock, &[Fr]), BlobCodecError> {
    let mut transactions = Vec::new();
    let mut rest = fields;
    loop {
        let next = rest.first().ok_or(BlobCodecError::Truncated { what: "block end marker", wanted: 1, left: 0 })?;
        let index = position + (fields.len() - rest.len());
        if let Some(marker) = BlockEndMarker::from_field(*next) {
            let (end, tail) = read_block_end(rest, marker, first, index)?;
            let expected = usize::from(marker.num_txs);
            if expected != transactions.len() {
                return Err(BlobCodecError::Count { what: "transactions", expected, found: transactions.len() });
            }
            return Ok((DecodedBlock { transactions, end }, tail));
        }
        let (transaction, tail) = TxFields::read(rest, index)?;
        transactions.push(transaction);
        rest = tail;
    }
}

fn read_block_end(fields: &[Fr], marker: BlockEndMarker, first: bool, index: usize) -> Result<(BlockEnd, &[Fr]), BlobCodecError> {
    let wanted = if first { 7 } else { 6 };
    let truncated = BlobCodecError::Truncated { what: "block end", wanted, left: fields.len() };
    let (taken, rest) = fields.split_at_checked(wanted).ok_or_else(|| truncated.clone())?;
    let (&[_, state, last_archive_root, note_hash_root, nullifier_root, public_data_root], messages) =
        taken.split_first_chunk::<6>().ok_or(truncated)?;
    let state = BlockEndState::from_field(state).ok_or(BlobCodecError::Marker { what: "block end state", index: index + 1 })?;
    let l1_to_l2_message_root = messages.first().copied();
    let end =
        BlockEnd { marker, state, last_archive_root, note_hash_root, nullifier_root, public_data_root, l1_to_l2_message_root };
    Ok((end, rest))
}
