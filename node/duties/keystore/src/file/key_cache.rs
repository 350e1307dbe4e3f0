//! Remembers decrypted and derived keys, so that a reload opens only the new ones. Decrypting one key can take a second.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, Instant};

use alloy_primitives::{B256, Keccak256, keccak256};

use crate::key::Key;

/// The interval between the log lines of a reading that takes long.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

/// The keys that have been opened, each under a hash of everything that it was computed from.
#[derive(Default)]
pub(crate) struct KeyCache {
    keys: BTreeMap<B256, Key>,
    used: BTreeSet<B256>,
    /// The time of this reading's first key, or of its latest log line.
    reported_at: Option<Instant>,
}

impl KeyCache {
    /// Returns the key for a password or phrase and a key file's text or derivation path. Calls `open` only if the key is new.
    pub(super) fn get_or_open(&mut self, secret: &str, source: &str, open: impl FnOnce() -> Option<Key>) -> Option<Key> {
        self.report_progress();
        let mut hasher = Keccak256::new();
        hasher.update(keccak256(source));
        hasher.update(secret);
        let hash = hasher.finalize();
        let key = self.keys.get(&hash).cloned().or_else(open)?;
        self.keys.insert(hash, key.clone());
        self.used.insert(hash);
        Some(key)
    }

    /// Returns all keys as the cache of another reading, which has used none of them yet.
    pub(crate) fn take(&mut self) -> Self {
        Self { keys: std::mem::take(&mut self.keys), ..Self::default() }
    }

    /// Drops the keys that this reading has not asked for.
    pub(super) fn drop_unused(&mut self) {
        self.keys.retain(|hash, _| self.used.contains(hash));
    }

    fn report_progress(&mut self) {
        if self.reported_at.get_or_insert_with(Instant::now).elapsed() >= PROGRESS_INTERVAL {
            tracing::info!(opened = self.used.len(), "still decrypting or deriving the keystore's keys");
            self.reported_at = Some(Instant::now());
        }
    }
}

impl fmt::Debug for KeyCache {
    /// Leaves the hashes out, because a password could be guessed from them.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyCache({} keys)", self.keys.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_opened_once_and_forgotten_when_no_file_lists_it() {
        let mut first = KeyCache::default();
        for file in ["kept", "removed"] {
            first.get_or_open("password", file, || Key::from_bytes(&[1; 32])).unwrap();
        }
        let mut second = first.take();
        assert!(second.get_or_open("password", "kept", || panic!("it is opened again")).is_some());
        assert!(second.get_or_open("wrong", "kept", || None).is_none());
        second.drop_unused();
        assert!(second.get_or_open("password", "removed", || None).is_none());
    }
}
