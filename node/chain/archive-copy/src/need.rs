//! Decides whether this replica needs a copy of another replica's archive.
//!
//! Reading L1 is preferred, because it verifies every block. A copy must also not hide a broken source of blobs, because the
//! replica would then stop again at the next transaction, and copy the whole archive each time.

use std::time::Duration;

use ollin_archiver::{ArchiverHandle, ArchiverView, Progress};
use ollin_l1::{L1, L1Error, LogCheck};
use ollin_protocol::units::CheckpointNumber;
use tokio::time::Instant;

/// The number of unread checkpoints from which a copy is preferred to reading L1.
const MIN_COPIED_CHECKPOINTS: u64 = 1_000;
/// The number of slots for which blobs may be missing before they count as expired. Stores of blobs lag a little behind L1.
const BLOB_PATIENCE_SLOTS: u64 = 2;
/// The number of recent L1 blocks in which a checkpoint is looked for, to test the sources of blobs.
const RECENT_BLOCKS: u64 = 300;

/// The reason for a copy, with the checkpoint that the copy must reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// No source has this checkpoint's blobs, so the archiver cannot continue without a copy.
    ExpiredBlobs(CheckpointNumber),
    /// Most of a long chain is still unread, so a copy is faster and saves requests to L1.
    LongChain(CheckpointNumber),
}

impl Need {
    pub(crate) const fn checkpoint(self) -> CheckpointNumber {
        let (Self::ExpiredBlobs(checkpoint) | Self::LongChain(checkpoint)) = self;
        checkpoint
    }

    fn of_backlog(Progress { done, total, .. }: Progress) -> Option<Self> {
        let worthwhile = done.saturating_add(MIN_COPIED_CHECKPOINTS);
        (worthwhile <= total && done < total / 2).then(|| Self::LongChain(CheckpointNumber::new(worthwhile)))
    }
}

/// The observer of the archiver that tells when a copy is needed.
#[derive(Debug, Default)]
pub(crate) struct NeedDetector {
    /// The checkpoint whose blobs are missing, with the time since which the detector has been waiting for them.
    waiting: Option<(CheckpointNumber, Instant)>,
    /// The checkpoint whose blobs were found to have expired.
    expired: Option<CheckpointNumber>,
}

impl NeedDetector {
    pub(crate) async fn detect(&mut self, archiver: &ArchiverHandle, l1: &L1) -> Option<Need> {
        let view = archiver.view().borrow().clone();
        let Some(missing) = view.missing_blobs else {
            *self = Self::default();
            return view.progress.and_then(Need::of_backlog);
        };
        let since = self.waiting.filter(|(waited_for, _)| *waited_for == missing).map_or_else(Instant::now, |(_, since)| since);
        self.waiting = Some((missing, since));
        if self.expired != Some(missing) && !is_new_replica(archiver, &view) {
            if since.elapsed() < Duration::from_secs(l1.schedule().slot_duration.saturating_mul(BLOB_PATIENCE_SLOTS)) {
                return None;
            }
            self.waiting = None;
            // An idle chain has no later blobs to try. Blobs can then have expired only while this replica was stopped.
            if !later_blobs_are_served(l1, missing).await.ok()?.unwrap_or(view.synced_at.is_none()) {
                return None;
            }
            self.expired = Some(missing);
        }
        Some(Need::ExpiredBlobs(missing))
    }
}

/// Checks whether the replica is in its first sync, and has not yet read any transaction. It then need not wait for blobs.
fn is_new_replica(archiver: &ArchiverHandle, view: &ArchiverView) -> bool {
    let at_genesis = archiver.genesis().state().partial;
    view.synced_at.is_none() && archiver.state().tip().is_ok_and(|tip| tip.state().state.partial == at_genesis)
}

/// Checks whether the sources serve the blobs of a recent checkpoint after `missing`. Returns `None` if L1 has no recent
/// checkpoint from `missing` on.
async fn later_blobs_are_served(l1: &L1, missing: CheckpointNumber) -> Result<Option<bool>, L1Error> {
    let head = l1.head().await?.number;
    let mut recent = l1.checkpoints_proposed(head.saturating_sub(RECENT_BLOCKS), head, LogCheck::Trust).await?.events;
    let is_missing_recent = recent.iter().any(|event| event.checkpoint == missing);
    recent.retain(|event| event.checkpoint > missing);
    // Prefer the second newest checkpoint, because stores of blobs lag a little behind L1.
    let Some(event) = recent.get(recent.len().saturating_sub(2)) else { return Ok(is_missing_recent.then_some(false)) };
    let Some(block) = l1.block_at(event.l1_block).await? else { return Ok(Some(false)) };
    Ok(Some(l1.blobs(&block, &event.versioned_blob_hashes).await.is_ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_needs_an_archive_copy_only_if_it_lacks_most_of_a_long_chain() {
        let needed =
            |done, total| Need::of_backlog(Progress { done, total, ..Progress::default() }).map(|need| need.checkpoint().get());
        assert_eq!([needed(0, 999), needed(0, 1_000), needed(40, 400_000)], [None, Some(1_000), Some(1_040)]);
        assert_eq!(needed(390_000, 400_000), None, "a replica that was away for a week keeps its archive");
    }
}
