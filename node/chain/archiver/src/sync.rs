//! Runs a sync pass, which brings the store in line with the rollup's state at one L1 block.

mod control;
mod messages;
mod process;
mod scan;

use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::B256;
use ollin_l1::{L1, L1Head, LogCheck, RollupStatus};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber};
use tokio::task::spawn_blocking;
use tokio::time::Instant;

pub(crate) use self::control::SyncControl;
pub use self::control::SyncPause;
use self::scan::FaultyCheckpoint;
use crate::disk::DiskReserve;
use crate::error::{ArchiverError, SyncError};
use crate::record::{InvalidCheckpoint, StoredCheckpoint};
use crate::retention;
use crate::store::ArchiverStore;
use crate::tip::{ArchiverTips, Tip, TipState};

/// The range of L1 blocks in one request for logs, measured in L2 slots (one checkpoint each). Source: npm @aztec/archiver 4.1.2,
/// `ARCHIVER_BATCH_SIZE`.
const BATCH_CHECKPOINTS: u64 = 100;
/// The number of L1 blocks by which the archiver steps back when it has lost track of how far it has read L1's logs. It resumes
/// this far before the L1 block of its newest checkpoint, because a reorg may have moved that checkpoint's transaction to an
/// earlier block.
///
/// Source: npm @aztec/archiver 4.1.2, `src/modules/l1_synchronizer.ts`.
const REWIND_BLOCKS: u64 = 64;
/// The default time after which a pass stops. A pass reads the state at one L1 block, and ordinary endpoints drop that state
/// after about 25 minutes.
const PASS_LIMIT: Duration = Duration::from_secs(60);
/// The number of checkpoints that are fetched concurrently while L1 answers every request.
const MAX_CONCURRENT_FETCHES: usize = 32;

/// The results of a completed sync pass over L1. The state at the chain's tip is not included, and is read from
/// `Synchronizer::tip`.
#[derive(Clone, Debug)]
pub(crate) struct SyncPassResult {
    pub(crate) tips: ArchiverTips,
    pub(crate) inbox_in_progress: CheckpointNumber,
    pub(crate) invalid: Vec<InvalidCheckpoint>,
    pub(crate) fault: Option<String>,
}

/// The state machine that runs sync passes. Each pass brings the store in line with one L1 block.
#[derive(Debug)]
pub(crate) struct Synchronizer {
    l1: L1,
    store: Arc<ArchiverStore>,
    schedule: Schedule,
    tip: TipState,
    /// The L1 block up to which inbox messages have been read. This is only a hint, as the inbox's rolling hash shows whether any
    /// message was missed.
    messages_read: L1BlockNumber,
    /// The time since which the inbox contract has counted more messages than were found in its logs.
    missed_since: Option<Instant>,
    faulty_checkpoint: Option<FaultyCheckpoint>,
    /// The L1 block of the last pass that ended without an error.
    last_head: Option<L1Head>,
    /// The check applied to an endpoint's responses to L1 log queries. Responses are trusted until the contracts' state shows
    /// that some logs are missing.
    scrutiny: LogCheck,
    /// The newest proven checkpoint as of the current pass's L1 block. It may not be stored yet.
    proven_on_l1: CheckpointNumber,
    proven: Tip,
    finalized: Tip,
    control: Arc<SyncControl>,
    /// The number of checkpoints that are fetched concurrently. A failed pass halves it and each batch raises it by one, so that
    /// it settles below a provider's rate limit.
    concurrent_fetches: usize,
    pass_began: Instant,
    pub(crate) pass_limit: Duration,
    pub(crate) disk_reserve: DiskReserve,
}

impl Synchronizer {
    /// Creates a synchronizer that resumes from the last checkpoint in the store.
    pub(crate) fn new(l1: L1, store: Arc<ArchiverStore>) -> Result<Self, ArchiverError> {
        let schedule = l1.schedule();
        let tip = tip_state(&store, &schedule, store.last_checkpoint()?)?;
        let genesis = Tip::genesis();
        let messages_read = L1BlockNumber::new(0);
        Ok(Self {
            l1,
            store,
            schedule,
            tip,
            messages_read,
            missed_since: None,
            faulty_checkpoint: None,
            last_head: None,
            scrutiny: LogCheck::Trust,
            proven_on_l1: genesis.checkpoint,
            proven: genesis,
            finalized: genesis,
            control: Arc::default(),
            concurrent_fetches: MAX_CONCURRENT_FETCHES,
            pass_began: Instant::now(),
            pass_limit: PASS_LIMIT,
            disk_reserve: DiskReserve::default(),
        })
    }

