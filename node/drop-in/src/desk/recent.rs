//! Values that are kept for a moment.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Far more than are under way at a time; beyond it, all are forgotten.
const ENTRIES: usize = 4096;

/// A bounded map whose values expire. Losing one may cost a round trip, and nothing else.
pub(super) struct Recent<K, V> {
    kept: Duration,
    entries: Mutex<BTreeMap<K, (V, Instant)>>,
}

impl<K: Ord, V> Recent<K, V> {
    pub(super) fn new(kept: Duration) -> Self {
        Self { kept, entries: Mutex::default() }
    }

    /// Returns the value of before.
    pub(super) fn put(&self, key: K, value: V) -> Option<V> {
        let mut entries = self.entries.lock();
        if entries.len() >= ENTRIES {
            entries.clear();
        }
        self.fresh(entries.insert(key, (value, Instant::now()))?)
    }

    /// How long ago a key was put.
    pub(super) fn age(&self, key: &K) -> Option<Duration> {
        self.entries.lock().get(key).map(|(_, since)| since.elapsed())
    }

    pub(super) fn take(&self, key: &K) -> Option<V> {
        self.fresh(self.entries.lock().remove(key)?)
    }

    fn fresh(&self, (value, since): (V, Instant)) -> Option<V> {
        (since.elapsed() < self.kept).then_some(value)
    }
}
