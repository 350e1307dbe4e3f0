//! The folders in which a copy waits beside the archive, and the renaming that makes it the archive.

#![allow(clippy::disallowed_methods, reason = "a store reads its own files")]

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use ollin_archiver::{ArchiveFile, ArchiveSummary, move_aside};
use ollin_protocol::units::ReplicaId;

/// The file in an unfinished copy that holds the number of the replica from which it comes.
pub(crate) const SOURCE_FILE: &str = "source";
/// A name that no file in an archive has.
const ABSENT_FILE: &str = ".ollin-mount-test";
/// The beginnings of the names of the files that RocksDB keeps beside an archive's data.
const ROCKSDB_FILE_PREFIXES: [&str; 5] = ["CURRENT", "IDENTITY", "LOCK", "LOG", "OPTIONS-"];

/// The archive's folder and its two neighbours. They are on one file system, so that renaming them is atomic.
#[derive(Clone, Debug)]
pub(crate) struct CopyFolders {
    pub(crate) archive: PathBuf,
    /// The folder of a copy that is still being downloaded or checked.
    pub(crate) unfinished: PathBuf,
    /// The folder of a copy that has passed its checks, and waits for the restart.
    pub(crate) checked: PathBuf,
}

impl CopyFolders {
    /// Returns the folders for the archive at `path`. If that is a symbolic link, they are beside the link's target.
    pub(crate) fn of(path: &Path) -> Self {
        // The link's target is missing if the process was killed while it moved the archive aside.
        let target = || Some(path.parent()?.join(path.read_link().ok()?));
        let archive = path.canonicalize().ok().or_else(target).unwrap_or_else(|| path.to_owned());
        Self { unfinished: archive.with_added_extension("copy"), checked: archive.with_added_extension("checked"), archive }
    }

    pub(crate) fn is_mount_point(&self) -> io::Result<bool> {
        let parent = self.archive.join("..");
        // A bind mount has its parent's device number. Linux refuses to rename across mounts before it looks for the file, so
        // renaming a file that does not exist reveals such a mount.
        let renamed = fs::rename(self.archive.join(ABSENT_FILE), parent.join(ABSENT_FILE));
        let crosses_mounts = renamed.is_err_and(|error| error.kind() == ErrorKind::CrossesDevices);
        Ok(crosses_mounts || self.archive.metadata()?.dev() != parent.metadata()?.dev())
    }

    /// Returns the replica from which the unfinished copy comes, if there is such a copy.
    pub(crate) fn source(&self) -> Option<ReplicaId> {
        fs::read_to_string(self.unfinished.join(SOURCE_FILE)).ok()?.parse().ok().map(ReplicaId::new)
    }

    /// Returns the size of the unfinished copy.
    pub(crate) fn unfinished_bytes(&self) -> u64 {
        let files = fs::read_dir(&self.unfinished).into_iter().flatten().flatten();
        files.filter_map(|file| Some(file.metadata().ok()?.len())).sum()
    }

    /// Prepares the folder for a copy from `source`. Files from another replica are deleted, because each replica numbers its
    /// files by itself.
    pub(crate) fn begin(&self, source: ReplicaId) -> io::Result<()> {
        if self.source() == Some(source) {
            return Ok(());
        }
        self.discard_unfinished()?;
        fs::create_dir(&self.unfinished)?;
        fs::write(self.unfinished.join(SOURCE_FILE), source.get().to_string())
    }

    pub(crate) fn discard_unfinished(&self) -> io::Result<()> {
        remove_folder(&self.unfinished)
    }

    pub(crate) fn mark_checked(&self) -> io::Result<()> {
        fs::rename(&self.unfinished, &self.checked)?;
        fs::remove_file(self.checked.join(SOURCE_FILE))?;
        File::open(self.checked.join(".."))?.sync_all()
    }

    /// Checks whether the archive has reached the checked copy's last checkpoint by itself.
    fn is_checked_copy_outdated(&self) -> bool {
        let last_checkpoint = |folder| Some(ArchiveSummary::read(folder).ok()??.checkpoint);
        last_checkpoint(&self.checked).zip(last_checkpoint(&self.archive)).is_some_and(|(copy, archive)| copy <= archive)
    }

