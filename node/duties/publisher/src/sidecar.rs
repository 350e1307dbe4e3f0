//! Builds the blob sidecar of an L1 transaction: the blobs with their KZG commitments and proofs, in the format that the chain
//! requires.

use alloy::consensus::BlobTransactionSidecar;
use alloy::eips::eip4844::{Blob as WireBlob, Bytes48};
use alloy::eips::eip7594::{BlobTransactionSidecarEip7594, BlobTransactionSidecarVariant, CELLS_PER_EXT_BLOB};
use ollin_protocol::blob::{self, BlobCodecError, BlobCommitment, BlockEnd};
use ollin_protocol::field::Fr;
use ollin_protocol::payload::CheckpointPayload;

/// An error from building a blob sidecar.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SidecarError {
    /// This replica has not executed the claimed blocks yet. The blobs contain the transactions' effects, which the log does not
    /// store.
    #[error("the claimed block has not been executed here yet")]
    NotExecuted,
    /// The stored execution results cannot be read.
    #[error(transparent)]
    Store(#[from] ollin_archiver::ArchiverError),
    /// The blobs do not match the claimed header. L1 would reject them, and we would still pay for the transaction.
    #[error("the blobs have the hash {found}, but the claimed header has {claimed}")]
    NotClaimed { found: Fr, claimed: Fr },
    /// The checkpoint's data cannot be encoded as blobs.
    #[error(transparent)]
    Blob(#[from] BlobCodecError),
    /// A KZG commitment or proof could not be computed.
    #[error("no commitment or proof for a blob: {0}")]
    Kzg(String),
}

/// The format of a blob's KZG proofs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProofFormat {
    /// One proof covers the whole blob (EIP-4844).
    OfBlob,
    /// Each of the blob's 128 cells has its own proof (EIP-7594). Ethereum requires this since the Fusaka upgrade.
    OfCells,
}

impl ProofFormat {
    /// Returns the proof format that a known chain requires, or `None` if the chain must be queried. The development chain
    /// accepts the shorter format.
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

/// Builds the sidecar of a claimed checkpoint from the blob fields stored by its execution. A checkpoint with a single empty
/// block needs no `executed` fields, because they follow from its header.
///
/// This takes tens of milliseconds per blob, or hundreds with cell proofs.
///
/// # Errors
/// [`SidecarError`] if the fields are missing, cannot be encoded, or do not match the claimed header.
pub(crate) fn of_checkpoint(
    checkpoint: &CheckpointPayload,
    executed: Option<Vec<Fr>>,
    proofs: ProofFormat,
) -> Result<BlobTransactionSidecarVariant, SidecarError> {
    let block = &checkpoint.last_block;
    let fields = match executed {
        Some(fields) => fields,
        None if block.tx_hashes.is_empty() && checkpoint.block_count == 1 => {
            blob::checkpoint_fields(blob::block_end_fields(&BlockEnd::from_header(&block.header, block.index, 0)?)?)?
        }
        None => return Err(SidecarError::NotExecuted),
    };
    let blobs = blob::blobs_from_fields(&fields)?;
    let sidecar = of_blobs(blobs.iter().map(|blob| WireBlob::from_slice(blob.as_bytes())).collect(), proofs)?;
    let (found, claimed) = (blob::blobs_hash(&sidecar.versioned_hashes().collect::<Vec<_>>()), checkpoint.header.blobs_hash);
    if found == claimed { Ok(sidecar) } else { Err(SidecarError::NotClaimed { found, claimed }) }
}

fn of_blobs(blobs: Vec<WireBlob>, proofs: ProofFormat) -> Result<BlobTransactionSidecarVariant, SidecarError> {
    let settings = blob::kzg_settings();
    let sidecar = match proofs {
        ProofFormat::OfBlob => BlobTransactionSidecar::try_from_blobs_with_settings(blobs, settings).map(Into::into),
        ProofFormat::OfCells => BlobTransactionSidecarEip7594::try_from_blobs_with_settings(blobs, settings).map(Into::into),
    };
    sidecar.map_err(|error| SidecarError::Kzg(error.to_string()))
}

/// Returns a sidecar with one all-zero blob, for use in a cancellation.
pub(crate) fn of_zeros(proofs: ProofFormat) -> BlobTransactionSidecarVariant {
    let point = Bytes48::from(*BlobCommitment::ZERO_BLOB.as_bytes());
    let (blobs, commitments) = (vec![WireBlob::ZERO], vec![point]);
    match proofs {
        ProofFormat::OfBlob => BlobTransactionSidecar { blobs, commitments, proofs: vec![point] }.into(),
        ProofFormat::OfCells => BlobTransactionSidecarEip7594::new(blobs, commitments, vec![point; CELLS_PER_EXT_BLOB]).into(),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use alloy::primitives::{Address, B256};
    use ollin_protocol::chain::{BlockContent, ChainState, CheckpointInputs, build_checkpoint};
    use ollin_protocol::header::GasFees;
    use ollin_protocol::payload::BlockPayload;
    use ollin_protocol::units::{BlockIndex, BlockNumber, CheckpointNumber, Slot};

    use super::*;

    #[test]
    fn the_sidecar_of_a_claimed_checkpoint_matches_the_originally_built_blobs() {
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
        let sidecar = of_checkpoint(&claimed, None, ProofFormat::OfBlob).unwrap();
        assert!(sidecar.versioned_hashes().eq(hashes));
        let two = CheckpointPayload { block_count: 2, ..claimed };
        assert_matches!(of_checkpoint(&two, None, ProofFormat::OfBlob), Err(SidecarError::NotExecuted));
        let mut fields = built.blob_fields;
        assert_eq!(of_checkpoint(&two, Some(fields.clone()), ProofFormat::OfBlob).unwrap(), sidecar);
        fields[2] = Fr::from_u64(1);
        assert_matches!(of_checkpoint(&two, Some(fields), ProofFormat::OfBlob), Err(SidecarError::NotClaimed { .. }));
    }

    #[test]
    fn sidecars_pass_kzg_validation_with_blob_proofs_and_with_cell_proofs() {
        assert_eq!(
            [1, 11_155_111, 31_337, 7].map(ProofFormat::of_chain),
            [Some(ProofFormat::OfCells), Some(ProofFormat::OfCells), Some(ProofFormat::OfBlob), None]
        );
        let mut blob = WireBlob::ZERO;
        blob.0[31] = 7;
        for proofs in [ProofFormat::OfBlob, ProofFormat::OfCells] {
            for sidecar in [of_blobs(vec![blob], proofs).unwrap(), of_zeros(proofs)] {
                assert_eq!(sidecar.is_eip7594(), proofs == ProofFormat::OfCells);
                let hashes: Vec<_> = sidecar.versioned_hashes().collect();
                sidecar.validate(&hashes, blob::kzg_settings()).unwrap();
            }
        }
    }
}
