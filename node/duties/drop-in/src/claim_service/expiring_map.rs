//! A small cache whose entries expire after a short time.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ollin_consensus::runtime;
use parking_lot::Mutex;

/// The maximum number of entries, far more than the requests in flight at any time. When it is reached, the whole cache is
/// cleared.
const MAX_ENTRIES: usize = 4096;

/// A size-limited cache whose values expire. Callers must tolerate a lost entry, which costs them at most one extra round trip.
pub(super) struct ExpiringMap<K, V> {
    entries: Mutex<BTreeMap<K, Entry<V>>>,
}

struct Entry<V> {
    value: V,
    since: Instant,
    time_to_live: Duration,
}

impl<K: Ord, V> ExpiringMap<K, V> {
    pub(super) fn new() -> Self {
        Self { entries: Mutex::default() }
    }

    /// Inserts a value, and returns the key's previous value unless that has expired.
    pub(super) fn put(&self, key: K, value: V, time_to_live: Duration) -> Option<V> {
        let mut entries = self.entries.lock();
        if entries.len() >= MAX_ENTRIES {
            entries.clear();
        }
        entries.insert(key, Entry { value, since: runtime::now(), time_to_live })?.fresh_value()
    }

    pub(super) fn take(&self, key: &K) -> Option<V> {
        self.entries.lock().remove(key)?.fresh_value()
    }
}

impl<K: Ord> ExpiringMap<K, ()> {
    /// Returns the time since this method was first called with `key`, whether or not the entry has expired.
    pub(super) fn time_since_first_seen(&self, key: K) -> Duration {
        let age = self.entries.lock().get(&key).map(|entry| runtime::elapsed(entry.since));
        if age.is_none() {
            self.put(key, (), Duration::ZERO);
        }
        age.unwrap_or_default()
    }
}

impl<V> Entry<V> {
    fn fresh_value(self) -> Option<V> {
        (runtime::elapsed(self.since) < self.time_to_live).then_some(self.value)
    }
}
