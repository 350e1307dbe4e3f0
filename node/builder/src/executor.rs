//! A slot's blocks: filled from the pool, or repeated from their hashes. Either way their effects are on the disk before anybody counts
//! on them.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::B256;
use ollin_archiver::{ArchiverHandle, Durability};
use ollin_execution::{Block, Left, ValidatorLimits};
use ollin_mempool::{Candidate, Mempool};
use ollin_protocol::blob::{BlobCommitment, decode_blob_input};
use ollin_protocol::chain::{BlockContent, ChainError};
use ollin_protocol::field::Fr;
use ollin_protocol::payload::BlockPayload;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_protocol::units::{BlockNumber, ReplicaId, Slot};
use ollin_world_state::SealError;
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, watch};
use tokio::task::spawn_blocking;

use crate::budget::Budget;
use crate::claims::Claims;
use crate::error::{ExecutionError, Unavailable};
use crate::fill::Filler;
use crate::pace::SubSlot;
use crate::progress::{Made, Progress};
use crate::proposal::{AbandonReason, L1Inputs, Proposal, Recipients};
use crate::suspects::Suspects;

/// Forks of one slot that stay in memory: that of the claimed blocks, and those of drafts on top of it. Any other is made again from the disk.
const FORKS: usize = 4;

/// Executes blocks, for the sequencer and for rehearsals. Clones are the same one.
#[derive(Clone)]
pub struct Executor {
    archiver: ArchiverHandle,
    mempool: Mempool,
    /// Of two slots, the newest first. Sequencer and rehearsals share them, so that a successor goes on where it has rehearsed.
    forks: Arc<parking_lot::Mutex<VecDeque<Progress>>>,
    /// Held while blocks are repeated: who wants the same ones meanwhile finds their fork afterwards.
    repeating: Arc<Mutex<()>>,
    /// Held while a block is filled.
    suspects: Arc<parking_lot::Mutex<Suspects>>,
    last: watch::Sender<Option<ExecutedBlock>>,
}

/// Claims whose every byte an execution here has given.
#[derive(Clone, Debug)]
pub struct Executed {
    /// The blocks, and their checkpoint once it is closed.
    pub claims: Claims,
    /// Once the checkpoint is closed.
    pub proposal: Option<Proposal>,
}

/// The proposer of the blocks that are repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Author {
    /// Our cluster's. Their effects are synced to the disk, and their transactions are pending ones.
    Ours,
    /// Another proposer's. They must keep the operator's limits, and the caller has put their transactions into the pool.
    Stranger {
        /// The time at which the execution of the blocks is given up, so that it does not delay the next slot.
        deadline: Instant,
    },
}

/// A block to build.
#[derive(Clone, Copy, Debug)]
pub struct Order {
    /// The slot.
    pub slot: Slot,
    /// Count only for the first block of a checkpoint.
    pub recipients: Recipients,
    /// The sub-slot in which the block is made.
    pub sub_slot: SubSlot,
    /// The limits by which the block is filled.
    pub budget: Budget,
}

/// A block with transactions that was executed here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExecutedBlock {
    /// Its slot.
    pub slot: Slot,
    /// Its number.
    pub number: BlockNumber,
    /// Its transactions.
    pub transactions: usize,
    /// Spent on them.
    pub execution: Duration,
    /// Spent on the trees.
    pub hashing: Duration,
    /// Who came to the same before it was claimed, if it was built here.
    pub rehearsed_by: Option<ReplicaId>,
}

/// The result of executing a draft, which the leader compares with its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ready {
    /// The slot.
    pub slot: Slot,
    /// Archive root after the last block.
    pub archive: Fr,
    /// Versioned hashes of the checkpoint's blobs, in order; none while it is open.
    pub blob_hashes: Vec<B256>,
}

/// What a claimed block is made again of.
enum Source {
    Effects(BlockContent),
    Bodies(Vec<Tx>),
}

impl Author {
    const fn durability(self) -> Durability {
        match self {
            Self::Ours => Durability::Synced,
            Self::Stranger { .. } => Durability::Buffered,
        }
    }
}

