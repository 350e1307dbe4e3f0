//! Keeps the archive and its copies from filling the disk, which usually holds the signing log too.

use std::path::{Path, PathBuf};

use nix::sys::statvfs::statvfs;

use crate::progress::format_bytes;

/// The default reserve. The signing log needs about 100 MB, and the rest is room for RocksDB's compactions.
const DEFAULT_RESERVE_BYTES: u64 = 512 << 20;
/// The divisor that limits the default reserve on a small disk, to a tenth of the disk's size.
const SMALL_DISK_DIVISOR: u64 = 10;

/// The disk space that the archive leaves free.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskReserve {
    /// The size of the reserve, or `None` for the default, which is 512 MiB or a tenth of the disk if that is less.
    pub bytes: Option<u64>,
}

/// An error for a write that would use the disk's reserve.
#[derive(Debug, thiserror::Error)]
#[error(
    "the disk of {} has less than {} free, which includes a reserve of {} for the signing log (OLLIN_ARCHIVE_MIN_FREE_MIB): \
     free some space or enlarge the disk",
    .directory.display(), format_bytes(*.needed), format_bytes(*.reserve)
)]
pub struct LowDisk {
    directory: PathBuf,
    needed: u64,
    reserve: u64,
}

impl DiskReserve {
    /// Checks that `bytes` can be written into `directory` without using the reserve. A disk that cannot be measured passes.
    ///
    /// # Errors
    /// [`LowDisk`].
    pub fn require_room(self, directory: &Path, bytes: u64) -> Result<(), LowDisk> {
        let Ok(disk) = statvfs(directory) else { return Ok(()) };
        let [free, size] = [disk.blocks_available(), disk.blocks()].map(|blocks| blocks.saturating_mul(disk.fragment_size()));
        let reserve = self.bytes.unwrap_or(DEFAULT_RESERVE_BYTES.min(size / SMALL_DISK_DIVISOR));
        let needed = bytes.saturating_add(reserve);
        if free >= needed { Ok(()) } else { Err(LowDisk { directory: directory.to_owned(), needed, reserve }) }
    }
}
