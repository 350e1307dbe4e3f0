//! An in-memory cache of the newest log entries. Each entry is read soon after it is appended, to be replicated and applied.

use std::collections::VecDeque;
use std::ops::RangeBounds;

use openraft::EntryPayload;

use crate::raft::RaftEntryOf;

/// The maximum total size of the cached commands, in bytes.
const MAX_CACHED_BYTES: usize = 1 << 20;
const MAX_CACHED_ENTRIES: usize = 1024;

/// A cache of consecutive entries that ends with the last entry of the log. It is empty after a restart.
#[derive(Debug, Default)]
pub(super) struct EntryCache {
    entries: VecDeque<RaftEntryOf>,
    bytes: usize,
}

pub(super) fn bytes_of(entry: &RaftEntryOf) -> usize {
    match &entry.payload {
        EntryPayload::Normal(command) => command.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

impl EntryCache {
    pub(super) fn push(&mut self, entry: RaftEntryOf) {
        self.bytes += bytes_of(&entry);
        self.entries.push_back(entry);
        while self.bytes > MAX_CACHED_BYTES || self.entries.len() > MAX_CACHED_ENTRIES {
            self.forget_first();
        }
    }

    /// Removes the entries at and after `index`.
    pub(super) fn truncate_from(&mut self, index: u64) {
        while self.entries.back().is_some_and(|last| last.log_id.index >= index) {
            let last = self.entries.pop_back();
            self.bytes -= last.as_ref().map_or(0, bytes_of);
        }
    }

    /// Removes the entries up to and including `index`.
    pub(super) fn purge(&mut self, index: u64) {
        while self.entries.front().is_some_and(|first| first.log_id.index <= index) {
            self.forget_first();
        }
    }

    fn forget_first(&mut self) {
        let first = self.entries.pop_front();
        self.bytes -= first.as_ref().map_or(0, bytes_of);
    }

    /// Returns the entries in `range`, which starts at index `first`, stopping once `limit_bytes` is reached. Returns `None` if
    /// the cache is empty or starts after `first`.
    pub(super) fn read(&self, first: u64, range: &impl RangeBounds<u64>, limit_bytes: usize) -> Option<Vec<RaftEntryOf>> {
        let skipped = usize::try_from(first.checked_sub(self.entries.front()?.log_id.index)?).ok()?;
        let mut bytes = 0;
        let wanted = self.entries.iter().skip(skipped).take_while(|entry| {
            let is_wanted = range.contains(&entry.log_id.index) && bytes < limit_bytes;
            bytes += bytes_of(entry);
            is_wanted
        });
        Some(wanted.cloned().collect())
    }
}
