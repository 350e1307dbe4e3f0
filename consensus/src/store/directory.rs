//! The lock that keeps a second process out of a data directory.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{ErrorKind, Read, Seek, Write};
use std::path::{Path, PathBuf};

use ollin_planted::{Fault, planted};

const LOCK_FILE: &str = "replica.lock";

/// An exclusive lock on a data directory, held while the process uses it. The kernel releases the lock when the process exits,
/// even after a crash.
#[derive(Debug)]
pub(crate) struct DirectoryLock {
    _file: File,
}

/// An error from locking a data directory.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// Another process is using the directory.
    #[error(
        "data directory {path} is in use by {}, and serves one process at a time: leave it to that one, or stop that one first \
         (`systemctl stop ollin`, `docker compose stop`)",
        pid.as_ref().map_or_else(|| "another process".to_owned(), |pid| format!("process {pid}"))
    )]
    InUse {
        path: PathBuf,
        /// The id of the process that holds the lock, if it could be read from the lock file.
        pid: Option<u32>,
    },
    /// The directory cannot be created, read or written.
    #[error("cannot use data directory {path}")]
    Io {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
}

impl DirectoryLock {
    /// Creates the directory if it is missing, locks it, and writes this process's id to the lock file.
    pub(crate) fn take(path: &Path) -> Result<Self, DirectoryError> {
        let io = |source| DirectoryError::Io { path: path.to_owned(), source };
        create_dir_durably(path).map_err(io)?;
        let mut options = OpenOptions::new();
        let mut file = options.create(true).truncate(false).read(true).write(true).open(path.join(LOCK_FILE)).map_err(io)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) if planted(Fault::DirectoryShared) => {}
            Err(TryLockError::WouldBlock) => {
                let mut holder = String::new();
                let pid = file.read_to_string(&mut holder).ok().and_then(|_| holder.trim().parse().ok());
                return Err(DirectoryError::InUse { path: path.to_owned(), pid });
            }
            Err(TryLockError::Error(source)) => return Err(io(source)),
        }
        let write = |file: &mut File| {
            file.set_len(0)?;
            file.rewind()?;
            writeln!(file, "{}", std::process::id())
        };
        write(&mut file).map_err(io)?;
        Ok(Self { _file: file })
    }
}

/// A lock that keeps a replica from starting while a tool reads its data directory. Taking it writes nothing.
#[derive(Debug)]
pub(crate) struct ReadLock {
    _file: File,
}

impl ReadLock {
    /// Locks a directory that a replica has used before. Fails if another process is using it.
    pub(crate) fn take(path: &Path) -> Result<Self, DirectoryError> {
        let io = |source| DirectoryError::Io { path: path.to_owned(), source };
        let mut file = File::open(path.join(LOCK_FILE)).map_err(io)?;
        match file.try_lock() {
            Ok(()) => Ok(Self { _file: file }),
            Err(TryLockError::WouldBlock) => {
                let mut holder = String::new();
                let pid = file.read_to_string(&mut holder).ok().and_then(|_| holder.trim().parse().ok());
                Err(DirectoryError::InUse { path: path.to_owned(), pid })
            }
            Err(TryLockError::Error(source)) => Err(io(source)),
        }
    }
}

/// Checks that no other process is using the data directory. Call this before opening anything in the directory. The lock is not
/// kept, and [`crate::SigningLog::open`] takes it later for the life of the replica.
///
/// # Errors
/// [`DirectoryError`].
pub fn require_unused(path: &Path) -> Result<(), DirectoryError> {
    match ReadLock::take(path) {
        Err(DirectoryError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => Ok(()),
        taken => taken.map(drop),
    }
}

/// Creates a directory and its missing parents so that they survive a power cut. A directory entry is durable only once the
/// directory that contains it has been synced.
fn create_dir_durably(path: &Path) -> std::io::Result<()> {
    let path = std::path::absolute(path)?;
    let missing = path.ancestors().skip(1).take_while(|parent| !parent.exists()).count();
    std::fs::create_dir_all(&path)?;
    // Also sync the deepest parent that already existed, because it has a new entry. An earlier process may have created that
    // entry and stopped before syncing it.
    for parent in path.ancestors().skip(1).take(missing + 1) {
        sync_directory(parent)?;
    }
    Ok(())
}

/// Syncs a directory so that its entries are durable.
///
/// Two errors are ignored. `PermissionDenied` is harmless, because this user then created neither the directory nor its contents.
/// `InvalidInput` means that the file system cannot sync directories.
pub(crate) fn sync_directory(directory: &Path) -> std::io::Result<()> {
    match File::open(directory).and_then(|opened| opened.sync_all()) {
        Err(error) if !matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::InvalidInput) => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn durable_directory_creation_creates_parents_and_accepts_an_existing_directory() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a").join("b").join("c");
        for _ in 0..2 {
            create_dir_durably(&path).unwrap();
            assert!(path.is_dir());
        }
        std::fs::write(directory.path().join("file"), "").unwrap();
        assert!(create_dir_durably(&directory.path().join("file").join("below")).is_err());
    }

    #[test]
    fn a_directory_lock_is_exclusive_and_its_error_names_the_holders_pid() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("new");
        let held = DirectoryLock::take(&path).unwrap();
        assert!(require_unused(directory.path()).is_ok(), "nobody has used it yet");
        assert_matches!(require_unused(&path), Err(DirectoryError::InUse { .. }));
        let refused = DirectoryLock::take(&path).unwrap_err();
        assert_matches!(refused, DirectoryError::InUse { pid: Some(pid), .. } if pid == std::process::id());
        let says = refused.to_string();
        assert!(says.contains(&format!("process {}", std::process::id())) && says.contains("stop that one first"), "{says}");
        assert_matches!(ReadLock::take(&path), Err(DirectoryError::InUse { pid: Some(_), .. }));
        drop(held);
        let read = ReadLock::take(&path).unwrap();
        assert_matches!(DirectoryLock::take(&path), Err(DirectoryError::InUse { .. }), "no replica starts while it is read");
        drop(read);
        DirectoryLock::take(&path).unwrap();
        assert_matches!(ReadLock::take(&directory.path().join("other")), Err(DirectoryError::Io { .. }));
        assert!(!directory.path().join("other").exists(), "reading makes nothing");
    }
}
