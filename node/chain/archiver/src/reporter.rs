//! Shows the progress of a long sync in the log and in the archiver's view.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ollin_l1::{L1, L1Head};

use crate::progress::ProgressMeter;
use crate::view::ArchiverHandle;

/// The interval at which the progress and the L1 head are updated during a pass. An ordinary pass ends sooner.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// The number of unread checkpoints from which the archiver counts as catching up.
const MIN_BACKLOG_CHECKPOINTS: u64 = 8;

/// The part of the archiver that reports while a sync pass is running.
#[derive(Debug)]
pub(crate) struct SyncReporter {
    l1: L1,
    archiver: ArchiverHandle,
    /// The meter of the current catch-up, which may span several passes. `None` while the archiver is not catching up.
    meter: Option<ProgressMeter>,
    /// The newest L1 head that was fetched during the current pass.
    newer_head: Option<L1Head>,
}

impl SyncReporter {
    pub(crate) const fn new(l1: L1, archiver: ArchiverHandle) -> Self {
        Self { l1, archiver, meter: None, newer_head: None }
    }

    /// Updates the view's progress and L1 head until the future is dropped. The head must stay current during a long pass,
    /// because the signing log checks this host's clock against it.
    pub(crate) async fn accompany_pass(&mut self) -> ! {
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            self.report_if_behind();
            if let Ok(head) = self.l1.head().await {
                self.newer_head = Some(head);
                self.archiver.view.send_modify(|view| Arc::make_mut(view).l1_head = Some(head));
            }
        }
    }

    /// Returns the newest L1 head known at the end of a pass that began at `head`.
    pub(crate) fn head_after_pass(&mut self, head: L1Head) -> L1Head {
        self.newer_head.take().unwrap_or(head)
    }

    /// Reports the progress, unless only a few checkpoints were ever left to read.
    pub(crate) fn report_if_behind(&mut self) {
        let is_behind = |(done, total): (u64, u64)| total - done >= MIN_BACKLOG_CHECKPOINTS;
        if self.meter.is_some() || self.position().is_some_and(is_behind) {
            self.report();
        }
    }

    pub(crate) fn report(&mut self) {
        let Some((done, total)) = self.position() else { return };
        let (now, meter) = (Instant::now(), self.meter.get_or_insert_default());
        let progress = meter.record(now, done, total);
        if meter.is_log_due(now, &progress) {
            tracing::info!("reading the chain from L1: {}", progress.in_checkpoints());
        }
        self.archiver.view.send_modify(|view| Arc::make_mut(view).progress = Some(progress));
    }

    /// Ends the current catch-up. Returns `true` if there was one.
    pub(crate) fn finish(&mut self) -> bool {
        self.meter.take().is_some()
    }

    /// Returns the numbers of the newest stored checkpoint and of the checkpoint that the sync is heading for.
    fn position(&self) -> Option<(u64, u64)> {
        let done = self.archiver.summary().ok()?.checkpoint;
        Some((done.get(), self.archiver.control.target().max(done).get()))
    }
}
