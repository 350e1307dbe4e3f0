//! Scans RocksDB's write-ahead logs and manifests for a kind of corruption that would make RocksDB hang when it opens them.
//!
//! If RocksDB finds a record type meant for recycled log files in a file that was not recycled, it treats the record as bad but
//! does not skip it, and rereads it forever. One flipped bit (type 1 becomes 5) is enough. Our log files are never recycled, so
//! such a record always means corruption.
//! Source: RocksDB 11.8, `db/log_format.h`, `db/log_reader.cc`.

#![allow(clippy::disallowed_methods, reason = "a store reads its own files")]

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

pub(super) const BLOCK_BYTES: usize = 32_768;
/// The size of a RocksDB log record header, which is a 4-byte CRC, a 2-byte length and a 1-byte type.
pub(super) const HEADER_BYTES: usize = 7;

/// The location and type of a RocksDB log record that is marked as belonging to a reused (recycled) log file. This store never
/// reuses log files, so such a record means corruption.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RecycledRecord {
    pub(super) file: PathBuf,
    pub(super) offset: usize,
    pub(super) kind: u8,
}

/// Scans RocksDB's write-ahead logs and manifests in `directory`, and returns the first record that is marked as belonging to a
/// reused log file. Such a record would make RocksDB hang. A missing directory yields `None`.
pub(super) fn find_recycled_record_in(directory: &Path) -> io::Result<Option<RecycledRecord>> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    for entry in entries {
        let file = entry?.path();
        let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if !name.starts_with("MANIFEST-") && !name.ends_with(".log") {
            continue;
        }
        if let Some((offset, kind)) = find_recycled_record(&fs::read(&file)?) {
            return Ok(Some(RecycledRecord { file, offset, kind }));
        }
    }
    Ok(None)
}

/// Returns the offset and type of the first record in a RocksDB log file that is marked as belonging to a reused log file. The
/// scan stops where the record lengths no longer fit, because RocksDB detects all other corruption itself.
pub(super) fn find_recycled_record(bytes: &[u8]) -> Option<(usize, u8)> {
    let mut at = 0;
    loop {
        let left = BLOCK_BYTES - at % BLOCK_BYTES;
        if left < HEADER_BYTES {
            at += left;
            continue;
        }
        let header = bytes.get(at..at.checked_add(HEADER_BYTES)?)?;
        let (length, kind) = (usize::from(u16::from_le_bytes([header[4], header[5]])), header[6]);
        match kind {
            5..=8 | 11 | 131 => return Some((at, kind)),
            0 => return None,
            _ if HEADER_BYTES + length > left => return None,
            _ => at += HEADER_BYTES + length,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(kind: u8, length: u16) -> Vec<u8> {
        let mut bytes = vec![1, 2, 3, 4];
        bytes.extend(length.to_le_bytes());
        bytes.push(kind);
        bytes.resize(HEADER_BYTES + usize::from(length), 0xab);
        bytes
    }

    #[test]
    fn the_rocksdb_log_scan_finds_every_type_of_recycled_record() {
        for kind in [5, 6, 7, 8, 11, 131] {
            assert_eq!(find_recycled_record(&record(kind, 3)), Some((0, kind)));
            let behind = [record(1, 5), record(3, 8), record(kind, 0)].concat();
            assert_eq!(find_recycled_record(&behind), Some((2 * HEADER_BYTES + 13, kind)));
        }
        assert_eq!(find_recycled_record(&[record(1, 5), record(4, 8)].concat()), None);
        assert_eq!(find_recycled_record(&[]), None);
        assert_eq!(find_recycled_record(&record(1, 5)[..6]), None, "torn");
    }

    #[test]
    fn the_rocksdb_log_scan_skips_the_padding_at_the_end_of_a_block() {
        let filled = u16::try_from(BLOCK_BYTES - HEADER_BYTES - 3).unwrap();
        let blocks = [record(1, filled), vec![0; 3], record(5, 1)].concat();
        assert_eq!(find_recycled_record(&blocks), Some((BLOCK_BYTES, 5)));
    }

    #[test]
    fn the_rocksdb_log_scan_stops_at_zeros_or_an_oversized_record() {
        assert_eq!(find_recycled_record(&[record(1, 5), vec![0; 100], record(5, 1)].concat()), None);
        assert_eq!(find_recycled_record(&[record(1, u16::MAX), record(5, 1)].concat()), None);
    }
}
