//! Chooses single bits to flip, spread over every region of each of the replica's files.

use std::hash::{DefaultHasher, Hash, Hasher};

use super::image::FileSystemImage;
use super::journal::FileKind;
use super::scripted_run::Bit;

/// The size of the blocks into which RocksDB divides its write-ahead log, in bytes.
const WAL_BLOCK_BYTES: usize = 32_768;
const WAL_HEADER_BYTES: usize = 7;
/// The byte range of the length field within the header of a write-ahead log record.
const WAL_LENGTH_FIELD: std::ops::Range<usize> = 4..6;

/// A single bit to flip in one of the replica's files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BitFlip {
    pub(super) path: String,
    pub(super) byte: usize,
    pub(super) bit: u8,
    /// True if the replica's anchor is kept. Otherwise it is removed, as after a reboot.
    pub(super) anchored: bool,
}

impl BitFlip {
    pub(super) fn name(&self) -> String {
        let kind = FileKind::of(&self.path);
        if self.anchored { format!("flip {kind}") } else { format!("flip {kind}, no anchor") }
    }

    pub(super) fn apply(&self, image: &mut FileSystemImage) {
        if let Some(byte) = image.files.get_mut(&self.path).and_then(|bytes| bytes.get_mut(self.byte)) {
            *byte ^= 1 << self.bit;
        }
        if !self.anchored {
            remove_anchor(image);
        }
    }

    /// Checks whether the bit is in the length field of a record in RocksDB's write-ahead log. Flipping it can make the record
    /// extend past the end of the file, which looks like a write that a crash cut short.
    pub(super) fn looks_torn(&self, image: &FileSystemImage) -> bool {
        let Some(bytes) = image.files.get(&self.path).filter(|_| FileKind::of(&self.path).name() == "wal") else { return false };
        record_offsets(bytes).any(|at| WAL_LENGTH_FIELD.contains(&(self.byte.wrapping_sub(at))))
    }
}

/// Returns the offset of each record in a RocksDB write-ahead log.
fn record_offsets(bytes: &[u8]) -> impl Iterator<Item = usize> {
    let mut at = 0;
    std::iter::from_fn(move || {
        if WAL_BLOCK_BYTES - at % WAL_BLOCK_BYTES < WAL_HEADER_BYTES {
            at = at.next_multiple_of(WAL_BLOCK_BYTES);
        }
        let header = bytes.get(at..at + WAL_HEADER_BYTES)?;
        let start = at;
        at += WAL_HEADER_BYTES
            + usize::from(u16::from_le_bytes([header[WAL_LENGTH_FIELD.start], header[WAL_LENGTH_FIELD.start + 1]]));
        Some(start)
    })
}

/// Chooses the bits to flip in each file that the replica under test reads, one bit in each of up to `most` bytes.
///
/// A small file has every byte chosen. In a larger file the bytes are spread evenly.
pub(super) fn flips(image: &FileSystemImage, most: usize, seed: u64) -> Vec<BitFlip> {
    let mut flips = Vec::new();
    for (path, bytes) in &image.files {
        let is_subject = path.starts_with("data/1/") || path.starts_with("memory/1/");
        let is_text = path.rsplit('/').next().is_some_and(|name| name.starts_with("LOG") || name == "LOCK");
        if !is_subject || is_text || bytes.is_empty() {
            continue;
        }
        let mut places = spread(bytes.len(), most, (seed, FileKind::of(path)));
        if FileKind::of(path).name() == "wal" {
            // Also flip bits in the record headers, because they determine where RocksDB thinks the log ends.
            let headers: Vec<usize> = record_offsets(bytes).flat_map(|at| at..(at + WAL_HEADER_BYTES).min(bytes.len())).collect();
            places.extend(headers.iter().step_by(headers.len().div_ceil(most.max(1)).max(1)));
        }
        for byte in places {
            let Bit { bit, .. } = bit_of(byte, seed);
            for anchored in [true, false] {
                if anchored || path.starts_with("data/") {
                    flips.push(BitFlip { path: path.clone(), byte, bit, anchored });
                }
            }
        }
    }
    flips
}

