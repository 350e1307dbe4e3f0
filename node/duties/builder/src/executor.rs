//! Executes the blocks of a slot, either by filling a new block from the pool or by re-executing a given list of transaction
//! hashes. In both cases the block's effects are written to disk before the result is returned.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::B256;
use ollin_archiver::{ArchiverHandle, Durability};
use ollin_execution::{BlockExecution, SkipReason, ValidatorLimits};
use ollin_mempool::{Mempool, TxCandidate, VerifiedTx};
use ollin_protocol::blob::{BlobCommitment, decode_blob_input};
use ollin_protocol::chain::{BlockContent, CheckpointBuildError};
use ollin_protocol::field::Fr;
use ollin_protocol::payload::BlockPayload;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::{BlockNumber, ReplicaId, Slot};
use ollin_world_state::BlockSealError;
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, watch};
use tokio::task::spawn_blocking;

use crate::budget::BlockBudget;
use crate::claims::SlotClaims;
use crate::error::{ExecutionError, TransientError};
use crate::fill::Filler;
use crate::pace::SubSlot;
use crate::progress::{BlockOutput, CheckpointProgress};
use crate::proposal::{AbandonReason, ClosedCheckpoint, L1Inputs, Recipients};
use crate::suspects::Suspects;

/// The maximum number of world-state forks kept in memory per slot. Each is the state after one of the slot's claimed or drafted
/// blocks. An evicted fork is rebuilt from disk when needed.
const MAX_FORKS_PER_SLOT: usize = 4;

/// A handle that builds and re-executes blocks for the sequencer and for rehearsals. Clones share the same state.
#[derive(Clone)]
pub struct Executor {
    archiver: ArchiverHandle,
    mempool: Mempool,
    /// The cached forks of the latest two slots, newest first. The sequencer and rehearsals share this cache, so a new leader
    /// continues from the blocks that it rehearsed as a follower.
    forks: Arc<parking_lot::Mutex<VecDeque<CheckpointProgress>>>,
    /// A lock held while blocks are re-executed. A second caller that needs the same blocks waits for it and then finds their
    /// fork in the cache.
    repeating: Arc<Mutex<()>>,
    /// The fee payers and transactions that recently used up block-building time without being included. The lock is held while a
    /// block is filled.
    suspects: Arc<parking_lot::Mutex<Suspects>>,
    last_block: watch::Sender<Option<ExecutedBlock>>,
}

/// Payloads that this replica has built, or has reproduced byte for byte, by executing their blocks.
#[derive(Clone, Debug)]
pub struct ExecutedClaims {
    /// The payloads of the executed blocks, and of their checkpoint once it is closed.
    pub claims: SlotClaims,
    /// The checkpoint with its blobs, or `None` until the checkpoint is closed.
    pub proposal: Option<ClosedCheckpoint>,
}

/// The proposer of the blocks that are re-executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Author {
    /// Our cluster proposed the blocks, so their transactions are pending in the pool. After execution, their effects are fsynced
    /// to disk.
    Ours,
    /// Another proposer made the blocks. They are checked against the limits that the operator has set for attesting. The caller
    /// must already have added their transactions to the pool.
    OtherProposer {
        /// The time at which the execution of the blocks is given up, so that it does not delay the next slot.
        deadline: Instant,
    },
}

#[derive(Clone, Copy, Debug)]
pub struct BuildRequest {
    pub slot: Slot,
    /// The recipients of rewards and fees. They are used only for a checkpoint's first block, and later blocks inherit them.
    pub recipients: Recipients,
    pub sub_slot: SubSlot,
    pub budget: BlockBudget,
}

/// Statistics about a non-empty block that this replica has executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExecutedBlock {
    pub slot: Slot,
    pub number: BlockNumber,
    pub transactions: usize,
    pub execution: Duration,
    /// The time spent hashing the state trees.
    pub hashing: Duration,
    /// The replica that re-executed the block with the same result before it was claimed. It is set only if this replica built
    /// the block.
    pub rehearsed_by: Option<ReplicaId>,
}

