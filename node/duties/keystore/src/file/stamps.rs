//! Detects changes to the keystore's files from their metadata.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::directory::json_entries;

/// The state of the files and directories that a keystore was read from. An entry that is no regular file or
/// cannot be examined has no stamp, and a directory that cannot be listed has no entries.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct FileStamps(BTreeMap<PathBuf, Vec<Option<FileStamp>>>);

/// The identity and version of a file. Symbolic links are followed, because Kubernetes updates a Secret by replacing a link.
#[derive(Clone, Copy, PartialEq, Eq)]
struct FileStamp {
    device: u64,
    inode: u64,
    bytes: u64,
    /// The seconds and nanoseconds of the inode's last change. Unlike the modification time, a copying tool cannot preserve it.
    changed: (i64, i64),
}

impl FileStamps {
    /// Records the state of a file, or of a directory's JSON files. Call this before reading them, so that no change is missed.
    pub(super) fn add(&mut self, path: &Path) {
        self.0.entry(path.to_owned()).or_insert_with(|| stamps(path));
    }

    /// Returns the present state of the same paths.
    pub(crate) fn current(&self) -> Self {
        Self(self.0.keys().map(|path| (path.clone(), stamps(path))).collect())
    }
}

impl fmt::Debug for FileStamps {
    /// Leaves the paths out, because one of them may be a secret that was pasted into the wrong field.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FileStamps({} paths)", self.0.len())
    }
}

fn stamps(path: &Path) -> Vec<Option<FileStamp>> {
    let files = if path.is_dir() { json_entries(path).unwrap_or_default() } else { vec![path.to_owned()] };
    let stamp = |file: Metadata| FileStamp {
        device: file.dev(),
        inode: file.ino(),
        bytes: file.len(),
        changed: (file.ctime(), file.ctime_nsec()),
    };
    files.iter().map(|file| fs::metadata(file).ok().filter(Metadata::is_file).map(stamp)).collect()
}
