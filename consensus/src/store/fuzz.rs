//! Fuzz tests that open a store whose disk returns arbitrary keys, records and values.

use bytes::Bytes;
use ollin_fuzz::Fuzz;
use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

use super::database::{BASE, COMMITTED, VOTE};
use super::framing::{BLOCK_BYTES, HEADER_BYTES, find_recycled_record};
use super::{Database, Disk, DiskBatch, StoreIdentity, StoreTable};
use crate::fuzz::{log, state_after};
use crate::primitives::chain::{EntryHash, PurgedEntry};
use crate::primitives::checksummed;
use crate::primitives::incarnation::RaftId;
use crate::raft::VoteRecord;
use crate::simulation::MemoryDisk;
use crate::state::entry::LogEntry;

/// One fuzzed table record. The variant selects which parts are made valid before it is written.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum FuzzedRecord {
    /// The key and value are written unchanged.
    Raw { table: u8, key: Bytes, value: Bytes },
    /// The entry is written with the correct key and a hash that continues the chain.
    Chained(LogEntry),
    /// The bytes are written as a named value with a valid checksum.
    Sealed { name: u8, body: Bytes },
}

const NAMES: [&str; 4] = [VOTE, COMMITTED, BASE, "identity"];

fn table(number: u8) -> StoreTable {
    match number % 3 {
        0 => StoreTable::Log,
        1 => StoreTable::Meta,
        _ => StoreTable::State,
    }
}

/// Returns a simulated disk that holds these records.
fn disk_of(records: &[FuzzedRecord]) -> MemoryDisk {
    let disk = MemoryDisk::new("fuzz");
    let (mut batch, mut before) = (DiskBatch::default(), EntryHash::default());
    for record in records {
        match record {
            FuzzedRecord::Raw { table: number, key, value } => batch.put(table(*number), key, value.clone()),
            FuzzedRecord::Chained(entry) => {
                let chain = entry.chain_after(before);
                batch.put(StoreTable::Log, entry.index.to_be_bytes(), entry.to_record(before, chain));
                before = chain;
            }
            FuzzedRecord::Sealed { name, body } => {
                // The body is arbitrary bytes and not a serializable value, so add only the checksum instead of calling
                // `checksummed::encode`.
                batch.put(StoreTable::Meta, NAMES[usize::from(*name) % NAMES.len()], crate::fuzz::with_checksum(body));
            }
        }
    }
    disk.write(batch).unwrap();
    disk.sync().unwrap();
    disk
}

fn records() -> Vec<FuzzedRecord> {
    let log = log();
    let sealed = |name, body: Vec<u8>| FuzzedRecord::Sealed { name, body: Bytes::from(body) };
    let identity = StoreIdentity { cluster: [1; 16], name: ReplicaId::new(1), id: RaftId::new(1), token: None, enlisted: true };
    let mut records: Vec<FuzzedRecord> = log.iter().cloned().map(FuzzedRecord::Chained).collect();
    records.extend([
        sealed(0, checksummed::to_bytes(&VoteRecord { term: 1, voted_for: RaftId::new(1), committed: true })),
        sealed(1, checksummed::to_bytes(&Some((1u64, 3u64)))),
        sealed(3, checksummed::to_bytes(&identity)),
        FuzzedRecord::Raw { table: 2, key: Bytes::from_static(b"snapshot"), value: state_after(&log).encode().into() },
    ]);
    records
}

/// Returns the records of a log whose first entries were purged.
fn purged() -> Vec<FuzzedRecord> {
    let base = PurgedEntry { term: 1, index: 4, chain: None };
    let mut records: Vec<FuzzedRecord> = log()[5..].iter().cloned().map(FuzzedRecord::Chained).collect();
    records.push(FuzzedRecord::Sealed { name: 2, body: checksummed::to_bytes(&base).into() });
    records
}

/// Checks that opening arbitrary table contents gives either a typed error or a log with no gaps and an unbroken hash chain.
#[test]
fn a_fuzzed_store_that_opens_has_a_gapless_log_with_a_valid_hash_chain() {
    let whole = records();
    let parts = (1..whole.len()).map(|count| whole[..count].to_vec());
    let seeds = parts.chain([whole.clone(), purged()]).map(|records| checksummed::to_bytes(&records));
    Fuzz::new("store").seeds(seeds).run(|bytes| {
        let Ok(records) = checksummed::from_bytes::<Vec<FuzzedRecord>>(bytes) else { return };
        let Ok((database, index)) = Database::open(Box::new(disk_of(&records))) else { return };
        let mut entries = database.entries(0);
        let mut at = index.first().map(|first| first.index);
        while let Some(expected) = at.take_if(|at| index.at(*at).is_some()) {
            let stored = entries.next().unwrap().unwrap();
            assert_eq!((stored.entry.index, Some(stored.chain)), (expected, index.at(expected).map(|held| held.chain)));
            at = expected.checked_add(1);
        }
        assert!(entries.next().is_none());
        drop(entries);
        if let Some(base) = index.base() {
            assert!(index.first().is_none_or(|first| Some(first.index) == base.index.checked_add(1)));
        }
        let _ = database.identity([1; 16], ReplicaId::new(1));
        let _ = (database.value::<VoteRecord>(VOTE), database.value::<Option<(u64, u64)>>(COMMITTED));
        if let Ok(Some(membership)) = database.membership() {
            let _ = membership.into_raft();
        }
    });
}

/// Checks that the scan of RocksDB's log files finds every record that is marked as belonging to a reused file, which would make
/// RocksDB hang. Each fuzz input is used both as the raw bytes of a file and as a list of record types and lengths to lay out as
/// RocksDB would.
#[test]
fn the_rocksdb_log_scan_finds_the_first_recycled_record_in_any_fuzzed_layout() {
    let record = |kind: u8, length: u16| [&[kind][..], &length.to_le_bytes()].concat();
    let long = [record(1, 5), record(2, u16::MAX), record(3, u16::MAX), record(4, 9), record(5, 1)].concat();
    let seeds = [long, record(131, 0), record(1, 32_758), [record(1, 32_755), record(11, 3)].concat(), vec![0; 3]];
    Fuzz::new("log-records").seeds(seeds).max_input_bytes(96).run(|bytes| {
        if let Some((offset, kind)) = find_recycled_record(bytes) {
            assert_eq!(bytes[offset + HEADER_BYTES - 1], kind);
        }
        let (mut log, mut expected) = (Vec::new(), None);
        for [kind, low, high] in bytes.as_chunks::<3>().0 {
            let left = BLOCK_BYTES - log.len() % BLOCK_BYTES;
            if left < HEADER_BYTES {
                log.resize(log.len() + left, 0);
            }
            let left = BLOCK_BYTES - log.len() % BLOCK_BYTES;
            let length = u16::from_le_bytes([*low, *high]).min(u16::try_from(left - HEADER_BYTES).unwrap());
            // Type 0 marks preallocated space, so no record follows it.
            if *kind == 0 {
                break;
            }
            if matches!(kind, 5..=8 | 11 | 131) {
                expected = expected.or(Some((log.len(), *kind)));
            }
            log.extend([0; 4].into_iter().chain(length.to_le_bytes()).chain([*kind]));
            log.resize(log.len() + usize::from(length), 0xab);
        }
        assert_eq!(find_recycled_record(&log), expected);
    });
}
