//! The local anchor, a record in memory that survives a process restart but not a reboot. It holds the replica's last durable
//! vote and log position, and the process that is active under each Raft id.
//!
//! The anchor is written after each sync, before anything is acknowledged. At startup it is compared with the store:
//!
//! - If the anchor's writer was the store's last user and the store holds everything in the anchor, the store is intact.
//! - If the store holds less than the anchor, it was rolled back.
//! - If the anchor's writer never used the store, the store was swapped, however much it holds.
//! - If there is no anchor from the current boot, or the anchor is older than the store's last user, nothing can be concluded.

#![allow(clippy::disallowed_methods, reason = "a store reads its own files")]

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use nix::sys::statfs::{TMPFS_MAGIC, statfs};
use ollin_planted::{Fault, planted};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{BootRecord, DurableState, MemberBootHistories, RecentLimits, StoreBootHistory};
use crate::primitives::chain::ChainIndex;
use crate::primitives::checksummed;
use crate::primitives::incarnation::RaftId;

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
/// The size of the length prefix in front of an anchor record.
const LENGTH_BYTES: usize = 4;
/// The largest anchor that is overwritten in place. The kernel copies a write within one page as a whole, so killing the process
/// cannot tear it.
const PAGE_BYTES: usize = 4096;

/// Storage for the anchor, which records a replica's last durable vote and log position. It survives a process restart but not a
/// reboot.
pub trait Anchor: std::fmt::Debug + Send + Sync {
    /// Returns the last record written for this Raft id since the machine booted, or `None` if there is no valid record.
    fn read(&self, raft_id: RaftId) -> Option<AnchorRecord>;

    /// Replaces the record atomically.
    ///
    /// # Errors
    /// If the write fails. The old record, or a part of the new record, may remain.
    fn write(&self, raft_id: RaftId, word: &AnchorRecord) -> io::Result<()>;

    /// Removes the record. Until a new record is written, a restarted replica cannot prove locally that its store is intact.
    ///
    /// # Errors
    /// If the removal fails. The record may still exist.
    fn remove(&self) -> io::Result<()>;

    /// Returns the recent limits that were last written since the machine booted, if any. They are kept apart from the record,
    /// and [`Self::remove`] leaves them.
    fn read_limits(&self) -> Option<RecentLimits>;

    /// Replaces the recent limits atomically.
    ///
    /// # Errors
    /// If the write fails. The earlier limits remain.
    fn write_limits(&self, limits: &RecentLimits) -> io::Result<()>;

    /// Returns the boot record that was last written since the machine booted, if any. [`Self::remove`] leaves it too.
    fn read_boot_record(&self) -> Option<BootRecord>;

    /// Replaces the boot record atomically.
    ///
    /// # Errors
    /// If the write fails. The earlier record remains.
    fn write_boot_record(&self, record: &BootRecord) -> io::Result<()>;
}

/// The contents of the anchor, which a process leaves for the next process on the same machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnchorRecord {
    pub(crate) durable_state: DurableState,
    /// The boot nonces of the processes that may have been the store's last user. The list holds the process that wrote this
    /// record. It also holds the previous process until the writer's own nonce is durable in the store.
    pub(crate) left_by: Vec<u64>,
    /// The boot nonces of each member's current and replaced processes, as far as the process that wrote the anchor knew.
    pub(crate) boot_histories: MemberBootHistories,
}

/// The file that holds one store's anchor, as a length prefix and a checksummed record. Any bytes after that are left over from
/// an earlier, longer record.
///
/// The file is overwritten in place, because every log sync also waits for this write and creating and renaming a file would be
/// slower.
#[derive(Debug)]
pub(crate) struct AnchorFile {
    path: PathBuf,
    scratch: PathBuf,
    /// The file with the recent limits.
    limits: PathBuf,
    /// The file in which release 0.4.0 has stored its limits. It is only read.
    limits_without_ids: PathBuf,
    boot_record: PathBuf,
    /// The open anchor file that this process created. If it has been unlinked, for example because another process replaced it,
    /// the next write creates a new file.
    file: Mutex<Option<File>>,
    pub(super) machine_boot: String,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct AnchorFileRecord {
    machine_boot: String,
    raft_id: RaftId,
    word: AnchorRecord,
}

/// The result of comparing a store with the anchor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Continuity {
    /// The store is the one that the previous process left, as this anchor record proves.
    Proven(AnchorRecord),
    /// The store lacks the vote or the last entry that the anchor recorded. It was rolled back or is a different store.
    Broken(DurableState),
    /// The store holds everything that the anchor recorded, but the previous process never used it.
    Exchanged,
    /// There is no anchor from the machine's current boot, or the anchor is stale and proves nothing about this store.
    Unknown,
}

