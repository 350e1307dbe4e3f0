//! Blobs as L1's pools take them: with commitments and proofs, in the form that the chain asks for.

use alloy::consensus::BlobTransactionSidecar;
use alloy::eips::eip4844::{Blob as WireBlob, Bytes48};
use alloy::eips::eip7594::{BlobTransactionSidecarEip7594, BlobTransactionSidecarVariant, CELLS_PER_EXT_BLOB};
use ollin_protocol::blob::{self, BlobCommitment, BlobError, BlockEnd};
use ollin_protocol::field::Fr;
use ollin_protocol::payload::CheckpointPayload;

/// Why no sidecar could be made.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SidecarError {
    /// The effects of transactions are not in the log.
    #[error("the claimed block has not been executed here yet")]
    NotExecuted,
    /// What was executed cannot be read.
    #[error(transparent)]
    Store(#[from] ollin_archiver::ArchiverError),
    /// L1 would refuse them, at our cost.
    #[error("the blobs have the hash {found}, the claimed header says {claimed}")]
    NotClaimed { found: Fr, claimed: Fr },
    /// The header's values fit no blob.
    #[error(transparent)]
    Blob(#[from] BlobError),
    /// KZG failed.
    #[error("no commitment or proof for a blob: {0}")]
    Kzg(String),
}

/// What is proven of a blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Proofs {
    /// The whole: one proof (EIP-4844).
    OfBlob,
    /// Each of its 128 cells (EIP-7594): what Ethereum asks for since Fusaka.
    OfCells,
}

impl Proofs {
    /// What a chain's pools ask for. The development chain takes the shorter form; `None` for one that must be asked.
    ///
    /// Source: npm @aztec/viem 2.38.2, `utils/blob/getBlobVersion.ts`.
    pub(crate) const fn of_chain(chain_id: u64) -> Option<Self> {
        match chain_id {
            1 | 17_000 | 560_048 | 11_155_111 => Some(Self::OfCells),
            31_337 => Some(Self::OfBlob),
            _ => None,
        }
    }
}

/// The sidecar of a claimed checkpoint, from the fields that its execution has left; those of one empty block follow from its header. Takes
/// tens of milliseconds a blob, with proofs of cells hundreds.
///
/// # Errors
/// [`SidecarError`].
pub(crate) fn of_checkpoint(
    checkpoint: &CheckpointPayload,
    executed: Option<Vec<Fr>>,
    proofs: Proofs,
) -> Result<BlobTransactionSidecarVariant, SidecarError> {
    let block = &checkpoint.last_block;
    let fields = match executed {
        Some(fields) => fields,
        None if block.tx_hashes.is_empty() && checkpoint.block_count == 1 => {
            blob::checkpoint_fields(blob::block_end_fields(&BlockEnd::of(&block.header, block.index, 0)?)?)?
        }
        None => return Err(SidecarError::NotExecuted),
    };
    let blobs = blob::blobs_from_fields(&fields)?;
    let sidecar = of_blobs(blobs.iter().map(|blob| WireBlob::from_slice(blob.as_bytes())).collect(), proofs)?;
    let (found, claimed) = (blob::blobs_hash(&sidecar.versioned_hashes().collect::<Vec<_>>()), checkpoint.header.blobs_hash);
    if found == claimed { Ok(sidecar) } else { Err(SidecarError::NotClaimed { found, claimed }) }
}

fn of_blobs(blobs: Vec<WireBlob>, proofs: Proofs) -> Result<BlobTransactionSidecarVariant, SidecarError> {
    let settings = blob::kzg_settings();
    let sidecar = match proofs {
        Proofs::OfBlob => BlobTransactionSidecar::try_from_blobs_with_settings(blobs, settings).map(Into::into),
        Proofs::OfCells => BlobTransactionSidecarEip7594::try_from_blobs_with_settings(blobs, settings).map(Into::into),
    };
    sidecar.map_err(|error| SidecarError::Kzg(error.to_string()))
}

