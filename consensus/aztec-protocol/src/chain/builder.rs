//! Assembles a checkpoint block by block, and computes its headers, hashes and blobs.

use super::{BlockContent, BuiltBlock, BuiltCheckpoint, ChainState, CheckpointBuildError, CheckpointInputs};
use crate::blob::{self, Blob, BlobCodecError, BlobCommitment, BlockEnd};
use crate::field::Fr;
use crate::hash::{SpongeBlob, SpongeFull};
use crate::header::{BlockHeader, CheckpointHeader, PartialState, StateReference, TreeSnapshot};
use crate::tree::{
    MAX_CHECKPOINTS_PER_EPOCH, MESSAGE_SUBTREE_HEIGHT, TooManyLeaves, block_out_hash, blocks_root, checkpoint_out_hash,
    epoch_out_hash, in_hash, tx_out_hash,
};
use crate::units::{BlockIndex, BlockNumber};

/// The maximum number of blocks in a checkpoint. Source: npm @aztec/constants 4.1.2, `MAX_BLOCKS_PER_CHECKPOINT`.
pub const MAX_BLOCKS_PER_CHECKPOINT: usize = 72;

/// The number of leaves that every transaction appends to the note hash tree, and also to the nullifier tree, including padding.
///
/// Source: npm @aztec/constants 4.1.2, `MAX_NOTE_HASHES_PER_TX`, `MAX_NULLIFIERS_PER_TX`.
const LEAVES_PER_TRANSACTION: u32 = 64;

/// A builder that assembles a checkpoint from blocks that have already been executed.
///
/// A rejected block leaves the builder unchanged, so the caller can add a different block or finish the checkpoint without it.
///
/// Source: npm @aztec/prover-client 4.1.2, `src/light/lightweight_checkpoint_builder.ts`.
#[derive(Clone, Debug)]
pub struct CheckpointBuilder {
    inputs: CheckpointInputs,
    in_hash: Fr,
    last_archive_root: Fr,
    /// The state after the most recently added block, including this checkpoint's L1-to-L2 messages.
    state: ChainState,
    /// The root and size of the L1-to-L2 message tree, cached because computing the root takes about thirty hashes.
    messages: TreeSnapshot,
    archive: TreeSnapshot,
    sponge: SpongeBlob,
    block_fields: Vec<Fr>,
    blocks: Vec<BuiltBlock>,
    block_out_hashes: Vec<Fr>,
    mana: u64,
}

/// Builds a complete checkpoint from `blocks`, on top of the state `parent`.
///
/// # Errors
/// Any [`CheckpointBuildError`] from the steps of [`CheckpointBuilder`].
pub fn build_checkpoint(
    parent: &ChainState,
    inputs: CheckpointInputs,
    blocks: &[BlockContent],
) -> Result<BuiltCheckpoint, CheckpointBuildError> {
    let mut builder = CheckpointBuilder::begin(parent, inputs)?;
    for block in blocks {
        builder.add(block)?;
    }
    builder.finish()
}

impl CheckpointBuilder {
    /// Starts a checkpoint on top of the state `parent`, and inserts the checkpoint's L1-to-L2 messages.
    ///
    /// # Errors
    /// [`CheckpointBuildError`] if the block or checkpoint number does not follow `parent`, there are too many messages, or the
    /// epoch or a tree is full.
    pub fn begin(parent: &ChainState, inputs: CheckpointInputs) -> Result<Self, CheckpointBuildError> {
        parent.check_order(&inputs)?;
        let mut state = parent.clone();
        state.messages.append_padded_subtree(MESSAGE_SUBTREE_HEIGHT, &inputs.messages)?;
        // Only `finish` needs space for this checkpoint in the epoch's out hash tree. The limit is checked here because the
        // blocks may already be signed by then.
        let count = inputs.previous_out_hashes.len() + 1;
        if count > MAX_CHECKPOINTS_PER_EPOCH {
            return Err(TooManyLeaves { count, limit: MAX_CHECKPOINTS_PER_EPOCH }.into());
        }
        let archive = parent.archive();
        Ok(Self {
            in_hash: in_hash(&inputs.messages)?,
            last_archive_root: archive.root,
            messages: state.messages(),
            archive,
            inputs,
            state,
            sponge: SpongeBlob::new(),
            block_fields: Vec::new(),
            blocks: Vec::new(),
            block_out_hashes: Vec::new(),
            mana: 0,
        })
    }