pub(super) fn remove_anchor(image: &mut FileSystemImage) {
    image.files.retain(|path, _| !path.starts_with("memory/1/"));
}

/// Chooses bits to flip in a snapshot of `length` bytes, one bit in each of up to `most` evenly spaced bytes.
pub(super) fn bits(length: usize, most: usize, seed: u64) -> Vec<Bit> {
    spread(length, most, (seed, "snapshot")).into_iter().map(|byte| bit_of(byte, seed)).collect()
}

/// Returns up to `most` evenly spaced offsets below `length`. The first offset is derived from a hash of `drawn_by`.
fn spread(length: usize, most: usize, drawn_by: impl Hash) -> Vec<usize> {
    let step = length.div_ceil(most.max(1)).max(1);
    let mut hasher = DefaultHasher::new();
    drawn_by.hash(&mut hasher);
    let first = usize::try_from(hasher.finish()).unwrap_or(0) % step;
    (first..length).step_by(step).collect()
}

fn bit_of(byte: usize, seed: u64) -> Bit {
    let mut hasher = DefaultHasher::new();
    (seed, byte).hash(&mut hasher);
    Bit { byte, bit: u8::try_from(hasher.finish() % 8).unwrap_or(0) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn image() -> FileSystemImage {
        let mut image = FileSystemImage::default();
        // The write-ahead log has two records, with payloads of 3 and 2 bytes.
        let log = [[1, 1, 1, 1, 3, 0, 1].as_slice(), b"abc", &[2, 2, 2, 2, 2, 0, 1], b"de"].concat();
        image.files.insert("data/1/raft/000004.log".to_owned(), log);
        image.files.insert("memory/1/x.anchor".to_owned(), vec![0; 4]);
        image.files.insert("data/2/raft/000004.log".to_owned(), vec![0; 4]);
        image
    }

    #[test]
    fn bit_flips_cover_every_byte_of_small_files_and_skip_other_replicas() {
        let flips = flips(&image(), 1_000, 1);
        let of = |path: &str, anchored| {
            let bytes = flips.iter().filter(|flip| flip.path == path && flip.anchored == anchored).map(|flip| flip.byte);
            bytes.collect::<std::collections::BTreeSet<_>>().len()
        };
        assert_eq!(of("data/1/raft/000004.log", true), 19);
        assert_eq!(of("data/1/raft/000004.log", false), 19);
        assert_eq!((of("memory/1/x.anchor", true), of("memory/1/x.anchor", false)), (4, 0));
        assert_eq!(of("data/2/raft/000004.log", true), 0);
    }

    #[test]
    fn bit_flips_cover_every_byte_of_a_small_snapshot_and_spread_over_a_large_snapshot() {
        let bytes = |length, most| bits(length, most, 1).into_iter().map(|bit| bit.byte).collect::<Vec<_>>();
        assert_eq!(bytes(5, 600), [0, 1, 2, 3, 4]);
        assert!(bytes(0, 600).is_empty());
        let spread = bytes(6_000, 6);
        assert_eq!((spread.len(), spread[5] - spread[0]), (6, 5_000));
    }

    #[test]
    fn only_a_bit_flip_in_a_wal_record_length_can_look_like_a_torn_write() {
        let image = image();
        let torn = |byte| {
            let flip = BitFlip { path: "data/1/raft/000004.log".to_owned(), byte, bit: 0, anchored: true };
            flip.looks_torn(&image)
        };
        let all: Vec<usize> = (0..19).filter(|byte| torn(*byte)).collect();
        assert_eq!(all, [4, 5, 14, 15]);
    }

    #[test]
    fn an_unanchored_bit_flip_changes_one_bit_and_deletes_the_anchor_file() {
        let mut changed = image();
        BitFlip { path: "data/1/raft/000004.log".to_owned(), byte: 7, bit: 1, anchored: false }.apply(&mut changed);
        assert_eq!(changed.files["data/1/raft/000004.log"][7], b'a' ^ 2);
        assert!(!changed.files.contains_key("memory/1/x.anchor"));
    }
}
