//! The part of a sync pass that reads the `CheckpointProposed` logs.
//!
//! An archive root does not identify a checkpoint, because a proposer may copy any root. The order of the logs decides instead. A
//! proposal replaces every earlier proposal with the same or a higher checkpoint number.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use ollin_l1::{CheckpointProposed, L1Head};
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::{MAX_CONCURRENT_FETCHES, REWIND_BLOCKS, Synchronizer};
use crate::checkpoint_fetch::{self, FetchedCheckpoint, RollupAtBlock};
use crate::error::SyncError;
use crate::fault::CheckpointFault;
use crate::record::SyncPoint;

/// The number of checkpoints whose blobs are checked against their commitments in one batch. At most four batches are in memory,
/// which is 48 MiB of blobs.
const BLOB_BATCH_CHECKPOINTS: usize = 16;
/// The number of batches whose blobs are downloaded concurrently.
const CONCURRENT_BLOB_BATCHES: usize = 2;
/// The maximum number of ranges of logs whose checkpoints are processed together. Nothing is stored while the first of these
/// checkpoints is fetched, so short ranges would leave the processors idle for much of a long sync.
const MAX_JOINED_RANGES: usize = 5;
/// The time after which no further range is joined, so that an endpoint that is slow with logs does not hold up the progress.
const JOIN_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay before a missing transaction trace is requested again.
const TRACE_RETRY_DELAY: Duration = Duration::from_secs(2);

/// The result of fetching a checkpoint, with the checkpoint's log.
type FetchResult = (Result<Option<FetchedCheckpoint>, SyncError>, CheckpointProposed);

/// A faulty checkpoint that keeps the archiver from advancing.
#[derive(Clone, Debug)]
pub(super) struct FaultyCheckpoint {
    event: CheckpointProposed,
    reason: String,
    /// The time at which to fetch the checkpoint again, or `None` if a retry cannot help.
    retry_at: Option<Instant>,
}

impl Synchronizer {
    /// Reads the new proposal logs, and stores or skips each checkpoint up to `target`. Returns the fault's message if a faulty
    /// checkpoint stopped the sync.
    pub(super) async fn sync_checkpoints(
        &mut self,
        head: &L1Head,
        target: CheckpointNumber,
    ) -> Result<Option<String>, SyncError> {
        // Every pass reads the logs again from the first skipped checkpoint. Its valid replacement may have the same archive
        // root, so comparing roots would not reveal that we missed it.
        let skipped = self.store.invalid_checkpoints()?;
        let mut from = skipped.iter().map(|invalid| invalid.l1_block).fold(self.scan_start().await?, Ord::min);
        let (mut obstacle, began_at) = (None::<FaultyCheckpoint>, self.tip.checkpoint);
        while from <= head.number {
            let is_advancing = obstacle.is_none() && self.tip.checkpoint > began_at;
            let (mut events, to) =
                self.read_proposals(from, head.number, if is_advancing { MAX_JOINED_RANGES } else { 1 }).await?;
            from = to.saturating_add(1);
            // The scan continues past a faulty checkpoint, because a later proposal may have replaced it.
            if let Some(stopped_at) = obstacle.as_ref().map(|obstacle| obstacle.event.checkpoint) {
                match events.first() {
                    Some(first) if first.checkpoint <= stopped_at => {}
                    Some(first) if first.checkpoint > stopped_at.saturating_add(self.max_unproven_checkpoints()) => break,
                    Some(_) | None => continue,
                }
            }
            self.unwind_replaced(&events).await?;
            events.retain(|event| self.tip.checkpoint < event.checkpoint && event.checkpoint <= target);
            self.reconcile_with_skipped(&mut events)?;
            // The pass's first checkpoint is processed alone, so that a pass that fails on it downloads nothing else.
            let later = if self.tip.checkpoint > began_at { Vec::new() } else { events.split_off(events.len().min(1)) };
            obstacle = self.process_checkpoints(head, events).await?;
            if obstacle.is_none() {
                obstacle = self.process_checkpoints(head, later).await?;
            }
            self.concurrent_fetches = MAX_CONCURRENT_FETCHES.min(self.concurrent_fetches + 1);
            if to < head.number {
                self.prune_while_catching_up().await?;
            }
        }
        if obstacle.is_none() {
            self.store.set_sync_point(Some(SyncPoint { block: head.number, hash: head.hash }))?;
        }
        self.faulty_checkpoint = obstacle;
        Ok(self.faulty_checkpoint.as_ref().map(|obstacle| obstacle.reason.clone()))
    }

