//! Replacements for the C library's file functions. They record every change to a file in the directories that
//! `FAULTY_DISK_ROOTS` lists (the watched directories), and inject the configured fault.

use std::ffi::{CStr, VaList, c_char, c_int, c_long, c_void};

use libc::{iovec, mode_t, off_t, size_t, ssize_t};

use crate::fault::DiskFaultEffect;
use crate::journal::JournalRecord;
use crate::layer::{Interposer, OpenFile};

/// A call that changes a directory entry (`rename`, `unlink` or `mkdir`). A path is `None` if it is outside the directories whose
/// changes this library records.
struct DirectoryChange {
    operation: &'static str,
    path: Option<String>,
    target: Option<String>,
}

fn fail(error: c_int) -> c_int {
    // SAFETY: `errno` is thread-local, so the pointer is valid and no other thread writes to it.
    unsafe { *libc::__errno_location() = error };
    -1
}

fn to_c_int(result: c_long) -> c_int {
    c_int::try_from(result).unwrap_or(-1)
}

fn to_ssize(result: c_long) -> ssize_t {
    ssize_t::try_from(result).unwrap_or(-1)
}

/// Converts `path` to the form `NAME/relative/path`, where `NAME` identifies one of the directories whose changes are recorded.
/// Returns `None` for a path outside those directories.
///
/// # Safety
/// `path` must be null or a valid C string.
unsafe fn watched_path(path: *const c_char) -> Option<String> {
    if path.is_null() {
        return None;
    }
    // SAFETY: the caller guarantees that a non-null `path` is a valid C string.
    let path = unsafe { CStr::from_ptr(path) };
    Interposer::get()?.watched_path(path.to_str().ok()?)
}

/// Runs `call`, which changes a directory entry, and records it in the journal of file operations. If this is the call that is
/// configured to fail, returns the injected error instead. `after` runs only on success.
fn change_directory_entry(
    change: DirectoryChange,
    call: impl FnOnce() -> c_long,
    after: impl FnOnce(&mut crate::layer::InterposerState, &str),
) -> c_int {
    let DirectoryChange { operation, path, target } = change;
    let (Some(layer), Some(path)) = (Interposer::get(), path) else { return to_c_int(call()) };
    let mut state = layer.lock();
    let effect = layer.effect(&mut state, operation, &path);
    let result = match effect {
        Some(DiskFaultEffect::Fail(error) | DiskFaultEffect::Torn(error)) => c_long::from(fail(error)),
        Some(DiskFaultEffect::Short) | None => call(),
    };
    // A call that failed without an injected fault, such as `mkdir` on an existing directory, changed nothing and is not
    // recorded.
    if result >= 0 || effect.is_some() {
        let target = target.as_deref();
        layer.append_to_journal(&JournalRecord { succeeded: result >= 0, operation, path: &path, number: 0, bytes: &[], target });
    }
    if result >= 0 {
        after(&mut state, &path);
    }
    to_c_int(result)
}

/// Opens a file. If the file is in a directory whose changes are recorded, also tracks the descriptor and records any creation or
/// truncation.
///
/// # Safety
/// The arguments must be valid for `open(2)`.
unsafe fn open_file(path: *const c_char, flags: c_int, mode: mode_t) -> c_int {
    // SAFETY: the caller's arguments are passed to the kernel unchanged.
    let call = || unsafe { libc::syscall(libc::SYS_openat, libc::AT_FDCWD, path, flags, mode) };
    // SAFETY: the caller guarantees that `path` is a valid C string.
    let (Some(layer), Some(name)) = (Interposer::get(), unsafe { watched_path(path) }) else { return to_c_int(call()) };
    let mut state = layer.lock();
    // SAFETY: the caller guarantees that `path` is a valid C string.
    let existed = unsafe { libc::syscall(libc::SYS_faccessat, libc::AT_FDCWD, path, libc::F_OK) } == 0;
    let operation = match (existed, flags & libc::O_CREAT != 0, flags & libc::O_TRUNC != 0) {
        (false, true, _) => Some("create"),
        (true, _, true) => Some("truncate"),
        (true, _, false) | (false, false, _) => None,
    };
    let effect = operation.and_then(|operation| layer.effect(&mut state, operation, &name));
    let fd = match effect {
        Some(DiskFaultEffect::Fail(error) | DiskFaultEffect::Torn(error)) => fail(error),
        Some(DiskFaultEffect::Short) | None => to_c_int(call()),
    };
    if let Some(operation) = operation.filter(|_| fd >= 0 || effect.is_some()) {
        layer.append_to_journal(&JournalRecord {
            succeeded: fd >= 0,
            operation,
            path: &name,
            number: 0,
            bytes: &[],
            target: None,
        });
    }
    if fd >= 0 {
        state.opened(fd, OpenFile { path: name, appends: flags & libc::O_APPEND != 0 });
    }
    fd
}

