//! The slot's block: filled from the pool, or repeated from its hashes. Either way its effects are on the disk before anybody counts on them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ollin_archiver::ArchiverHandle;
use ollin_execution::{Block, Left};
use ollin_mempool::Mempool;
use ollin_protocol::blob::decode_checkpoint;
use ollin_protocol::chain::BlockContent;
use ollin_protocol::payload::CheckpointPayload;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_protocol::units::{BlockNumber, ReplicaId, Slot};
use ollin_world_state::{SealError, Tree};
use tokio::sync::{Mutex, watch};
use tokio::task::spawn_blocking;

use crate::outcome::{Pass, Retry};
use crate::proposal::{self, AbandonReason, L1Inputs, Proposal, Recipients};

/// What a permutation is taken to cost, with the reads around it, on a slow core.
const HASH: Duration = Duration::from_micros(30);

/// Executes blocks, for the sequencer and for rehearsals. Clones are the same one.
#[derive(Clone)]
pub struct Executor {
    pub(crate) archiver: ArchiverHandle,
    mempool: Mempool,
    policy: BlockPolicy,
    /// Held while a block is repeated: who wants the same one meanwhile finds its effects afterwards.
    repeating: Arc<Mutex<()>>,
    last: watch::Sender<Option<ExecutedBlock>>,
}

/// How a proposer fills a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockPolicy {
    /// With fewer transactions the slot gets no checkpoint.
    pub min_transactions: usize,
    /// No more are taken.
    pub max_transactions: usize,
    /// For executing and hashing. Another replica needs as long again before the block is claimed.
    pub time: Duration,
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

impl Executor {
    /// An executor on the archiver's state.
    pub fn new(archiver: ArchiverHandle, mempool: Mempool, policy: BlockPolicy) -> Self {
        Self { archiver, mempool, policy, repeating: Arc::default(), last: watch::Sender::default() }
    }

    /// The last block with transactions that this process has executed.
    pub fn last(&self) -> Option<ExecutedBlock> {
        *self.last.borrow()
    }

    /// Whether as many transactions wait as a block needs, whatever gas will cost.
    pub(crate) fn has_enough(&self) -> bool {
        self.policy.min_transactions == 0 || self.mempool.pool().eligible(0).len() >= self.policy.min_transactions
    }

    /// How much longer than for an empty block another replica may need for this one.
    pub(crate) fn allowance(&self, proposal: &Proposal) -> Duration {
        if proposal.checkpoint.last_block.tx_hashes.is_empty() { Duration::ZERO } else { self.policy.time.saturating_mul(2) }
    }

    /// Whether the slot is safer with an empty block than with this one, which no other replica has executed though one is alive.
    pub(crate) fn should_leave(&self, unrehearsed: &Proposal) -> bool {
        self.policy.min_transactions == 0 && !unrehearsed.checkpoint.last_block.tx_hashes.is_empty() && !self.mempool.is_alone()
    }

    pub(crate) fn note_rehearsal(&self, slot: Slot, replica: ReplicaId) {
        self.last.send_modify(|last| {
            if let Some(last) = last.as_mut().filter(|last| last.slot == slot) {
                last.rehearsed_by = Some(replica);
            }
        });
    }

    /// Builds the checkpoint of a slot from the best transactions.
    pub(crate) async fn build(&self, slot: Slot, recipients: Recipients, inputs: L1Inputs) -> Result<Proposal, Pass> {
        let this = self.clone();
        // Not on the runtime's threads, which the log's heartbeats share.
        let built = spawn_blocking(move || {
            let block = match this.fill(slot, &inputs) {
                Ok(block) => block,
                // A pool that fails must not cost the slot.
                Err(Retry::Pool(error)) if this.policy.min_transactions == 0 => {
                    tracing::warn!(%slot, %error, "the block stays empty");
                    inputs.empty_block()
                }
                Err(retry) => return Err(retry.into()),
            };
            this.keep(proposal::build(slot, recipients, &inputs, &block).map_err(Pass::concluded)?)
        });
        built.await?
    }

    /// Makes a drafted or claimed checkpoint again (rule R16): from the effects that an execution here has left, else from the bodies.
    pub(crate) async fn repeat(&self, claimed: CheckpointPayload, inputs: L1Inputs) -> Result<Proposal, Pass> {
        let turn = Arc::clone(&self.repeating).lock_owned().await;
        if let Some(block) = self.known(&claimed, &inputs)? {
            return spawn_blocking(move || proposal::reexecute(claimed, &inputs, &block)).await?.map_err(Pass::concluded);
        }
        proposal::check_inputs(&claimed, &inputs).map_err(Pass::concluded)?;
        let hashes: Vec<TxHash> = claimed.last_block.tx_hashes.iter().copied().map(TxHash::new).collect();
        let (this, bodies) = (self.clone(), self.mempool.bodies(&hashes).await?);
        let repeated = spawn_blocking(move || {
            let _turn = turn;
            let block = this.execute(claimed.header.slot, &inputs, &bodies)?;
            this.keep(proposal::reexecute(claimed, &inputs, &block).map_err(Pass::concluded)?)
        });
        repeated.await?
    }