    pub(crate) fn control(&self) -> Arc<SyncControl> {
        Arc::clone(&self.control)
    }

    /// Returns the state at the tip of the pending chain.
    pub(crate) fn tip(&self) -> &TipState {
        &self.tip
    }

    /// Runs one sync pass, which brings the store in line with L1 as of the block `head`.
    pub(crate) async fn run_pass(&mut self, head: &L1Head) -> Result<SyncPassResult, SyncError> {
        self.pass_began = Instant::now();
        let began_at = self.tip.checkpoint;
        let passed = self.read(head).await;
        if passed.is_err() && self.tip.checkpoint > began_at {
            // The next pass continues near the new tip. From the old sync point, it would read all logs of this pass again.
            self.store.set_sync_point(None)?;
            self.prune_while_catching_up().await?;
        }
        if matches!(passed, Err(SyncError::CheckpointsMissing { .. })) {
            // Logs before the sync point were missed. Clearing it makes the next pass read them again, starting before the tip's
            // L1 block.
            self.store.set_sync_point(None)?;
        }
        match &passed {
            Ok(_) => (self.scrutiny, self.last_head) = (LogCheck::Trust, Some(*head)),
            Err(SyncError::CheckpointsMissing { .. } | SyncError::MessagesMissing { .. } | SyncError::Inbox(_)) => {
                self.scrutiny = LogCheck::DetectPruning
            }
            Err(SyncError::L1(_)) => self.concurrent_fetches = self.concurrent_fetches.div_ceil(2),
            Err(_) => {}
        }
        passed
    }

    async fn read(&mut self, head: &L1Head) -> Result<SyncPassResult, SyncError> {
        if self.last_head.is_none() {
            // Learn the target first, so that progress can be shown while the messages of a long chain are read.
            self.control.set_target(self.l1.rollup_status(head.hash, self.tip.checkpoint).await?.pending);
        }
        let inbox_in_progress = self.sync_messages(head).await?;
        let status = self.unwind_to_common(head).await?;
        let next_l1_block = head.timestamp.saturating_add(self.schedule.ethereum_slot_duration);
        let is_prune_due = self.l1.can_prune_at(head.hash, next_l1_block).await?;
        // The rollup performs a due prune as part of the next proposal, so the next checkpoint must already be built on the
        // proven chain.
        let target = if is_prune_due { status.proven } else { status.pending };
        self.control.set_target(target);
        self.proven_on_l1 = status.proven;
        if self.tip.checkpoint > target {
            tracing::warn!(tip = %self.tip.checkpoint, proven = %status.proven, "unproven checkpoints are dropped: a prune is due");
            self.unwind(target).await?;
        }
        let target_archive = if is_prune_due { status.proven_archive } else { status.pending_archive };
        // A matching tip is trusted only if no L1 slot was skipped since the last pass, because a pass detects a due prune only
        // one L1 slot ahead. After a longer gap, our tip may have been pruned and replaced by a checkpoint that copies its
        // archive root.
        let is_up_to_date =
            self.is_at(target, target_archive) && (self.follows_last_pass(head) || target == CheckpointNumber::new(0));
        let fault = if is_up_to_date { None } else { self.sync_checkpoints(head, target).await? };
        let invalid = self.reconcile_invalid(head, target).await?;
        self.check_complete(target, target_archive, &invalid, fault.is_some())?;
        self.follow_proven(&status).await?;
        Ok(SyncPassResult { tips: self.tips()?, inbox_in_progress, invalid, fault })
    }

    /// Checks whether `head` is the L1 block of the last pass, or the block of the very next L1 slot.
    fn follows_last_pass(&self, head: &L1Head) -> bool {
        self.last_head.as_ref().is_some_and(|last| {
            let next_slot = last.timestamp.saturating_add(self.schedule.ethereum_slot_duration);
            head.hash == last.hash || (head.number == last.number.saturating_add(1) && head.timestamp <= next_slot)
        })
    }

    /// Checks whether the stored tip has this checkpoint number and archive root. The root alone is not enough, because a
    /// proposer may repeat the parent's root.
    fn is_at(&self, checkpoint: CheckpointNumber, archive: B256) -> bool {
        self.tip.checkpoint == checkpoint && self.tip.archive_root().to_word() == archive
    }

