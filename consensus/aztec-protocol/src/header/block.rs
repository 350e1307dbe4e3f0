//! Defines the block header and its hash. A header is serialized as 440 bytes, and hashed as 22 field elements.

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};

use super::GasFees;
use crate::bytes::{ByteReadError, ByteReader, wire_u32};
use crate::field::Fr;
use crate::hash::{BLOCK_HEADER_HASH, poseidon2_hash_with_separator};
use crate::units::{BlockNumber, Slot};

pub const BLOCK_HEADER_BYTES: usize = 440;

/// The number of field elements that are hashed for a block header.
const BLOCK_HEADER_FIELDS: usize = 22;

/// The header of an L2 block. Its hash is the block's leaf in the archive tree, which holds the hashes of all blocks.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/tx/block_header.ts`, `src/tx/global_variables.ts`, `src/tx/state_reference.ts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockHeader {
    /// The root and size of the archive tree before this block. The size equals this block's number.
    pub last_archive: TreeSnapshot,
    /// The roots and sizes of the state trees after this block is executed.
    pub state: StateReference,
    /// The running hash over the checkpoint's blob fields, up to and including the fields of this block.
    pub sponge_blob_hash: Fr,
    /// The block number, and the values that all blocks of the checkpoint share.
    pub global_variables: GlobalVariables,
    /// The sum of the fees that the block's transactions paid, in fee juice.
    pub total_fees: Fr,
    /// The sum of the mana (L2 gas) that was billed to the block's transactions.
    pub total_mana_used: Fr,
}

/// Root and size of an append-only tree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[display("{root} of {next_available_leaf_index} leaves")]
pub struct TreeSnapshot {
    /// The Merkle root of the tree at its full, fixed height, with all unused leaves counted as zero.
    pub root: Fr,
    /// The number of leaves in the tree, including zero leaves that were appended as padding.
    pub next_available_leaf_index: u32,
}

/// The roots and sizes of the three trees that transactions write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartialState {
    pub note_hash: TreeSnapshot,
    pub nullifier: TreeSnapshot,
    pub public_data: TreeSnapshot,
}

/// The roots and sizes of the four state trees that a block header commits to. The fifth tree, the archive, is stored separately
/// in the header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateReference {
    pub l1_to_l2_message: TreeSnapshot,
    /// The roots and sizes of the note hash, nullifier and public data trees, which transactions write.
    pub partial: PartialState,
}

/// The values that are the same for all transactions of a block, such as its number, timestamp and gas prices.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GlobalVariables {
    pub chain_id: Fr,
    pub version: Fr,
    /// The block number, which is serialized in four bytes.
    pub block_number: BlockNumber,
    /// The slot of the block's checkpoint, which is serialized in four bytes.
    pub slot: Slot,
    /// The start time of the slot, in Unix seconds.
    pub timestamp: u64,
    /// The L1 address that receives the rewards for the block's checkpoint.
    pub coinbase: Address,
    /// The L2 address that the proposer names as the recipient of fees.
    pub fee_recipient: Fr,
    /// The gas prices, which are the same for all blocks of the checkpoint.
    pub gas_fees: GasFees,
}