    /// The block's content, where that needs no execution.
    fn known(&self, claimed: &CheckpointPayload, inputs: &L1Inputs) -> Result<Option<BlockContent>, Retry> {
        if claimed.last_block.tx_hashes.is_empty() {
            return Ok(Some(inputs.empty_block()));
        }
        let fields = self.archiver.executed(&claimed.header)?;
        Ok(fields.and_then(|fields| decode_checkpoint(&fields).ok()?.blocks.pop()?.try_into().ok()))
    }

    fn fill(&self, slot: Slot, inputs: &L1Inputs) -> Result<BlockContent, Retry> {
        let pool = self.mempool.pool();
        // What the parent holds must not be tried again, and fail.
        pool.follow()?;
        let (started, mut block) = (Instant::now(), self.begin(inputs)?);
        let (mut included, mut failed, mut is_full) = (Vec::new(), Vec::new(), false);
        for tx in pool.eligible(inputs.fee_per_l2_gas).into_iter().filter_map(|hash| pool.body(hash)) {
            let ahead = HASH.saturating_mul(u32::try_from(block.hashes_ahead()).unwrap_or(u32::MAX));
            let deadline = started + self.policy.time.saturating_sub(ahead);
            // What fails takes time too, and pays nothing for it.
            let is_late = Instant::now() >= deadline && included.len() + failed.len() > 0;
            if is_late || included.len() >= self.policy.max_transactions {
                is_full = !included.is_empty();
                break;
            }
            // Only gas bounds the first: one that is slower than a whole block would else stand before all others for ever.
            match block.offer(&tx, (!included.is_empty()).then_some(deadline)) {
                Ok(()) => included.push(tx),
                Err(Left::Invalid(reasons)) if !reasons.is_skipped() => failed.push((tx.hash, reasons.to_string())),
                Err(Left::Invalid(_)) => {}
                Err(Left::Failed(failure)) => failed.push((tx.hash, failure.to_string())),
                Err(Left::NoRoom | Left::NoTime) => is_full = !included.is_empty(),
                Err(Left::State(error)) => return Err(Retry::State(error.into())),
            }
        }
        self.mempool.fail(failed);
        if included.len() < self.policy.min_transactions && !is_full {
            return Err(Retry::TooFewTransactions);
        }
        self.seal(slot, block, &included, started)
    }

    fn execute(&self, slot: Slot, inputs: &L1Inputs, bodies: &[Tx]) -> Result<BlockContent, Pass> {
        let (started, mut block) = (Instant::now(), self.begin(inputs)?);
        for tx in bodies {
            match block.add(tx) {
                Ok(()) => {}
                Err(Left::State(error)) => return Err(Retry::State(error.into()).into()),
                Err(left) => return Err(Pass::concluded(AbandonReason::Execution(format!("transaction {}: {left}", tx.hash)))),
            }
        }
        Ok(self.seal(slot, block, bodies, started)?)
    }

    fn begin(&self, inputs: &L1Inputs) -> Result<Block, Retry> {
        let tip = self.archiver.state().tip().map_err(|error| Retry::State(error.into()))?;
        // The archiver may have moved since the inputs were read.
        if tip.state().archive != inputs.parent.archive() {
            return Err(Retry::NotSynced);
        }
        let mut fork = tip.fork();
        fork.begin_checkpoint(&inputs.messages).map_err(|_| SealError::Full(Tree::L1ToL2Message))?;
        Ok(Block::new(fork, inputs.conditions(), self.mempool.pool().runtime()))
    }

    fn seal(&self, slot: Slot, block: Block, bodies: &[Tx], started: Instant) -> Result<BlockContent, Retry> {
        if bodies.is_empty() {
            return Ok(block.seal()?.0);
        }
        if let Err(error) = self.mempool.pool().protect(slot, bodies) {
            tracing::warn!(%slot, %error, "the bodies of the block are not all kept");
        }
        let (number, execution) = (block.number(), started.elapsed());
        let content = block.seal()?.0;
        let hashing = started.elapsed().saturating_sub(execution);
        metrics::histogram!("ollin_block_execution_seconds").record(execution);
        metrics::histogram!("ollin_block_hashing_seconds").record(hashing);
        self.last.send_replace(Some(ExecutedBlock {
            slot,
            number,
            transactions: bodies.len(),
            execution,
            hashing,
            rehearsed_by: None,
        }));
        Ok(content)
    }

    /// The blobs of an empty block follow from its header.
    fn keep(&self, proposal: Proposal) -> Result<Proposal, Pass> {
        if !proposal.checkpoint.last_block.tx_hashes.is_empty() {
            self.archiver.keep_executed(&proposal.checkpoint.header, &proposal.blob_fields)?;
        }
        Ok(proposal)
    }
}
