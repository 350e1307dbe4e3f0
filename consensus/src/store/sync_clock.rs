//! Measures how long log syncs take, and the age of the oldest unfinished write or sync.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::primitives::sample::Samples;
use crate::runtime;

/// A tracker of the log's unfinished disk operations and recent sync times. Writers update it, and the watchdog and status
/// reporting read it.
#[derive(Clone, Debug, Default)]
pub(crate) struct SyncClock {
    inner: Arc<Mutex<Inner>>,
}

#[derive(Debug, Default)]
struct Inner {
    under_way: Vec<Instant>,
    samples: Samples,
}

/// A guard for a write or sync in progress. Dropping it marks the operation as finished.
#[must_use]
pub(crate) struct PendingDiskOperation {
    clock: SyncClock,
    since: Instant,
}

impl SyncClock {
    /// Records the start of a disk operation, which counts as unfinished until the returned guard is dropped.
    pub(crate) fn begin(&self) -> PendingDiskOperation {
        let since = runtime::now();
        self.inner.lock().under_way.push(since);
        PendingDiskOperation { clock: self.clone(), since }
    }

    /// Returns the age of the oldest unfinished write or sync. The oldest matters because later operations queue behind it.
    pub(crate) fn age(&self) -> Option<Duration> {
        self.inner.lock().under_way.iter().min().copied().map(runtime::elapsed)
    }

    /// Returns the median duration of recent syncs.
    pub(crate) fn median(&self) -> Option<Duration> {
        self.inner.lock().samples.median()
    }

    /// Returns the duration of the longest sync that has ended in the last seconds.
    pub(crate) fn present(&self) -> Duration {
        self.inner.lock().samples.present(runtime::now())
    }

    /// Returns the longest duration that two of the latest syncs have reached.
    pub(crate) fn recurring(&self) -> Option<Duration> {
        self.inner.lock().samples.recurring(runtime::now())
    }
}

impl PendingDiskOperation {
    /// Records this operation as a completed sync and returns its duration.
    pub(super) fn synced(&self) -> Duration {
        let took = runtime::elapsed(self.since);
        self.clock.inner.lock().samples.add(took, runtime::now());
        took
    }
}

impl Drop for PendingDiskOperation {
    fn drop(&mut self) {
        let under_way = &mut self.clock.inner.lock().under_way;
        if let Some(at) = under_way.iter().position(|since| *since == self.since) {
            under_way.swap_remove(at);
        }
    }
}