    /// Runs `work` on a blocking thread, so that store access cannot delay Raft heartbeats on the async runtime.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ArchiverStore) -> Result<T, ArchiverError> + Send + 'static,
    ) -> Result<T, SyncError> {
        let store = Arc::clone(&self.store);
        Ok(spawn_blocking(move || work(&store)).await.map_err(|_| SyncError::Interrupted)??)
    }

    /// Unwinds the store to the newest checkpoint whose archive root L1 still has, and returns the rollup's status. This undoes
    /// checkpoints lost to a prune, an invalidation or a reorg.
    async fn unwind_to_common(&mut self, head: &L1Head) -> Result<RollupStatus, SyncError> {
        let status = self.l1.rollup_status(head.hash, self.tip.checkpoint).await?;
        if status.queried_archive == self.tip.archive_root().to_word() {
            return Ok(status);
        }
        self.require_common_history(head).await?;
        let mut number = self.tip.checkpoint;
        loop {
            number = number.previous().ok_or(SyncError::Genesis)?;
            let expected = match self.store.checkpoint(number)? {
                Some(checkpoint) => checkpoint.archive.root,
                None => self.store.genesis().archive().root,
            };
            if self.l1.archive_at(head.hash, number).await? == expected.to_word() {
                break;
            }
        }
        tracing::warn!(from = %self.tip.checkpoint, to = %number, l1_block = %head.number, "checkpoints unwound: L1 dropped them");
        self.unwind(number).await?;
        Ok(status)
    }

    /// Fails if L1's chain does not contain even the oldest checkpoint to which the store can be unwound. The likely cause is an
    /// endpoint that is days behind. The caller must then not unwind, because checkpoints whose blobs have expired could not be
    /// read again.
    async fn require_common_history(&self, head: &L1Head) -> Result<(), SyncError> {
        let checkpoint = lowest_unwind_target(&self.store, &self.schedule)?;
        let Some(kept) = self.store.checkpoint(checkpoint)? else { return Ok(()) };
        if self.l1.archive_at(head.hash, checkpoint).await? == kept.archive.root.to_word() {
            return Ok(());
        }
        Err(SyncError::Pruned { checkpoint, kept_from: checkpoint })
    }

    /// Prunes old world states before the sync has reached its target. Otherwise a long sync would keep the world state of every
    /// block until its end.
    async fn prune_while_catching_up(&self) -> Result<(), SyncError> {
        if let Ok(finalized) = self.l1.proven_at_finalized().await {
            let history_from = retention::history_from(finalized.min(self.tip.checkpoint));
            while !self.blocking(move |store| store.prune_history(history_from)).await? {}
        }
        Ok(())
    }

    async fn unwind(&mut self, to: CheckpointNumber) -> Result<(), SyncError> {
        let kept_from = lowest_unwind_target(&self.store, &self.schedule)?;
        if to < kept_from {
            return Err(SyncError::Pruned { checkpoint: to, kept_from });
        }
        let unwound = self.blocking(move |store| store.unwind_checkpoints(to)).await;
        // Reload the tip even after an error, because some checkpoints may have been deleted by then.
        self.tip = tip_state(&self.store, &self.schedule, self.store.last_checkpoint()?)?;
        unwound
    }

    fn batch_end(&self, from: L1BlockNumber, head: L1BlockNumber) -> L1BlockNumber {
        let schedule = &self.schedule;
        let per_checkpoint = schedule.slot_duration.checked_div(schedule.ethereum_slot_duration).unwrap_or(1).max(1);
        from.saturating_add(BATCH_CHECKPOINTS.saturating_mul(per_checkpoint) - 1).min(head)
    }

    /// Deletes the records of invalid checkpoints that L1 has since dropped, and returns the invalid checkpoints that are still
    /// in its pending chain.
    async fn reconcile_invalid(&self, head: &L1Head, target: CheckpointNumber) -> Result<Vec<InvalidCheckpoint>, SyncError> {
        let mut remaining = Vec::new();
        for invalid in self.store.invalid_checkpoints()? {
            // Compare numbers as well as roots. For a number above its tip the rollup returns a zero root, which a proposer may
            // also have chosen as its root.
            let is_dropped = invalid.number > target;
            // The first invalid checkpoint must directly follow our tip. A lower number has since been proposed again with valid
            // attestations. A higher number was skipped because of an ancestor that is now gone.
            let is_outdated = remaining.is_empty() && self.tip.checkpoint.next() != Some(invalid.number);
            if !is_dropped && !is_outdated && self.l1.archive_at(head.hash, invalid.number).await? == invalid.archive {
                remaining.push(invalid);
            } else {
                self.store.remove_invalid(&invalid)?;
            }
        }
        Ok(remaining)
    }

    /// Checks that a sync pass has reached `target`, the checkpoint at L1's tip. Stopping short is an error, unless the pass met
    /// a faulty or invalid checkpoint.
    fn check_complete(
        &self,
        target: CheckpointNumber,
        target_archive: B256,
        invalid: &[InvalidCheckpoint],
        is_faulty: bool,
    ) -> Result<(), SyncError> {
        if self.is_at(target, target_archive) || is_faulty || !invalid.is_empty() {
            return Ok(());
        }
        Err(SyncError::CheckpointsMissing { expected: target, found: self.tip.checkpoint })
    }

    /// Updates the proven and finalized tips, and prunes old history. L1's proven tip is adopted only if its archive root matches
    /// the stored checkpoint. The finalized tip never passes this replica's proven tip.
    async fn follow_proven(&mut self, status: &RollupStatus) -> Result<(), SyncError> {
        if let Some(proven) = self.tip_at(status.proven, Some(status.proven_archive))? {
            self.proven = proven;
        } else if self.proven.checkpoint > self.tip.checkpoint {
            self.proven = self.tip_at(self.tip.checkpoint, None)?.unwrap_or(self.proven);
        }
        // An endpoint without the state of the finalized L1 block returns an error. The finalized tip then does not advance.
        let finalized = match self.l1.proven_at_finalized().await {
            Ok(number) => number.min(self.proven.checkpoint),
            Err(error) => {
                tracing::debug!(%error, "failed to read the finalized tip");
                self.finalized.checkpoint.min(self.proven.checkpoint)
            }
        };
        if let Some(finalized) = self.tip_at(finalized, None)? {
            self.finalized = finalized;
            let prune = move |store: &ArchiverStore| {
                store.prune_history(retention::history_from(finalized.checkpoint))?;
                store.prune(retention::kept_from(finalized.checkpoint))
            };
            self.blocking(prune).await?;
        }
        Ok(())
    }

    /// Returns the `Tip` that describes the stored checkpoint `number`. Returns `None` if the checkpoint is not stored, or if
    /// `archive` is given and differs from its archive root.
    fn tip_at(&self, number: CheckpointNumber, archive: Option<B256>) -> Result<Option<Tip>, SyncError> {
        if number == CheckpointNumber::new(0) {
            return Ok(Some(Tip::genesis()));
        }
        let stored = self.store.checkpoint(number)?;
        Ok(stored.filter(|stored| archive.is_none_or(|archive| stored.archive.root.to_word() == archive)).as_ref().map(Tip::of))
    }

    fn tips(&self) -> Result<ArchiverTips, SyncError> {
        let checkpointed = self.tip_at(self.tip.checkpoint, None)?.unwrap_or_else(Tip::genesis);
        Ok(ArchiverTips { proposed: checkpointed, checkpointed, proven: self.proven, finalized: self.finalized })
    }
}