/// Returns the default directory for anchors, a per-user directory under `/dev/shm`. Logs a warning and returns `None` if
/// `/dev/shm` is not memory-backed.
pub fn default_anchor_directory() -> Option<PathBuf> {
    const MEMORY: &str = "/dev/shm";
    if !memory_backed(Path::new(MEMORY)).unwrap_or(false) {
        tracing::warn!(
            "{MEMORY} is not memory-backed: without OLLIN_ANCHOR_DIRECTORY all other replicas must answer after a start"
        );
        return None;
    }
    Some(Path::new(MEMORY).join(format!("ollin-{}", nix::unistd::geteuid())))
}

/// Checks whether `directory` is on a tmpfs, whose contents are lost at a reboot.
pub(crate) fn memory_backed(directory: &Path) -> io::Result<bool> {
    Ok(statfs(directory)?.filesystem_type() == TMPFS_MAGIC)
}

impl AnchorFile {
    /// Creates a handle for the file `<name>.anchor` in `directory`, which must be memory-backed. Reads the machine's boot id, by
    /// which records from before a reboot are recognized.
    pub(crate) fn new(directory: &Path, name: &str) -> io::Result<Self> {
        let machine_boot = fs::read_to_string(BOOT_ID)?.trim().to_owned();
        let at = |ending: &str| directory.join(format!("{name}.{ending}"));
        Ok(Self {
            path: at("anchor"),
            scratch: at("anchor.new"),
            limits: at("limits-2"),
            limits_without_ids: at("limits"),
            boot_record: at("boot"),
            file: Mutex::default(),
            machine_boot,
        })
    }

    /// Reads a value that [`Self::write_for_this_boot`] has written since the machine booted.
    fn read_of_this_boot<T: DeserializeOwned>(&self, path: &Path) -> Option<T> {
        let (machine_boot, value): (String, T) = checksummed::decode(&fs::read(path).ok()?).ok()?;
        (machine_boot == self.machine_boot).then_some(value)
    }

    fn write_for_this_boot(&self, path: &Path, value: &impl Serialize) -> io::Result<()> {
        let scratch = path.with_added_extension("new");
        fs::write(&scratch, checksummed::encode(&(&self.machine_boot, value)))?;
        fs::rename(scratch, path)
    }

    pub(super) fn encode(&self, raft_id: RaftId, word: &AnchorRecord) -> Vec<u8> {
        checksummed::encode(&AnchorFileRecord { machine_boot: self.machine_boot.clone(), raft_id, word: word.clone() })
    }

    /// Decodes an anchor record. Returns `None` if it is damaged, belongs to another Raft id, or was written before the last
    /// reboot.
    pub(super) fn decode(&self, raft_id: RaftId, bytes: &[u8]) -> Option<AnchorRecord> {
        let record: AnchorFileRecord = checksummed::decode(bytes).ok()?;
        ((record.machine_boot == self.machine_boot || planted(Fault::AnchorOfEarlierBoot)) && record.raft_id == raft_id)
            .then_some(record.word)
    }
}

impl Anchor for AnchorFile {
    fn read(&self, raft_id: RaftId) -> Option<AnchorRecord> {
        self.decode(raft_id, record(&fs::read(&self.path).ok()?)?)
    }

