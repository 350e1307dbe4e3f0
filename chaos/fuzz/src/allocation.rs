//! A global allocator that measures the peak memory use of a fuzz target's thread.

#![allow(unsafe_code, reason = "an allocator is unsafe by its trait; this one only counts and leaves the rest to the system's")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

/// The size from which an allocation fails while a fuzz target runs. The process then aborts and reports the size, instead of
/// exhausting the machine's memory.
const ALLOCATION_LIMIT_BYTES: usize = 1 << 30;

thread_local! {
    static HELD: Cell<isize> = const { Cell::new(0) };
    static PEAK: Cell<isize> = const { Cell::new(0) };
    static WATCHED: Cell<bool> = const { Cell::new(false) };
}

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Runs `target` and returns the peak number of bytes that it had allocated on this thread. Earlier allocations do not count.
pub(crate) fn peak_bytes(target: impl FnOnce()) -> usize {
    HELD.set(0);
    PEAK.set(0);
    WATCHED.set(true);
    target();
    WATCHED.set(false);
    usize::try_from(PEAK.get()).unwrap_or(0)
}

/// Stops counting allocations on this thread. Call this after a fuzz target has panicked, because `peak_bytes` then unwinds
/// without stopping the count itself.
pub(crate) fn stop() {
    WATCHED.set(false);
}

fn count(bytes: isize) {
    // Use `try_with`, because the thread-local counters may already be gone while a thread exits.
    let _ = WATCHED.try_with(|watched| {
        if watched.get() {
            let held = HELD.get().saturating_add(bytes);
            HELD.set(held);
            PEAK.set(PEAK.get().max(held));
        }
    });
}

fn exceeds_limit(bytes: usize) -> bool {
    bytes >= ALLOCATION_LIMIT_BYTES && WATCHED.try_with(Cell::get).unwrap_or(false)
}

fn signed(bytes: usize) -> isize {
    isize::try_from(bytes).unwrap_or(isize::MAX)
}

// SAFETY: every call is forwarded to the system allocator with its arguments unchanged. A refused allocation returns a null
// pointer, as the trait requires.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if exceeds_limit(layout.size()) {
            return std::ptr::null_mut();
        }
        count(signed(layout.size()));
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if exceeds_limit(layout.size()) {
            return std::ptr::null_mut();
        }
        count(signed(layout.size()));
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-signed(layout.size()));
        unsafe { System.dealloc(pointer, layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if exceeds_limit(size) {
            return std::ptr::null_mut();
        }
        count(signed(size) - signed(layout.size()));
        unsafe { System.realloc(pointer, layout, size) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_allocator_reports_peak_memory_use_rather_than_total_allocations() {
        let peak = peak_bytes(|| {
            for _ in 0..10 {
                drop(std::hint::black_box(vec![0u8; 1000]));
            }
            let mut grown: Vec<u8> = Vec::with_capacity(10);
            grown.reserve_exact(5000);
            drop(std::hint::black_box(grown));
        });
        assert!((5000..6100).contains(&peak), "{peak} bytes");
        assert_eq!(peak_bytes(|| ()), 0);
    }
}