    /// Reads the logs of up to `ranges` ranges of blocks. Returns the proposals that no later one among them has replaced, and the
    /// last block that was read.
    async fn read_proposals(
        &self,
        from: L1BlockNumber,
        head: L1BlockNumber,
        ranges: usize,
    ) -> Result<(Vec<CheckpointProposed>, L1BlockNumber), SyncError> {
        let started = Instant::now();
        let mut to = self.batch_end(from, head);
        let mut events = self.l1.checkpoints_proposed(from, to, self.scrutiny).await?.events;
        for _ in 1..ranges {
            if to == head || started.elapsed() >= JOIN_TIMEOUT {
                break;
            }
            let next = to.saturating_add(1);
            to = self.batch_end(next, head);
            events.extend(self.l1.checkpoints_proposed(next, to, self.scrutiny).await?.events);
        }
        Ok((not_replaced(events), to))
    }

    /// Returns the L1 block from which to read `CheckpointProposed` logs. Reading resumes after the last block read, if that
    /// block is still canonical. Otherwise it starts `REWIND_BLOCKS` before the L1 block of the newest stored checkpoint.
    async fn scan_start(&self) -> Result<L1BlockNumber, SyncError> {
        let start = self.l1.constants().l1_start_block;
        if let Some(point) = self.store.sync_point()? {
            let block = self.l1.block_at(point.block).await?;
            if block.is_some_and(|block| block.hash == point.hash) {
                return Ok(point.block.saturating_add(1));
            }
        }
        let tip = self.store.checkpoint(self.tip.checkpoint)?;
        Ok(tip.map_or(start, |tip| tip.l1_block.saturating_sub(REWIND_BLOCKS).max(start)))
    }

    /// Returns the maximum number of unproven checkpoints in the chain. A checkpoint with more descendants than this has been
    /// proven and is never replaced.
    fn max_unproven_checkpoints(&self) -> u64 {
        self.l1.constants().proof_submission_epochs.saturating_add(1).saturating_mul(self.schedule.epoch_duration)
    }

    /// Unwinds a stored checkpoint and its descendants if a later proposal with the same archive root has replaced it.
    async fn unwind_replaced(&mut self, events: &[CheckpointProposed]) -> Result<(), SyncError> {
        for event in events.iter().filter(|event| event.checkpoint <= self.tip.checkpoint) {
            let Some(stored) = self.store.checkpoint(event.checkpoint)? else { continue };
            if event.archive == stored.archive.root.to_word() && event.l1_block >= stored.l1_block && !stored.is_logged_by(event)
            {
                let checkpoint = event.checkpoint;
                tracing::warn!(%checkpoint, l1_block = %event.l1_block, "checkpoint unwound: L1 has another one with the same archive root");
                return self.unwind(checkpoint.saturating_sub(1)).await;
            }
        }
        Ok(())
    }

    /// Reconciles new `CheckpointProposed` events with the stored records of invalid checkpoints. Events that are already
    /// recorded as invalid are removed from `events`. Records that a remaining event replaces are deleted.
    fn reconcile_with_skipped(&self, events: &mut Vec<CheckpointProposed>) -> Result<(), SyncError> {
        let skipped = self.store.invalid_checkpoints()?;
        let known = events.iter().take_while(|event| skipped.iter().any(|invalid| invalid.is_logged_by(event))).count();
        events.drain(..known);
        for replaced in skipped.iter().filter(|invalid| events.first().is_some_and(|new| new.checkpoint <= invalid.number)) {
            self.store.remove_invalid(replaced)?;
        }
        Ok(())
    }

