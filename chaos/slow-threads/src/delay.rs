//! Draws the delays. Nothing here takes a lock or allocates, because the replaced functions are called from inside both.

use std::ffi::CStr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const SHORTEST: Duration = Duration::from_micros(100);
/// A thread is delayed by up to 26 ms.
pub(crate) const AFTER_WAKE_UP: RandomDelay = RandomDelay { one_in: 40, max_doublings: 8 };
/// A sync is delayed by up to 102 ms.
pub(crate) const BEFORE_SYNC: RandomDelay = RandomDelay { one_in: 4, max_doublings: 10 };

/// The count of the random numbers that this process has drawn.
static DRAWN: AtomicU64 = AtomicU64::new(0);

/// A delay that strikes one call in `one_in`. Its length is `SHORTEST`, doubled a random number of times.
pub(crate) struct RandomDelay {
    one_in: u64,
    max_doublings: u64,
}

impl RandomDelay {
    /// Sleeps if this call is drawn. `errno` keeps its value.
    pub(crate) fn maybe_sleep(&self) {
        if !random().is_multiple_of(self.one_in) {
            return;
        }
        // SAFETY: `errno` is thread-local, so the pointer is valid and no other thread writes to it.
        unsafe {
            let error = *libc::__errno_location();
            std::thread::sleep(SHORTEST * (1 << (random() % (self.max_doublings + 1))));
            *libc::__errno_location() = error;
        }
    }
}

/// Returns the next number of the generator SplitMix64.
fn random() -> u64 {
    let position = seed().wrapping_add(DRAWN.fetch_add(1, Ordering::Relaxed));
    let mixed = position.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

fn seed() -> u64 {
    // SAFETY: the name is a valid C string, and no test changes the environment of its own process.
    let text = unsafe { libc::getenv(c"SLOW_THREADS_SEED".as_ptr()).as_ref().map(|text| CStr::from_ptr(text)) };
    text.and_then(|text| text.to_str().ok()?.parse().ok()).unwrap_or_default()
}
