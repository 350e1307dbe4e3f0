//! A checkpoint, block by block: headers, hashes and blobs.

use super::{BlockContent, BuiltBlock, BuiltCheckpoint, ChainError, ChainState, CheckpointInputs};
use crate::blob::{self, Blob, BlobCommitment, BlobError, BlockEnd};
use crate::field::Fr;
use crate::hash::{SpongeBlob, SpongeFull};
use crate::header::{BlockHeader, CheckpointHeader, PartialState, Snapshot, StateReference};
use crate::tree::{
    MAX_CHECKPOINTS_PER_EPOCH, MESSAGE_SUBTREE_HEIGHT, TooManyLeaves, block_out_hash, blocks_root, checkpoint_out_hash,
    epoch_out_hash, in_hash, tx_out_hash,
};
use crate::units::{BlockIndex, BlockNumber};

/// The most blocks of a checkpoint. Source: npm @aztec/constants 4.1.2, `MAX_BLOCKS_PER_CHECKPOINT`.
pub const MAX_BLOCKS_PER_CHECKPOINT: usize = 72;

/// Leaves that a transaction appends to the note hash tree and to the nullifier tree, padding included.
///
/// Source: npm @aztec/constants 4.1.2, `MAX_NOTE_HASHES_PER_TX`, `MAX_NULLIFIERS_PER_TX`.
const LEAVES_PER_TRANSACTION: u32 = 64;

/// Makes a checkpoint of blocks that were executed elsewhere.
///
/// A block that is refused leaves the builder as it was: the checkpoint can go on with another one, or end before it.
///
/// Source: npm @aztec/prover-client 4.1.2, `src/light/lightweight_checkpoint_builder.ts`.
#[derive(Clone, Debug)]
pub struct CheckpointBuilder {
    inputs: CheckpointInputs,
    in_hash: Fr,
    last_archive_root: Fr,
    /// The state after the last block, this checkpoint's messages included.
    state: ChainState,
    /// Snapshots of the trees in `state`, kept because each takes some thirty hashes.
    messages: Snapshot,
    archive: Snapshot,
    sponge: SpongeBlob,
    block_fields: Vec<Fr>,
    blocks: Vec<BuiltBlock>,
    block_out_hashes: Vec<Fr>,
    mana: u64,
}

/// The checkpoint of `blocks` that follows `parent`.
///
/// # Errors
/// [`ChainError`], as the steps of [`CheckpointBuilder`].
pub fn build_checkpoint(
    parent: &ChainState,
    inputs: CheckpointInputs,
    blocks: &[BlockContent],
) -> Result<BuiltCheckpoint, ChainError> {
    let mut builder = CheckpointBuilder::begin(parent, inputs)?;
    for block in blocks {
        builder.add(block)?;
    }
    builder.finish()
}

