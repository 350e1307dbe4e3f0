//! Tracks which control-flow edges of our code each execution of a fuzz target takes.
//!
//! The fuzzer's `run` script builds with a counter for each edge (`-C passes=sancov-module`, inline 8-bit counters, on stable
//! Rust). The start-up code of that build registers the counters with this module. Any other build has no counters, and fuzzes
//! without coverage guidance.

#![allow(unsafe_code, reason = "the counters are memory that instrumented code writes to; only this file touches them")]

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};

/// The edge counters of each instrumented object in the program, as registered at start-up.
static COUNTER_RANGES: Mutex<Vec<&'static [AtomicU8]>> = Mutex::new(Vec::new());

/// Registers a range of edge counters. The constructors of instrumented code call this before `main`.
///
/// # Safety
/// `start..end` must be counters that live as long as the process. The compiler guarantees this.
#[unsafe(no_mangle)]
unsafe extern "C" fn __sanitizer_cov_8bit_counters_init(start: *const AtomicU8, end: *const AtomicU8) {
    let count = usize::try_from(unsafe { end.offset_from(start) }).unwrap_or(0);
    let part = unsafe { std::slice::from_raw_parts(start, count) };
    if let Ok(mut parts) = COUNTER_RANGES.lock()
        && !parts.iter().any(|known| known.as_ptr() == start)
    {
        parts.push(part);
    }
}

/// Ignores the table of edge addresses, which instrumented code registers along with its counters.
#[unsafe(no_mangle)]
extern "C" fn __sanitizer_cov_pcs_init(_start: *const usize, _end: *const usize) {}

/// The coverage that a run has reached so far. For each edge, it records which ranges of hit counts have occurred.
#[derive(Debug, Default)]
pub(crate) struct Coverage {
    parts: Vec<&'static [AtomicU8]>,
    seen: Vec<u8>,
}

impl Coverage {
    /// Creates an empty coverage record, and resets the edge counters.
    pub(crate) fn new() -> Self {
        Self::of(COUNTER_RANGES.lock().map(|parts| parts.clone()).unwrap_or_default())
    }

    fn of(parts: Vec<&'static [AtomicU8]>) -> Self {
        let count = parts.iter().map(|part| part.len()).sum();
        let coverage = Self { parts, seen: vec![0; count] };
        coverage.drain(|_, _| ());
        coverage
    }

    /// Checks whether this build is instrumented with edge counters.
    pub(crate) fn is_instrumented(&self) -> bool {
        !self.seen.is_empty()
    }

    /// Returns the number of distinct edges seen so far.
    pub(crate) fn edges(&self) -> usize {
        self.seen.iter().filter(|seen| **seen != 0).count()
    }

    /// Adds the last execution to the coverage and resets the counters. Returns true if it reached a new edge or a new range of
    /// hit counts.
    pub(crate) fn record_execution(&mut self) -> bool {
        let (mut seen, mut is_new) = (std::mem::take(&mut self.seen), false);
        self.drain(|edge, count| {
            let class = hit_count_bucket(count);
            is_new |= class & !seen[edge] != 0;
            seen[edge] |= class;
        });
        self.seen = seen;
        is_new
    }

    /// Returns the edges that the last execution took for the first time, without marking them as seen. Resets the counters.
    pub(crate) fn unseen_edges(&self) -> BTreeSet<usize> {
        let mut edges = BTreeSet::new();
        self.drain(|edge, _| {
            if self.seen[edge] == 0 {
                edges.insert(edge);
            }
        });
        edges
    }

    /// Calls `each` with the index and hit count of every edge taken since the last call, and resets the counters.
    ///
    /// Counters are tested eight at a time, because a program has hundreds of thousands and an execution touches few.
    fn drain(&self, mut each: impl FnMut(usize, u8)) {
        let mut first = 0;
        for part in &self.parts {
            let mut look = |place: usize| {
                let count = part[place].swap(0, Ordering::Relaxed);
                if count != 0 {
                    each(first + place, count);
                }
            };
            // SAFETY: every bit pattern is valid for both `AtomicU8` and `AtomicU64`.
            let (head, words, _) = unsafe { part.align_to::<AtomicU64>() };
            (0..head.len()).for_each(&mut look);
            for (number, _) in words.iter().enumerate().filter(|(_, word)| word.load(Ordering::Relaxed) != 0) {
                let start = head.len() + 8 * number;
                (start..start + 8).for_each(&mut look);
            }
            (head.len() + 8 * words.len()..part.len()).for_each(&mut look);
            first += part.len();
        }
    }
}

/// Maps a hit count to one bit, with one bit for each range of counts. An edge that is taken far more often than before thus
/// counts as new coverage.
const fn hit_count_bucket(count: u8) -> u8 {
    match count {
        0 => 0,
        1 => 1,
        2 => 2,
        3 => 4,
        4..=7 => 8,
        8..=15 => 16,
        16..=31 => 32,
        32..=127 => 64,
        128.. => 128,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edge_counts_as_new_coverage_once_per_hit_count_bucket() {
        static COUNTERS: [AtomicU8; 100] = [const { AtomicU8::new(0) }; 100];
        let count = |edges: &[usize], times| edges.iter().for_each(|edge| COUNTERS[*edge].store(times, Ordering::Relaxed));
        count(&[1], 1);
        let mut coverage = Coverage::of(vec![&COUNTERS[3..], &COUNTERS[..3]]);
        assert!(!coverage.record_execution(), "counted before");
        let edges = [0, 1, 2, 3, 50, 51, 98, 99];
        count(&edges, 1);
        assert_eq!(coverage.unseen_edges(), BTreeSet::from([97, 98, 99, 0, 47, 48, 95, 96]));
        assert!(!coverage.record_execution(), "taken by the look before");
        count(&edges, 1);
        assert!(coverage.record_execution());
        count(&edges, 1);
        assert!(!coverage.record_execution());
        count(&edges[4..5], 2);
        assert!(coverage.record_execution());
        count(&edges, 9);
        assert_eq!((coverage.unseen_edges(), coverage.edges()), (BTreeSet::new(), edges.len()));
    }
}
