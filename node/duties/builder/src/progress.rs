//! Tracks a partly executed checkpoint: the payloads of its blocks so far, and the world-state fork for its next block.

use std::sync::Arc;

use ollin_archiver::{ProposedBlock, ProposedBlocks, StoredBlock};
use ollin_execution::{BlockCapacity, BlockConditions, BlockExecution, ExecutionRuntime};
use ollin_protocol::chain::{BlockContent, BuiltBlock};
use ollin_protocol::payload::BlockPayload;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::Slot;
use ollin_world_state::{ApplyEffectError, BlockSealError, Fork, SealedBlock, Tree, WorldState};

use crate::error::{ExecutionError, TransientError};
use crate::pace::SubSlot;
use crate::proposal::{AbandonReason, L1Inputs, PayloadAssembler, Recipients};

/// The result of executing a block: its content, and the state trees after it.
pub(crate) type BlockOutput = (BlockContent, SealedBlock);

/// A checkpoint under construction, with the blocks that this replica has executed so far.
#[derive(Clone, Debug)]
pub(crate) struct CheckpointProgress {
    pub(crate) slot: Slot,
    pub(crate) assembly: PayloadAssembler,
    pub(crate) proposed: ProposedBlocks,
    /// The world-state fork on which the next block is executed.
    fork: Fork,
    conditions: BlockConditions,
    room: BlockCapacity,
}

impl CheckpointProgress {
    /// Starts the checkpoint of `slot` on top of the parent state given in `inputs`.
    pub(crate) fn begin(
        slot: Slot,
        recipients: Recipients,
        inputs: &L1Inputs,
        state: &WorldState,
    ) -> Result<Self, ExecutionError> {
        let parent = state.at(inputs.block.saturating_sub(1)).map_err(BlockSealError::from)?;
        // A reorg may have replaced the parent block since the inputs were read.
        if parent.state().archive != inputs.parent.archive() {
            return Err(TransientError::NotSynced.into());
        }
        let assembly = PayloadAssembler::begin(slot, recipients, inputs).map_err(ExecutionError::not_built)?;
        let mut fork = parent.fork();
        fork.begin_checkpoint(&inputs.messages).map_err(|_| BlockSealError::Full(Tree::L1ToL2Message))?;
        let (conditions, room) = (inputs.conditions(), BlockCapacity::of_checkpoint(inputs.mana_limit));
        Ok(Self { slot, assembly, proposed: ProposedBlocks::default(), fork, conditions, room })
    }

    pub(crate) fn blocks(&self) -> &[BlockPayload] {
        self.assembly.blocks()
    }

    /// Starts executing the checkpoint's next block. The block can call the contracts published by earlier blocks, and is limited
    /// to the checkpoint's remaining capacity.
    pub(crate) fn next_block(&self, runtime: Arc<ExecutionRuntime>) -> BlockExecution {
        let mut block = BlockExecution::new(self.fork.clone(), self.conditions, runtime)
            .with_published(Arc::clone(self.proposed.published()));
        block.limit_capacity(self.room);
        block
    }

    /// Rebuilds the next block from the effects stored by an earlier execution, without running its transactions.
    pub(crate) fn restore(&self, content: BlockContent) -> Result<BlockOutput, ExecutionError> {
        let mut fork = self.fork.clone();
        match content.effects.iter().try_for_each(|effect| fork.apply(effect)) {
            Ok(()) => {}
            Err(ApplyEffectError::Read(error)) => return Err(BlockSealError::from(error).into()),
            Err(error) => return Err(ExecutionError::Abandoned(AbandonReason::execution(error))),
        }
        let sealed = fork.seal()?;
        Ok((BlockContent { state: sealed.state().partial, ..content }, sealed))
    }

    /// Appends a block that this replica has just built.
    pub(crate) fn with_built(mut self, made: BlockOutput, sub_slot: SubSlot) -> Result<Self, ExecutionError> {
        let built = self.assembly.add(&made.0, sub_slot).map_err(ExecutionError::not_built)?;
        self.with(built, made)
    }

    /// Appends a claimed block, after checking that its re-execution `made` reproduces it byte for byte.
    pub(crate) fn with_reexecuted(mut self, made: BlockOutput, claimed: &BlockPayload) -> Result<Self, ExecutionError> {
        let built = self.assembly.add_claimed(claimed, &made.0).map_err(ExecutionError::Abandoned)?;
        self.with(built, made)
    }

    fn with(mut self, built: BuiltBlock, (content, sealed): BlockOutput) -> Result<Self, ExecutionError> {
        let payload = self.blocks().last().expect("the assembly has just taken the block");
        let record = StoredBlock {
            header: built.header,
            hash: built.hash,
            archive: built.archive,
            checkpoint: payload.checkpoint,
            index: payload.index,
            transactions: payload.tx_hashes.iter().copied().map(TxHash::new).collect(),
        };
        let state = sealed.close(built.hash)?;
        (self.fork, self.room) = (state.fork(), self.room.after(&content.effects, content.mana));
        self.conditions.block = record.number().saturating_add(1);
        self.proposed.push(ProposedBlock { record, effects: content.effects, state });
        Ok(self)
    }
}
