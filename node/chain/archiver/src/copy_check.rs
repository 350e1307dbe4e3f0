//! Checks a copy of another replica's archive against L1, before the copy replaces this replica's archive.

use std::path::Path;
use std::sync::Arc;

use ollin_l1::{L1, L1Error};
use ollin_protocol::genesis::Genesis;
use ollin_protocol::units::CheckpointNumber;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use crate::error::ArchiverError;
use crate::record::{StoreBinding, StoredCheckpoint};
use crate::store::{ArchiverStore, INSPECTION_CACHE_BYTES};
use crate::sync::lowest_unwind_target;

/// The reason why a copied archive did not pass its check.
#[derive(Debug, thiserror::Error)]
pub enum CopyCheckError {
    /// The copy is wrong or damaged, and must not be used.
    #[error("{0}")]
    Refused(String),
    /// The check could not be completed, because L1 or the disk failed. The copy may still be right.
    #[error("{0}")]
    Undecided(String),
}

impl From<L1Error> for CopyCheckError {
    fn from(error: L1Error) -> Self {
        Self::Undecided(error.to_string())
    }
}

impl From<ArchiverError> for CopyCheckError {
    fn from(error: ArchiverError) -> Self {
        let is_disk_failure =
            matches!(&error, ArchiverError::Store { source, .. } if source.kind() == rocksdb::ErrorKind::IOError);
        if is_disk_failure { Self::Undecided(error.fault()) } else { Self::Refused(error.fault()) }
    }
}

/// Checks the archive in `directory`, and returns the newest of its checkpoints that L1 has. That checkpoint must be `needed` or
/// a later one.
///
/// The archive must be for this rollup and readable by this release, its trees must match that checkpoint's archive root on L1,
/// and all its files must pass RocksDB's checksums. It may end in checkpoints that L1 has dropped, because the archiver unwinds
/// those as after any reorg.
///
/// # Errors
/// [`CopyCheckError`].
pub async fn check_copy(
    directory: &Path,
    l1: &L1,
    genesis: &Genesis,
    needed: CheckpointNumber,
) -> Result<CheckpointNumber, CopyCheckError> {
    let (path, binding, genesis) = (directory.to_owned(), StoreBinding::of(l1), genesis.clone());
    let store = Arc::new(blocking(move || ArchiverStore::open(&path, &binding, &genesis, INSPECTION_CACHE_BYTES)).await?);
    let common = newest_on_l1(&store, l1, needed).await?;
    // Reading a large archive takes hours, so it must end when the caller drops this future.
    let stop = CancellationToken::new();
    let _stop_on_drop = stop.clone().drop_guard();
    blocking(move || {
        store.last_checkpoint()?.iter().chain([&common]).try_for_each(|checkpoint| store.check_trees(checkpoint))?;
        store.verify_rows(&stop).map(|()| common.number)
    })
    .await
}

/// Finds the newest stored checkpoint whose archive root L1 has, by binary search.
async fn newest_on_l1(store: &ArchiverStore, l1: &L1, needed: CheckpointNumber) -> Result<StoredCheckpoint, CopyCheckError> {
    let (head, tip) = (l1.head().await?, store.summary()?.checkpoint);
    if tip < needed {
        return Err(CopyCheckError::Refused(format!("it ends at checkpoint {tip}, and checkpoint {needed} is needed")));
    }
    let lowest = lowest_unwind_target(store, &l1.schedule())?.max(needed);
    if let Some(published_in) = store.checkpoint(lowest)?.map(|stored| stored.l1_block).filter(|block| *block > head.number) {
        return Err(CopyCheckError::Undecided(format!(
            "the L1 endpoint is at block {}, and must first reach block {published_in}",
            head.number
        )));
    }
    let (mut low, mut high, mut found) = (lowest.get(), tip.get().saturating_add(1), None);
    while low < high {
        let middle = CheckpointNumber::new(low.midpoint(high));
        let on_l1 = l1.archive_at(head.hash, middle).await?;
        match store.checkpoint(middle)?.filter(|stored| stored.archive.root.to_word() == on_l1) {
            Some(stored) => (low, found) = (middle.get().saturating_add(1), Some(stored)),
            None => high = middle.get(),
        }
    }
    found.ok_or_else(|| {
        CopyCheckError::Refused(format!("L1 has none of its checkpoints {lowest} to {tip}, so L1 has dropped that chain"))
    })
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ArchiverError> + Send + 'static,
) -> Result<T, CopyCheckError> {
    Ok(spawn_blocking(work).await.map_err(|_| CopyCheckError::Undecided("the check was interrupted".to_owned()))??)
}
