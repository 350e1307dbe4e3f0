//! Takes a consistent snapshot of an archive's files, whether or not a replica is writing to the archive.
//!
//! RocksDB never changes a finished table file, only appends to its manifest and its write-ahead logs, and deletes a file only
//! after the manifest says that the file is obsolete. If the manifest did not change while the files were copied, the copies are
//! therefore what a crash would have left, and RocksDB opens them. Otherwise the files that have changed are copied again.
//!
//! RocksDB's own checkpoints are not used, because only the process that has the database open can make one.

#![allow(clippy::disallowed_methods, reason = "a store reads its own files")]

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::disk::{DiskReserve, LowDisk};
use crate::error::ArchiverError;
use crate::store::{ArchiveSummary, ReadOnlyArchive};

/// The maximum number of times that the files are compared and copied. Each round copies only what the previous round missed.
const MAX_ROUNDS: usize = 100;
/// The number of bytes after which a copy is synced to disk. A larger backlog would delay the signing log's own syncs.
pub const SYNC_INTERVAL_BYTES: u64 = 4 << 20;
/// The file in which RocksDB names its manifest. It is written last, so a directory without it is not mistaken for an archive.
const CURRENT: &str = "CURRENT";

/// The name of one of an archive's files, by its kind and RocksDB's file number. Replicas exchange this type instead of text, so
/// that no name can point outside a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Display)]
pub enum ArchiveFile {
    #[display("{_0:06}.sst")]
    Table(u64),
    #[display("{_0:06}.log")]
    WriteAheadLog(u64),
    #[display("MANIFEST-{_0:06}")]
    Manifest(u64),
}

impl ArchiveFile {
    /// Parses a file's name. Returns `None` for a file that a snapshot does not need, such as RocksDB's lock.
    pub fn parse(name: &str) -> Option<Self> {
        let number = name.trim_matches(|character: char| !character.is_ascii_digit()).parse().ok()?;
        [Self::Table(number), Self::WriteAheadLog(number), Self::Manifest(number)]
            .into_iter()
            .find(|file| file.to_string() == name)
    }

    pub fn path_in(self, directory: &Path) -> PathBuf {
        directory.join(self.to_string())
    }

    /// Makes `directory` an archive that RocksDB can open, by recording this file as its manifest.
    ///
    /// # Errors
    /// If the directory cannot be written.
    pub fn make_current(self, directory: &Path) -> io::Result<()> {
        let mut file = File::create(directory.join(CURRENT))?;
        file.write_all(format!("{self}\n").as_bytes())?;
        file.sync_all()?;
        File::open(directory)?.sync_all()
    }
}

/// The description of a finished snapshot.
#[derive(Clone, Debug)]
pub struct ArchiveSnapshot {
    pub summary: ArchiveSummary,
    /// The snapshot's files, with their sizes in bytes.
    pub files: Vec<(ArchiveFile, u64)>,
}

/// The reason why no snapshot was taken.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("{} holds no archive: name the data directory of a replica that runs with --sequencer", .0.display())]
    NoArchive(PathBuf),
    #[error("{} is not empty: name a new directory", .0.display())]
    NotEmpty(PathBuf),
    #[error("the archive changed during each of {MAX_ROUNDS} attempts to copy it: try again when the replica has caught up")]
    Changing,
    #[error("cannot copy {} to {}: {error}", .archive.display(), .destination.display())]
    Io { archive: PathBuf, destination: PathBuf, error: io::Error },
    #[error(transparent)]
    LowDisk(#[from] LowDisk),
    #[error("the archive cannot be read, so take that of another replica: {0}")]
    Unreadable(String),
}

impl From<ArchiverError> for SnapshotError {
    fn from(error: ArchiverError) -> Self {
        Self::Unreadable(error.fault())
    }
}