    /// Adds the next block, and returns its header and hash.
    ///
    /// # Errors
    /// [`CheckpointBuildError`] if the block is empty and not the first, exceeds a limit of the checkpoint, contains an invalid
    /// transaction effect, or has trees that do not match its number of transactions.
    pub fn add(&mut self, content: &BlockContent) -> Result<BuiltBlock, CheckpointBuildError> {
        let block = self.state.next_block();
        if self.blocks.len() >= MAX_BLOCKS_PER_CHECKPOINT {
            return Err(CheckpointBuildError::TooManyBlocks { block });
        }
        if content.effects.is_empty() && !self.blocks.is_empty() {
            return Err(CheckpointBuildError::EmptyBlock { block });
        }
        check_trees(block, &self.state.partial, content)?;
        let mana = self.mana_with(block, content)?;

        let mut header = self.header(block, content);
        header.check()?;
        // Saturating is safe, because more than `u16::MAX` transactions would exceed the blob capacity that `sponge_with` checks
        // below.
        let num_txs = u16::try_from(content.effects.len()).unwrap_or(u16::MAX);
        let fields = self.fields(&header, num_txs, content)?;
        let sponge = self.sponge_with(&fields).map_err(BlobCodecError::from)?;
        header.sponge_blob_hash = sponge.squeeze();
        let hash = header.hash();
        // This append is both the last step that can fail and the first that modifies the builder, so an error leaves the builder
        // unchanged.
        self.state.archive.append(hash)?;

        self.state.partial = content.state;
        self.archive = self.state.archive();
        self.sponge = sponge;
        self.block_fields.extend(fields);
        self.block_out_hashes.push(out_hash(content));
        self.mana = mana;
        let built = BuiltBlock { header, hash, archive: self.archive, num_txs };
        self.blocks.push(built);
        Ok(built)
    }

    /// Finishes the checkpoint and builds its blobs, which takes about 10 ms per blob.
    ///
    /// # Errors
    /// [`CheckpointBuildError::NoBlock`] if no block was added.
    pub fn finish(self) -> Result<BuiltCheckpoint, CheckpointBuildError> {
        self.finish_with(Blob::commitment)
    }

    /// Finishes the checkpoint, and calls `commit` for each blob's KZG commitment. A caller that already knows the commitments
    /// can thus avoid computing them again.
    ///
    /// # Errors
    /// The errors of [`Self::finish`], and any error from `commit`.
    pub fn finish_with(
        self,
        commit: impl Fn(&Blob) -> Result<BlobCommitment, BlobCodecError>,
    ) -> Result<BuiltCheckpoint, CheckpointBuildError> {
        let Self { inputs, mut blocks, state, .. } = self;
        let block_hashes: Vec<Fr> = blocks.iter().map(|block| block.hash).collect();
        let last_block = blocks.pop().ok_or(CheckpointBuildError::NoBlock)?;
        let blob_fields = blob::checkpoint_fields(self.block_fields)?;
        let blobs = blob::blobs_from_fields(&blob_fields)?;
        let commitments = blobs.iter().map(commit).collect::<Result<Vec<_>, _>>()?;
        let versioned_hashes: Vec<_> = commitments.iter().map(BlobCommitment::versioned_hash).collect();
        let out_hash = checkpoint_out_hash(&self.block_out_hashes);
        let epoch_out_hashes: Vec<Fr> = inputs.previous_out_hashes.into_iter().chain([out_hash]).collect();
        let header = CheckpointHeader {
            last_archive_root: self.last_archive_root,
            block_headers_hash: blocks_root(&block_hashes),
            blobs_hash: blob::blobs_hash(&versioned_hashes),
            in_hash: self.in_hash,
            epoch_out_hash: epoch_out_hash(&epoch_out_hashes)?,
            slot: inputs.slot,
            timestamp: inputs.timestamp,
            coinbase: inputs.coinbase,
            fee_recipient: inputs.fee_recipient,
            gas_fees: inputs.gas_fees,
            total_mana_used: Fr::from_u64(self.mana),
        };
        Ok(BuiltCheckpoint { earlier_blocks: blocks, last_block, header, blob_fields, blobs, commitments, state, out_hash })
    }

