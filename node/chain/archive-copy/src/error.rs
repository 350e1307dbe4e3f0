//! The ways in which an attempt to copy an archive can fail.

use std::io;
use std::path::PathBuf;

use ollin_archiver::{CopyCheckError, LowDisk};

#[derive(Debug, thiserror::Error)]
pub(crate) enum CopyError {
    /// The source did not answer, or could not serve a request. The next attempt continues with the files that have arrived.
    #[error("{0}")]
    Interrupted(String),
    /// The copy is complete, but L1 or the disk failed during its check. The next attempt checks it again.
    #[error("it cannot be checked now: {0}")]
    Undecided(String),
    /// The source has sent something wrong. Its files are deleted, and it is not used again for a while.
    #[error("its archive is refused: {0}")]
    Refused(String),
    #[error(transparent)]
    LowDisk(#[from] LowDisk),
    #[error("the copy cannot be stored: {0}")]
    Io(#[from] io::Error),
    /// The archive's directory cannot be renamed, so no copy could take its place.
    #[error("{} is a mount point, so a copy cannot replace it: make it a symbolic link to a folder on that disk", .0.display())]
    MountPoint(PathBuf),
}

impl From<CopyCheckError> for CopyError {
    fn from(error: CopyCheckError) -> Self {
        match error {
            CopyCheckError::Refused(reason) => Self::Refused(reason),
            CopyCheckError::Undecided(reason) => Self::Undecided(reason),
        }
    }
}

/// Runs file operations on a blocking thread, so that they cannot delay Raft's heartbeats.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}