/// A follower's result from executing a draft. The leader compares it with its own result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DraftResult {
    pub slot: Slot,
    /// The archive root after the draft's last block.
    pub archive: Fr,
    /// The versioned hashes of the checkpoint's blobs, in order. The list is empty until the checkpoint is closed.
    pub blob_hashes: Vec<B256>,
}

/// The input for rebuilding a claimed block: its stored effects, or the bodies of its transactions.
enum BlockSource {
    Effects(BlockContent),
    Bodies(Vec<VerifiedTx>),
}

impl Author {
    const fn durability(self) -> Durability {
        match self {
            Self::Ours => Durability::Synced,
            Self::OtherProposer { .. } => Durability::Buffered,
        }
    }
}

impl ExecutedClaims {
    /// Returns a summary of the execution that replicas can compare. It is equal on all replicas that execute the same blocks
    /// with the same view of L1.
    pub fn draft_result(&self) -> DraftResult {
        // The decoding error can be ignored, because `encode_blob_input` produced these bytes.
        let commitments = self.proposal.as_ref().and_then(|proposal| decode_blob_input(&proposal.blob_input).ok());
        let blob_hashes = commitments.iter().flatten().map(BlobCommitment::versioned_hash).collect();
        let last = self.claims.blocks.last().map(|last| (last.header.global_variables.slot, last.archive));
        let (slot, archive) = last.unwrap_or_default();
        DraftResult { slot, archive, blob_hashes }
    }
}

impl Executor {
    pub fn new(archiver: ArchiverHandle, mempool: Mempool) -> Self {
        Self {
            archiver,
            mempool,
            forks: Arc::default(),
            repeating: Arc::default(),
            suspects: Arc::default(),
            last_block: watch::Sender::default(),
        }
    }

    pub const fn archiver(&self) -> &ArchiverHandle {
        &self.archiver
    }

    /// Returns the limits that the operator has set for the blocks that this replica attests.
    pub fn limits(&self) -> ValidatorLimits {
        self.mempool.pool().limits()
    }

    /// Returns statistics about the last non-empty block that this process executed.
    pub fn last_block(&self) -> Option<ExecutedBlock> {
        *self.last_block.borrow()
    }

    /// Checks whether the pool has the minimum number of transactions that `budget` requires, not counting those in the slot's
    /// `earlier` blocks. Transactions count even if they offer too low a fee.
    pub fn has_enough(&self, earlier: &SlotClaims, budget: &BlockBudget) -> bool {
        budget.min_transactions == 0
            || self.pending_candidates(&earlier.blocks, 0, budget.min_transactions.saturating_add(earlier.transactions())).len()
                >= budget.min_transactions
    }

    /// Checks whether this replica has had no recent contact with any other full replica.
    pub fn is_alone(&self) -> bool {
        self.mempool.is_alone()
    }

    /// Records which replica rehearsed the last block of `slot`, so that the status output can show it.
    pub fn note_rehearsal(&self, slot: Slot, replica: ReplicaId) {
        self.last_block.send_modify(|last| {
            if let Some(last) = last.as_mut().filter(|last| last.slot == slot) {
                last.rehearsed_by = Some(replica);
            }
        });
    }

    /// Builds the block that follows `earlier` from the pool's highest-priority transactions. In the last sub-slot it also closes
    /// the checkpoint.
    pub async fn build(
        &self,
        earlier: &[BlockPayload],
        order: BuildRequest,
        inputs: L1Inputs,
    ) -> Result<ExecutedClaims, ExecutionError> {
        let (this, earlier) = (self.clone(), self.progress(earlier, &inputs, Author::Ours).await?);
        // Use a blocking thread, because the async runtime's threads also run Raft's heartbeats.
        let built = spawn_blocking(move || {
            let begin = || CheckpointProgress::begin(order.slot, order.recipients, &inputs, this.archiver.state());
            let earlier = earlier.map_or_else(begin, Ok)?;
            let made = this.fill(&earlier, &order.budget, inputs.fee_per_l2_gas)?;
            let progress = this.store_block(earlier.with_built(made, order.sub_slot)?, Author::Ours)?;
            if order.sub_slot.is_last() { this.close_and_store(progress, &inputs) } else { Ok(open(&progress)) }
        });
        built.await?
    }