/// Performs a write by running `call`. If the file is in a directory whose changes are recorded, also applies any injected fault
/// and records the bytes written.
///
/// # Safety
/// `buffer` must point to `count` readable bytes.
unsafe fn write_file(
    fd: c_int,
    buffer: *const c_void,
    count: size_t,
    place: Option<off_t>,
    call: impl FnOnce(size_t) -> c_long,
) -> ssize_t {
    let Some(layer) = Interposer::get() else { return to_ssize(call(count)) };
    let mut state = layer.lock();
    let Some(file) = state.file(fd) else {
        drop(state);
        return to_ssize(call(count));
    };
    let offset = match place {
        Some(offset) => offset,
        // SAFETY: `lseek` takes only integers, no pointers.
        None => unsafe {
            let whence = if file.appends { libc::SEEK_END } else { libc::SEEK_CUR };
            libc::syscall(libc::SYS_lseek, fd, 0, whence)
        },
    };
    let effect = layer.effect(&mut state, "write", &file.path);
    let (length, error) = match effect {
        None => (count, None),
        Some(DiskFaultEffect::Fail(error)) => (0, Some(error)),
        Some(DiskFaultEffect::Torn(error)) => (count / 2, Some(error)),
        Some(DiskFaultEffect::Short) => (count.div_ceil(2), None),
    };
    let written = if length > 0 { call(length) } else { 0 };
    let done = usize::try_from(written).unwrap_or(0);
    // SAFETY: `buffer` holds `count` bytes, and `done` is at most `count`.
    let bytes = if done == 0 { &[] } else { unsafe { std::slice::from_raw_parts(buffer.cast::<u8>(), done) } };
    let number = u64::try_from(offset).unwrap_or(0);
    let record = JournalRecord {
        succeeded: error.is_none() && written >= 0,
        operation: "write",
        path: &file.path,
        number,
        bytes,
        target: None,
    };
    if count > 0 {
        layer.append_to_journal(&record);
    }
    match error {
        Some(error) => to_ssize(c_long::from(fail(error))),
        None => to_ssize(written),
    }
}

fn sync_file(fd: c_int, call: c_long) -> c_int {
    // SAFETY: the system call takes only a file descriptor, no pointers.
    run_file_operation(fd, "sync", 0, || unsafe { libc::syscall(call, fd) })
}

/// Runs a call that applies to a whole open file (sync, truncate or allocate). If the file is in a directory whose changes are
/// recorded, also applies any injected fault and records the call.
fn run_file_operation(fd: c_int, operation: &'static str, number: off_t, call: impl FnOnce() -> c_long) -> c_int {
    let Some(layer) = Interposer::get() else { return to_c_int(call()) };
    let mut state = layer.lock();
    let Some(file) = state.file(fd) else {
        drop(state);
        return to_c_int(call());
    };
    let effect = layer.effect(&mut state, operation, &file.path);
    let result = match effect {
        Some(DiskFaultEffect::Fail(error) | DiskFaultEffect::Torn(error)) => fail(error),
        Some(DiskFaultEffect::Short) | None => to_c_int(call()),
    };
    let number = u64::try_from(number).unwrap_or(0);
    layer.append_to_journal(&JournalRecord {
        succeeded: result >= 0,
        operation,
        path: &file.path,
        number,
        bytes: &[],
        target: None,
    });
    result
}

/// Replaces `open(2)`.
///
/// # Safety
/// The arguments must be valid for the C function.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn open(path: *const c_char, flags: c_int, rest: ...) -> c_int {
    // SAFETY: the caller guarantees that the arguments are valid for `open(2)`.
    unsafe { open_file(path, flags, mode_of(flags, rest)) }
}