impl Executed {
    /// What every replica comes to that executes the same on the same view of L1.
    pub fn ready(&self) -> Ready {
        // What `encode_blob_input` made reads back.
        let commitments = self.proposal.as_ref().and_then(|proposal| decode_blob_input(&proposal.blob_input).ok());
        let blob_hashes = commitments.iter().flatten().map(BlobCommitment::versioned_hash).collect();
        let last = self.claims.blocks.last().map(|last| (last.header.global_variables.slot, last.archive));
        let (slot, archive) = last.unwrap_or_default();
        Ready { slot, archive, blob_hashes }
    }
}

impl Executor {
    /// An executor on the archiver's state.
    pub fn new(archiver: ArchiverHandle, mempool: Mempool) -> Self {
        Self {
            archiver,
            mempool,
            forks: Arc::default(),
            repeating: Arc::default(),
            suspects: Arc::default(),
            last: watch::Sender::default(),
        }
    }

    /// Returns the archiver on whose state blocks are executed.
    pub const fn archiver(&self) -> &ArchiverHandle {
        &self.archiver
    }

    /// Returns the operator's limits for blocks.
    pub fn limits(&self) -> ValidatorLimits {
        self.mempool.pool().limits()
    }

    /// The last block with transactions that this process has executed.
    pub fn last(&self) -> Option<ExecutedBlock> {
        *self.last.borrow()
    }

    /// Whether as many transactions wait as a block needs, whatever gas will cost.
    pub fn has_enough(&self, earlier: &Claims, budget: &Budget) -> bool {
        budget.least == 0
            || self.waiting(&earlier.blocks, 0, budget.least.saturating_add(earlier.transactions())).len() >= budget.least
    }

    /// Whether no other full replica was heard a moment ago.
    pub fn is_alone(&self) -> bool {
        self.mempool.is_alone()
    }

    /// Notes which replica has rehearsed the last block of `slot`, for the status.
    pub fn note_rehearsal(&self, slot: Slot, replica: ReplicaId) {
        self.last.send_modify(|last| {
            if let Some(last) = last.as_mut().filter(|last| last.slot == slot) {
                last.rehearsed_by = Some(replica);
            }
        });
    }

    /// Builds the block that follows `earlier` from the best transactions, and in the last sub-slot closes the checkpoint.
    pub async fn build(&self, earlier: &[BlockPayload], order: Order, inputs: L1Inputs) -> Result<Executed, ExecutionError> {
        let (this, earlier) = (self.clone(), self.progress(earlier, &inputs, Author::Ours).await?);
        // Not on the runtime's threads, which the log's heartbeats share.
        let built = spawn_blocking(move || {
            let begin = || Progress::begin(order.slot, order.recipients, &inputs, this.archiver.state());
            let earlier = earlier.map_or_else(begin, Ok)?;
            let made = this.fill(&earlier, &order.budget, inputs.fee_per_l2_gas)?;
            let progress = this.keep(earlier.with_built(made, order.sub_slot)?, Author::Ours)?;
            if order.sub_slot.is_last() { this.closed(progress, &inputs) } else { Ok(open(&progress)) }
        });
        built.await?
    }

    /// Closes a checkpoint that gets no further block.
    pub async fn close(&self, blocks: &[BlockPayload], inputs: L1Inputs) -> Result<Executed, ExecutionError> {
        let (this, progress) = (self.clone(), self.progress(blocks, &inputs, Author::Ours).await?.ok_or_else(no_block)?);
        spawn_blocking(move || this.closed(progress, &inputs)).await?
    }

    /// Makes drafted, claimed or another proposer's blocks again, and their checkpoint if they have one (rule R16).
    pub async fn repeat(&self, claims: Claims, inputs: L1Inputs, author: Author) -> Result<Executed, ExecutionError> {
        let (this, progress) = (self.clone(), self.progress(&claims.blocks, &inputs, author).await?.ok_or_else(no_block)?);
        let Some(checkpoint) = claims.checkpoint.clone() else { return Ok(open(&progress)) };
        let closed = spawn_blocking(move || {
            let proposal = progress.assembly.close_as(checkpoint, &inputs).map_err(ExecutionError::Abandoned)?;
            this.keep_closed(claims.blocks, proposal, author)
        });
        closed.await?
    }