    /// Stores or skips checkpoints in order while later checkpoints are being fetched. Returns the first checkpoint that has a
    /// fault.
    async fn process_checkpoints(
        &mut self,
        head: &L1Head,
        events: Vec<CheckpointProposed>,
    ) -> Result<Option<FaultyCheckpoint>, SyncError> {
        if let Some(known) = &self.faulty_checkpoint
            && known.retry_at.is_none_or(|retry_at| Instant::now() < retry_at)
            && events.first() == Some(&known.event)
            && self.tip.checkpoint.next() == Some(known.event.checkpoint)
            && self.l1.archive_at(head.hash, known.event.checkpoint).await? == known.event.archive
        {
            return Ok(Some(known.clone()));
        }
        let (l1, store) = (&self.l1.clone(), &Arc::clone(&self.store));
        let (rollup, concurrency) = (&RollupAtBlock::new(head.hash), self.concurrent_fetches);
        let (send, mut fetched) = mpsc::channel(BLOB_BATCH_CHECKPOINTS);
        let fetching = async move {
            let fetch = |event| async move { (checkpoint_fetch::fetch(l1, store, rollup, &event).await, event) };
            let download = |mut group: Vec<FetchResult>| async move {
                let concurrency = concurrency.div_ceil(CONCURRENT_BLOB_BATCHES);
                checkpoint_fetch::download_blobs(l1, group.iter_mut().filter_map(attested).collect(), concurrency).await;
                group
            };
            // A buffered stream advances only while it is polled. With this channel, the next checkpoints are fetched while the
            // downloads wait.
            let (send_group, mut groups) = mpsc::channel(CONCURRENT_BLOB_BATCHES);
            let downloaded = stream::poll_fn(move |context| groups.poll_recv(context)).map(download);
            tokio::join!(
                forward(stream::iter(events).map(fetch).buffered(concurrency).chunks(BLOB_BATCH_CHECKPOINTS).boxed(), send_group),
                forward(downloaded.buffered(CONCURRENT_BLOB_BATCHES).flat_map(stream::iter).boxed(), send),
            );
        };
        let mut judging = pin!(async move {
            while let Some((published, event)) = fetched.recv().await {
                let Some(published) = published? else { continue };
                if let Some(fault) = self.process_checkpoint(&event, published).await? {
                    let retry_at = matches!(fault, CheckpointFault::Calldata { .. }).then(|| Instant::now() + TRACE_RETRY_DELAY);
                    return Ok(Some(FaultyCheckpoint { event, reason: fault.to_string(), retry_at }));
                }
                // Stop only after a checkpoint was stored, so that the next pass starts further ahead than this one did.
                let is_midway = self.tip.checkpoint == event.checkpoint && event.checkpoint < self.control.target();
                if is_midway && (self.pass_began.elapsed() >= self.pass_limit || self.control.is_paused()) {
                    return Err(SyncError::Unfinished);
                }
            }
            Ok(None)
        });
        tokio::select! {
            judged = &mut judging => judged,
            () = fetching => judging.await,
        }
    }
}

/// Sends each item of a stream, until the stream ends or the receiver is dropped.
async fn forward<T>(mut items: BoxStream<'_, T>, sender: mpsc::Sender<T>) {
    while let Some(item) = items.next().await {
        if sender.send(item).await.is_err() {
            return;
        }
    }
}

fn attested(fetched: &mut FetchResult) -> Option<&mut checkpoint_fetch::AttestedCheckpoint> {
    if let Ok(Some(FetchedCheckpoint::Attested(attested))) = &mut fetched.0 { Some(attested) } else { None }
}

/// Returns the proposals in `events` that no later proposal in the list has replaced. Their checkpoint numbers are ascending.
fn not_replaced(events: Vec<CheckpointProposed>) -> Vec<CheckpointProposed> {
    let mut chain: Vec<CheckpointProposed> = Vec::new();
    for event in events {
        chain.truncate(chain.partition_point(|earlier| earlier.checkpoint < event.checkpoint));
        chain.push(event);
    }
    chain
}
