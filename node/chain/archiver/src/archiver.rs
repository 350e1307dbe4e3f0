//! The loop that follows L1.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ollin_l1::{L1, L1Head};
use ollin_protocol::genesis::Genesis;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use crate::disk::DiskReserve;
use crate::error::{ArchiverError, SyncError};
use crate::record::StoreBinding;
use crate::reporter::SyncReporter;
use crate::store::{ArchiverStore, DEFAULT_CACHE_BYTES, move_aside};
use crate::sync::Synchronizer;
use crate::view::{ArchiverHandle, ArchiverView};

/// The default interval between polls of L1. Source: npm @aztec/archiver 4.1.2, `ARCHIVER_POLLING_INTERVAL_MS`.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The poll interval for an L1 that makes a block every second or two. On such a chain, the default interval of 500 ms could be
/// half of the block time.
const FAST_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The longest L1 slot duration, in seconds, for which L1 counts as fast and is polled at `FAST_POLL_INTERVAL`.
const FAST_L1_SLOT_MAX_SECONDS: u64 = 2;
/// The longest pause in polling while no L1 block is due, or while blobs are unavailable. Pausing saves requests, which providers
/// bill. The pause is capped because clocks differ and a reorg can happen at any time.
const MAX_POLL_DELAY: Duration = Duration::from_secs(2);

/// The number of L1 slots to wait before accepting an L1 head that is lower than the head already synced. An endpoint that lags
/// behind looks like a reorg at first.
const LOWER_HEAD_DELAY_L1_SLOTS: u64 = 2;

/// The advice in the error for blobs that no source has.
const MISSING_BLOBS_REMEDY: &str = "Check the sources of blobs. If these blobs have expired, this replica copies the archive of \
    another replica that has caught up. If no copy begins, add a store that has them to BLOB_FILE_STORE_URLS, or restore a \
    newer backup from `ollin archive save`";

/// Checks the store's trees against its last checkpoint, and creates the synchronizer. The first pass then compares that
/// checkpoint with L1, so a store that was restored from a backup is checked like any other.
fn start_synchronizer(l1: &L1, store: ArchiverStore) -> Result<(Arc<ArchiverStore>, Synchronizer), ArchiverError> {
    if let Some(last) = store.last_checkpoint()? {
        store.check_trees(&last)?;
    }
    let store = Arc::new(store);
    let synchronizer = Synchronizer::new(l1.clone(), Arc::clone(&store))?;
    Ok((store, synchronizer))
}

/// The task that follows L1 and writes to the store. Other components read the store through an [`ArchiverHandle`].
#[derive(Debug)]
pub struct Archiver {
    synchronizer: Synchronizer,
    l1: L1,
    /// The store and the view, which the archiver shares with its readers.
    handle: ArchiverHandle,
    reporter: SyncReporter,
    poll_interval: Duration,
    /// The time at which L1 first reported a head lower than the block already synced, or `None` if the head is not lower.
    lower_head_since: Option<Instant>,
    /// The time until which periodic polls are skipped, because they would most likely find nothing new.
    paused_until: Instant,
}

impl Archiver {
    /// Opens or creates the store in `directory`, for the rollup that `l1` is connected to. A damaged store is moved aside and
    /// replaced with an empty store.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store is in use, belongs to another rollup, or was written by a later release.
    pub fn open(directory: &Path, l1: L1, genesis: &Genesis) -> Result<Self, ArchiverError> {
        Self::open_with_cache(directory, l1, genesis, DEFAULT_CACHE_BYTES)
    }

    /// Opens the store like [`Self::open`], with a read cache of `cache_bytes`.
    ///
    /// # Errors
    /// The same as for [`Self::open`].
    pub fn open_with_cache(directory: &Path, l1: L1, genesis: &Genesis, cache_bytes: usize) -> Result<Self, ArchiverError> {
        let binding = StoreBinding::of(&l1);
        let open =
            || ArchiverStore::open(directory, &binding, genesis, cache_bytes).and_then(|store| start_synchronizer(&l1, store));
        let (store, synchronizer) = match open() {
            Err(error) if error.is_unreadable() => {
                let aside = move_aside(directory)?;
                tracing::warn!(%error, aside = %aside.display(), "the archiver's store is unreadable, so it is moved aside and begun anew: delete the old store once L1 has been synced again");
                open()?
            }
            opened => opened?,
        };
        let view = watch::Sender::new(Arc::new(ArchiverView::new(synchronizer.tip().clone())));
        let poll =
            if l1.schedule().ethereum_slot_duration <= FAST_L1_SLOT_MAX_SECONDS { FAST_POLL_INTERVAL } else { POLL_INTERVAL };
        let control = synchronizer.control();
        let handle = ArchiverHandle { store, view, schedule: l1.schedule(), poll_requested: Arc::default(), control };
        Ok(Self {
            synchronizer,
            reporter: SyncReporter::new(l1.clone(), handle.clone()),
            l1,
            handle,
            poll_interval: poll,
            lower_head_since: None,
            paused_until: Instant::now(),
        })
    }