    /// How many of these blocks, from the first on, have their fork here.
    pub fn held(&self, blocks: &[BlockPayload]) -> usize {
        self.fork(blocks).map_or(0, |progress| progress.blocks().len())
    }

    /// Shows claimed blocks to wallets and to the pool, as far as they are executed here.
    pub async fn show(&self, blocks: &[BlockPayload]) -> Result<(), Unavailable> {
        let (archiver, Some(progress)) = (self.archiver.clone(), self.fork(blocks)) else { return Ok(()) };
        Ok(spawn_blocking(move || archiver.propose(progress.proposed)).await??)
    }

    /// The state after `blocks`: from memory, else from the effects that an execution here has left, else from the bodies. `None`
    /// without blocks.
    async fn progress(
        &self,
        blocks: &[BlockPayload],
        inputs: &L1Inputs,
        author: Author,
    ) -> Result<Option<Progress>, ExecutionError> {
        let Some(first) = blocks.first() else { return Ok(None) };
        inputs.check(blocks).map_err(ExecutionError::Abandoned)?;
        // Before the lock: a draft that was never claimed may still be running.
        if let Some(whole) = self.fork(blocks).filter(|progress| progress.blocks().len() == blocks.len()) {
            return Ok(Some(whole));
        }
        let turn = Arc::new(Arc::clone(&self.repeating).lock_owned().await);
        let begin = || Progress::begin(first.header.global_variables.slot, Recipients::of(first), inputs, self.archiver.state());
        let mut progress = self.fork(blocks).map_or_else(begin, Ok)?;
        for claimed in blocks.iter().skip(progress.blocks().len()) {
            let (this, turn, source, claimed) = (self.clone(), Arc::clone(&turn), self.source(claimed).await?, claimed.clone());
            let repeated = spawn_blocking(move || {
                let _turn = turn;
                let made = match source {
                    Source::Effects(content) => progress.restore(content)?,
                    Source::Bodies(bodies) => this.execute(&progress, &bodies, author)?,
                };
                this.keep(progress.with_repeated(made, &claimed)?, author)
            });
            progress = repeated.await??;
        }
        Ok(Some(progress))
    }

    /// The longest fork that `blocks` begin with.
    fn fork(&self, blocks: &[BlockPayload]) -> Option<Progress> {
        self.forks.lock().iter().filter(|fork| blocks.starts_with(fork.blocks())).max_by_key(|fork| fork.blocks().len()).cloned()
    }

    async fn source(&self, claimed: &BlockPayload) -> Result<Source, Unavailable> {
        if let Some(content) = self.archiver.executed_block(&claimed.header)? {
            return Ok(Source::Effects(content));
        }
        let hashes: Vec<TxHash> = claimed.tx_hashes.iter().copied().map(TxHash::new).collect();
        Ok(Source::Bodies(self.mempool.bodies(&hashes).await?))
    }

    /// Returns the pool's best `limit` transactions without those of `earlier`, of which the pool may not have heard yet.
    fn waiting(&self, earlier: &[BlockPayload], fee_per_l2_gas: u128, limit: usize) -> Vec<Candidate> {
        let taken: BTreeSet<_> = earlier.iter().flat_map(|block| &block.tx_hashes).collect();
        self.mempool
            .pool()
            .eligible(fee_per_l2_gas, limit)
            .into_iter()
            .filter(|candidate| !taken.contains(&candidate.hash.get()))
            .collect()
    }