/// Replaces `open64`, the large-file name of `open(2)`.
///
/// # Safety
/// The arguments must be valid for the C function.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn open64(path: *const c_char, flags: c_int, rest: ...) -> c_int {
    // SAFETY: the caller guarantees that the arguments are valid for `open(2)`.
    unsafe { open_file(path, flags, mode_of(flags, rest)) }
}

/// Returns the third argument of `open(2)`, which only a call that may create a file has.
///
/// # Safety
/// `rest` must hold the arguments that follow `flags` in a valid call.
unsafe fn mode_of(flags: c_int, mut rest: VaList<'_>) -> mode_t {
    let may_create = flags & libc::O_CREAT != 0 || flags & libc::O_TMPFILE == libc::O_TMPFILE;
    // SAFETY: with these flags, a valid call passes a mode.
    if may_create { unsafe { rest.next_arg() } } else { 0 }
}

/// Replaces `close(2)`.
///
/// # Safety
/// Nothing may use `fd` afterwards.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn close(fd: c_int) -> c_int {
    // Stop tracking the descriptor before closing it, because the kernel may then reuse its number for another file.
    if let Some(layer) = Interposer::get() {
        layer.lock().closed(fd);
    }
    // SAFETY: `close` takes only a file descriptor, no pointers.
    to_c_int(unsafe { libc::syscall(libc::SYS_close, fd) })
}

/// Replaces `write(2)`.
///
/// # Safety
/// The arguments must be valid for the C function.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn write(fd: c_int, buffer: *const c_void, count: size_t) -> ssize_t {
    // SAFETY: the caller guarantees that `buffer` holds `count` bytes.
    unsafe { write_file(fd, buffer, count, None, |count| libc::syscall(libc::SYS_write, fd, buffer, count)) }
}

/// Replaces `writev(2)`. If the file is in a directory whose changes are recorded, writes only the first non-empty buffer, which
/// is a valid partial write.
///
/// # Safety
/// The arguments must be valid for the C function.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn writev(fd: c_int, parts: *const iovec, count: c_int) -> ssize_t {
    let is_watched = Interposer::get().is_some_and(|layer| layer.lock().file(fd).is_some());
    let count_parts = usize::try_from(count).unwrap_or(0);
    if !is_watched || count_parts == 0 {
        // SAFETY: the caller guarantees that the arguments are valid for `writev(2)`.
        return to_ssize(unsafe { libc::syscall(libc::SYS_writev, fd, parts, count) });
    }
    // SAFETY: the caller guarantees that `parts` points to `count` entries.
    let parts = unsafe { std::slice::from_raw_parts(parts, count_parts) };
    match parts.iter().find(|part| part.iov_len > 0) {
        // SAFETY: the caller guarantees that each `iovec` describes a readable buffer.
        Some(part) => unsafe { write(fd, part.iov_base, part.iov_len) },
        None => 0,
    }
}

/// Writes at `offset`, on behalf of `pwrite` and `pwrite64`.
///
/// # Safety
/// The arguments must be valid for `pwrite(2)`.
unsafe fn write_at(fd: c_int, buffer: *const c_void, count: size_t, offset: off_t) -> ssize_t {
    // SAFETY: the caller guarantees that `buffer` holds `count` bytes.
    unsafe { write_file(fd, buffer, count, Some(offset), |count| libc::syscall(libc::SYS_pwrite64, fd, buffer, count, offset)) }
}

/// Replaces `pwrite(2)`.
///
/// # Safety
/// The arguments must be valid for the C function.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn pwrite(fd: c_int, buffer: *const c_void, count: size_t, offset: off_t) -> ssize_t {
    // SAFETY: the caller guarantees that `buffer` holds `count` bytes.
    unsafe { write_at(fd, buffer, count, offset) }
}

/// Replaces `pwrite64`, the large-file name of `pwrite(2)`.
///
/// # Safety
/// The arguments must be valid for the C function.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn pwrite64(fd: c_int, buffer: *const c_void, count: size_t, offset: off_t) -> ssize_t {
    // SAFETY: the caller guarantees that `buffer` holds `count` bytes.
    unsafe { write_at(fd, buffer, count, offset) }
}