    /// Closes a checkpoint over `blocks` without adding another block.
    pub async fn close(&self, blocks: &[BlockPayload], inputs: L1Inputs) -> Result<ExecutedClaims, ExecutionError> {
        let (this, progress) = (self.clone(), self.progress(blocks, &inputs, Author::Ours).await?.ok_or_else(no_block)?);
        spawn_blocking(move || this.close_and_store(progress, &inputs)).await?
    }

    /// Re-executes the blocks in `claims`, and their checkpoint if there is one, and checks that the result matches (rule R16).
    /// The blocks may be drafts, claimed blocks, or another proposer's blocks.
    pub async fn reexecute(
        &self,
        claims: SlotClaims,
        inputs: L1Inputs,
        author: Author,
    ) -> Result<ExecutedClaims, ExecutionError> {
        let (this, progress) = (self.clone(), self.progress(&claims.blocks, &inputs, author).await?.ok_or_else(no_block)?);
        let Some(checkpoint) = claims.checkpoint.clone() else { return Ok(open(&progress)) };
        let closed = spawn_blocking(move || {
            let proposal = progress.assembly.close_claimed(checkpoint, &inputs).map_err(ExecutionError::Abandoned)?;
            this.store_checkpoint(claims.blocks, proposal, author)
        });
        closed.await?
    }

    /// Returns how many of the leading `blocks` are already executed and cached in memory.
    pub fn cached_block_count(&self, blocks: &[BlockPayload]) -> usize {
        self.fork(blocks).map_or(0, |progress| progress.blocks().len())
    }

    /// Adds claimed blocks to the archiver's proposed chain, which makes them visible to wallets and the pool. Blocks that this
    /// replica has not executed are left out.
    pub async fn expose_as_proposed(&self, blocks: &[BlockPayload]) -> Result<(), TransientError> {
        let (archiver, Some(progress)) = (self.archiver.clone(), self.fork(blocks)) else { return Ok(()) };
        Ok(spawn_blocking(move || archiver.propose(progress.proposed)).await??)
    }

    /// Returns the state after `blocks`, or `None` if the list is empty. It uses a cached fork if possible, then effects stored
    /// by an earlier execution, and otherwise executes the transaction bodies.
    async fn progress(
        &self,
        blocks: &[BlockPayload],
        inputs: &L1Inputs,
        author: Author,
    ) -> Result<Option<CheckpointProgress>, ExecutionError> {
        let Some(first) = blocks.first() else { return Ok(None) };
        inputs.check(blocks).map_err(ExecutionError::Abandoned)?;
        // Check the cache before taking the lock, which a draft that was never claimed may still hold.
        if let Some(whole) = self.fork(blocks).filter(|progress| progress.blocks().len() == blocks.len()) {
            return Ok(Some(whole));
        }
        let turn = Arc::new(Arc::clone(&self.repeating).lock_owned().await);
        let begin = || {
            CheckpointProgress::begin(first.header.global_variables.slot, Recipients::of(first), inputs, self.archiver.state())
        };
        let mut progress = self.fork(blocks).map_or_else(begin, Ok)?;
        for claimed in blocks.iter().skip(progress.blocks().len()) {
            let (this, turn, source, claimed) = (self.clone(), Arc::clone(&turn), self.source(claimed).await?, claimed.clone());
            let repeated = spawn_blocking(move || {
                let _turn = turn;
                let made = match source {
                    BlockSource::Effects(content) => progress.restore(content)?,
                    BlockSource::Bodies(bodies) => this.execute(&progress, &bodies, author)?,
                };
                this.store_block(progress.with_reexecuted(made, &claimed)?, author)
            });
            progress = repeated.await??;
        }
        Ok(Some(progress))
    }

