//! The part of a pass that reads the logs of proposals.
//!
//! An archive root does not identify a checkpoint, because a proposer may copy any root. The order of the logs does: a proposal
//! replaces every earlier one whose number is not lower.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use ollin_l1::{CheckpointProposed, L1Head};
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::{REWIND_BLOCKS, Synchronizer};
use crate::error::SyncError;
use crate::fault::Fault;
use crate::kept;
use crate::published::{self, CONCURRENT_FETCHES, Published};
use crate::record::SyncPoint;

/// Number of checkpoints whose blobs are checked together. At most two such groups are in memory, which is 24 MiB of blobs.
const GROUP: usize = 16;
/// Pause before the endpoints are asked again for a trace.
const TRACE_RETRY: Duration = Duration::from_secs(2);

/// The checkpoint in front of which the archiver has stopped.
#[derive(Clone, Debug)]
pub(super) struct Obstacle {
    event: CheckpointProposed,
    reason: String,
    /// The time at which the checkpoint is fetched again; `None` if that cannot help.
    retry_at: Option<Instant>,
}

impl Synchronizer {
    /// Reads the logs that have not been read yet and judges each checkpoint up to `target`. Returns why it has stopped early, if it has.
    pub(super) async fn sync_checkpoints(
        &mut self,
        head: &L1Head,
        target: CheckpointNumber,
    ) -> Result<Option<String>, SyncError> {
        // The logs since a skipped checkpoint are read in every pass: no root shows that we have missed its valid replacement.
        let skipped = self.store.invalid_checkpoints()?;
        let mut from = skipped.iter().map(|invalid| invalid.l1_block).fold(self.scan_start().await?, Ord::min);
        let mut obstacle = None::<Obstacle>;
        while from <= head.number {
            let to = self.batch_end(from, head.number);
            let mut events = not_replaced(self.l1.checkpoints_proposed(from, to, self.scrutiny).await?.events);
            from = to.saturating_add(1);
            // The scan goes on after an obstacle, because a later proposal may have replaced it.
            if let Some(stopped_at) = obstacle.as_ref().map(|obstacle| obstacle.event.checkpoint) {
                match events.first() {
                    Some(first) if first.checkpoint <= stopped_at => {}
                    Some(first) if first.checkpoint > stopped_at.saturating_add(self.most_unproven()) => break,
                    Some(_) | None => continue,
                }
            }
            self.unwind_replaced(&events).await?;
            events.retain(|event| self.tip.checkpoint < event.checkpoint && event.checkpoint <= target);
            self.reconcile_with_skipped(&mut events)?;
            // The first goes alone, so that a pass which fails at it has downloaded nothing else.
            let later = events.split_off(events.len().min(1));
            obstacle = self.judge_all(head, events).await?;
            if obstacle.is_none() {
                obstacle = self.judge_all(head, later).await?;
            }
            // A first pass over a long chain would else keep the state after every block until its end.
            if to < head.number
                && let Ok(finalized) = self.l1.proven_at_finalized().await
            {
                let history_from = kept::history_from(finalized.min(self.tip.checkpoint));
                while !self.blocking(move |store| store.prune_history(history_from)).await? {}
            }
        }
        if obstacle.is_none() {
            self.store.set_sync_point(Some(SyncPoint { block: head.number, hash: head.hash }))?;
        }
        self.obstacle = obstacle;
        Ok(self.obstacle.as_ref().map(|obstacle| obstacle.reason.clone()))
    }

    /// The first L1 block whose logs have not been read, if the last one that has is still on L1; else some way before the tip.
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

    /// Returns the greatest length of the unproven chain. A checkpoint with more than that on top of it was proven, and is never replaced.
    fn most_unproven(&self) -> u64 {
        self.l1.constants().proof_submission_epochs.saturating_add(1).saturating_mul(self.schedule.epoch_duration)
    }

    /// Drops a stored checkpoint that a later proposal with the same archive root has replaced, and all that stand on it.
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

    /// Leaves out the proposals that were skipped before, and forgets the skipped ones that the others have replaced.
    fn reconcile_with_skipped(&self, events: &mut Vec<CheckpointProposed>) -> Result<(), SyncError> {
        let skipped = self.store.invalid_checkpoints()?;
        let known = events.iter().take_while(|event| skipped.iter().any(|invalid| invalid.is_logged_by(event))).count();
        events.drain(..known);
        for replaced in skipped.iter().filter(|invalid| events.first().is_some_and(|new| new.checkpoint <= invalid.number)) {
            self.store.remove_invalid(replaced)?;
        }
        Ok(())
    }

    /// Judges checkpoints in order while later ones are fetched.
    async fn judge_all(&mut self, head: &L1Head, events: Vec<CheckpointProposed>) -> Result<Option<Obstacle>, SyncError> {
        if let Some(known) = &self.obstacle
            && known.retry_at.is_none_or(|retry_at| Instant::now() < retry_at)
            && events.first() == Some(&known.event)
            && self.tip.checkpoint.next() == Some(known.event.checkpoint)
            && self.l1.archive_at(head.hash, known.event.checkpoint).await? == known.event.archive
        {
            return Ok(Some(known.clone()));
        }
        let (l1, store) = (&self.l1.clone(), &Arc::clone(&self.store));
        let (send, mut fetched) = mpsc::channel(GROUP);
        let fetching = async move {
            let fetch = |event| async move { (published::fetch(l1, store, head.hash, &event).await, event) };
            let mut groups = stream::iter(events).map(fetch).buffered(CONCURRENT_FETCHES).chunks(GROUP);
            while let Some(mut group) = groups.next().await {
                published::download_blobs(l1, group.iter_mut().filter_map(attested).collect()).await;
                for next in group {
                    // The receiver lives as long as this future is polled.
                    drop(send.send(next).await);
                }
            }
        };
        let mut judging = pin!(async move {
            while let Some((published, event)) = fetched.recv().await {
                let Some(published) = published? else { continue };
                if let Some(fault) = self.judge(&event, published).await? {
                    let retry_at = matches!(fault, Fault::Calldata { .. }).then(|| Instant::now() + TRACE_RETRY);
                    return Ok(Some(Obstacle { event, reason: fault.to_string(), retry_at }));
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

fn attested(fetched: &mut (Result<Option<Published>, SyncError>, CheckpointProposed)) -> Option<&mut published::Attested> {
    if let Ok(Some(Published::Attested(attested))) = &mut fetched.0 { Some(attested) } else { None }
}

/// Returns the proposals that no later one among them has replaced. Their numbers rise.
fn not_replaced(events: Vec<CheckpointProposed>) -> Vec<CheckpointProposed> {
    let mut chain: Vec<CheckpointProposed> = Vec::new();
    for event in events {
        chain.truncate(chain.partition_point(|earlier| earlier.checkpoint < event.checkpoint));
        chain.push(event);
    }
    chain
}
