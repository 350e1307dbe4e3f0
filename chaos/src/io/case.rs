//! Lists the faults that can be injected at each recorded file operation of a replica, and computes the disk contents after each
//! kind of crash.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use super::image::{FileSystemImage, FileSystemModel, UnsyncedData};
use super::journal::{FileChange, FileKind, Operation};
use super::judge;

const STORE: &str = "data/1";
const ANCHOR: &str = "memory/1";
const EVENT_FILE: &str = "data/told";

/// A crash of the process or the machine at one file operation. Its result is computed from the recorded fault-free run, so no
/// new run is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Crash {
    /// The process is killed just before the file operation.
    Kill,
    /// The process is killed in the middle of the write.
    TornKill,
    /// The machine loses power just before the file operation, and all unsynced data is lost.
    PowerCut,
    /// The machine loses power in the middle of the write, and all other unsynced data reaches the disk.
    TornPowerCut,
    /// This write never reaches the disk, but all other data does. The machine loses power just before the file's next sync.
    LostWrite,
    /// The disk reports the next sync as done while this write is still pending, and the machine loses power before the write
    /// lands.
    LateWrite,
    /// The disk reports the next sync as done while this write is still pending, and then loses power and the write. The machine
    /// stays up, so the anchor in its memory survives.
    LateWriteDisk,
    /// The sync reports success but persists nothing, and the machine loses power before the file's next sync.
    LyingSync,
    /// The sync reports success but persists nothing, and the disk loses power before the file's next sync. The machine stays up,
    /// so the anchor in its memory survives.
    LyingSyncDisk,
}

/// The files that remain after a crash, and whether the disk kept all synced data.
pub(super) struct CrashImage {
    pub(super) image: FileSystemImage,
    pub(super) disk: judge::DiskReliability,
}

impl Crash {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::TornKill => "torn, kill",
            Self::PowerCut => "power cut",
            Self::TornPowerCut => "torn, power cut",
            Self::LostWrite => "lost, power cut",
            Self::LateWrite => "late write, power cut",
            Self::LateWriteDisk => "late write, disk reset",
            Self::LyingSync => "lying sync, power cut",
            Self::LyingSyncDisk => "lying sync, disk reset",
        }
    }

    /// Returns the kinds of crash that can occur at the given file operation.
    pub(super) fn at(change: &FileChange) -> Vec<Self> {
        let mut crashes = vec![Self::Kill, Self::PowerCut];
        let on_disk = change.path.starts_with(STORE);
        if change.operation == Operation::Write && change.bytes.len() > 1 {
            crashes.push(Self::TornKill);
            if on_disk {
                crashes.extend([Self::TornPowerCut, Self::LostWrite, Self::LateWrite, Self::LateWriteDisk]);
            }
        }
        if change.operation == Operation::Sync && on_disk {
            crashes.extend([Self::LyingSync, Self::LyingSyncDisk]);
        }
        crashes
    }

    /// Computes the files that remain after this crash at `changes[at]`. `before` is the disk just before that operation.
    pub(super) fn image_after(self, before: &FileSystemModel, changes: &[FileChange], at: usize) -> CrashImage {
        let mut disk = before.clone();
        let change = &changes[at];
        match self {
            Self::Kill | Self::PowerCut => {}
            Self::TornKill | Self::TornPowerCut => disk.tear(change),
            Self::LostWrite => {
                disk.lose(change);
                apply_until_next_sync(&mut disk, changes, at);
            }
            Self::LateWrite | Self::LateWriteDisk => {
                disk.lose(change);
                let sync = apply_until_next_sync(&mut disk, changes, at);
                if let Some(change) = changes.get(sync) {
                    disk.apply(change);
                    apply_until_next_sync(&mut disk, changes, sync);
                }
            }
            Self::LyingSync | Self::LyingSyncDisk => {
                apply_until_next_sync(&mut disk, changes, at);
            }
        }
        let seen = disk.live_image();
        let (cut, keeps_memory) = match self {
            Self::Kill | Self::TornKill => (None, true),
            Self::PowerCut | Self::LyingSync | Self::LateWrite => (Some(UnsyncedData::Lost), false),
            Self::LyingSyncDisk | Self::LateWriteDisk => (Some(UnsyncedData::Lost), true),
            Self::TornPowerCut | Self::LostWrite => (Some(UnsyncedData::Kept), false),
        };
        let honest = !matches!(self, Self::LateWrite | Self::LateWriteDisk | Self::LyingSync | Self::LyingSyncDisk);
        let image = match cut {
            None => seen,
            Some(dirty) => with_subject_power_cut(seen, disk.after_power_cut(dirty), keeps_memory),
        };
        CrashImage { image, disk: if honest { judge::DiskReliability::Honest } else { judge::DiskReliability::Dishonest } }
    }
}