/// The order to take one snapshot.
#[derive(Clone, Copy, Debug)]
pub struct SnapshotRequest<'a> {
    /// The archive's directory, which is only read.
    pub archive: &'a Path,
    /// The directory for the snapshot, which must be empty or absent.
    pub destination: &'a Path,
    pub reserve: DiskReserve,
}

impl SnapshotRequest<'_> {
    /// Takes the snapshot. Table files become hard links where the file system allows it, and are copied otherwise. `progress`
    /// receives the finished and the total bytes after each file.
    ///
    /// # Errors
    /// [`SnapshotError`]. The files that were already copied are then removed.
    pub fn take(&self, progress: impl FnMut(u64, u64)) -> Result<ArchiveSnapshot, SnapshotError> {
        if !self.archive.join(CURRENT).try_exists().map_err(|error| self.io_error(error))? {
            return Err(SnapshotError::NoArchive(self.archive.to_owned()));
        }
        let created = fs::create_dir_all(self.destination).and_then(|()| fs::read_dir(self.destination));
        if created.map_err(|error| self.io_error(error))?.next().is_some() {
            return Err(SnapshotError::NotEmpty(self.destination.to_owned()));
        }
        self.copy_until_unchanged(progress).and_then(|manifest| self.finish(manifest)).inspect_err(|_| self.discard())
    }

    /// Reads every row of the snapshot, which makes RocksDB check the checksums of all table files.
    ///
    /// # Errors
    /// [`SnapshotError::Unreadable`]. The snapshot's files are then removed.
    pub fn verify(&self) -> Result<(), SnapshotError> {
        Ok(ReadOnlyArchive::open(self.destination).and_then(|archive| archive.verify_rows()).inspect_err(|_| self.discard())?)
    }

    /// Copies the archive's files until one round sees no change of the manifest. Returns that manifest.
    fn copy_until_unchanged(&self, mut progress: impl FnMut(u64, u64)) -> Result<ArchiveFile, SnapshotError> {
        for _ in 0..MAX_ROUNDS {
            let before = self.version()?;
            let mut files = list(self.archive).map_err(|error| self.io_error(error))?;
            files.retain(|(file, _)| !matches!(file, ArchiveFile::Manifest(_)) || *file == before.manifest);
            // Keep only whole tables from the previous round. A table that was still being written then is shorter.
            let kept = self.retain(|entry| matches!(entry.0, ArchiveFile::Table(_)) && files.binary_search(entry).is_ok())?;
            let total: u64 = files.iter().map(|(_, size)| size).sum();
            let mut done: u64 = kept.iter().map(|(_, size)| size).sum();
            for (file, size) in files.into_iter().filter(|entry| kept.binary_search(entry).is_err()) {
                self.link_or_copy(file, total - done)?;
                done += size;
                progress(done, total);
            }
            if self.version()? == before {
                return Ok(before.manifest);
            }
        }
        Err(SnapshotError::Changing)
    }

    /// Puts one file into the snapshot, unless RocksDB has deleted it meanwhile. A copy needs room for all `remaining_bytes`.
    fn link_or_copy(&self, file: ArchiveFile, remaining_bytes: u64) -> Result<(), SnapshotError> {
        let (from, to) = (file.path_in(self.archive), file.path_in(self.destination));
        if (matches!(file, ArchiveFile::Table(_)) && fs::hard_link(&from, &to).is_ok()) || !from.exists() {
            return Ok(());
        }
        self.reserve.require_room(self.destination, remaining_bytes)?;
        match File::open(from) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            opened => opened.and_then(|from| copy_synced(&from, &to)).map_err(|error| self.io_error(error)),
        }
    }

    /// Completes the snapshot, and removes the tables that its manifest does not list. RocksDB may still be writing to them.
    fn finish(&self, manifest: ArchiveFile) -> Result<ArchiveSnapshot, SnapshotError> {
        manifest.make_current(self.destination).map_err(|error| self.io_error(error))?;
        let summary = ArchiveSummary::read(self.destination)?.ok_or_else(|| SnapshotError::NoArchive(self.archive.to_owned()))?;
        let live = ReadOnlyArchive::open(self.destination)?.tables()?;
        let files = self.retain(|(file, _)| !matches!(file, ArchiveFile::Table(_)) || live.contains(file))?;
        Ok(ArchiveSnapshot { summary, files })
    }

    fn version(&self) -> Result<ArchiveVersion, SnapshotError> {
        let current = fs::read(self.archive.join(CURRENT)).map_err(|error| self.io_error(error))?;
        let Some(manifest @ ArchiveFile::Manifest(_)) = ArchiveFile::parse(String::from_utf8_lossy(&current).trim_end()) else {
            return Err(SnapshotError::Unreadable("its file CURRENT names no manifest".to_owned()));
        };
        let manifest_bytes = fs::metadata(manifest.path_in(self.archive)).ok().map(|metadata| metadata.len());
        let files = list(self.archive).map_err(|error| self.io_error(error))?.into_iter().map(|(file, _)| file);
        let logs = files.filter(|file| matches!(file, ArchiveFile::WriteAheadLog(_))).collect();
        Ok(ArchiveVersion { manifest, manifest_bytes, logs })
    }

    /// Removes the snapshot's files that `keep` rejects, and returns the others in ascending order.
    fn retain(&self, keep: impl FnMut(&(ArchiveFile, u64)) -> bool) -> Result<Vec<(ArchiveFile, u64)>, SnapshotError> {
        let files = list(self.destination).map_err(|error| self.io_error(error))?;
        let (kept, removed): (Vec<_>, Vec<_>) = files.into_iter().partition(keep);
        for (file, _) in removed {
            fs::remove_file(file.path_in(self.destination)).map_err(|error| self.io_error(error))?;
        }
        Ok(kept)
    }

    /// Removes the files of a failed snapshot. Errors are ignored, because the caller reports the cause of the failure.
    fn discard(&self) {
        drop(fs::remove_file(self.destination.join(CURRENT)));
        drop(self.retain(|_| false));
    }

    fn io_error(&self, error: io::Error) -> SnapshotError {
        SnapshotError::Io { archive: self.archive.to_owned(), destination: self.destination.to_owned(), error }
    }
}

