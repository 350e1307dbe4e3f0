//! A checkpoint of L1 against the one that its inputs give.

use std::fmt::Display;
use std::sync::Arc;

use alloy_primitives::B256;
use ollin_protocol::blob::{
    Blob, BlobCommitment, BlobError, BlockEnd, DecodedBlock, TxEffect, decode_checkpoint, fields_from_blobs,
};
use ollin_protocol::chain::{
    BlockContent, BuiltBlock, BuiltCheckpoint, ChainError, ChainState, CheckpointBuilder, CheckpointInputs,
};
use ollin_protocol::header::{BlockHeader, PartialState};
use ollin_protocol::propose::ProposeArgs;
use ollin_protocol::tree::in_hash;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::{BlockIndex, BlockNumber};
use ollin_world_state::{ApplyError, Closed, Fork, ReadError, SealError, Sealed, View};

use crate::fault::Fault;
use crate::proposed::Proposed;
use crate::record::StoredBlock;

/// Everything by which a checkpoint is judged, but for its blobs.
#[derive(Clone, Debug)]
pub(crate) struct Verification {
    /// What L1 dictates, and the proposer's choices.
    pub(crate) inputs: CheckpointInputs,
    /// What was proposed.
    pub(crate) args: ProposeArgs,
    /// Versioned hashes of its blobs, as logged.
    pub(crate) versioned_blob_hashes: Vec<B256>,
    /// Commitments as the calldata names them.
    pub(crate) commitments: Vec<BlobCommitment>,
    /// Our chain before it.
    pub(crate) parent: ChainState,
    /// The blocks that were executed here, which it may hold.
    pub(crate) executed: Proposed,
    /// Our trees before it.
    pub(crate) state: View,
}

/// A checkpoint that is what its inputs give.
#[derive(Debug)]
pub(crate) struct Verified {
    pub(crate) built: BuiltCheckpoint,
    pub(crate) blocks: Vec<VerifiedBlock>,
}

/// One of its blocks, ready to be stored.
#[derive(Debug)]
pub(crate) struct VerifiedBlock {
    pub(crate) record: StoredBlock,
    pub(crate) effects: Vec<TxEffect>,
    pub(crate) state: Arc<Closed>,
}