    /// Sets the disk space that the archiver leaves free.
    #[must_use]
    pub fn with_disk_reserve(mut self, reserve: DiskReserve) -> Self {
        self.synchronizer.disk_reserve = reserve;
        self
    }

    /// Sets the time after which a pass stops at the next checkpoint, so that a new pass continues. The default is a minute.
    #[must_use]
    pub fn with_pass_limit(mut self, limit: Duration) -> Self {
        self.synchronizer.pass_limit = limit;
        self
    }

    pub fn handle(&self) -> ArchiverHandle {
        self.handle.clone()
    }

    /// Follows L1 until `shutdown` is cancelled. A sync pass in progress is dropped at its next await point. This is safe because
    /// each checkpoint is written atomically.
    pub async fn run(mut self, shutdown: CancellationToken) {
        let mut tick = tokio::time::interval(self.poll_interval);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                _ = tick.tick() => if Instant::now() < self.paused_until { continue },
                () = self.handle.poll_requested.notified() => {}
            }
            tokio::select! {
                () = shutdown.cancelled() => return,
                () = self.poll_l1() => {}
            }
        }
    }

    /// Fetches the L1 head, and runs a sync pass unless that head has already been synced without error.
    async fn poll_l1(&mut self) {
        let seen = self.handle.view.borrow().clone();
        let head = match self.l1.head().await {
            Ok(head) => head,
            Err(error) => return self.publish_error(&seen, seen.l1_head, error.to_string()),
        };
        let is_done = seen.synced_at.is_some_and(|synced| synced.hash == head.hash) && seen.last_error.is_none();
        if is_done {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            self.paused_until =
                Instant::now() + delay_until_next_block(head.timestamp, self.l1.schedule().ethereum_slot_duration, now);
            return;
        }
        if let Some(read) = seen.synced_at.filter(|read| read.number > head.number)
            && (head.timestamp < read.timestamp || self.is_too_early_for_lower_head())
        {
            let error =
                format!("L1 endpoint is behind: its head is {}, but block {} was already synced", head.number, read.number);
            return self.publish_error(&seen, seen.l1_head, error);
        }
        self.lower_head_since = None;
        if self.handle.control.is_paused() {
            return self.handle.view.send_modify(|view| Arc::make_mut(view).l1_head = Some(head));
        }
        let passed = tokio::select! {
            passed = self.synchronizer.run_pass(&head) => passed,
            never = self.reporter.accompany_pass() => match never {},
        };
        let l1_head = Some(self.reporter.head_after_pass(head));
        match passed {
            Ok(passed) => {
                if self.reporter.finish() && passed.fault.is_none() {
                    tracing::info!(checkpoint = %passed.tips.checkpointed.checkpoint, "the archive has caught up with L1");
                }
                let synced_at = if passed.fault.is_none() { Some(head) } else { seen.synced_at };
                report_fault(&seen, passed.fault.as_deref());
                metrics::gauge!("ollin_archiver_checkpoint").set(gauge(passed.tips.checkpointed.checkpoint.get()));
                metrics::gauge!("ollin_archiver_proven_checkpoint").set(gauge(passed.tips.proven.checkpoint.get()));
                metrics::gauge!("ollin_archiver_l1_block").set(gauge(head.number.get()));
                self.publish(ArchiverView {
                    l1_head,
                    synced_at,
                    tips: passed.tips,
                    tip: self.synchronizer.tip().clone(),
                    inbox_in_progress: passed.inbox_in_progress,
                    invalid: passed.invalid,
                    fault: passed.fault,
                    last_error: None,
                    missing_blobs: None,
                    progress: None,
                });
            }
            Err(SyncError::Unfinished) => {
                self.reporter.report();
                self.handle.view.send_modify(|view| {
                    *view = Arc::new(ArchiverView { l1_head, last_error: None, missing_blobs: None, ..(**view).clone() });
                });
            }
            Err(error) => self.handle_failed_pass(&seen, l1_head, &error),
        }
    }

    /// Publishes the error of a pass and the progress that the pass made. Delays the next pass if an early retry cannot succeed.
    fn handle_failed_pass(&mut self, seen: &ArchiverView, l1_head: Option<L1Head>, error: &SyncError) {
        if matches!(error, SyncError::Blobs(_) | SyncError::LowDisk(_)) {
            self.paused_until =
                Instant::now() + MAX_POLL_DELAY.min(Duration::from_secs(self.l1.schedule().ethereum_slot_duration) / 2);
        }
        self.reporter.report_if_behind();
        let (next, lacks_blobs) = (self.synchronizer.tip().checkpoint.saturating_add(1), matches!(error, SyncError::Blobs(_)));
        let missing_blobs = (lacks_blobs || seen.missing_blobs == Some(next)).then_some(next);
        self.handle.view.send_modify(|view| Arc::make_mut(view).missing_blobs = missing_blobs);
        let message = if lacks_blobs {
            format!("checkpoint {next} cannot be read: {error}. {MISSING_BLOBS_REMEDY}")
        } else {
            error.to_string()
        };
        self.publish_error(seen, l1_head, message);
    }

    /// Checks whether an L1 head that is lower than the synced head should still be ignored, because it may come from a lagging
    /// endpoint. A lower head is accepted as a reorg once it has lasted for `LOWER_HEAD_DELAY_L1_SLOTS`.
    ///
    /// This is not called for a lower head that is also older than the synced head. Such a head is always ignored, because the
    /// blocks of a real reorg have current timestamps.
    fn is_too_early_for_lower_head(&mut self) -> bool {
        let since = *self.lower_head_since.get_or_insert_with(Instant::now);
        let max_wait = self.l1.schedule().ethereum_slot_duration.saturating_mul(LOWER_HEAD_DELAY_L1_SLOTS).max(2);
        since.elapsed() < Duration::from_secs(max_wait)
    }

    /// Reports a failed poll of L1 to the archiver's readers, by publishing the unchanged view `seen` with `error` attached. The
    /// error is logged only if it differs from the previous error.
    fn publish_error(&self, seen: &ArchiverView, l1_head: Option<L1Head>, error: String) {
        if seen.last_error.as_ref() != Some(&error) {
            tracing::warn!(error, "failed to sync to the L1 head, will retry");
        }
        metrics::counter!("ollin_archiver_failed_passes_total").increment(1);
        self.handle
            .view
            .send_modify(|view| *view = Arc::new(ArchiverView { l1_head, last_error: Some(error), ..(**view).clone() }));
    }

    /// Makes `next` the view that the archiver's readers see. Its proposed tip is computed under the view's lock, so that the tip
    /// cannot miss a block that another task proposes at the same time.
    fn publish(&self, mut next: ArchiverView) {
        self.handle.view.send_modify(|view| {
            next.follow_proposed(&self.handle.store, &self.l1.schedule());
            *view = Arc::new(next);
        });
    }
}