/// Replaces `fsync(2)`.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn fsync(fd: c_int) -> c_int {
    sync_file(fd, libc::SYS_fsync)
}

/// Replaces `fdatasync(2)`.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn fdatasync(fd: c_int) -> c_int {
    sync_file(fd, libc::SYS_fdatasync)
}

/// Replaces `ftruncate(2)`.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn ftruncate(fd: c_int, length: off_t) -> c_int {
    // SAFETY: `ftruncate` takes only integers, no pointers.
    run_file_operation(fd, "truncate", length, || unsafe { libc::syscall(libc::SYS_ftruncate, fd, length) })
}

/// Replaces `ftruncate64`, the large-file name of `ftruncate(2)`.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn ftruncate64(fd: c_int, length: off_t) -> c_int {
    ftruncate(fd, length)
}

/// Replaces `fallocate(2)`. The call is recorded as leaving the file's contents unchanged, because RocksDB uses it only to
/// reserve space without changing the file's size.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn fallocate(fd: c_int, mode: c_int, offset: off_t, length: off_t) -> c_int {
    // SAFETY: `fallocate` takes only integers, no pointers.
    run_file_operation(fd, "allocate", length, || unsafe { libc::syscall(libc::SYS_fallocate, fd, mode, offset, length) })
}

/// Replaces `fallocate64`, the large-file name of `fallocate(2)`.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn fallocate64(fd: c_int, mode: c_int, offset: off_t, length: off_t) -> c_int {
    fallocate(fd, mode, offset, length)
}

/// Replaces `rename(2)`.
///
/// # Safety
/// The arguments must be valid for the C function.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn rename(from: *const c_char, to: *const c_char) -> c_int {
    // SAFETY: the caller guarantees that both paths are valid C strings.
    let (path, target) = unsafe { (watched_path(from), watched_path(to)) };
    let new_name = target.clone().unwrap_or_default();
    // SAFETY: the caller guarantees that both paths are valid C strings.
    let call = || unsafe { libc::syscall(libc::SYS_renameat, libc::AT_FDCWD, from, libc::AT_FDCWD, to) };
    change_directory_entry(DirectoryChange { operation: "rename", path, target }, call, |state, path| {
        state.renamed(path, &new_name)
    })
}

/// Replaces `unlink(2)`.
///
/// # Safety
/// The argument must be valid for the C function.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn unlink(path: *const c_char) -> c_int {
    // SAFETY: the caller guarantees that `path` is a valid C string.
    let call = || unsafe { libc::syscall(libc::SYS_unlinkat, libc::AT_FDCWD, path, 0) };
    // SAFETY: the caller guarantees that `path` is a valid C string.
    let path = unsafe { watched_path(path) };
    change_directory_entry(DirectoryChange { operation: "unlink", path, target: None }, call, |state, path| state.unlinked(path))
}

/// Replaces `mkdir(2)`.
///
/// # Safety
/// The arguments must be valid for the C function.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn mkdir(path: *const c_char, mode: mode_t) -> c_int {
    // SAFETY: the caller guarantees that `path` is a valid C string.
    let call = || unsafe { libc::syscall(libc::SYS_mkdirat, libc::AT_FDCWD, path, mode) };
    // SAFETY: the caller guarantees that `path` is a valid C string.
    let path = unsafe { watched_path(path) };
    change_directory_entry(DirectoryChange { operation: "mkdir", path, target: None }, call, |_, _| {})
}

/// Replaces `link(2)`, and fails with `EPERM` if either path is in a directory whose changes are recorded. The programs under
/// test create no hard links, and the code that replays the recording does not support them.
///
/// # Safety
/// The arguments must be valid for the C function.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn link(from: *const c_char, to: *const c_char) -> c_int {
    // SAFETY: the caller guarantees that both paths are valid C strings.
    if unsafe { watched_path(from).is_some() || watched_path(to).is_some() } {
        return fail(libc::EPERM);
    }
    // SAFETY: the caller guarantees that both paths are valid C strings.
    to_c_int(unsafe { libc::syscall(libc::SYS_linkat, libc::AT_FDCWD, from, libc::AT_FDCWD, to, 0) })
}
