//! An `LD_PRELOAD` library that delays threads and syncs at random, as a busy machine does. It makes rare races frequent.
//!
//! A thread may be delayed right after it has woken another thread or has been woken itself, and before each sync of a file.
//! `SLOW_THREADS_SEED` seeds the random numbers. The threads share them, so a seed does not repeat a run exactly.

mod delay;

use std::ffi::{CStr, c_int, c_long, c_void};
use std::sync::atomic::{AtomicPtr, Ordering};

use delay::{AFTER_WAKE_UP, BEFORE_SYNC};

type Syscall = unsafe extern "C" fn(c_long, ...) -> c_long;
type EpollWait = unsafe extern "C" fn(c_int, *mut libc::epoll_event, c_int, c_int) -> c_int;

/// A function of the C library that this library replaces. It is looked up without a lock, because a lock would call `syscall`.
struct Original {
    name: &'static CStr,
    address: AtomicPtr<c_void>,
}

static SYSCALL: Original = Original::named(c"syscall");
static EPOLL_WAIT: Original = Original::named(c"epoll_wait");

impl Original {
    const fn named(name: &'static CStr) -> Self {
        Self { name, address: AtomicPtr::new(std::ptr::null_mut()) }
    }

    fn address(&self) -> *mut c_void {
        if self.address.load(Ordering::Relaxed).is_null() {
            // SAFETY: `name` is a valid C string.
            let found = unsafe { libc::dlsym(libc::RTLD_NEXT, self.name.as_ptr()) };
            if found.is_null() {
                std::process::abort();
            }
            self.address.store(found, Ordering::Relaxed);
        }
        self.address.load(Ordering::Relaxed)
    }
}

fn original_syscall() -> Syscall {
    // SAFETY: the address is that of the C library's `syscall`, which has this type.
    unsafe { std::mem::transmute::<*mut c_void, Syscall>(SYSCALL.address()) }
}

/// Replaces `syscall(2)`, through which Rust's locks and channels wait and wake.
///
/// The function is variadic in C. It is declared with six plain arguments, because Linux platforms pass both kinds alike.
///
/// # Safety
/// The arguments must be valid for the system call `number`.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn syscall(
    number: c_long,
    a: c_long,
    b: c_long,
    c: c_long,
    d: c_long,
    e: c_long,
    f: c_long,
) -> c_long {
    // SAFETY: the caller's arguments are passed on unchanged.
    let result = unsafe { original_syscall()(number, a, b, c, d, e, f) };
    if number == libc::SYS_futex {
        AFTER_WAKE_UP.maybe_sleep();
    }
    result
}

/// Replaces `epoll_wait(2)`, in which an async runtime waits for its sockets and timers.
///
/// # Safety
/// The arguments must be valid for `epoll_wait`.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn epoll_wait(
    fd: c_int,
    events: *mut libc::epoll_event,
    capacity: c_int,
    timeout_ms: c_int,
) -> c_int {
    // SAFETY: the address is that of the C library's `epoll_wait`, and the caller's arguments are passed on unchanged.
    let result = unsafe { std::mem::transmute::<*mut c_void, EpollWait>(EPOLL_WAIT.address())(fd, events, capacity, timeout_ms) };
    AFTER_WAKE_UP.maybe_sleep();
    result
}

/// Replaces `fsync(2)`.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn fsync(fd: c_int) -> c_int {
    sync_file(libc::SYS_fsync, fd)
}

/// Replaces `fdatasync(2)`.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn fdatasync(fd: c_int) -> c_int {
    sync_file(libc::SYS_fdatasync, fd)
}

fn sync_file(call: c_long, fd: c_int) -> c_int {
    BEFORE_SYNC.maybe_sleep();
    // SAFETY: both calls take only a descriptor, which the kernel validates.
    c_int::try_from(unsafe { original_syscall()(call, c_long::from(fd)) }).unwrap_or(-1)
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    #[test]
    fn some_syncs_are_delayed_and_all_keep_their_error() {
        let started = Instant::now();
        for _ in 0..200 {
            // SAFETY: the kernel validates the descriptor. This test's program has the replacement linked in.
            assert_eq!(unsafe { libc::fsync(-1) }, -1);
            assert_eq!(std::io::Error::last_os_error().raw_os_error(), Some(libc::EBADF));
        }
        assert!(started.elapsed() > Duration::from_millis(10), "no sync is delayed");
    }
}