/// Why a checkpoint was not verified.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unverified {
    /// It is wrong, for good.
    #[error(transparent)]
    Fault(#[from] Fault),
    /// Our own state cannot be read, which says nothing of the checkpoint.
    #[error(transparent)]
    State(#[from] ReadError),
}

/// A value that is not the one that its inputs give.
struct Difference {
    what: &'static str,
    found: String,
    expected: String,
}

impl Verification {
    /// Derives the blocks from `blobs`, which have the logged hashes, applies them to our own state, and compares everything that L1
    /// holds with what comes out. Without blobs it is taken for one empty block: a hash binds its blob, so that a wrong guess shows.
    pub(crate) fn verify(&self, blobs: Option<&[Blob]>) -> Result<Verified, Unverified> {
        let mut builder = CheckpointBuilder::begin(&self.parent, self.inputs.clone()).map_err(|error| self.unbuilt(error))?;
        self.compare_start().map_err(|difference| self.mismatch(difference))?;
        let mut fork = self.state.fork();
        fork.begin_checkpoint(&self.inputs.messages).map_err(|error| self.unbuilt(error.into()))?;
        let mut blocks = Vec::new();
        match blobs {
            None => blocks.push(self.block(&mut builder, fork, BlockContent::empty(*self.parent.partial()))?),
            Some(blobs) => {
                for decoded in self.decode(blobs)? {
                    let end = decoded.end;
                    let block = self.block(&mut builder, fork, decoded.try_into().map_err(|error| self.unbuilt(error))?)?;
                    compare_end(&end, &block.record.header)
                        .map_err(|difference| self.wrong(block.record.number(), difference))?;
                    fork = block.state.fork();
                    blocks.push(block);
                }
            }
        }
        let built =
            builder.finish_with(|blob| self.commitment(blob, blobs.unwrap_or_default())).map_err(|error| self.unbuilt(error))?;
        self.compare_header(&built).map_err(|difference| self.mismatch(difference))?;
        Ok(Verified { built, blocks })
    }

    fn decode(&self, blobs: &[Blob]) -> Result<Vec<DecodedBlock>, Fault> {
        let decoded = fields_from_blobs(blobs).and_then(|fields| decode_checkpoint(&fields));
        Ok(decoded.map_err(|source| Fault::Blobs { checkpoint: self.inputs.checkpoint, slot: self.inputs.slot, source })?.blocks)
    }

    fn block(&self, builder: &mut CheckpointBuilder, fork: Fork, content: BlockContent) -> Result<VerifiedBlock, Unverified> {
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

    /// Adds a block to the checkpoint, and returns it with the trees after it.
    fn block_state(
        &self,
        builder: &mut CheckpointBuilder,
        fork: Fork,
        content: &BlockContent,
    ) -> Result<(BuiltBlock, Arc<Closed>), Unverified> {
        let number = fork.parent().block().saturating_add(1);
        let (sealed, built) = match self.executed.block(number) {
            Some(executed) => match builder.add(content) {
                // The hash covers the parent, the effects and the roots, so these trees are the ones that hashing again would give.
                Ok(built) if built.hash == executed.record.hash => return Ok((built, Arc::clone(&executed.state))),
                built => (self.apply(number, fork, &content.effects), built),
            },
            // The header takes the trees as the blobs say them, so that its sponge, which one core must fill, runs beside their hashing.
            None => rayon::join(|| self.apply(number, fork, &content.effects), || builder.add(content)),
        };
        let sealed = sealed?;
        compare_trees(&content.state, &sealed.state().partial).map_err(|difference| self.wrong(number, difference))?;
        let built = built.map_err(|error| self.unbuilt(error))?;
        Ok((built, sealed.close(built.hash).map_err(|error| self.unsealed(number, error))?))
    }

    fn apply(&self, block: BlockNumber, mut fork: Fork, effects: &[TxEffect]) -> Result<Sealed, Unverified> {
        for effect in effects {
            match fork.apply(effect) {
                Ok(()) => {}
                Err(ApplyError::Read(error)) => return Err(error.into()),
                Err(error) => {
                    let reason = format!("transaction {}: {error}", effect.tx_hash);
                    return Err(Fault::Effects { checkpoint: self.inputs.checkpoint, block, reason }.into());
                }
            }
        }
        fork.seal().map_err(|error| self.unsealed(block, error))
    }

    /// A blob that was fetched by its hash is not committed to a second time.
    fn commitment(&self, blob: &Blob, fetched: &[Blob]) -> Result<BlobCommitment, BlobError> {
        let mut known = fetched.iter().zip(&self.versioned_blob_hashes).zip(&self.commitments);
        match known.find(|((fetched, hash), commitment)| *fetched == blob && commitment.versioned_hash() == **hash) {
            Some((_, commitment)) => Ok(*commitment),
            None => blob.commitment(),
        }
    }

    /// What every block depends on: a difference here is the cause of those that would follow.
    fn compare_start(&self) -> Result<(), Difference> {
        let header = &self.args.header;
        same("the archive before it", header.last_archive_root, self.state.state().archive.root)?;
        same("the hash of its messages", header.in_hash, in_hash(&self.inputs.messages).unwrap_or_default())?;
        same("its timestamp", header.timestamp, self.inputs.timestamp)
    }

    fn compare_header(&self, built: &BuiltCheckpoint) -> Result<(), Difference> {
        let (found, expected) = (&self.args.header, &built.header);
        let hashes: Vec<B256> = built.commitments.iter().map(BlobCommitment::versioned_hash).collect();
        same("the epoch's out hash", found.epoch_out_hash, expected.epoch_out_hash)?;
        same("its mana", found.total_mana_used, expected.total_mana_used)?;
        same("its blobs", format!("{:?}", self.versioned_blob_hashes), format!("{hashes:?}"))?;
        same("the hash of its blobs", found.blobs_hash, expected.blobs_hash)?;
        same("the hash of its block headers", found.block_headers_hash, expected.block_headers_hash)?;
        same("its header", found.hash(), expected.hash())?;
        same("the archive after it", self.args.archive, built.last_block.archive.root)
    }

    fn mismatch(&self, Difference { what, found, expected }: Difference) -> Fault {
        Fault::Mismatch { checkpoint: self.inputs.checkpoint, slot: self.inputs.slot, what, found, expected }
    }

    fn wrong(&self, block: BlockNumber, Difference { what, found, expected }: Difference) -> Fault {
        Fault::Block { checkpoint: self.inputs.checkpoint, block, what, found, expected }
    }

    fn unbuilt(&self, source: ChainError) -> Fault {
        Fault::Execution { checkpoint: self.inputs.checkpoint, slot: self.inputs.slot, source: Box::new(source) }
    }

    fn unsealed(&self, block: BlockNumber, error: SealError) -> Unverified {
        match error {
            SealError::Read(error) => error.into(),
            SealError::Full(_) => Fault::Effects { checkpoint: self.inputs.checkpoint, block, reason: error.to_string() }.into(),
        }
    }
}

fn compare_trees(found: &PartialState, expected: &PartialState) -> Result<(), Difference> {
    same("the note hash tree", found.note_hash, expected.note_hash)?;
    same("the nullifier tree", found.nullifier, expected.nullifier)?;
    same("the public data tree", found.public_data, expected.public_data)
}

fn compare_end(found: &BlockEnd, expected: &BlockHeader) -> Result<(), Difference> {
    let messages = expected.state.l1_to_l2_message;
    same("its number", found.marker.block_number, expected.global_variables.block_number)?;
    same("its timestamp", found.marker.timestamp, expected.global_variables.timestamp)?;
    same("the archive before it", found.last_archive_root, expected.last_archive.root)?;
    same("the size of the message tree", found.state.l1_to_l2_message_size, messages.next_available_leaf_index.into())?;
    found.l1_to_l2_message_root.map_or(Ok(()), |root| same("the root of the message tree", root, messages.root))
}

fn same<T: PartialEq + Display>(what: &'static str, found: T, expected: T) -> Result<(), Difference> {
    if found == expected { Ok(()) } else { Err(Difference { what, found: found.to_string(), expected: expected.to_string() }) }
}

#[cfg(test)]
mod tests;