    /// Returns the cached fork that covers the longest prefix of `blocks`.
    fn fork(&self, blocks: &[BlockPayload]) -> Option<CheckpointProgress> {
        self.forks.lock().iter().filter(|fork| blocks.starts_with(fork.blocks())).max_by_key(|fork| fork.blocks().len()).cloned()
    }

    async fn source(&self, claimed: &BlockPayload) -> Result<BlockSource, TransientError> {
        if let Some(content) = self.archiver.executed_block(&claimed.header)? {
            return Ok(BlockSource::Effects(content));
        }
        let hashes: Vec<TxHash> = claimed.tx_hashes.iter().copied().map(TxHash::new).collect();
        Ok(BlockSource::Bodies(self.mempool.bodies(&hashes).await?))
    }

    /// Returns the pool's `limit` highest-priority transactions that can pay `fee_per_l2_gas`, minus those in the slot's
    /// `earlier` blocks. The pool may still list the transactions of those blocks as pending.
    fn pending_candidates(&self, earlier: &[BlockPayload], fee_per_l2_gas: u128, limit: usize) -> Vec<TxCandidate> {
        let taken: BTreeSet<_> = earlier.iter().flat_map(|block| &block.tx_hashes).collect();
        self.mempool
            .pool()
            .eligible(fee_per_l2_gas, limit)
            .into_iter()
            .filter(|candidate| !taken.contains(&candidate.hash.get()))
            .collect()
    }

    fn fill(
        &self,
        earlier: &CheckpointProgress,
        budget: &BlockBudget,
        fee_per_l2_gas: u128,
    ) -> Result<BlockOutput, TransientError> {
        let (started, pool) = (Instant::now(), self.mempool.pool());
        // Update the pool first. Otherwise transactions that are already in the parent block would be tried again and fail.
        let best = match pool.follow() {
            Ok(()) => self.pending_candidates(earlier.blocks(), fee_per_l2_gas, usize::MAX),
            // If an empty block is allowed, a pool error must not make us miss the slot.
            Err(error) if budget.min_transactions == 0 => {
                tracing::warn!(slot = %earlier.slot, %error, "cannot update the pool, building an empty block");
                Vec::new()
            }
            Err(error) => return Err(error.into()),
        };
        let mut block = earlier.next_block(pool.runtime());
        block.limit_capacity(pool.limits().block_capacity());
        let mut suspects = self.suspects.lock();
        suspects.begin_slot(earlier.slot);
        let filled = Filler::new(&mut block, budget, &mut suspects)
            .fill(best, &|hash| pool.verified_body(hash))
            .map_err(BlockSealError::from)?;
        let is_enough = filled.is_enough(budget);
        drop(suspects);
        self.mempool.drop_failed(filled.failed);
        if !is_enough {
            return Err(TransientError::TooFewTransactions);
        }
        self.protect(earlier.slot, &filled.included);
        self.seal(earlier.slot, block, &filled.included, started)
    }

    /// Executes the given transactions as the next block. A failing transaction invalidates the block but stays in the pool,
    /// because otherwise a hostile proposer could empty the pool.
    fn execute(
        &self,
        earlier: &CheckpointProgress,
        bodies: &[VerifiedTx],
        author: Author,
    ) -> Result<BlockOutput, ExecutionError> {
        let (started, mut block) = (Instant::now(), earlier.next_block(self.mempool.pool().runtime()));
        let mut deadline = None;
        if let Author::OtherProposer { deadline: latest } = author {
            block.limit_capacity(self.limits().block_capacity());
            deadline = Some(latest);
        }
        for tx in bodies {
            match block.add_before(tx, deadline) {
                Ok(()) => {}
                Err(SkipReason::NoTime) => return Err(TransientError::OutOfTime.into()),
                Err(SkipReason::State(error)) => return Err(BlockSealError::from(error).into()),
                Err(left) => {
                    return Err(ExecutionError::Abandoned(AbandonReason::Execution(format!("transaction {}: {left}", tx.hash))));
                }
            }
        }
        if author == Author::Ours {
            self.protect(earlier.slot, bodies);
        }
        Ok(self.seal(earlier.slot, block, bodies, started)?)
    }