    /// Replaces the archive with the checked copy. Returns the folder of the old archive, unless that held nothing of value.
    fn install(&self) -> io::Result<Option<PathBuf>> {
        let is_blank = ArchiveSummary::read(&self.archive).is_ok_and(|old| old.is_none_or(|old| old.checkpoint.get() == 0));
        let aside = self.archive.exists().then(|| move_aside(&self.archive)).transpose().map_err(io::Error::other)?;
        fs::rename(&self.checked, &self.archive)?;
        Ok(aside.filter(|aside| !is_blank || remove_database(aside).is_err()))
    }
}

/// Removes RocksDB's files and then their folder. It fails if the folder holds anything else, such as an operator's backup.
fn remove_database(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if ArchiveFile::parse(&name).is_some() || ROCKSDB_FILE_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            fs::remove_file(entry.path())?;
        }
    }
    fs::remove_dir(folder)
}

/// Puts a checked copy in the place of the archive at `path`, if one is waiting. It must be called before the archive is opened,
/// and may be interrupted at any point. A failure is logged, and does not keep the replica from starting.
pub fn install_checked_copy(path: &Path) {
    let folders = CopyFolders::of(path);
    if !folders.checked.exists() {
        return;
    }
    if folders.is_checked_copy_outdated() {
        let is_deleted = remove_folder(&folders.checked).is_ok();
        return tracing::info!(is_deleted, "the copied archive is not used, because this replica's own archive is as new");
    }
    match folders.install() {
        Ok(None) => tracing::info!("the copied archive is now in use"),
        Ok(Some(aside)) => {
            tracing::info!(aside = %aside.display(), "the copied archive is now in use: delete the old one after the sync");
        }
        Err(error) => tracing::error!(%error, copy = %folders.checked.display(), "the copied archive cannot be put in place"),
    }
}

/// Removes a folder with its contents. A folder that does not exist is no error.
pub(crate) fn remove_folder(folder: &Path) -> io::Result<()> {
    fs::remove_dir_all(folder).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked_copy(link: &Path) {
        let folders = CopyFolders::of(link);
        folders.begin(ReplicaId::new(2)).unwrap();
        fs::write(folders.unfinished.join("000001.sst"), "new").unwrap();
        folders.mark_checked().unwrap();
    }

    #[test]
    fn installing_a_copy_keeps_the_old_archive_and_its_symlink_even_after_a_crash() {
        let (data, disk) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (link, target) = (data.path().join("archiver"), disk.path().join("chain"));
        fs::create_dir(&target).unwrap();
        std::os::unix::fs::symlink(&target, &link).unwrap();
        fs::write(link.join("000001.sst"), "old").unwrap();
        let contents = || {
            let files = fs::read_dir(disk.path()).unwrap().map(|folder| folder.unwrap().path().join("000001.sst"));
            let mut contents: Vec<_> = files.map(|file| fs::read_to_string(file).unwrap()).collect();
            contents.sort();
            contents
        };
        checked_copy(&link);
        install_checked_copy(&link);
        assert_eq!(contents(), ["new", "old"]);
        assert_eq!(fs::read_to_string(link.join("000001.sst")).unwrap(), "new");

        checked_copy(&link);
        fs::rename(&target, disk.path().join("moved before the kill")).unwrap();
        install_checked_copy(&link);
        assert_eq!(contents(), ["new", "new", "old"]);
        assert!(link.is_symlink() && link.join("000001.sst").exists());
    }

    #[test]
    fn installing_a_copy_keeps_a_backup_folder_inside_an_otherwise_empty_archive() {
        let data = tempfile::tempdir().unwrap();
        let archive = data.path().join("archiver");
        fs::create_dir_all(archive.join("backup")).unwrap();
        fs::write(archive.join("backup/000001.sst"), "saved").unwrap();
        checked_copy(&archive);
        let folders = CopyFolders::of(&archive);
        assert!(!folders.is_mount_point().unwrap());
        let aside = folders.install().unwrap().unwrap();
        assert_eq!(fs::read_to_string(aside.join("backup/000001.sst")).unwrap(), "saved");
    }

    #[test]
    fn a_partial_download_is_discarded_when_the_source_replica_changes() {
        let data = tempfile::tempdir().unwrap();
        let folders = CopyFolders::of(&data.path().join("archiver"));
        let file = folders.unfinished.join("000001.sst");
        folders.begin(ReplicaId::new(2)).unwrap();
        fs::write(&file, "").unwrap();
        folders.begin(ReplicaId::new(2)).unwrap();
        assert!(file.exists());
        folders.begin(ReplicaId::new(3)).unwrap();
        assert!(!file.exists() && folders.source() == Some(ReplicaId::new(3)));
    }
}