/// Returns the files as they are after a power cut that hits only the replica under test. That replica's store is taken from
/// `cut`, and all other files from `seen`.
///
/// The replica's anchor is removed unless `keeps_memory` is set.
pub(super) fn with_subject_power_cut(mut seen: FileSystemImage, cut: FileSystemImage, keeps_memory: bool) -> FileSystemImage {
    let stays = |path: &str| !is_below(path, STORE) && (keeps_memory || !is_below(path, ANCHOR));
    seen.directories.retain(|path| stays(path));
    seen.files.retain(|path, _| stays(path));
    seen.directories.extend(cut.directories.into_iter().filter(|path| is_below(path, STORE)));
    seen.files.extend(cut.files.into_iter().filter(|(path, _)| is_below(path, STORE)));
    seen
}

fn is_below(path: &str, directory: &str) -> bool {
    path.strip_prefix(directory).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Applies the operations after `changes[at]` up to, but not including, the next sync of the same file. Returns the index at
/// which it stopped.
fn apply_until_next_sync(disk: &mut FileSystemModel, changes: &[FileChange], at: usize) -> usize {
    let path = &changes[at].path;
    let is_sync = |change: &FileChange| change.operation == Operation::Sync && change.path == *path;
    let end = changes[at + 1..].iter().position(is_sync).map_or(changes.len(), |after| at + 1 + after);
    changes[at + 1..end].iter().for_each(|change| disk.apply(change));
    end
}

/// Returns the number of recorded file operations that precede the write into which a delay was injected. Returns the length of
/// `changes` if that write never reached the disk.
pub(super) fn count_before_delayed_write(changes: &[FileChange]) -> usize {
    let begins = |change: &FileChange| change.path == EVENT_FILE && change.bytes.starts_with(br#"{"Delayed""#);
    let Some(begun) = changes.iter().position(begins) else { return changes.len() };
    let comes = |change: &FileChange| is_below(&change.path, STORE);
    changes[begun..].iter().position(comes).map_or(changes.len(), |after| begun + after)
}

/// Returns the contents of the run's event file in `image`, which lists the grants and votes up to that moment.
pub(super) fn event_file(image: &FileSystemImage) -> &[u8] {
    image.files.get(EVENT_FILE).map_or(&[], Vec::as_slice)
}

/// Hashes everything that affects the verdict on a disk image, so that duplicate images can be skipped. `disk` is part of the
/// hash, because a replica is judged less strictly if its disk lost synced data.
pub(super) fn fingerprint(image: &FileSystemImage, disk: judge::DiskReliability) -> u64 {
    let mut hasher = DefaultHasher::new();
    disk.hash(&mut hasher);
    let subject = image.files.iter().filter(|(path, _)| is_below(path, STORE) || is_below(path, ANCHOR) || *path == EVENT_FILE);
    subject.for_each(|file| file.hash(&mut hasher));
    image.directories.hash(&mut hasher);
    hasher.finish()
}

/// An injected failure of one system call, after which the process keeps running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FailedCall {
    /// The fault in the format that `ollin-faulty-disk` reads from `FAULTY_DISK_FAULT`.
    pub(super) spec: String,
    pub(super) name: String,
    /// The text that the replica's error message must contain if this failure makes it stop, or `None` if any message is
    /// accepted.
    pub(super) error: Option<&'static str>,
}

const IO_ERROR: &str = "Input/output error";
const NO_SPACE: &str = "No space left on device";

/// Lists the system call failures that can be injected at each file operation of the replica under test. The key is the
/// operation's index in `changes`.
pub(super) fn points(changes: &[FileChange]) -> BTreeMap<usize, Vec<FailedCall>> {
    let mut seen: BTreeMap<(Operation, FileKind, &str), u64> = BTreeMap::new();
    let mut points = BTreeMap::new();
    for (at, change) in changes.iter().enumerate() {
        let Some(prefix) = [STORE, ANCHOR].into_iter().find(|prefix| is_below(&change.path, prefix)) else { continue };
        let (operation, kind) = (change.operation, FileKind::of(&change.path));
        let number = seen.entry((operation, kind, prefix)).or_default();
        let effects: &[(&str, &str, Option<&'static str>)] = match operation {
            Operation::Write => &[
                ("eio", "fails", Some(IO_ERROR)),
                ("torn", "torn, fails", Some(IO_ERROR)),
                ("full", "torn, disk full", Some(NO_SPACE)),
                ("short", "short", None),
            ],
            Operation::Truncate | Operation::Unlink => &[("eio", "fails", Some(IO_ERROR))],
            // A sync can also fail on a full disk, because a file system may allocate space only when it flushes.
            Operation::Sync | Operation::Create | Operation::Rename | Operation::Mkdir => {
                &[("eio", "fails", Some(IO_ERROR)), ("enospc", "disk full", Some(NO_SPACE))]
            }
            Operation::Allocate => &[("enospc", "disk full", Some(NO_SPACE))],
        };
        let failed = |(effect, name, error): &(&str, &str, Option<&'static str>)| FailedCall {
            spec: format!("{prefix}:{operation}:{kind}:{number}:{effect}"),
            name: format!("{operation} {name}"),
            error: *error,
        };
        points.insert(at, effects.iter().map(failed).collect());
        *number += 1;
    }
    points
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::run_event::RunEvent;

    fn change(operation: Operation, path: &str, bytes: &str) -> FileChange {
        FileChange { succeeded: true, operation, path: path.to_owned(), number: 0, bytes: bytes.into(), target: None }
    }

    fn changes() -> Vec<FileChange> {
        vec![
            change(Operation::Mkdir, "data/1", ""),
            change(Operation::Sync, "data", ""),
            change(Operation::Create, "data/1/4.log", ""),
            change(Operation::Sync, "data/1", ""),
            change(Operation::Write, "data/1/4.log", "entry"),
            change(Operation::Sync, "data/1/4.log", ""),
            change(Operation::Mkdir, "memory/1", ""),
            change(Operation::Create, "memory/1/x.anchor.new", ""),
            change(Operation::Create, "data/told", ""),
            change(Operation::Write, "data/told", "granted"),
        ]
    }

    fn before(at: usize) -> FileSystemModel {
        let mut disk = FileSystemModel::default();
        changes()[..at].iter().for_each(|change| disk.apply(change));
        disk
    }

    #[test]
    fn a_faked_fsync_loses_acknowledged_data_and_only_a_host_power_cut_erases_the_anchor_file() {
        let changes = changes();
        for (crash, anchors) in [(Crash::LyingSync, 0), (Crash::LyingSyncDisk, 1)] {
            let left = crash.image_after(&before(5), &changes, 5);
            assert_eq!(left.image.files["data/1/4.log"], b"");
            assert_eq!(event_file(&left.image), b"granted");
            assert_eq!(left.image.files.keys().filter(|path| path.starts_with("memory")).count(), anchors);
            assert_eq!(left.disk, judge::DiskReliability::Dishonest);
        }
    }

    #[test]
    fn a_crash_during_a_write_keeps_half_the_bytes_if_torn_and_none_otherwise() {
        let changes = changes();
        let log = |crash: Crash| crash.image_after(&before(4), &changes, 4).image.files["data/1/4.log"].clone();
        assert_eq!(log(Crash::Kill), b"");
        assert_eq!(log(Crash::TornKill), b"en");
        assert_eq!(log(Crash::TornPowerCut), b"en");
        assert_eq!(log(Crash::LostWrite), b"");
        assert_eq!(log(Crash::PowerCut), b"");
    }

    #[test]
    fn a_crash_loses_a_write_delayed_past_its_fsync_but_keeps_later_writes() {
        let mut changes = changes();
        changes.insert(5, FileChange { number: 5, ..change(Operation::Write, "data/1/4.log", "more") });
        for (crash, anchors) in [(Crash::LateWrite, 0), (Crash::LateWriteDisk, 1)] {
            let left = crash.image_after(&before(4), &changes, 4);
            assert_eq!(left.image.files["data/1/4.log"], b"\0\0\0\0\0more");
            assert_eq!(event_file(&left.image), b"granted", "what was told after that sync");
            assert_eq!(left.image.files.keys().filter(|path| path.starts_with("memory")).count(), anchors);
            assert_eq!(left.disk, judge::DiskReliability::Dishonest);
        }
    }

    #[test]
    fn file_operations_are_counted_up_to_the_delayed_write_or_to_the_end_if_there_is_none() {
        let mut changes = changes();
        assert_eq!(count_before_delayed_write(&changes), changes.len());
        changes.insert(
            3,
            change(Operation::Write, EVENT_FILE, &serde_json::json!(RunEvent::Delayed { from_ms: 1, to_ms: 2 }).to_string()),
        );
        changes.insert(4, change(Operation::Write, EVENT_FILE, "granted"));
        assert_eq!(count_before_delayed_write(&changes), 5);
    }

    #[test]
    fn fault_points_cover_only_the_replica_under_test_and_are_numbered_per_operation_and_file_kind() {
        let points = points(&changes());
        assert_eq!(points.len(), 7);
        let specs: Vec<&str> = points[&5].iter().map(|call| call.spec.as_str()).collect();
        assert_eq!(specs, ["data/1:sync:wal:0:eio", "data/1:sync:wal:0:enospc"]);
        assert_eq!(points[&4].len(), 4);
    }
}
