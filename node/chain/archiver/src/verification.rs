//! Verifies a checkpoint from L1 by rebuilding it from its inputs and comparing the two.

use std::fmt::Display;
use std::sync::Arc;

use alloy_primitives::B256;
use ollin_protocol::blob::{
    Blob, BlobCodecError, BlobCommitment, BlockEnd, DecodedBlock, TxEffect, decode_checkpoint, fields_from_blobs,
};
use ollin_protocol::chain::{
    BlockContent, BuiltBlock, BuiltCheckpoint, ChainState, CheckpointBuildError, CheckpointBuilder, CheckpointInputs,
};
use ollin_protocol::header::{BlockHeader, PartialState};
use ollin_protocol::propose::ProposeArgs;
use ollin_protocol::tree::in_hash;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::{BlockIndex, BlockNumber};
use ollin_text::comma_separated;
use ollin_world_state::{ApplyEffectError, BlockSealError, ClosedBlock, Fork, SealedBlock, StateReadError, StateView};

use crate::fault::CheckpointFault;
use crate::proposed::ProposedBlocks;
use crate::record::StoredBlock;

/// The data needed to verify a checkpoint, except for its blobs.
#[derive(Clone, Debug)]
pub(crate) struct CheckpointVerifier {
    /// The inputs from which the checkpoint is rebuilt for comparison. Some are determined by L1, and the proposer chose the
    /// others.
    pub(crate) inputs: CheckpointInputs,
    /// The arguments of the `propose` call, which are the values to verify.
    pub(crate) args: ProposeArgs,
    /// The versioned hashes of the checkpoint's blobs, from the L1 log.
    pub(crate) versioned_blob_hashes: Vec<B256>,
    /// The blob commitments from the calldata.
    pub(crate) commitments: Vec<BlobCommitment>,
    /// True if L1 has accepted a proof of the checkpoint.
    pub(crate) is_proven: bool,
    /// This replica's chain state before the checkpoint.
    pub(crate) parent: ChainState,
    /// The proposed blocks that this replica has already executed. If the checkpoint contains them, their state trees are reused.
    pub(crate) executed: ProposedBlocks,
    /// This replica's state trees before the checkpoint.
    pub(crate) state: StateView,
}

/// A checkpoint that matched the result of rebuilding it from its inputs.
#[derive(Debug)]
pub(crate) struct VerifiedCheckpoint {
    pub(crate) built: BuiltCheckpoint,
    pub(crate) blocks: Vec<VerifiedBlock>,
}

