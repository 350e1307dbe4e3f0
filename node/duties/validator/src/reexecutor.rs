//! Re-executes another proposer's blocks as they arrive, and then checks its checkpoint against the result.

use std::fmt::Display;
use std::future::pending;
use std::time::{Duration, Instant};

use ollin_archiver::SlotLookup;
use ollin_builder::claims::SlotClaims;
use ollin_builder::{Author, ExecutedClaims, ExecutionError, Executor, L1Inputs, L1View, TransientError};
use ollin_execution::ValidatorLimits;
use ollin_gossip::{Board, Gossip};
use ollin_protocol::gossip::{BlockProposal, CheckpointProposal};
use ollin_protocol::propose::ProposeArgs;
use ollin_protocol::units::{BlockIndex, Slot};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::check::{Validated, check_block};
use crate::miss_cause::AttestationMissCause;

/// The backoff before retrying an execution that failed for a temporary reason.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// The initial backoff between requests that make the archiver poll L1. It doubles up to `MAX_POLL_BACKOFF`, because
/// providers bill per request.
const INITIAL_POLL_BACKOFF: Duration = Duration::from_millis(25);
const MAX_POLL_BACKOFF: Duration = Duration::from_secs(2);

/// The re-execution of another proposer's blocks and checkpoint in one slot.
pub(crate) struct Reexecutor<'a> {
    pub(crate) slot: Slot,
    pub(crate) gossip: &'a Gossip,
    pub(crate) executor: &'a Executor,
    pub(crate) view: &'a L1View,
    pub(crate) limits: ValidatorLimits,
    /// The time at which the execution of blocks is given up.
    pub(crate) deadline: Instant,
    /// The channel on which the re-execution publishes what it is waiting for. The last value is reported if the slot is not
    /// attested.
    pub(crate) obstacle: &'a watch::Sender<Option<AttestationMissCause>>,
}

/// The blocks that have been re-executed so far, and the L1 inputs that they were executed with.
#[derive(Default)]
struct ReexecutedBlocks {
    blocks: Vec<BlockProposal>,
    inputs: Option<L1Inputs>,
}

