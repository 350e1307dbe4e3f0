//! Keeps blob files on disk, for a client that does not serve blobs.

use std::io;
use std::path::PathBuf;

use alloy::primitives::B256;
use tempfile::{NamedTempFile, TempDir};

use crate::blob_file::BlobFile;
use crate::error::DevL1Error;

/// A temporary folder with one file for each blob, named by its versioned hash.
#[derive(Debug)]
pub(crate) struct BlobFolder(TempDir);

impl BlobFolder {
    pub(crate) fn create() -> Result<Self, DevL1Error> {
        let error = |source| DevL1Error::File { action: "create a directory in", path: std::env::temp_dir(), source };
        TempDir::with_prefix("ollin-blobs-").map(Self).map_err(error)
    }

    /// Stores `blob`, unless it is invalid.
    pub(crate) async fn keep(&self, blob: Vec<u8>) -> io::Result<()> {
        let Some(file) = BlobFile::of(blob).await else { return Ok(()) };
        // The rename keeps a reader from seeing half a file.
        let unfinished = NamedTempFile::new_in(self.0.path())?.into_temp_path();
        tokio::fs::write(&unfinished, file.content).await?;
        Ok(unfinished.persist(self.path(file.hash))?)
    }

    /// Returns the content of the blob file with this versioned hash, or `None` if it was never kept.
    pub(crate) async fn read(&self, hash: B256) -> io::Result<Option<Vec<u8>>> {
        match tokio::fs::read(self.path(hash)).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some),
        }
    }

    fn path(&self, hash: B256) -> PathBuf {
        self.0.path().join(hash.to_string())
    }
}
