//! The process-wide state of the library: the watched directories, the files open in them, and the journal.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use crate::fault::{DiskFaultEffect, InjectedDiskFault};
use crate::journal::JournalRecord;

/// The recording and fault-injection state of this process. It exists only if the `FAULTY_DISK_*` environment variables configure
/// it.
pub(crate) struct Interposer {
    /// The directories whose changes are recorded, as pairs of a short name and a path. Each path ends with a slash.
    roots: Vec<(String, String)>,
    journal: i32,
    fault: Option<InjectedDiskFault>,
    state: Mutex<InterposerState>,
}

/// The mutable state of the fault-injection library: the open files whose changes it records, and the number of calls that have
/// matched the configured fault so far.
#[derive(Default)]
pub(crate) struct InterposerState {
    files: BTreeMap<i32, OpenFile>,
    matching_calls: u64,
}

#[derive(Clone)]
pub(crate) struct OpenFile {
    pub(crate) path: String,
    pub(crate) appends: bool,
}

impl Interposer {
    /// Returns the process-wide instance, which the first call creates. Returns `None` if the environment does not configure one.
    pub(crate) fn get() -> Option<&'static Self> {
        static LAYER: OnceLock<Option<Interposer>> = OnceLock::new();
        LAYER.get_or_init(Self::from_environment).as_ref()
    }

    fn from_environment() -> Option<Self> {
        let roots = std::env::var("FAULTY_DISK_ROOTS").ok()?;
        let root = |text: &str| {
            let (name, path) = text.split_once('=')?;
            Some((name.to_owned(), format!("{}/", path.trim_end_matches('/'))))
        };
        let roots = roots.split(':').map(root).collect::<Option<Vec<_>>>()?;
        let journal = CString::new(std::env::var("FAULTY_DISK_JOURNAL").ok()?).ok()?;
        let flags = libc::O_WRONLY | libc::O_CREAT | libc::O_APPEND | libc::O_CLOEXEC;
        // SAFETY: the path is a C string that outlives the call.
        let journal = unsafe { libc::syscall(libc::SYS_openat, libc::AT_FDCWD, journal.as_ptr(), flags, 0o644) };
        let fault = std::env::var("FAULTY_DISK_FAULT").ok();
        let fault = match &fault {
            // An unparsable fault disables the whole layer. Ignoring it would record a run without a fault, which would prove
            // nothing.
            Some(text) => Some(InjectedDiskFault::parse(text)?),
            None => None,
        };
        Some(Self { roots, journal: i32::try_from(journal).ok().filter(|fd| *fd >= 0)?, fault, state: Mutex::default() })
    }

    /// Returns `NAME/relative/path` for a path inside the watched directory called `NAME`, or `NAME` for that directory itself.
    /// Returns `None` for any other path.
    pub(crate) fn watched_path(&self, path: &str) -> Option<String> {
        let name = |(name, root): &(String, String)| match path.strip_prefix(root.as_str()) {
            Some(below) => Some(format!("{name}/{below}")),
            None => root.strip_suffix('/').is_some_and(|root| root == path).then(|| name.clone()),
        };
        self.roots.iter().find_map(name)
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, InterposerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the failure to inject into this call, or `None` if the call should succeed. The configured fault applies only to
    /// the n-th matching call, so matching calls are counted in `state`.
    pub(crate) fn effect(&self, state: &mut InterposerState, operation: &str, path: &str) -> Option<DiskFaultEffect> {
        let fault = self.fault.as_ref().filter(|fault| fault.matches(operation, path))?;
        let number = state.matching_calls;
        state.matching_calls += 1;
        fault.is_at(number).then_some(fault.effect)
    }

    pub(crate) fn append_to_journal(&self, record: &JournalRecord<'_>) {
        let mut bytes = record.encode();
        while !bytes.is_empty() {
            // SAFETY: the pointer and the length come from a vector that outlives the call.
            let written = unsafe { libc::syscall(libc::SYS_write, self.journal, bytes.as_ptr(), bytes.len()) };
            let Some(written) = usize::try_from(written).ok().filter(|written| *written > 0) else {
                // Abort, because a run with an incomplete journal proves nothing.
                std::process::abort();
            };
            bytes.drain(..written);
        }
    }
}

impl InterposerState {
    pub(crate) fn opened(&mut self, fd: i32, file: OpenFile) {
        self.files.insert(fd, file);
    }

    pub(crate) fn closed(&mut self, fd: i32) {
        self.files.remove(&fd);
    }

    pub(crate) fn file(&self, fd: i32) -> Option<OpenFile> {
        self.files.get(&fd).cloned()
    }

    /// Updates the paths of open files after a rename, and stops tracking any file that the rename replaced.
    pub(crate) fn renamed(&mut self, from: &str, to: &str) {
        self.unlinked(to);
        for file in self.files.values_mut().filter(|file| file.path == from) {
            to.clone_into(&mut file.path);
        }
    }

    /// Stops tracking the open descriptors of the deleted file at `path`. Later writes through them are not recorded, because the
    /// file no longer has a name.
    pub(crate) fn unlinked(&mut self, path: &str) {
        self.files.retain(|_, file| file.path != path);
    }
}