/// An error from decoding or validating a block header.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    /// The serialized header is malformed.
    #[error("block header: {0}")]
    Read(#[from] ByteReadError),
    /// The block number or the slot does not fit in four bytes.
    #[error("{what} {number} of a block header exceeds 32 bits")]
    TooLarge { what: &'static str, number: u64 },
}

impl BlockHeader {
    /// Serializes the header in the official format.
    pub fn to_bytes(&self) -> [u8; BLOCK_HEADER_BYTES] {
        let mut bytes = Vec::with_capacity(BLOCK_HEADER_BYTES);
        self.last_archive.write(&mut bytes);
        for snapshot in self.state.snapshots() {
            snapshot.write(&mut bytes);
        }
        bytes.extend(self.sponge_blob_hash.to_be_bytes());
        self.global_variables.write(&mut bytes);
        bytes.extend(self.total_fees.to_be_bytes());
        bytes.extend(self.total_mana_used.to_be_bytes());
        bytes.try_into().expect("the parts of a block header are 440 bytes")
    }

    /// Deserializes a header from exactly 440 bytes.
    ///
    /// # Errors
    /// [`HeaderError::Read`] for another length or an element that is not canonical.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, HeaderError> {
        let mut reader = ByteReader::new(bytes);
        let header = Self::read(&mut reader)?;
        reader.finish()?;
        Ok(header)
    }

    /// Returns the header as 22 field elements, in the same order as in the byte serialization.
    pub fn to_fields(&self) -> [Fr; BLOCK_HEADER_FIELDS] {
        let mut fields = Vec::with_capacity(BLOCK_HEADER_FIELDS);
        for snapshot in std::iter::once(&self.last_archive).chain(self.state.snapshots()) {
            fields.extend([snapshot.root, Fr::from_u64(u64::from(snapshot.next_available_leaf_index))]);
        }
        fields.push(self.sponge_blob_hash);
        fields.extend(self.global_variables.to_fields());
        fields.extend([self.total_fees, self.total_mana_used]);
        fields.try_into().expect("the parts of a block header are 22 fields")
    }

    pub fn hash(&self) -> Fr {
        poseidon2_hash_with_separator(&self.to_fields(), BLOCK_HEADER_HASH)
    }

    /// Checks that the header can be serialized without loss.
    ///
    /// # Errors
    /// [`HeaderError::TooLarge`] if block number or slot exceed four bytes.
    pub fn check(&self) -> Result<(), HeaderError> {
        let numbers = [("block number", self.global_variables.block_number.get()), ("slot", self.global_variables.slot.get())];
        match numbers.into_iter().find(|(_, number)| *number > u64::from(u32::MAX)) {
            Some((what, number)) => Err(HeaderError::TooLarge { what, number }),
            None => Ok(()),
        }
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, ByteReadError> {
        Ok(Self {
            last_archive: TreeSnapshot::read(reader)?,
            state: StateReference {
                l1_to_l2_message: TreeSnapshot::read(reader)?,
                partial: PartialState {
                    note_hash: TreeSnapshot::read(reader)?,
                    nullifier: TreeSnapshot::read(reader)?,
                    public_data: TreeSnapshot::read(reader)?,
                },
            },
            sponge_blob_hash: reader.field()?,
            global_variables: GlobalVariables::read(reader)?,
            total_fees: reader.field()?,
            total_mana_used: reader.field()?,
        })
    }
}

impl TreeSnapshot {
    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.root.to_be_bytes());
        bytes.extend(self.next_available_leaf_index.to_be_bytes());
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, ByteReadError> {
        Ok(Self { root: reader.field()?, next_available_leaf_index: reader.u32()? })
    }
}

impl StateReference {
    /// Returns the snapshots of the four trees, in serialization order.
    fn snapshots(&self) -> [&TreeSnapshot; 4] {
        [&self.l1_to_l2_message, &self.partial.note_hash, &self.partial.nullifier, &self.partial.public_data]
    }
}

impl GlobalVariables {
    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.chain_id.to_be_bytes());
        bytes.extend(self.version.to_be_bytes());
        bytes.extend(wire_u32(self.block_number.get()));
        bytes.extend(wire_u32(self.slot.get()));
        bytes.extend(self.timestamp.to_be_bytes());
        bytes.extend(self.coinbase.as_slice());
        bytes.extend(self.fee_recipient.to_be_bytes());
        self.gas_fees.write(bytes);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, ByteReadError> {
        Ok(Self {
            chain_id: reader.field()?,
            version: reader.field()?,
            block_number: BlockNumber::new(u64::from(reader.u32()?)),
            slot: Slot::new(u64::from(reader.u32()?)),
            timestamp: reader.u64()?,
            coinbase: reader.address()?,
            fee_recipient: reader.field()?,
            gas_fees: GasFees::read(reader)?,
        })
    }

    fn to_fields(self) -> [Fr; 9] {
        [
            self.chain_id,
            self.version,
            Fr::from_u64(self.block_number.get()),
            Fr::from_u64(self.slot.get()),
            Fr::from_u64(self.timestamp),
            Fr::from_address(self.coinbase),
            self.fee_recipient,
            Fr::from_u128(self.gas_fees.fee_per_da_gas),
            Fr::from_u128(self.gas_fees.fee_per_l2_gas),
        ]
    }
}
