//! Encodes and decodes the markers that separate transactions, blocks and checkpoints in a blob. A marker is one field element
//! into which several counts are packed.

use alloy_primitives::U256;

use super::BlobCodecError;
use crate::field::Fr;
use crate::units::BlockNumber;

const TX_START_PREFIX: u64 = 2_624_615_704;
const BLOCK_END_PREFIX: u64 = 3_951_939_007;
const CHECKPOINT_END_PREFIX: u64 = 2_355_328_067;

/// The first blob field of a transaction, which holds the counts and lengths of the data that follows.
///
/// Source: npm @aztec/blob-lib 4.1.2, `src/encoding/tx_start_marker.ts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TxStartMarker {
    /// The number of blob fields that the transaction occupies, including this marker. The official decoder does not check that
    /// it agrees with the marker's counts of note hashes, logs and so on.
    pub num_blob_fields: u32,
    /// The code for the parts of the transaction that reverted: 0 for none, 1 for the application logic, 2 for the teardown, 3
    /// for both.
    pub revert_code: u8,
    pub num_note_hashes: u16,
    pub num_nullifiers: u16,
    pub num_l2_to_l1_messages: u16,
    pub num_public_data_writes: u16,
    pub num_private_logs: u16,
    /// The total number of fields in all private logs, excluding their length prefixes. The official decoder does not check it.
    pub private_logs_length: u16,
    /// The total number of fields in all public logs, including their headers.
    pub public_logs_length: u32,
    /// The number of fields in the contract class log, excluding its contract address. Zero means that there is no such log.
    pub contract_class_log_length: u16,
}

impl std::fmt::Display for TxStartMarker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} fields, revert code {}, ", self.num_blob_fields, self.revert_code)?;
        write!(f, "{} note hashes, {} nullifiers, ", self.num_note_hashes, self.num_nullifiers)?;
        write!(f, "{} messages to L1, {} public data writes, ", self.num_l2_to_l1_messages, self.num_public_data_writes)?;
        write!(f, "{} private logs of {} fields, ", self.num_private_logs, self.private_logs_length)?;
        write!(f, "{} fields of public logs, {} of a class log", self.public_logs_length, self.contract_class_log_length)
    }
}

/// The blob field that directly follows a block's last transaction.
///
/// Source: npm @aztec/blob-lib 4.1.2, `src/encoding/block_end_marker.ts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockEndMarker {
    pub num_txs: u16,
    /// The block number, which must fit in 32 bits.
    pub block_number: BlockNumber,
    /// The start time of the block's slot, in Unix seconds.
    pub timestamp: u64,
}

/// The blob field that follows the block end marker. It holds the sizes of the state trees after the block, and the mana used.
///
/// Source: npm @aztec/blob-lib 4.1.2, `src/encoding/block_end_state_field.ts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockEndState {
    /// The number of leaves in the L1-to-L2 message tree, packed into 36 bits.
    pub l1_to_l2_message_size: u64,
    /// The number of leaves in the note hash tree, packed into 42 bits.
    pub note_hash_size: u64,
    /// The number of leaves in the nullifier tree, packed into 42 bits.
    pub nullifier_size: u64,
    /// The number of leaves in the public data tree, packed into 40 bits.
    pub public_data_size: u64,
    /// The mana (Aztec's gas) used by the block, packed into 48 bits.
    pub total_mana_used: u64,
}

/// A builder that packs numbers into one integer, with the first number in the highest bits.
struct Packer(U256);

impl Packer {
    const fn new(prefix: u64) -> Self {
        Self(U256::from_limbs([prefix, 0, 0, 0]))
    }

    /// Appends `number` as the lowest `bits` bits. The caller must ensure that it fits.
    fn push(self, number: u64, bits: usize) -> Self {
        Self((self.0 << bits) | U256::from(number))
    }

    fn field(self) -> Fr {
        Fr::from_u256(self.0).expect("markers have at most 216 bits, block end states 208")
    }
}