/// Returns how long polling can pause until the next L1 block is due, at most `MAX_POLL_DELAY`. `head` is the timestamp of the
/// synced L1 block and `l1_slot` is the L1 slot duration, both in seconds.
fn delay_until_next_block(head: u64, l1_slot: u64, now: Duration) -> Duration {
    if l1_slot <= FAST_L1_SLOT_MAX_SECONDS {
        return Duration::ZERO;
    }
    Duration::from_secs(head.saturating_add(l1_slot)).saturating_sub(now).min(MAX_POLL_DELAY)
}

fn report_fault(seen: &ArchiverView, fault: Option<&str>) {
    match (seen.fault.as_deref(), fault) {
        (before, Some(now)) if before != Some(now) => tracing::error!(fault = now, "archiver stopped at a faulty checkpoint"),
        (Some(before), None) => tracing::info!(fault = before, "archiver resumed: L1 dropped the faulty checkpoint"),
        (_, Some(_)) | (None, None) => {}
    }
}

/// Converts a block or checkpoint number to the value of a metrics gauge. Numbers are capped at `u32::MAX`, which neither L1 nor
/// L2 reaches.
fn gauge(number: u64) -> f64 {
    f64::from(u32::try_from(number).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn l1_polling_is_delayed_by_up_to_two_seconds_while_no_new_block_is_due() {
        let at = |second| delay_until_next_block(100, 12, Duration::from_secs(second)).as_secs();
        assert_eq!([0, 103, 111, 112, 200].map(at), [2, 2, 1, 0, 0]);
        assert_eq!(delay_until_next_block(100, 1, Duration::from_secs(100)), Duration::ZERO);
    }
}
