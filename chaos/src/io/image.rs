//! Models a file system to compute the disk contents at any point of a recorded run, with or without unsynced data.
//!
//! The model follows POSIX strictly. Written bytes are durable once their file is synced, and a file name is durable once its
//! directory is synced. The kernel drops unsynced bytes when a sync fails, so they never become durable, even if a later sync
//! succeeds.

use std::collections::{BTreeMap, BTreeSet};

use super::journal::{FileChange, Operation};

/// The directories and file contents of a disk at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct FileSystemImage {
    pub directories: BTreeSet<String>,
    pub files: BTreeMap<String, Vec<u8>>,
}

/// An in-memory file system that replays recorded file operations and tracks which data is durable.
#[derive(Clone, Debug, Default)]
pub struct FileSystemModel {
    files: Vec<File>,
    live: BTreeMap<String, DirectoryEntry>,
    durable: BTreeMap<String, DirectoryEntry>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DirectoryEntry {
    Directory,
    File(usize),
}

#[derive(Clone, Debug, Default)]
struct File {
    live: Vec<u8>,
    durable: Vec<u8>,
    /// The edits made since the file's last sync.
    dirty: Vec<FileEdit>,
}

#[derive(Clone, Debug)]
enum FileEdit {
    Write { offset: usize, bytes: Vec<u8> },
    Truncate { length: usize },
}

/// The fate of unsynced bytes and file names in a power cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnsyncedData {
    /// No unsynced data reaches the disk.
    Lost,
    /// All unsynced data reaches the disk.
    Kept,
}

impl FileSystemModel {
    pub fn apply(&mut self, change: &FileChange) {
        match (change.succeeded, change.operation) {
            (true, _) | (false, Operation::Write) => {}
            (false, Operation::Sync) => return self.drop_dirty(&change.path),
            // Any other failed call leaves the file system unchanged.
            (false, _) => return,
        }
        match change.operation {
            Operation::Write => self.edit(&change.path, FileEdit::write(change, change.bytes.len())),
            Operation::Create => {
                self.files.push(File::default());
                self.live.insert(change.path.clone(), DirectoryEntry::File(self.files.len() - 1));
            }
            Operation::Truncate => self.edit(&change.path, FileEdit::Truncate { length: size(change.number) }),
            Operation::Allocate => {}
            Operation::Sync => self.sync(&change.path),
            Operation::Rename => {
                if let (Some(place), Some(target)) = (self.live.remove(&change.path), &change.target) {
                    self.live.insert(target.clone(), place);
                }
            }
            Operation::Unlink => drop(self.live.remove(&change.path)),
            Operation::Mkdir => drop(self.live.insert(change.path.clone(), DirectoryEntry::Directory)),
        }
    }

    /// Applies only the first half of a write's bytes.
    pub fn tear(&mut self, change: &FileChange) {
        self.edit(&change.path, FileEdit::write(change, change.bytes.len() / 2));
    }

    /// Applies a write so that readers see it but the file's next sync does not make it durable.
    pub fn lose(&mut self, change: &FileChange) {
        self.apply(change);
        if let Some(DirectoryEntry::File(number)) = self.live.get(&change.path) {
            self.files[*number].dirty.pop();
        }
    }

    /// Returns the files that a restarted process would see if the machine stays up, including unsynced data.
    pub fn live_image(&self) -> FileSystemImage {
        self.view(&self.live, |file| file.live.clone())
    }

    /// Returns the files that remain after a power cut.
    pub fn after_power_cut(&self, dirty: UnsyncedData) -> FileSystemImage {
        match dirty {
            UnsyncedData::Lost => self.view(&self.durable, |file| file.durable.clone()),
            UnsyncedData::Kept => self.view(&self.live, File::with_dirty),
        }
    }

    fn view(&self, places: &BTreeMap<String, DirectoryEntry>, contents: impl Fn(&File) -> Vec<u8>) -> FileSystemImage {
        let mut image = FileSystemImage::default();
        for (path, place) in places {
            match place {
                DirectoryEntry::Directory => drop(image.directories.insert(path.clone())),
                DirectoryEntry::File(number) => drop(image.files.insert(path.clone(), contents(&self.files[*number]))),
            }
        }
        // If a directory's own entry was lost, everything inside it is lost too.
        let known = image.directories.clone();
        let reachable = |path: &str| parents(path).all(|parent| known.contains(parent));
        image.directories.retain(|path| reachable(path));
        image.files.retain(|path, _| reachable(path));
        image
    }

    fn file(&mut self, path: &str) -> Option<&mut File> {
        match self.live.get(path)? {
            DirectoryEntry::File(number) => self.files.get_mut(*number),
            DirectoryEntry::Directory => None,
        }
    }

    fn edit(&mut self, path: &str, edit: FileEdit) {
        if let Some(file) = self.file(path) {
            edit.apply(&mut file.live);
            file.dirty.push(edit);
        }
    }

    fn drop_dirty(&mut self, path: &str) {
        if let Some(file) = self.file(path) {
            file.dirty.clear();
        }
    }

    fn sync(&mut self, path: &str) {
        if let Some(file) = self.file(path) {
            file.durable = file.with_dirty();
            file.dirty.clear();
            return;
        }
        let inside = |other: &str| other.rsplit_once('/').is_some_and(|(parent, _)| parent == path);
        self.durable.retain(|name, _| !inside(name));
        let now = self.live.iter().filter(|(name, _)| inside(name)).map(|(name, place)| (name.clone(), *place));
        self.durable.extend(now.collect::<Vec<_>>());
    }
}