/// Returns the lowest checkpoint to which the chain can be unwound, given the checkpoints and world states that the store has
/// pruned.
pub(crate) fn lowest_unwind_target(store: &ArchiverStore, schedule: &Schedule) -> Result<CheckpointNumber, ArchiverError> {
    let of_records = retention::lowest_unwind_target(store.kept_from()?, schedule.epoch_duration);
    Ok(store.history_from()?.max(of_records.unwrap_or_default()))
}

/// Returns the tip state after a stored checkpoint, or the genesis state for `None`.
pub(crate) fn tip_state(
    store: &ArchiverStore,
    schedule: &Schedule,
    checkpoint: Option<StoredCheckpoint>,
) -> Result<TipState, ArchiverError> {
    let Some(checkpoint) = checkpoint else {
        return Ok(TipState::genesis(store.genesis()));
    };
    let epoch = schedule.epoch_of(checkpoint.slot());
    let mut epoch_out_hashes = vec![checkpoint.out_hash];
    let mut number = checkpoint.number;
    while let Some(previous) = number.previous() {
        match store.checkpoint(previous)? {
            Some(earlier) if schedule.epoch_of(earlier.slot()) == epoch => epoch_out_hashes.push(earlier.out_hash),
            Some(_) | None => break,
        }
        number = previous;
    }
    epoch_out_hashes.reverse();
    Ok(TipState {
        checkpoint: checkpoint.number,
        block: checkpoint.block(),
        slot: Some(checkpoint.slot()),
        chain: checkpoint.state,
        epoch_out_hashes,
        epoch: Some(epoch),
    })
}
