//! Remembers decrypted and derived keys, so that a reload opens only the new ones. Decrypting one key can take a second.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use alloy_primitives::{B256, Keccak256, keccak256};

use crate::key::Key;

/// The keys that have been opened, each under a hash of everything that it was computed from.
#[derive(Default)]
pub(crate) struct KeyCache {
    keys: BTreeMap<B256, Key>,
    used: BTreeSet<B256>,
}

impl KeyCache {
    /// Returns the key for a password or phrase and a key file's text or derivation path. Calls `open` only if the key is new.
    pub(super) fn get_or_open(&mut self, secret: &str, source: &str, open: impl FnOnce() -> Option<Key>) -> Option<Key> {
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
        Self { keys: std::mem::take(&mut self.keys), used: BTreeSet::new() }
    }

    /// Drops the keys that this reading has not asked for.
    pub(super) fn drop_unused(&mut self) {
        self.keys.retain(|hash, _| self.used.contains(hash));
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
