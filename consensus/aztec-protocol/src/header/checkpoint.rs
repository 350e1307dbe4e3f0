//! Defines the checkpoint header, which the rollup contract hashes and attesters sign.

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};

use crate::bytes::{ByteReadError, ByteReader};
use crate::field::{FIELD_BYTES, Fr};
use crate::hash::sha256_to_field;
use crate::units::Slot;

pub const CHECKPOINT_HEADER_BYTES: usize = 316;

/// The header of a checkpoint. The rollup contract calls it `ProposedHeader`.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/rollup/checkpoint_header.ts`; npm @aztec/l1-artifacts 4.1.2, `ProposedHeaderLib.hash`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointHeader {
    /// The root of the archive tree before the checkpoint's first block is added.
    pub last_archive_root: Fr,
    /// The Merkle root over the hashes of the checkpoint's blocks.
    pub block_headers_hash: Fr,
    /// A hash over the EIP-4844 versioned hashes of the checkpoint's blobs.
    pub blobs_hash: Fr,
    /// The Merkle root over the checkpoint's L1-to-L2 messages.
    pub in_hash: Fr,
    /// The Merkle root that commits to all L2-to-L1 messages of the epoch, up to and including this checkpoint. The rollup
    /// contract calls it `outHash`.
    pub epoch_out_hash: Fr,
    /// The checkpoint's slot, which is serialized in 32 bytes.
    pub slot: Slot,
    /// The start time of the slot, in Unix seconds.
    pub timestamp: u64,
    /// The L1 address that receives the rewards for the checkpoint.
    pub coinbase: Address,
    /// The L2 address that the proposer names as the recipient of fees.
    pub fee_recipient: Fr,
    /// The gas prices for all blocks of the checkpoint.
    pub gas_fees: GasFees,
    /// The total mana (billed L2 gas) used by the checkpoint's blocks.
    pub total_mana_used: Fr,
}

/// The prices per unit of gas, denominated in the fee asset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GasFees {
    /// The price per unit of data availability gas. The rollup contract requires it to be zero.
    pub fee_per_da_gas: u128,
    /// The price per unit of L2 gas, also called mana. The rollup contract requires it to equal the contract's minimum mana fee.
    pub fee_per_l2_gas: u128,
}

impl CheckpointHeader {
    /// Serializes the header in the packed form from which its hash is computed.
    pub fn to_bytes(&self) -> [u8; CHECKPOINT_HEADER_BYTES] {
        let mut bytes = Vec::with_capacity(CHECKPOINT_HEADER_BYTES);
        for field in self.roots() {
            bytes.extend(field.to_be_bytes());
        }
        bytes.extend(Fr::from_u64(self.slot.get()).to_be_bytes());
        bytes.extend(self.timestamp.to_be_bytes());
        bytes.extend(self.coinbase.as_slice());
        bytes.extend(self.fee_recipient.to_be_bytes());
        self.gas_fees.write(&mut bytes);
        bytes.extend(self.total_mana_used.to_be_bytes());
        bytes.try_into().expect("the parts of a checkpoint header are 316 bytes")
    }

    /// Deserializes a header from exactly 316 bytes.
    ///
    /// # Errors
    /// [`ByteReadError`] for another length, an element that is not canonical or a slot above 32 bits.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, ByteReadError> {
        let mut reader = ByteReader::new(bytes);
        let header = Self {
            last_archive_root: reader.field()?,
            block_headers_hash: reader.field()?,
            blobs_hash: reader.field()?,
            in_hash: reader.field()?,
            epoch_out_hash: reader.field()?,
            slot: read_slot(&mut reader)?,
            timestamp: reader.u64()?,
            coinbase: reader.address()?,
            fee_recipient: reader.field()?,
            gas_fees: GasFees::read(&mut reader)?,
            total_mana_used: reader.field()?,
        };
        reader.finish()?;
        Ok(header)
    }

    /// Computes the checkpoint hash, which is [`sha256_to_field`] of the packed header.
    pub fn hash(&self) -> Fr {
        sha256_to_field(&self.to_bytes())
    }

    const fn roots(&self) -> [Fr; 5] {
        [self.last_archive_root, self.block_headers_hash, self.blobs_hash, self.in_hash, self.epoch_out_hash]
    }
}

fn read_slot(reader: &mut ByteReader<'_>) -> Result<Slot, ByteReadError> {
    let word: [u8; FIELD_BYTES] = reader.array()?;
    let slot = Fr::from_be_bytes(&word)?.to_u64().ok_or(ByteReadError::SlotTooLarge)?;
    if slot > u64::from(u32::MAX) { Err(ByteReadError::SlotTooLarge) } else { Ok(Slot::new(slot)) }
}

impl GasFees {
    pub(super) fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.fee_per_da_gas.to_be_bytes());
        bytes.extend(self.fee_per_l2_gas.to_be_bytes());
    }

    pub(super) fn read(reader: &mut ByteReader<'_>) -> Result<Self, ByteReadError> {
        Ok(Self { fee_per_da_gas: reader.u128()?, fee_per_l2_gas: reader.u128()? })
    }
}