/// A block of a verified checkpoint, ready to be stored.
#[derive(Debug)]
pub(crate) struct VerifiedBlock {
    pub(crate) record: StoredBlock,
    pub(crate) effects: Vec<TxEffect>,
    pub(crate) state: Arc<ClosedBlock>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum VerificationError {
    /// The checkpoint is wrong, and a retry cannot change that.
    #[error(transparent)]
    Fault(#[from] CheckpointFault),
    /// This replica's world state could not be read. The checkpoint may still be valid.
    #[error(transparent)]
    State(#[from] StateReadError),
}

/// A mismatch between a value that L1 holds for a checkpoint and the value that this replica computed.
struct Difference {
    what: &'static str,
    found: String,
    expected: String,
}

impl CheckpointVerifier {
    /// Decodes the blocks from `blobs`, applies them to this replica's state, and compares the result with everything that L1
    /// holds. The caller must have checked the blobs against the logged hashes.
    ///
    /// Without blobs, the checkpoint is assumed to be one empty block. If that assumption is wrong, verification fails, because
    /// the rebuilt block is not the one in the checkpoint's header.
    pub(crate) fn verify(&self, blobs: Option<&[Blob]>) -> Result<VerifiedCheckpoint, VerificationError> {
        let mut builder = CheckpointBuilder::begin(&self.parent, self.inputs.clone()).map_err(|error| self.build_fault(error))?;
        self.compare_start().map_err(|difference| self.mismatch(difference))?;
        let mut fork = self.state.fork();
        fork.begin_checkpoint(&self.inputs.messages).map_err(|error| self.build_fault(error.into()))?;
        let mut blocks = Vec::new();
        match blobs {
            None => blocks.push(self.block(&mut builder, fork, BlockContent::empty(*self.parent.partial()))?),
            Some(blobs) => {
                for decoded in self.decode(blobs)? {
                    let end = decoded.end;
                    let block = self.block(&mut builder, fork, decoded.try_into().map_err(|error| self.build_fault(error))?)?;
                    compare_end(&end, &block.record.header)
                        .map_err(|difference| self.block_mismatch(block.record.number(), difference))?;
                    fork = block.state.fork();
                    blocks.push(block);
                }
            }
        }
        let built = builder
            .finish_with(|blob| self.commitment(blob, blobs.unwrap_or_default()))
            .map_err(|error| self.build_fault(error))?;
        self.compare_header(&built).map_err(|difference| self.mismatch(difference))?;
        Ok(VerifiedCheckpoint { built, blocks })
    }

    fn decode(&self, blobs: &[Blob]) -> Result<Vec<DecodedBlock>, CheckpointFault> {
        let decoded = fields_from_blobs(blobs).and_then(|fields| decode_checkpoint(&fields));
        Ok(decoded
            .map_err(|source| CheckpointFault::Blobs { checkpoint: self.inputs.checkpoint, slot: self.inputs.slot, source })?
            .blocks)
    }

    fn block(
        &self,
        builder: &mut CheckpointBuilder,
        fork: Fork,
        content: BlockContent,
    ) -> Result<VerifiedBlock, VerificationError> {
        let number = fork.parent().block().saturating_add(1);
        let (built, state) = self.block_state(builder, fork, &content)?;
        let record = StoredBlock {
            header: built.header,
            hash: built.hash,
            archive: built.archive,
            checkpoint: self.inputs.checkpoint,
            index: BlockIndex::new(number.get().saturating_sub(self.inputs.first_block.get())),
            transactions: content.effects.iter().map(|effect| TxHash::new(effect.tx_hash)).collect(),
        };
        Ok(VerifiedBlock { record, effects: content.effects, state })
    }

    /// Applies one block's content to `fork`, adds the block to the checkpoint being rebuilt, and returns the block with its
    /// resulting state trees.
    fn block_state(
        &self,
        builder: &mut CheckpointBuilder,
        fork: Fork,
        content: &BlockContent,
    ) -> Result<(BuiltBlock, Arc<ClosedBlock>), VerificationError> {
        let number = fork.parent().block().saturating_add(1);
        let (sealed, built) = match self.executed.block(number) {
            Some(executed) => match builder.add(content) {
                // The block hash covers the parent, the effects and the roots. If it matches, the trees from the earlier
                // execution are correct and need not be hashed again.
                Ok(built) if built.hash == executed.record.hash => return Ok((built, Arc::clone(&executed.state))),
                built => (self.apply(number, fork, &content.effects), built),
            },
            // The header is built from the tree roots stated in the blobs, which are checked below. This lets its sponge hash,
            // which is sequential, run in parallel with hashing the trees.
            None => rayon::join(|| self.apply(number, fork, &content.effects), || builder.add(content)),
        };
        let sealed = sealed?;
        compare_trees(&content.state, &sealed.state().partial).map_err(|difference| self.block_mismatch(number, difference))?;
        let built = built.map_err(|error| self.build_fault(error))?;
        Ok((built, sealed.close(built.hash).map_err(|error| self.seal_error(number, error))?))
    }

    fn apply(&self, block: BlockNumber, mut fork: Fork, effects: &[TxEffect]) -> Result<SealedBlock, VerificationError> {
        for effect in effects {
            match fork.apply(effect) {
                Ok(()) => {}
                Err(ApplyEffectError::Read(error)) => return Err(error.into()),
                Err(error) => {
                    let reason = format!("transaction {}: {error}", effect.tx_hash);
                    return Err(CheckpointFault::Effects { checkpoint: self.inputs.checkpoint, block, reason }.into());
                }
            }
        }
        fork.seal().map_err(|error| self.seal_error(block, error))
    }

    /// Returns the KZG commitment of a rebuilt blob. If the blob equals a fetched blob, whose hash was already checked, the
    /// commitment from the calldata is reused instead of computed again.
    ///
    /// It is also reused for a proven checkpoint that is rebuilt without its blob. The proof has tied that commitment to the
    /// block, and the block is still compared with the header. Computing it would take most of the time of an empty checkpoint.
    fn commitment(&self, blob: &Blob, fetched: &[Blob]) -> Result<BlobCommitment, BlobCodecError> {
        if let (true, [], [proven]) = (self.is_proven, fetched, self.commitments.as_slice()) {
            return Ok(*proven);
        }
        let mut known = fetched.iter().zip(&self.versioned_blob_hashes).zip(&self.commitments);
        match known.find(|((fetched, hash), commitment)| *fetched == blob && commitment.versioned_hash() == **hash) {
            Some((_, commitment)) => Ok(*commitment),
            None => blob.commitment(),
        }
    }

    /// Compares the inputs in the checkpoint's header, such as the previous archive root and the in-hash, with this replica's
    /// values. They are checked before any block, because a mismatch here would also make many later values differ.
    fn compare_start(&self) -> Result<(), Difference> {
        let header = &self.args.header;
        require_equal("the archive before it", header.last_archive_root, self.state.state().archive.root)?;
        require_equal("the hash of its messages", header.in_hash, in_hash(&self.inputs.messages).unwrap_or_default())?;
        require_equal("its timestamp", header.timestamp, self.inputs.timestamp)
    }

    fn compare_header(&self, built: &BuiltCheckpoint) -> Result<(), Difference> {
        let (found, expected) = (&self.args.header, &built.header);
        let hashes: Vec<B256> = built.commitments.iter().map(BlobCommitment::versioned_hash).collect();
        require_equal("the epoch's out hash", found.epoch_out_hash, expected.epoch_out_hash)?;
        require_equal("its mana", found.total_mana_used, expected.total_mana_used)?;
        require_equal("its blobs", comma_separated(self.versioned_blob_hashes.iter()), comma_separated(&hashes))?;
        require_equal("the hash of its blobs", found.blobs_hash, expected.blobs_hash)?;
        require_equal("the hash of its block headers", found.block_headers_hash, expected.block_headers_hash)?;
        require_equal("its header", found.hash(), expected.hash())?;
        require_equal("the archive after it", self.args.archive, built.last_block.archive.root)
    }

    fn mismatch(&self, Difference { what, found, expected }: Difference) -> CheckpointFault {
        CheckpointFault::Mismatch { checkpoint: self.inputs.checkpoint, slot: self.inputs.slot, what, found, expected }
    }

    fn block_mismatch(&self, block: BlockNumber, Difference { what, found, expected }: Difference) -> CheckpointFault {
        CheckpointFault::Block { checkpoint: self.inputs.checkpoint, block, what, found, expected }
    }

    fn build_fault(&self, source: CheckpointBuildError) -> CheckpointFault {
        CheckpointFault::Execution { checkpoint: self.inputs.checkpoint, slot: self.inputs.slot, source: Box::new(source) }
    }

    fn seal_error(&self, block: BlockNumber, error: BlockSealError) -> VerificationError {
        match error {
            BlockSealError::Read(error) => error.into(),
            BlockSealError::Full(_) => {
                CheckpointFault::Effects { checkpoint: self.inputs.checkpoint, block, reason: error.to_string() }.into()
            }
        }
    }
}

fn compare_trees(found: &PartialState, expected: &PartialState) -> Result<(), Difference> {
    require_equal("the note hash tree", found.note_hash, expected.note_hash)?;
    require_equal("the nullifier tree", found.nullifier, expected.nullifier)?;
    require_equal("the public data tree", found.public_data, expected.public_data)
}

fn compare_end(found: &BlockEnd, expected: &BlockHeader) -> Result<(), Difference> {
    let messages = expected.state.l1_to_l2_message;
    require_equal("its number", found.marker.block_number, expected.global_variables.block_number)?;
    require_equal("its timestamp", found.marker.timestamp, expected.global_variables.timestamp)?;
    require_equal("the archive before it", found.last_archive_root, expected.last_archive.root)?;
    require_equal("the size of the message tree", found.state.l1_to_l2_message_size, messages.next_available_leaf_index.into())?;
    found.l1_to_l2_message_root.map_or(Ok(()), |root| require_equal("the root of the message tree", root, messages.root))
}

fn require_equal<T: PartialEq + Display>(what: &'static str, found: T, expected: T) -> Result<(), Difference> {
    if found == expected { Ok(()) } else { Err(Difference { what, found: found.to_string(), expected: expected.to_string() }) }
}

#[cfg(test)]
mod tests;