impl CheckpointBuilder {
    /// Begins the checkpoint that follows `parent`, with its messages from L1.
    ///
    /// # Errors
    /// [`ChainError`]: numbers that do not follow, too many messages, a full epoch, a full tree.
    pub fn begin(parent: &ChainState, inputs: CheckpointInputs) -> Result<Self, ChainError> {
        parent.check_order(&inputs)?;
        let mut state = parent.clone();
        state.messages.append_padded_subtree(MESSAGE_SUBTREE_HEIGHT, &inputs.messages)?;
        // Already here, though `finish` needs the place: by then the blocks may have been signed.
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

    /// Adds the next block.
    ///
    /// # Errors
    /// [`ChainError`]: a later block without transactions, more than a checkpoint has room for, an effect that no transaction can
    /// have, trees that so many transactions do not leave.
    pub fn add(&mut self, content: &BlockContent) -> Result<BuiltBlock, ChainError> {
        let block = self.state.next_block();
        if self.blocks.len() >= MAX_BLOCKS_PER_CHECKPOINT {
            return Err(ChainError::TooManyBlocks { block });
        }
        if content.effects.is_empty() && !self.blocks.is_empty() {
            return Err(ChainError::EmptyBlock { block });
        }
        check_trees(block, &self.state.partial, content)?;
        let mana = self.mana_with(block, content)?;

        let mut header = self.header(block, content);
        header.check()?;
        // More than `u16::MAX` transactions have no room in the sponge.
        let num_txs = u16::try_from(content.effects.len()).unwrap_or(u16::MAX);
        let fields = self.fields(&header, num_txs, content)?;
        let sponge = self.sponge_with(&fields).map_err(BlobError::from)?;
        header.sponge_blob_hash = sponge.squeeze();
        let hash = header.hash();
        // The last step that can fail, and the first that changes the builder.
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

    /// Closes the checkpoint and makes its blobs, some 10 ms each.
    ///
    /// # Errors
    /// [`ChainError::NoBlock`] if none was added.
    pub fn finish(self) -> Result<BuiltCheckpoint, ChainError> {
        self.finish_with(Blob::commitment)
    }

    /// The same for a caller who knows commitments already.
    ///
    /// # Errors
    /// As [`Self::finish`], and what `commit` says.
    pub fn finish_with(self, commit: impl Fn(&Blob) -> Result<BlobCommitment, BlobError>) -> Result<BuiltCheckpoint, ChainError> {
        let Self { inputs, mut blocks, state, .. } = self;
        let block_hashes: Vec<Fr> = blocks.iter().map(|block| block.hash).collect();
        let last_block = blocks.pop().ok_or(ChainError::NoBlock)?;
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

    /// The checkpoint's mana once it has this block.
    fn mana_with(&self, block: BlockNumber, content: &BlockContent) -> Result<u64, ChainError> {
        let mana = self.mana.saturating_add(content.mana);
        // Without transactions there is nobody to bill.
        let limit = if content.effects.is_empty() { 0 } else { self.inputs.mana_limit.unwrap_or(u128::MAX) };
        if u128::from(mana) > limit { Err(ChainError::Mana { block, mana, limit }) } else { Ok(mana) }
    }

    /// The block's header without the hash of its fields.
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

    /// The block's fields in the blobs.
    fn fields(&self, header: &BlockHeader, num_txs: u16, content: &BlockContent) -> Result<Vec<Fr>, ChainError> {
        let block = header.global_variables.block_number;
        let mut fields = Vec::new();
        for (transaction, effect) in content.effects.iter().enumerate() {
            let effect = effect.to_fields().map_err(|source| ChainError::Effect { block, transaction, source })?;
            fields.extend(effect.to_fields());
        }
        let index = BlockIndex::new(block.get().saturating_sub(self.inputs.first_block.get()));
        fields.extend(blob::block_end_fields(&BlockEnd::of(header, index, num_txs)?)?);
        Ok(fields)
    }

    /// The sponge over the checkpoint's fields once it has these, if there is room for them and the checkpoint's end.
    fn sponge_with(&self, fields: &[Fr]) -> Result<SpongeBlob, SpongeFull> {
        let mut sponge = self.sponge.clone();
        sponge.absorb(fields)?;
        sponge.clone().absorb(&[Fr::ZERO])?;
        Ok(sponge)
    }
}

/// Compares the trees after a block with those before it, as far as that needs no leaves: their sizes tell the number of
/// transactions, and without transactions nothing changes.
fn check_trees(block: BlockNumber, before: &PartialState, content: &BlockContent) -> Result<(), ChainError> {
    let found = &content.state;
    let transactions = u32::try_from(content.effects.len()).unwrap_or(u32::MAX);
    let grown = |before: Snapshot, found: Snapshot| {
        let appended = transactions.saturating_mul(LEAVES_PER_TRANSACTION);
        Snapshot { next_available_leaf_index: before.next_available_leaf_index.saturating_add(appended), ..found }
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
        Some((tree, found, expected)) => Err(ChainError::State { block, tree, found, expected }),
        None => Ok(()),
    }
}

/// The block's own out hash.
fn out_hash(content: &BlockContent) -> Fr {
    block_out_hash(&content.effects.iter().map(|effect| tx_out_hash(&effect.l2_to_l1_messages)).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests;