    fn write(&self, raft_id: RaftId, word: &AnchorRecord) -> io::Result<()> {
        let record = self.encode(raft_id, word);
        let length = u32::try_from(record.len()).map_err(io::Error::other)?;
        let bytes = [length.to_be_bytes().as_slice(), &record].concat();
        let mut file = self.file.lock();
        if let Some(file) = file.as_ref()
            && bytes.len() <= PAGE_BYTES
            && file.metadata()?.nlink() > 0
        {
            return file.write_all_at(&bytes, 0);
        }
        let mut new = File::create(&self.scratch)?;
        new.write_all(&bytes)?;
        fs::rename(&self.scratch, &self.path)?;
        *file = Some(new);
        Ok(())
    }

    fn remove(&self) -> io::Result<()> {
        *self.file.lock() = None;
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn read_limits(&self) -> Option<RecentLimits> {
        let mut limits: Option<RecentLimits> = self.read_of_this_boot(&self.limits);
        if let Some(without_ids) = self.read_of_this_boot(&self.limits_without_ids) {
            limits.get_or_insert_default().add_without_ids(without_ids);
        }
        limits
    }

    fn write_limits(&self, limits: &RecentLimits) -> io::Result<()> {
        self.write_for_this_boot(&self.limits, limits)
    }

    fn read_boot_record(&self) -> Option<BootRecord> {
        self.read_of_this_boot(&self.boot_record)
    }

    fn write_boot_record(&self, record: &BootRecord) -> io::Result<()> {
        self.write_for_this_boot(&self.boot_record, record)
    }
}

/// Returns the length-prefixed record at the start of an anchor file. Trailing bytes are left over from an earlier, longer record
/// and are ignored.
pub(super) fn record(file: &[u8]) -> Option<&[u8]> {
    let (length, rest) = file.split_first_chunk::<LENGTH_BYTES>()?;
    rest.get(..usize::try_from(u32::from_be_bytes(*length)).ok()?)
}

/// Compares a store with the anchor at startup, to find out whether the store is intact, was rolled back or was swapped.
pub(crate) fn continuity(
    anchor: Option<&AnchorRecord>,
    store_boots: &StoreBootHistory,
    store: &DurableState,
    log: &ChainIndex,
) -> Continuity {
    let Some(word) = anchor else { return Continuity::Unknown };
    let is_last = store_boots.last().is_some_and(|last| word.left_by.contains(&last)) || planted(Fault::ExchangeBelieved);
    // The anchor is stale if a later process used the store with no anchor, or with an anchor elsewhere. It is also ignored if
    // its writer had stored nothing, because that process may have been started on an empty directory by mistake.
    let is_stale = !is_last && (word.durable_state.is_empty() || word.left_by.iter().any(|boot| store_boots.has(*boot)));
    if is_stale {
        return Continuity::Unknown;
    }
    if !continues(store, log, &word.durable_state) && !planted(Fault::RollbackBelieved) {
        return Continuity::Broken(word.durable_state);
    }
    if is_last { Continuity::Proven(word.clone()) } else { Continuity::Exchanged }
}

/// Writes the anchor, or removes the old anchor if the write fails.
///
/// # Errors
/// If the anchor can be neither written nor removed. A stale anchor could make a rolled-back store look intact.
pub(crate) fn write_or_remove(anchor: &dyn Anchor, raft_id: RaftId, word: &AnchorRecord) -> io::Result<()> {
    anchor.write(raft_id, word).or_else(|error| {
        tracing::warn!(%error, "the anchor cannot be written: after a restart all other replicas will be asked");
        anchor.remove()
    })
}

/// Checks whether the store still holds the vote and the last entry that the anchor recorded. The log may be longer, because the
/// anchor is written after the sync. The anchor's entry must be in the log unless the log was purged past it.
fn continues(store: &DurableState, log: &ChainIndex, anchor: &DurableState) -> bool {
    let Some(last) = anchor.last else {
        return !store.has_lost(anchor);
    };
    let purged = log.base().is_some_and(|base| base.index > last.index);
    !store.has_lost(anchor) && (purged || log.at(last.index) == Some(last))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::primitives::chain::{EntryHash, Position};
    use crate::recovery::RecentLimit;
    use crate::recovery::durable_state::tests::durable_state;

    fn log(count: u64) -> ChainIndex {
        let mut index = ChainIndex::default();
        let mut chain = EntryHash::default();
        for number in 0..count {
            chain = chain.extend(1, number, b"body");
            index.push(Position { term: 1, index: number, chain });
        }
        index
    }

    fn compare(anchor: &AnchorFile, store: &DurableState, log: &ChainIndex) -> Continuity {
        continuity(anchor.read(RaftId::new(1)).as_ref(), &had_by(&[3, PROCESS]), store, log)
    }

    const PROCESS: u64 = 7;

    fn had_by(processes: &[u64]) -> StoreBootHistory {
        let mut store_boots = StoreBootHistory::default();
        processes.iter().for_each(|boot| store_boots.push(*boot));
        store_boots
    }

    fn word(durable_state: DurableState) -> AnchorRecord {
        AnchorRecord { durable_state, left_by: vec![PROCESS], ..AnchorRecord::default() }
    }

    fn held(log: &ChainIndex) -> DurableState {
        DurableState { last: log.last_position(), ..durable_state(1, 1, None) }
    }

    #[test]
    fn the_anchor_file_accepts_a_current_store_and_detects_a_rolled_back_or_diverged_one() {
        let directory = tempfile::tempdir().unwrap();
        let anchor = AnchorFile::new(directory.path(), "1").unwrap();
        assert_eq!(compare(&anchor, &held(&log(3)), &log(3)), Continuity::Unknown);
        anchor.write(RaftId::new(1), &word(held(&log(3)))).unwrap();
        let proven = Continuity::Proven(word(held(&log(3))));
        assert_eq!(compare(&anchor, &held(&log(3)), &log(3)), proven);
        assert_eq!(compare(&anchor, &held(&log(4)), &log(4)), proven, "synced, and died before the anchor");
        let broken = Continuity::Broken(held(&log(3)));
        assert_eq!(compare(&anchor, &held(&log(2)), &log(2)), broken);
        assert_eq!(compare(&anchor, &DurableState::default(), &ChainIndex::default()), broken);
        let mut other = log(2);
        other.push(Position { term: 1, index: 2, chain: EntryHash::from_bytes([1; 32]) });
        assert_eq!(compare(&anchor, &held(&other), &other), broken, "as long, with another content");
        let older_vote = DurableState { vote: None, ..held(&log(3)) };
        assert_eq!(compare(&anchor, &older_vote, &log(3)), broken);
        assert_eq!(anchor.read(RaftId::new(2)), None, "another Raft id's");
        anchor.remove().unwrap();
        anchor.remove().unwrap();
        assert_eq!(compare(&anchor, &held(&log(3)), &log(3)), Continuity::Unknown);
    }

    #[test]
    fn a_store_without_the_anchors_boot_nonce_counts_as_swapped_even_with_a_longer_log() {
        // A re-created cluster starts with an empty log, so any store of the previous cluster holds at least as much as the
        // anchor.
        let (created_anew, of_before) = (word(durable_state(1, 1, None)), held(&log(9)));
        let compare = |word: &AnchorRecord, processes: &[u64]| continuity(Some(word), &had_by(processes), &of_before, &log(9));
        assert_eq!(compare(&created_anew, &[3, PROCESS]), Continuity::Proven(created_anew.clone()));
        assert_eq!(compare(&created_anew, &[3]), Continuity::Exchanged);
        assert_eq!(compare(&created_anew, &[]), Continuity::Exchanged, "nobody's");
        assert_eq!(compare(&created_anew, &[3, PROCESS, 8]), Continuity::Unknown, "a later process kept its anchor elsewhere");
        assert_eq!(compare(&word(DurableState::default()), &[3]), Continuity::Unknown, "it had an empty directory by mistake");
    }

    #[test]
    fn an_anchor_file_that_is_corrupt_or_predates_a_reboot_is_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let mut anchor = AnchorFile::new(directory.path(), "1").unwrap();
        anchor.write(RaftId::new(1), &word(held(&log(3)))).unwrap();
        let mut bytes = fs::read(&anchor.path).unwrap();
        bytes[LENGTH_BYTES + 9] ^= 1;
        fs::write(&anchor.path, bytes).unwrap();
        assert_eq!(compare(&anchor, &held(&log(3)), &log(3)), Continuity::Unknown);
        anchor.write(RaftId::new(1), &word(held(&log(3)))).unwrap();
        anchor.machine_boot = "another".to_owned();
        assert_eq!(compare(&anchor, &held(&log(3)), &log(3)), Continuity::Unknown);
    }