impl Reexecutor<'_> {
    /// Returns the attestation payload for the slot's checkpoint, or the reason why the checkpoint is invalid. This can wait
    /// forever, so the caller must apply a timeout.
    pub(crate) async fn run(&self) -> Result<Validated, AttestationMissCause> {
        // Poll the execution first, so that a checkpoint found invalid is not attested merely because it is on L1.
        tokio::select! {
            biased;
            executed = self.execute_all() => executed,
            landed = self.landed() => Ok(landed),
        }
    }

    async fn execute_all(&self) -> Result<Validated, AttestationMissCause> {
        let mut repeated = ReexecutedBlocks::default();
        loop {
            let archive = repeated.blocks.last().map(|block| block.archive);
            let closing = self
                .wait_on_board(|board| board.checkpoint(self.slot).filter(|heard| Some(heard.terms.archive) == archive).cloned());
            // Stop waiting for the next block once a matching checkpoint arrives. A proposer may end its checkpoint before a
            // block whose transactions nobody has.
            let next = tokio::select! {
                biased;
                checkpoint = closing => return self.close(&repeated, &checkpoint).await,
                next = self.execute_next(&repeated) => next,
            };
            match next {
                Ok((block, inputs)) => {
                    repeated.blocks.push(block);
                    repeated.inputs = Some(inputs);
                }
                Err(invalid) => return self.close_before(&repeated, invalid).await,
            }
        }
    }

    /// Waits for the next block, executes it, and makes it visible to wallets. Returns an error if the block is invalid.
    async fn execute_next(&self, repeated: &ReexecutedBlocks) -> Result<(BlockProposal, L1Inputs), AttestationMissCause> {
        let index = BlockIndex::new(repeated.blocks.len() as u64);
        let invalid = |reason: &dyn Display| AttestationMissCause::Invalid(format!("block {index}: {reason}"));
        let (block, delivered_by) = self
            .wait_on_board(|board| {
                let peers = self.gossip.network().borrow().peers.len();
                self.note_waiting_for(match board.checkpoint(self.slot) {
                    None => AttestationMissCause::CheckpointNotHeard { peers },
                    Some(checkpoint) if repeated.blocks.iter().any(|block| block.archive == checkpoint.terms.archive) => {
                        AttestationMissCause::Invalid(
                            "its checkpoint leaves out blocks that were proposed and executed".to_owned(),
                        )
                    }
                    Some(_) => AttestationMissCause::BlockNotHeard(index),
                });
                board.block(self.slot, index).map(|(block, peer)| (block.clone(), peer))
            })
            .await;
        let inputs = match &repeated.inputs {
            Some(inputs) => inputs.clone(),
            None => self.inputs(&block).await,
        };
        check_block(&block, &repeated.blocks, &inputs, &self.limits).map_err(|fault| invalid(&fault))?;
        self.note_waiting_for(AttestationMissCause::TransactionsMissing(index));
        self.gossip.fetch_bodies(self.slot, block.archive, &block.tx_hashes, delivered_by).await;

        let blocks = [&repeated.blocks[..], std::slice::from_ref(&block)].concat();
        let claims = SlotClaims::from_gossip(&blocks, None, inputs.checkpoint);
        self.reexecute(&claims, &inputs).await.map_err(|reason| invalid(&reason))?;
        // Do not expose empty blocks. A wallet would gain nothing by basing a transaction on such a block, and would lose the
        // transaction if the slot were missed.
        if claims.transactions() > 0
            && let Err(error) = self.executor.expose_as_proposed(&claims.blocks).await
        {
            tracing::debug!(slot = %self.slot, %error, "cannot make proposed blocks visible to wallets");
        }
        Ok((block, inputs))
    }

    /// Waits for the checkpoint proposal after one of the slot's blocks turned out invalid. Like official validators, it still
    /// accepts a checkpoint that ends before that block.
    async fn close_before(
        &self,
        repeated: &ReexecutedBlocks,
        invalid: AttestationMissCause,
    ) -> Result<Validated, AttestationMissCause> {
        self.note_waiting_for(invalid.clone());
        let checkpoint = self.wait_on_board(|board| board.checkpoint(self.slot).cloned()).await;
        let ends_before = repeated.blocks.last().is_some_and(|last| last.archive == checkpoint.terms.archive);
        if ends_before { self.close(repeated, &checkpoint).await } else { Err(invalid) }
    }

    async fn close(
        &self,
        repeated: &ReexecutedBlocks,
        checkpoint: &CheckpointProposal,
    ) -> Result<Validated, AttestationMissCause> {
        let invalid = |reason: &dyn Display| AttestationMissCause::Invalid(format!("its checkpoint: {reason}"));
        let attestation = checkpoint.attestation_payload().ok_or_else(|| invalid(&"the price modifier is outside -100..=100"))?;
        let inputs = repeated.inputs.as_ref().ok_or_else(|| invalid(&"it has no block"))?;
        let claims = SlotClaims::from_gossip(&repeated.blocks, Some(attestation.propose_args()), inputs.checkpoint);
        let executed = self.reexecute(&claims, inputs).await.map_err(|reason| invalid(&reason))?;
        Validated::by_execution(attestation, &executed)
            .ok_or_else(|| invalid(&"executing its blocks gives a different checkpoint"))
    }

    /// Executes `claims`, retrying after temporary errors. An error result means that the blocks are invalid.
    async fn reexecute(&self, claims: &SlotClaims, inputs: &L1Inputs) -> Result<ExecutedClaims, ExecutionError> {
        let index = claims.blocks.last().map_or(BlockIndex::new(0), |block| block.index);
        self.note_waiting_for(AttestationMissCause::not_executed(index, &TransientError::OutOfTime));
        loop {
            match self.executor.reexecute(claims.clone(), inputs.clone(), Author::OtherProposer { deadline: self.deadline }).await
            {
                Err(ExecutionError::Unavailable(TransientError::OutOfTime)) => return pending().await,
                Err(ExecutionError::Unavailable(missing)) => {
                    self.note_waiting_for(AttestationMissCause::not_executed(index, &missing))
                }
                done => return done,
            }
            sleep(RETRY_BACKOFF).await;
        }
    }

    /// Returns the L1 data needed to execute the slot's blocks. It waits until the archiver has synced up to the slot and its
    /// newest block is the parent of `first`, the slot's first block.
    async fn inputs(&self, first: &BlockProposal) -> L1Inputs {
        let (parent, fee) = (first.header.last_archive.root, first.header.global_variables.gas_fees.fee_per_l2_gas);
        self.note_waiting_for(AttestationMissCause::ParentUnknown(parent));
        let (mut archiver, mut backoff) = (self.view.archiver.view(), INITIAL_POLL_BACKOFF);
        loop {
            archiver.mark_unchanged();
            if !self.view.is_synced(self.slot) {
                // Make the archiver poll L1 now, because the proposer has seen an L1 block that the archiver has not.
                self.view.archiver.poll_now();
            } else if let Ok(inputs) = self.view.inputs_for_other_proposer(self.slot, fee)
                && inputs.parent.archive().root == parent
            {
                return inputs;
            }
            // Always sleep as well as waiting for an archiver update. Otherwise an L1 endpoint that fails instantly would be
            // polled in a tight loop.
            let (_, ()) = tokio::join!(timeout(backoff, archiver.changed()), sleep(INITIAL_POLL_BACKOFF.max(backoff / 4)));
            backoff = (backoff * 2).min(MAX_POLL_BACKOFF);
        }
    }

    /// Waits until exactly the proposed checkpoint is on L1, and returns its attestation payload. Attesting is still useful then,
    /// because official nodes count an attester as absent unless they receive its attestation.
    async fn landed(&self) -> Validated {
        let attestation = self.wait_on_board(|board| board.checkpoint(self.slot)?.attestation_payload()).await;
        let mut archiver = self.view.archiver.view();
        loop {
            if archiver.borrow_and_update().tip.slot >= Some(self.slot)
                && let Ok(SlotLookup::Checkpoint(stored)) = self.view.archiver.checkpoint_in(self.slot)
            {
                let on_l1 = ProposeArgs {
                    archive: stored.archive.root,
                    fee_asset_price_modifier: stored.fee_asset_price_modifier,
                    header: stored.header,
                };
                if let Some(validated) = Validated::by_l1(attestation.clone(), &on_l1) {
                    return validated;
                }
            }
            if archiver.changed().await.is_err() {
                return pending().await;
            }
        }
    }

    /// Waits until `find` returns a value for the board of gossiped messages.
    async fn wait_on_board<T>(&self, find: impl Fn(&Board) -> Option<T>) -> T {
        let mut board = self.gossip.board();
        loop {
            if let Some(found) = find(&board.borrow_and_update()) {
                return found;
            }
            if board.changed().await.is_err() {
                return pending().await;
            }
        }
    }

    fn note_waiting_for(&self, obstacle: AttestationMissCause) {
        self.obstacle.send_replace(Some(obstacle));
    }
}
