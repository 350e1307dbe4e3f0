//! Defines the content of a block, which comes either from executing its transactions or from decoding blobs.

use super::CheckpointBuildError;
use crate::blob::{DecodedBlock, EffectError, TxEffect, TxFields};
use crate::header::{HeaderError, PartialState, TreeSnapshot};

/// The result of executing one block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockContent {
    /// The effects of the block's transactions, in order.
    pub effects: Vec<TxEffect>,
    /// The total mana (Aztec's gas) billed to the block's transactions.
    pub mana: u64,
    /// The roots and sizes of the note hash, nullifier and public data trees after the block.
    pub state: PartialState,
}

impl BlockContent {
    /// Returns the content of a block without transactions, which leaves the trees in `state` unchanged.
    pub const fn empty(state: PartialState) -> Self {
        Self { effects: Vec::new(), mana: 0, state }
    }
}

impl TryFrom<DecodedBlock> for BlockContent {
    type Error = CheckpointBuildError;

    /// Validates each transaction of a block decoded from blobs. Unlike the official archiver, this also checks the marker
    /// lengths that decoding does not use, because a block with wrong lengths cannot be proven.
    ///
    /// Source: npm @aztec/archiver 4.1.2, `src/l1/data_retrieval.ts`.
    fn try_from(decoded: DecodedBlock) -> Result<Self, CheckpointBuildError> {
        let (block, end) = (decoded.number(), decoded.end);
        let transactions = decoded.transactions.into_iter().enumerate();
        let effects = transactions
            .map(|(transaction, fields)| {
                effect(fields).map_err(|source| CheckpointBuildError::Effect { block, transaction, source })
            })
            .collect::<Result<_, _>>()?;
        let tree = |what, root, size| match u32::try_from(size) {
            Ok(next_available_leaf_index) => Ok(TreeSnapshot { root, next_available_leaf_index }),
            Err(_) => Err(HeaderError::TooLarge { what, number: size }),
        };
        let state = PartialState {
            note_hash: tree("note hash tree size", end.note_hash_root, end.state.note_hash_size)?,
            nullifier: tree("nullifier tree size", end.nullifier_root, end.state.nullifier_size)?,
            public_data: tree("public data tree size", end.public_data_root, end.state.public_data_size)?,
        };
        Ok(Self { effects, mana: end.state.total_mana_used, state })
    }
}

fn effect(fields: TxFields) -> Result<TxEffect, EffectError> {
    let announced = fields.marker;
    let effect = TxEffect::try_from(fields)?;
    let found = effect.to_fields()?.marker;
    if announced == found { Ok(effect) } else { Err(EffectError::Marker { announced, found }) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blob::{block_end_fields, checkpoint_fields, decode_checkpoint};
    use crate::chain::ChainState;
    use crate::field::Fr;
    use crate::header::BlockHeader;
    use crate::units::BlockIndex;

    /// Returns a block decoded from blob fields. It has one transaction with two private logs.
    fn decoded() -> DecodedBlock {
        let private_logs = vec![vec![Fr::from_u64(1); 2], vec![Fr::from_u64(2)]];
        let effect = TxEffect { nullifiers: vec![Fr::from_u64(3)], private_logs, ..TxEffect::default() };
        let header = BlockHeader { state: ChainState::genesis().state_reference(), ..BlockHeader::default() };
        let end = crate::blob::BlockEnd::from_header(&header, BlockIndex::new(0), 1).unwrap();
        let block = [effect.to_fields().unwrap().to_fields(), block_end_fields(&end).unwrap()].concat();
        decode_checkpoint(&checkpoint_fields(block).unwrap()).unwrap().blocks.remove(0)
    }

    #[test]
    fn a_block_is_rejected_if_a_tx_start_marker_declares_a_wrong_length() {
        assert_eq!(BlockContent::try_from(decoded()).unwrap().effects.len(), 1);
        let refusal = |change: fn(&mut DecodedBlock)| {
            let mut block = decoded();
            change(&mut block);
            BlockContent::try_from(block).unwrap_err().to_string()
        };
        let fields = refusal(|block| block.transactions[0].marker.num_blob_fields -= 1);
        assert!(fields.contains("transaction 0 of block 0") && fields.contains("declares (8 fields"), "{fields}");
        let logs = refusal(|block| block.transactions[0].marker.private_logs_length += 1);
        assert!(logs.contains("private logs of 4 fields"), "{logs}");
    }

    #[test]
    fn a_decoded_block_whose_tree_size_exceeds_32_bits_is_rejected() {
        let mut block = decoded();
        block.end.state.nullifier_size = 1 << 32;
        let refusal = BlockContent::try_from(block).unwrap_err().to_string();
        assert!(refusal.contains("nullifier tree size 4294967296"), "{refusal}");
    }
}
