//! How long the log's syncs take, and for how long the oldest write or sync under way has not ended.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::runtime;
use crate::sample::Samples;

/// Written by whoever writes or syncs, read by the watchdog and by status.
#[derive(Clone, Debug, Default)]
pub(crate) struct SyncClock {
    inner: Arc<Mutex<Inner>>,
}

#[derive(Debug, Default)]
struct Inner {
    under_way: Vec<Instant>,
    samples: Samples,
}

/// A write or a sync under way: it has ended when this is dropped.
#[must_use]
pub(crate) struct UnderWay {
    clock: SyncClock,
    since: Instant,
}

impl SyncClock {
    /// The disk is asked for something, and may not answer.
    pub(crate) fn begin(&self) -> UnderWay {
        let since = runtime::now();
        self.inner.lock().under_way.push(since);
        UnderWay { clock: self.clone(), since }
    }

    /// Age of the oldest write or sync under way. Whoever waits behind it waits for it.
    pub(crate) fn age(&self) -> Option<Duration> {
        self.inner.lock().under_way.iter().min().copied().map(runtime::elapsed)
    }

    /// The median of the latest syncs.
    pub(crate) fn median(&self) -> Option<Duration> {
        self.inner.lock().samples.median()
    }
}

impl UnderWay {
    /// It was a sync, and is done. Returns how long it took.
    pub(super) fn synced(&self) -> Duration {
        let took = runtime::elapsed(self.since);
        self.clock.inner.lock().samples.add(took);
        took
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        let under_way = &mut self.clock.inner.lock().under_way;
        if let Some(at) = under_way.iter().position(|since| *since == self.since) {
            under_way.swap_remove(at);
        }
    }
}