    fn protect(&self, slot: Slot, bodies: &[VerifiedTx]) {
        if !bodies.is_empty()
            && let Err(error) = self.mempool.pool().protect(slot, bodies)
        {
            tracing::warn!(%slot, %error, "cannot protect the block's transactions from eviction from the pool");
        }
    }

    fn seal(
        &self,
        slot: Slot,
        block: BlockExecution,
        bodies: &[VerifiedTx],
        started: Instant,
    ) -> Result<BlockOutput, TransientError> {
        if bodies.is_empty() {
            return Ok(block.seal()?);
        }
        let (number, execution) = (block.number(), started.elapsed());
        let made = block.seal()?;
        let hashing = started.elapsed().saturating_sub(execution);
        metrics::histogram!("ollin_block_execution_seconds").record(execution);
        metrics::histogram!("ollin_block_hashing_seconds").record(hashing);
        let transactions = bodies.len();
        tracing::info!(%slot, %number, transactions, took_ms = (execution + hashing).as_millis(), "block executed");
        self.last_block.send_replace(Some(ExecutedBlock { slot, number, transactions, execution, hashing, rehearsed_by: None }));
        Ok(made)
    }

    /// Stores the newest block's effects on disk and caches the fork in memory. An empty block is not stored, because its header
    /// is enough to rebuild it.
    fn store_block(&self, progress: CheckpointProgress, author: Author) -> Result<CheckpointProgress, ExecutionError> {
        if let Some(block) = progress.proposed.last().filter(|block| !block.effects.is_empty()) {
            self.archiver.keep_executed_block(block, author.durability())?;
        }
        let mut forks = self.forks.lock();
        forks.push_front(progress.clone());
        // A slow block of the previous slot must not evict the forks of this one.
        let mut of_this_slot = 0;
        forks.retain(|fork| {
            of_this_slot += usize::from(fork.slot == progress.slot);
            if fork.slot == progress.slot {
                of_this_slot <= MAX_FORKS_PER_SLOT
            } else {
                fork.slot.get().abs_diff(progress.slot.get()) == 1
            }
        });
        Ok(progress)
    }

    fn close_and_store(&self, progress: CheckpointProgress, inputs: &L1Inputs) -> Result<ExecutedClaims, ExecutionError> {
        self.store_checkpoint(
            progress.blocks().to_vec(),
            progress.assembly.close(inputs).map_err(ExecutionError::NotBuilt)?,
            Author::Ours,
        )
    }

    /// Stores a closed checkpoint's blob data on disk, where the publisher reads it. An empty checkpoint is not stored, because
    /// its blobs can be derived from its header.
    fn store_checkpoint(
        &self,
        blocks: Vec<BlockPayload>,
        proposal: ClosedCheckpoint,
        author: Author,
    ) -> Result<ExecutedClaims, ExecutionError> {
        let claims = SlotClaims { blocks, checkpoint: Some(proposal.checkpoint.clone()) };
        let header = &proposal.checkpoint.header;
        if claims.transactions() > 0 && self.archiver.executed(header)?.is_none() {
            self.archiver.keep_executed(header, &proposal.blob_fields, author.durability())?;
        }
        Ok(ExecutedClaims { claims, proposal: Some(proposal) })
    }
}

fn open(progress: &CheckpointProgress) -> ExecutedClaims {
    ExecutedClaims { claims: SlotClaims { blocks: progress.blocks().to_vec(), checkpoint: None }, proposal: None }
}

fn no_block() -> ExecutionError {
    ExecutionError::not_built(CheckpointBuildError::NoBlock)
}