    /// Returns the checkpoint's total mana including this block, or an error if the total exceeds the limit.
    fn mana_with(&self, block: BlockNumber, content: &BlockContent) -> Result<u64, CheckpointBuildError> {
        let mana = self.mana.saturating_add(content.mana);
        // Mana is billed to transactions, so an empty block must not use any.
        let limit = if content.effects.is_empty() { 0 } else { self.inputs.mana_limit.unwrap_or(u128::MAX) };
        if u128::from(mana) > limit { Err(CheckpointBuildError::Mana { block, mana, limit }) } else { Ok(mana) }
    }

    /// Builds the block's header. Its `sponge_blob_hash`, the running hash over the checkpoint's blob fields, is left as zero for
    /// the caller to fill in.
    fn header(&self, block: BlockNumber, content: &BlockContent) -> BlockHeader {
        BlockHeader {
            last_archive: self.archive,
            state: StateReference { l1_to_l2_message: self.messages, partial: content.state },
            sponge_blob_hash: Fr::ZERO,
            global_variables: self.inputs.global_variables(block),
            total_fees: content.effects.iter().map(|effect| effect.transaction_fee).sum(),
            total_mana_used: Fr::from_u64(content.mana),
        }
    }

    /// Encodes the block as blob fields.
    fn fields(&self, header: &BlockHeader, num_txs: u16, content: &BlockContent) -> Result<Vec<Fr>, CheckpointBuildError> {
        let block = header.global_variables.block_number;
        let mut fields = Vec::new();
        for (transaction, effect) in content.effects.iter().enumerate() {
            let effect = effect.to_fields().map_err(|source| CheckpointBuildError::Effect { block, transaction, source })?;
            fields.extend(effect.to_fields());
        }
        let index = BlockIndex::new(block.get().saturating_sub(self.inputs.first_block.get()));
        fields.extend(blob::block_end_fields(&BlockEnd::from_header(header, index, num_txs)?)?);
        Ok(fields)
    }

    /// Returns a copy of the running hash of the checkpoint's blob fields, extended by `fields`. Fails if the blobs cannot hold
    /// `fields` plus the checkpoint end marker.
    fn sponge_with(&self, fields: &[Fr]) -> Result<SpongeBlob, SpongeFull> {
        let mut sponge = self.sponge.clone();
        sponge.absorb(fields)?;
        sponge.clone().absorb(&[Fr::ZERO])?;
        Ok(sponge)
    }
}

/// Checks the trees after a block against the trees before it, using only roots and sizes. The note hash and nullifier trees must
/// grow by a fixed amount per transaction, and an empty block must change nothing.
fn check_trees(block: BlockNumber, before: &PartialState, content: &BlockContent) -> Result<(), CheckpointBuildError> {
    let found = &content.state;
    let transactions = u32::try_from(content.effects.len()).unwrap_or(u32::MAX);
    let grown = |before: TreeSnapshot, found: TreeSnapshot| {
        let appended = transactions.saturating_mul(LEAVES_PER_TRANSACTION);
        TreeSnapshot { next_available_leaf_index: before.next_available_leaf_index.saturating_add(appended), ..found }
    };
    let expected = match transactions {
        0 => *before,
        _ => PartialState {
            note_hash: grown(before.note_hash, found.note_hash),
            nullifier: grown(before.nullifier, found.nullifier),
            public_data: found.public_data,
        },
    };
    let trees = [
        ("note hash tree", found.note_hash, expected.note_hash),
        ("nullifier tree", found.nullifier, expected.nullifier),
        ("public data tree", found.public_data, expected.public_data),
    ];
    match trees.into_iter().find(|(_, found, expected)| found != expected) {
        Some((tree, found, expected)) => Err(CheckpointBuildError::State { block, tree, found, expected }),
        None => Ok(()),
    }
}

/// Computes the block's out hash, which is the Merkle root over its messages to L1.
fn out_hash(content: &BlockContent) -> Fr {
    block_out_hash(&content.effects.iter().map(|effect| tx_out_hash(&effect.l2_to_l1_messages)).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests;