/// The facts that determine which files an archive needs. RocksDB changes one of them before it deletes a file that is in use.
#[derive(Debug, PartialEq, Eq)]
struct ArchiveVersion {
    manifest: ArchiveFile,
    /// The manifest's size, or `None` if the file is gone.
    manifest_bytes: Option<u64>,
    logs: Vec<ArchiveFile>,
}

/// Lists an archive's files in ascending order, with their sizes. A file that is deleted during the listing is left out.
fn list(directory: &Path) -> io::Result<Vec<(ArchiveFile, u64)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let Some(file) = entry.file_name().to_str().and_then(ArchiveFile::parse) else { continue };
        match entry.metadata() {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            metadata => files.push((file, metadata?.len())),
        }
    }
    files.sort_unstable();
    Ok(files)
}

/// Copies a file to a new file. It never overwrites one, because that could be a hard link to a table of the live archive.
fn copy_synced(from: &File, to: &Path) -> io::Result<()> {
    let mut to = File::create_new(to)?;
    while io::copy(&mut from.take(SYNC_INTERVAL_BYTES), &mut to)? == SYNC_INTERVAL_BYTES {
        to.sync_data()?;
    }
    to.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_canonical_rocksdb_file_names_parse_as_archive_files() {
        for file in [ArchiveFile::Table(7), ArchiveFile::WriteAheadLog(1_234_567), ArchiveFile::Manifest(u64::MAX)] {
            assert_eq!(ArchiveFile::parse(&file.to_string()), Some(file));
        }
        for name in ["", "LOCK", "7.sst", "../000007.sst", "/000007.sst", "000007.sst.part", "OPTIONS-000007", "LOG.old.123456"] {
            assert_eq!(ArchiveFile::parse(name), None, "{name}");
        }
    }
}