    fn fill(&self, earlier: &Progress, budget: &Budget, fee_per_l2_gas: u128) -> Result<Made, Unavailable> {
        let (started, pool) = (Instant::now(), self.mempool.pool());
        // What the parent holds must not be tried again, and fail.
        let best = match pool.follow() {
            Ok(()) => self.waiting(earlier.blocks(), fee_per_l2_gas, usize::MAX),
            // A pool that fails must not cost the slot.
            Err(error) if budget.least == 0 => {
                tracing::warn!(slot = %earlier.slot, %error, "the block stays empty");
                Vec::new()
            }
            Err(error) => return Err(error.into()),
        };
        let mut block = earlier.next_block(pool.runtime());
        block.confine(pool.limits().room());
        let mut suspects = self.suspects.lock();
        suspects.begin_slot(earlier.slot);
        let filled =
            Filler::new(&mut block, budget, &mut suspects).fill(best, &|hash| pool.body(hash)).map_err(SealError::from)?;
        let is_enough = filled.is_enough(budget);
        drop(suspects);
        self.mempool.fail(filled.failed);
        if !is_enough {
            return Err(Unavailable::TooFewTransactions);
        }
        self.protect(earlier.slot, &filled.included);
        self.seal(earlier.slot, block, &filled.included, started)
    }

    /// Executes given transactions. One that fails makes the block bad and stays in the pool, or else a proposer could empty it.
    fn execute(&self, earlier: &Progress, bodies: &[Tx], author: Author) -> Result<Made, ExecutionError> {
        let (started, mut block) = (Instant::now(), earlier.next_block(self.mempool.pool().runtime()));
        let mut deadline = None;
        if let Author::Stranger { deadline: latest } = author {
            block.confine(self.limits().room());
            deadline = Some(latest);
        }
        for tx in bodies {
            match block.add_before(tx, deadline) {
                Ok(()) => {}
                Err(Left::NoTime) => return Err(Unavailable::OutOfTime.into()),
                Err(Left::State(error)) => return Err(SealError::from(error).into()),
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

    fn protect(&self, slot: Slot, bodies: &[Tx]) {
        if !bodies.is_empty()
            && let Err(error) = self.mempool.pool().protect(slot, bodies)
        {
            tracing::warn!(%slot, %error, "the bodies of the block are not all kept");
        }
    }

    fn seal(&self, slot: Slot, block: Block, bodies: &[Tx], started: Instant) -> Result<Made, Unavailable> {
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
        self.last.send_replace(Some(ExecutedBlock { slot, number, transactions, execution, hashing, rehearsed_by: None }));
        Ok(made)
    }

    /// Keeps the newest block on disk, unless it follows from its header, and the fork in memory.
    fn keep(&self, progress: Progress, author: Author) -> Result<Progress, ExecutionError> {
        if let Some(block) = progress.proposed.last().filter(|block| !block.effects.is_empty()) {
            self.archiver.keep_executed_block(block, author.durability())?;
        }
        let mut forks = self.forks.lock();
        forks.push_front(progress.clone());
        // A slow block of the previous slot must not evict the forks of this one.
        let mut of_this_slot = 0;
        forks.retain(|fork| {
            of_this_slot += usize::from(fork.slot == progress.slot);
            if fork.slot == progress.slot { of_this_slot <= FORKS } else { fork.slot.get().abs_diff(progress.slot.get()) == 1 }
        });
        Ok(progress)
    }

    fn closed(&self, progress: Progress, inputs: &L1Inputs) -> Result<Executed, ExecutionError> {
        self.keep_closed(
            progress.blocks().to_vec(),
            progress.assembly.close(inputs).map_err(ExecutionError::NotBuilt)?,
            Author::Ours,
        )
    }

    /// The publisher takes the blobs from the disk. Those of an empty checkpoint follow from its header.
    fn keep_closed(&self, blocks: Vec<BlockPayload>, proposal: Proposal, author: Author) -> Result<Executed, ExecutionError> {
        let claims = Claims { blocks, checkpoint: Some(proposal.checkpoint.clone()) };
        let header = &proposal.checkpoint.header;
        if claims.transactions() > 0 && self.archiver.executed(header)?.is_none() {
            self.archiver.keep_executed(header, &proposal.blob_fields, author.durability())?;
        }
        Ok(Executed { claims, proposal: Some(proposal) })
    }
}

fn open(progress: &Progress) -> Executed {
    Executed { claims: Claims { blocks: progress.blocks().to_vec(), checkpoint: None }, proposal: None }
}

fn no_block() -> ExecutionError {
    ExecutionError::not_built(ChainError::NoBlock)
}