/// One blob of zeros, for a cancellation.
pub(crate) fn of_zeros(proofs: Proofs) -> BlobTransactionSidecarVariant {
    let point = Bytes48::from(*BlobCommitment::OF_ZEROS.as_bytes());
    let (blobs, commitments) = (vec![WireBlob::ZERO], vec![point]);
    match proofs {
        Proofs::OfBlob => BlobTransactionSidecar { blobs, commitments, proofs: vec![point] }.into(),
        Proofs::OfCells => BlobTransactionSidecarEip7594::new(blobs, commitments, vec![point; CELLS_PER_EXT_BLOB]).into(),
    }
}

#[cfg(test)]
mod tests {
    use alloy::primitives::{Address, B256};
    use ollin_protocol::chain::{BlockContent, ChainState, CheckpointInputs, build_checkpoint};
    use ollin_protocol::header::GasFees;
    use ollin_protocol::payload::BlockPayload;
    use ollin_protocol::units::{BlockIndex, BlockNumber, CheckpointNumber, Slot};

    use super::*;

    #[test]
    fn the_blobs_of_a_claimed_checkpoint_are_those_that_were_built() {
        let parent = ChainState::genesis();
        let inputs = CheckpointInputs {
            chain_id: 31_337,
            rollup_version: 7,
            checkpoint: CheckpointNumber::new(1),
            first_block: BlockNumber::new(1),
            slot: Slot::new(9),
            timestamp: 1_000,
            coinbase: Address::repeat_byte(1),
            fee_recipient: Fr::from_u64(2),
            gas_fees: GasFees { fee_per_da_gas: 0, fee_per_l2_gas: 3 },
            mana_limit: None,
            messages: vec![Fr::from_u64(4)],
            previous_out_hashes: Vec::new(),
        };
        let built = build_checkpoint(&parent, inputs, &[BlockContent::empty(*parent.partial())]).unwrap();
        let (checkpoint, archive) = (CheckpointNumber::new(1), built.last_block.archive.root);
        let last_block = BlockPayload {
            header: built.last_block.header,
            index: BlockIndex::new(0),
            in_hash: built.header.in_hash,
            archive,
            tx_hashes: Vec::new(),
            is_last: true,
            checkpoint,
            start: None,
        };
        let header = built.header;
        let claimed = CheckpointPayload { header, archive, fee_asset_price_modifier: 0, block_count: 1, last_block, checkpoint };
        let hashes: Vec<B256> = built.commitments.iter().map(BlobCommitment::versioned_hash).collect();
        let sidecar = of_checkpoint(&claimed, None, Proofs::OfBlob).unwrap();
        assert!(sidecar.versioned_hashes().eq(hashes));
        let two = CheckpointPayload { block_count: 2, ..claimed };
        assert!(matches!(of_checkpoint(&two, None, Proofs::OfBlob), Err(SidecarError::NotExecuted)));
        let mut fields = built.blob_fields;
        assert_eq!(of_checkpoint(&two, Some(fields.clone()), Proofs::OfBlob).unwrap(), sidecar);
        fields[2] = Fr::from_u64(1);
        assert!(matches!(of_checkpoint(&two, Some(fields), Proofs::OfBlob), Err(SidecarError::NotClaimed { .. })));
    }

    #[test]
    fn a_pool_finds_the_proofs_right_in_both_forms() {
        assert_eq!(
            [1, 11_155_111, 31_337, 7].map(Proofs::of_chain),
            [Some(Proofs::OfCells), Some(Proofs::OfCells), Some(Proofs::OfBlob), None]
        );
        let mut blob = WireBlob::ZERO;
        blob.0[31] = 7;
        for proofs in [Proofs::OfBlob, Proofs::OfCells] {
            for sidecar in [of_blobs(vec![blob], proofs).unwrap(), of_zeros(proofs)] {
                assert_eq!(sidecar.is_eip7594(), proofs == Proofs::OfCells);
                let hashes: Vec<_> = sidecar.versioned_hashes().collect();
                sidecar.validate(&hashes, blob::kzg_settings()).unwrap();
            }
        }
    }
}