    #[test]
    fn an_anchor_file_returns_the_last_written_record_of_any_length() {
        let directory = tempfile::tempdir().unwrap();
        let anchor = AnchorFile::new(directory.path(), "1").unwrap();
        for processes in [1, 9, 2, 0, 2000, 3, 2000, 1] {
            let word = AnchorRecord { left_by: vec![u64::MAX; processes], ..word(held(&log(3))) };
            anchor.write(RaftId::new(1), &word).unwrap();
            assert_eq!(AnchorFile::new(directory.path(), "1").unwrap().read(RaftId::new(1)), Some(word));
        }
        // Remove the anchor, as happens after a write that failed partway.
        anchor.remove().unwrap();
        assert_eq!(anchor.read(RaftId::new(1)), None);
        anchor.write(RaftId::new(1), &word(held(&log(2)))).unwrap();
        assert_eq!(anchor.read(RaftId::new(1)), Some(word(held(&log(2)))));
    }

    #[test]
    fn a_deleted_or_replaced_anchor_file_is_restored_by_the_next_write() {
        let directory = tempfile::tempdir().unwrap();
        let (anchor, of_another) =
            (AnchorFile::new(directory.path(), "1").unwrap(), AnchorFile::new(directory.path(), "1").unwrap());
        for entries in 1..6 {
            anchor.write(RaftId::new(1), &word(held(&log(entries)))).unwrap();
            assert_eq!(anchor.read(RaftId::new(1)), Some(word(held(&log(entries)))));
            match entries {
                1 | 2 => of_another.write(RaftId::new(1), &word(held(&log(9)))).unwrap(),
                3 => fs::remove_file(&anchor.path).unwrap(),
                _ => {}
            }
        }
    }

