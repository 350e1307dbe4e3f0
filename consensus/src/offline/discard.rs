//! Discards a store that must not be used again, by renaming its directory.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use ollin_protocol::units::ReplicaId;

use crate::store::directory::{DirectoryError, DirectoryLock};
use crate::store::{Database, RocksDisk};

/// An error from discarding a store.
#[derive(Debug, thiserror::Error)]
pub enum DiscardError {
    #[error("there is no store in {path}")]
    Missing { path: PathBuf },
    /// The directory is in use by another process, or cannot be locked.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The store belongs to a different replica than the operator confirmed.
    #[error(
        "the store in {path} is replica {found}'s, not replica {confirmed}'s: name the data directory of replica {confirmed}, or, if this \
         is the one, `--confirm {found}`"
    )]
    OtherReplica {
        path: PathBuf,
        found: ReplicaId,
        /// The replica that the operator named with `--confirm`.
        confirmed: ReplicaId,
    },
    #[error("cannot move {path} aside")]
    Move {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
}

/// Discards a store by renaming its directory, and returns the new path. `confirmed` is the replica that the operator named, and
/// must be the store's owner. That check is skipped if the store is too damaged to identify its owner.
///
/// # Errors
/// [`DiscardError`]; nothing was changed.
pub fn discard_store(directory: &Path, confirmed: ReplicaId) -> Result<PathBuf, DiscardError> {
    let path = directory.to_owned();
    if !directory.is_dir() {
        return Err(DiscardError::Missing { path });
    }
    let lock = DirectoryLock::take(directory)?;
    let owner = RocksDisk::open(directory, lock).ok().and_then(|disk| Database::owner(Box::new(disk)));
    if let Some(found) = owner
        && found != confirmed
    {
        return Err(DiscardError::OtherReplica { path, found, confirmed });
    }
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let mut name = directory.file_name().unwrap_or_default().to_owned();
    name.push(format!(".discarded-{now}"));
    let aside = directory.with_file_name(name);
    std::fs::rename(directory, &aside).map_err(|source| DiscardError::Move { path, source })?;
    Ok(aside)
}