/// A reader that extracts packed numbers from an integer, starting with the lowest bits.
struct Unpacker(U256);

impl Unpacker {
    fn pull(&mut self, bits: usize) -> u64 {
        let number = self.0 & ((U256::from(1) << bits) - U256::from(1));
        self.0 >>= bits;
        number.saturating_to()
    }

    fn pull_u16(&mut self) -> u16 {
        u16::try_from(self.pull(16)).expect("16 bits were taken")
    }

    fn pull_u32(&mut self) -> u32 {
        u32::try_from(self.pull(32)).expect("32 bits were taken")
    }

    fn ends_with(&self, prefix: u64) -> bool {
        self.0 == U256::from(prefix)
    }
}

impl TxStartMarker {
    /// Packs the marker into a field element.
    pub fn to_field(&self) -> Fr {
        Packer::new(TX_START_PREFIX)
            .push(self.num_note_hashes.into(), 16)
            .push(self.num_nullifiers.into(), 16)
            .push(self.num_l2_to_l1_messages.into(), 16)
            .push(self.num_public_data_writes.into(), 16)
            .push(self.num_private_logs.into(), 16)
            .push(self.private_logs_length.into(), 16)
            .push(self.public_logs_length.into(), 32)
            .push(self.contract_class_log_length.into(), 16)
            .push(self.revert_code.into(), 8)
            .push(self.num_blob_fields.into(), 32)
            .field()
    }

    /// Unpacks a transaction start marker, or returns `None` if `field` is not such a marker.
    pub fn from_field(field: Fr) -> Option<Self> {
        let mut rest = Unpacker(field.to_u256());
        let marker = Self {
            num_blob_fields: rest.pull_u32(),
            revert_code: u8::try_from(rest.pull(8)).expect("8 bits were taken"),
            contract_class_log_length: rest.pull_u16(),
            public_logs_length: rest.pull_u32(),
            private_logs_length: rest.pull_u16(),
            num_private_logs: rest.pull_u16(),
            num_public_data_writes: rest.pull_u16(),
            num_l2_to_l1_messages: rest.pull_u16(),
            num_nullifiers: rest.pull_u16(),
            num_note_hashes: rest.pull_u16(),
        };
        rest.ends_with(TX_START_PREFIX).then_some(marker)
    }
}

impl BlockEndMarker {
    /// Packs the marker into a field element.
    ///
    /// # Errors
    /// [`BlobCodecError::TooLarge`] for a block number above 32 bits.
    pub fn to_field(&self) -> Result<Fr, BlobCodecError> {
        let number = check_fits("block number", self.block_number.get(), 32)?;
        Ok(Packer::new(BLOCK_END_PREFIX).push(self.timestamp, 64).push(number, 32).push(self.num_txs.into(), 16).field())
    }

    /// Unpacks a block end marker, or returns `None` if `field` is not such a marker.
    pub fn from_field(field: Fr) -> Option<Self> {
        let mut rest = Unpacker(field.to_u256());
        let num_txs = rest.pull_u16();
        let block_number = BlockNumber::new(rest.pull(32));
        let timestamp = rest.pull(64);
        rest.ends_with(BLOCK_END_PREFIX).then_some(Self { num_txs, block_number, timestamp })
    }
}

impl BlockEndState {
    /// Packs the tree sizes and the mana into a field element.
    ///
    /// # Errors
    /// [`BlobCodecError::TooLarge`] if a number exceeds the bits reserved for it.
    pub fn to_field(&self) -> Result<Fr, BlobCodecError> {
        Ok(Packer::new(check_fits("message tree size", self.l1_to_l2_message_size, 36)?)
            .push(check_fits("note hash tree size", self.note_hash_size, 42)?, 42)
            .push(check_fits("nullifier tree size", self.nullifier_size, 42)?, 42)
            .push(check_fits("public data tree size", self.public_data_size, 40)?, 40)
            .push(check_fits("mana", self.total_mana_used, 48)?, 48)
            .field())
    }

