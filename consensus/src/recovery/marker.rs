//! The marker file, which detects that a data directory was copied or moved (safety rule R8).

#![allow(clippy::disallowed_methods, reason = "a store reads its own files")]

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use nix::sys::statvfs::statvfs;
use ollin_planted::{Fault, planted};
use serde::{Deserialize, Serialize};

use crate::primitives::checksummed;

const FILE: &str = "replica.marker";

/// The location of a data directory (machine, file system and inode) when it was first used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Marker {
    /// The contents of `/etc/machine-id`. Empty if that file is missing, as in most containers.
    machine: String,
    /// The file system's id, or 0 if it has no stable id.
    file_system: u64,
    inode: u64,
}

impl Marker {
    /// Compares the directory's location with its marker file, and creates the marker if there is none. Returns a description of
    /// the difference if the directory was copied or moved.
    pub(crate) fn check(directory: &Path) -> io::Result<Option<String>> {
        let path = directory.join(FILE);
        let here = Self::of(directory)?;
        match fs::read(&path) {
            Ok(bytes) => here.compare(&bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let scratch = directory.join("replica.marker.new");
                let file = fs::File::create(&scratch)?;
                io::Write::write_all(&mut &file, &checksummed::encode(&here))?;
                file.sync_all()?;
                fs::rename(&scratch, &path)?;
                fs::File::open(directory)?.sync_all()?;
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Compares this location with the `stored` marker, and returns a description of the difference if there is any.
    pub(super) fn compare(&self, stored: &[u8]) -> io::Result<Option<String>> {
        let marked = checksummed::decode::<Self>(stored);
        let marked = marked.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, format!("{FILE}: {error}")))?;
        Ok(marked.difference(self))
    }

    fn of(directory: &Path) -> io::Result<Self> {
        let machine = fs::read_to_string("/etc/machine-id").unwrap_or_default().trim().to_owned();
        let (id, metadata) = (statvfs(directory)?.filesystem_id(), fs::metadata(directory)?);
        Ok(Self { machine, file_system: own_id(id, metadata.dev()), inode: metadata.ino() })
    }

    fn difference(&self, here: &Self) -> Option<String> {
        if self.machine != here.machine && !self.machine.is_empty() && !here.machine.is_empty() {
            return Some(format!("it was first used on machine {}, this is machine {}", self.machine, here.machine));
        }
        if self.file_system != here.file_system && self.file_system != 0 && here.file_system != 0 {
            return Some("it was first used in another file system".to_owned());
        }
        (self.inode != here.inode && !planted(Fault::CopyUnnoticed))
            .then(|| format!("it was first used as inode {}, this is inode {}", self.inode, here.inode))
    }
}

/// Returns the file system's `id`, or 0 if it merely equals the `device` number. XFS and F2FS report the device number as their
/// id, and that number can change at a reboot.
fn own_id(id: u64, device: u64) -> u64 {
    if id == device { 0 } else { id }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_marker_file_detects_a_copied_data_directory() {
        let directory = tempfile::tempdir().unwrap();
        let (original, copy) = (directory.path().join("original"), directory.path().join("copy"));
        fs::create_dir(&original).unwrap();
        assert_eq!(Marker::check(&original).unwrap(), None);
        assert_eq!(Marker::check(&original).unwrap(), None);
        fs::create_dir(&copy).unwrap();
        fs::copy(original.join(FILE), copy.join(FILE)).unwrap();
        let difference = Marker::check(&copy).unwrap().expect("the copy is taken for the original");
        assert!(difference.contains("inode"), "{difference}");
    }

    #[test]
    fn a_directory_marker_reports_a_changed_machine_or_file_system() {
        let marked = Marker { machine: "a".to_owned(), file_system: 1, inode: 2 };
        let elsewhere = Marker { machine: "b".to_owned(), ..marked.clone() };
        assert!(marked.difference(&elsewhere).unwrap().contains("machine b"));
        let nowhere = Marker { machine: String::new(), ..marked.clone() };
        assert_eq!(marked.difference(&nowhere), None);
        assert!(marked.difference(&Marker { file_system: 9, ..marked.clone() }).unwrap().contains("file system"));
        let restarted = Marker { file_system: own_id(0x0821, 0x0821), ..marked.clone() };
        assert_eq!(marked.difference(&restarted), None, "a device's number says nothing after a restart");
    }
}
