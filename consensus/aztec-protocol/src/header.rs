//! Defines block headers, checkpoint headers and the tree snapshots (root and size) that they contain.

mod block;
mod checkpoint;

pub use block::{BLOCK_HEADER_BYTES, BlockHeader, GlobalVariables, HeaderError, PartialState, StateReference, TreeSnapshot};
pub use checkpoint::{CHECKPOINT_HEADER_BYTES, CheckpointHeader, GasFees};

pub use crate::bytes::ByteReadError;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns a copy of `noise` in which the field elements at `offsets` are masked to be below the modulus.
    fn canonical(noise: &[u8], offsets: &[usize]) -> Vec<u8> {
        let mut bytes = noise.to_vec();
        offsets.iter().for_each(|offset| bytes[*offset] &= 0x1f);
        bytes
    }

    proptest! {
        #[test]
        fn any_canonical_block_header_survives_decoding_and_encoding(noise in prop::collection::vec(any::<u8>(), BLOCK_HEADER_BYTES)) {
            let bytes = canonical(&noise, &[0, 36, 72, 108, 144, 180, 212, 244, 312, 376, 408]);
            let header = BlockHeader::from_bytes(&bytes).unwrap();
            prop_assert_eq!(header.to_bytes().to_vec(), bytes);
            prop_assert!(header.check().is_ok());
            let stored = postcard::to_vec(&header).unwrap();
            prop_assert_eq!(postcard::from_bytes::<BlockHeader>(&stored).unwrap(), header);
        }

        #[test]
        fn a_checkpoint_header_round_trips_and_a_slot_over_32_bits_is_rejected(noise in prop::collection::vec(any::<u8>(), CHECKPOINT_HEADER_BYTES)) {
            let mut bytes = canonical(&noise, &[0, 32, 64, 96, 128, 220, 284]);
            bytes[160..188].fill(0);
            let header = CheckpointHeader::from_bytes(&bytes).unwrap();
            prop_assert_eq!(header.to_bytes().to_vec(), bytes.clone());
            bytes[187] = 1;
            prop_assert_eq!(CheckpointHeader::from_bytes(&bytes), Err(ByteReadError::SlotTooLarge));
        }
    }

    #[test]
    fn a_block_header_whose_slot_exceeds_32_bits_fails_validation() {
        let mut header = BlockHeader::default();
        header.global_variables.slot = crate::units::Slot::new(1 << 32);
        assert_eq!(header.check(), Err(HeaderError::TooLarge { what: "slot", number: 1 << 32 }));
    }
}