    /// Unpacks the tree sizes and the mana, or returns `None` if the message tree size exceeds 36 bits.
    pub fn from_field(field: Fr) -> Option<Self> {
        let mut rest = Unpacker(field.to_u256());
        let total_mana_used = rest.pull(48);
        let public_data_size = rest.pull(40);
        let nullifier_size = rest.pull(42);
        let note_hash_size = rest.pull(42);
        let l1_to_l2_message_size = rest.pull(36);
        rest.ends_with(0).then_some(Self {
            l1_to_l2_message_size,
            note_hash_size,
            nullifier_size,
            public_data_size,
            total_mana_used,
        })
    }
}

/// Returns the marker that ends a checkpoint's blob fields. `num_blob_fields` is the number of those fields, including the
/// marker.
///
/// Source: npm @aztec/blob-lib 4.1.2, `src/encoding/checkpoint_end_marker.ts`.
pub fn checkpoint_end_marker(num_blob_fields: u32) -> Fr {
    Packer::new(CHECKPOINT_END_PREFIX).push(num_blob_fields.into(), 32).field()
}

/// Returns the field count stored in a checkpoint end marker, or `None` if `field` is not such a marker.
pub fn parse_checkpoint_end_marker(field: Fr) -> Option<u32> {
    let mut rest = Unpacker(field.to_u256());
    let num_blob_fields = rest.pull_u32();
    rest.ends_with(CHECKPOINT_END_PREFIX).then_some(num_blob_fields)
}

const fn check_fits(what: &'static str, number: u64, bits: u32) -> Result<u64, BlobCodecError> {
    if number >> bits == 0 { Ok(number) } else { Err(BlobCodecError::TooLarge { what, number }) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_blob_marker_round_trips_and_never_decodes_as_another_marker_type(
            counts in any::<(u32, u8, u16, u16, u16, u16, u16, u16, u32, u16)>(), number in any::<u32>(), timestamp in any::<u64>(),
        ) {
            let tx = TxStartMarker {
                num_blob_fields: counts.0,
                revert_code: counts.1,
                num_note_hashes: counts.2,
                num_nullifiers: counts.3,
                num_l2_to_l1_messages: counts.4,
                num_public_data_writes: counts.5,
                num_private_logs: counts.6,
                private_logs_length: counts.7,
                public_logs_length: counts.8,
                contract_class_log_length: counts.9,
            };
            let block = BlockEndMarker { num_txs: counts.2, block_number: BlockNumber::new(number.into()), timestamp };
            let fields = [tx.to_field(), block.to_field().unwrap(), checkpoint_end_marker(number)];
            prop_assert_eq!(fields.map(TxStartMarker::from_field), [Some(tx), None, None]);
            prop_assert_eq!(fields.map(BlockEndMarker::from_field), [None, Some(block), None]);
            prop_assert_eq!(fields.map(parse_checkpoint_end_marker), [None, None, Some(number)]);
        }

        #[test]
        fn a_block_end_state_round_trips_through_one_field_element(sizes in (0u64..1 << 36, 0u64..1 << 42, 0u64..1 << 42, 0u64..1 << 40, 0u64..1 << 48)) {
            let state = BlockEndState {
                l1_to_l2_message_size: sizes.0,
                note_hash_size: sizes.1,
                nullifier_size: sizes.2,
                public_data_size: sizes.3,
                total_mana_used: sizes.4,
            };
            prop_assert_eq!(BlockEndState::from_field(state.to_field().unwrap()), Some(state));
        }
    }

    #[test]
    fn block_end_fields_reject_numbers_that_overflow_their_bit_width() {
        let marker = BlockEndMarker { num_txs: 0, block_number: BlockNumber::new(1 << 32), timestamp: 0 };
        assert_eq!(marker.to_field(), Err(BlobCodecError::TooLarge { what: "block number", number: 1 << 32 }));
        assert_eq!(BlockEndState::from_field(Fr::from_u256(U256::from(1) << 208).unwrap()), None);
    }
}