    #[test]
    fn recent_limits_outlast_the_process_and_the_anchor_but_not_a_reboot() {
        let (directory, mut limits) = (tempfile::tempdir().unwrap(), RecentLimits::default());
        limits.add(&[RecentLimit { next_block_time: 1000, id: Some(1), age: Duration::ZERO }], Duration::from_secs(7));
        let anchor = AnchorFile::new(directory.path(), "1").unwrap();
        anchor.write_limits(&limits).unwrap();
        anchor.remove().unwrap();
        let mut of_next_process = AnchorFile::new(directory.path(), "1").unwrap();
        assert_eq!(of_next_process.read_limits(), Some(limits));
        of_next_process.machine_boot = "another".to_owned();
        assert_eq!(of_next_process.read_limits(), None, "uptimes of different boots cannot be compared");
    }

    #[test]
    fn limits_that_were_stored_without_ids_are_kept() {
        let directory = tempfile::tempdir().unwrap();
        let anchor = AnchorFile::new(directory.path(), "1").unwrap();
        let stored: &[(u64, i64)] = &[(900, 2_000)];
        fs::write(&anchor.limits_without_ids, checksummed::encode(&(&anchor.machine_boot, stored))).unwrap();
        let mut limits = anchor.read_limits().unwrap();
        let expected = RecentLimit { next_block_time: 900, id: None, age: Duration::from_secs(5) };
        assert_eq!(limits.with_time(900, Duration::from_secs(7)), [expected]);
        limits.add(&[RecentLimit { next_block_time: 1000, id: Some(1), age: Duration::ZERO }], Duration::from_secs(7));
        anchor.write_limits(&limits).unwrap();
        assert_eq!(anchor.read_limits(), Some(limits));
    }

    #[test]
    fn a_log_purged_past_the_anchors_position_does_not_count_as_rolled_back() {
        let mut purged = log(5);
        let anchor = held(&log(3));
        purged.purge(crate::primitives::chain::PurgedEntry { term: 1, index: 3, chain: purged.at(3).map(|at| at.chain) });
        assert!(continues(&held(&purged), &purged, &anchor));
    }
}