impl File {
    fn with_dirty(&self) -> Vec<u8> {
        let mut contents = self.durable.clone();
        for edit in &self.dirty {
            edit.apply(&mut contents);
        }
        contents
    }
}

impl FileEdit {
    fn write(change: &FileChange, length: usize) -> Self {
        Self::Write { offset: size(change.number), bytes: change.bytes[..length].to_vec() }
    }

    fn apply(&self, contents: &mut Vec<u8>) {
        match self {
            Self::Write { offset, bytes } => {
                let end = offset + bytes.len();
                if contents.len() < end {
                    contents.resize(end, 0);
                }
                contents[*offset..end].copy_from_slice(bytes);
            }
            Self::Truncate { length } => contents.resize(*length, 0),
        }
    }
}

/// Returns the ancestor directories of `path`, outermost first. The root is left out because it always exists.
fn parents(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').skip(1).map(|(end, _)| &path[..end])
}

fn size(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(operation: Operation, path: &str) -> FileChange {
        FileChange { succeeded: true, operation, path: path.to_owned(), number: 0, bytes: Vec::new(), target: None }
    }

    fn write(path: &str, number: u64, bytes: &str) -> FileChange {
        FileChange { number, bytes: bytes.into(), ..change(Operation::Write, path) }
    }

    fn disk(changes: &[FileChange]) -> FileSystemModel {
        let mut disk = FileSystemModel::default();
        changes.iter().for_each(|change| disk.apply(change));
        disk
    }

    /// Returns the operations that create a directory and a file in it, and make both durable.
    fn begun() -> Vec<FileChange> {
        let [directory, file] = ["data/1", "data/1/a"];
        vec![
            change(Operation::Mkdir, directory),
            change(Operation::Sync, "data"),
            change(Operation::Create, file),
            write(file, 0, "abcd"),
            change(Operation::Sync, file),
            change(Operation::Sync, directory),
        ]
    }

    fn content(image: &FileSystemImage, path: &str) -> Option<String> {
        image.files.get(path).map(|bytes| String::from_utf8(bytes.clone()).unwrap())
    }

    #[test]
    fn file_contents_are_durable_after_a_file_sync_and_names_after_a_directory_sync() {
        let mut changes = begun();
        let lost = |changes: &[FileChange]| content(&disk(changes).after_power_cut(UnsyncedData::Lost), "data/1/a");
        for known in 0..changes.len() {
            assert_eq!(lost(&changes[..known]), None, "after {known}");
        }
        assert_eq!(lost(&changes).as_deref(), Some("abcd"));
        changes.push(write("data/1/a", 3, "XY"));
        assert_eq!(lost(&changes).as_deref(), Some("abcd"));
        assert_eq!(content(&disk(&changes).live_image(), "data/1/a").as_deref(), Some("abcXY"));
        changes.push(FileChange { target: Some("data/1/b".to_owned()), ..change(Operation::Rename, "data/1/a") });
        assert_eq!(lost(&changes).as_deref(), Some("abcd"), "the old name");
        changes.push(change(Operation::Sync, "data/1/b"));
        assert_eq!(lost(&changes).as_deref(), Some("abcXY"), "one file, by whatever name");
        changes.push(change(Operation::Sync, "data/1"));
        assert_eq!(lost(&changes), None);
    }

    #[test]
    fn dirty_bytes_of_a_failed_fsync_are_not_persisted_by_a_later_fsync() {
        let mut changes = begun();
        changes.push(write("data/1/a", 0, "Z"));
        changes.push(FileChange { succeeded: false, ..change(Operation::Sync, "data/1/a") });
        changes.push(write("data/1/a", 3, "!"));
        changes.push(change(Operation::Sync, "data/1/a"));
        let disk = disk(&changes);
        assert_eq!(content(&disk.live_image(), "data/1/a").as_deref(), Some("Zbc!"));
        assert_eq!(content(&disk.after_power_cut(UnsyncedData::Lost), "data/1/a").as_deref(), Some("abc!"));
    }

    #[test]
    fn a_lost_write_does_not_affect_other_writes_and_a_torn_write_keeps_its_first_half() {
        let mut disk = disk(&begun());
        disk.lose(&write("data/1/a", 0, "ZZ"));
        disk.apply(&write("data/1/a", 4, "e"));
        disk.tear(&write("data/1/a", 5, "fg"));
        assert_eq!(content(&disk.after_power_cut(UnsyncedData::Kept), "data/1/a").as_deref(), Some("abcdef"));
        assert_eq!(content(&disk.live_image(), "data/1/a").as_deref(), Some("ZZcdef"));
    }

    #[test]
    fn a_failed_write_keeps_its_partial_bytes_and_a_failed_rename_changes_nothing() {
        let mut changes = begun();
        changes.push(FileChange { succeeded: false, ..write("data/1/a", 4, "e") });
        let target = Some("data/1/b".to_owned());
        changes.push(FileChange { succeeded: false, target, ..change(Operation::Rename, "data/1/a") });
        assert_eq!(content(&disk(&changes).live_image(), "data/1/a").as_deref(), Some("abcde"));
    }
}
