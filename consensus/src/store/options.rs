//! The RocksDB options for the store, with the reason for each.

use ollin_planted::{Fault, planted};
use rocksdb::{BlockBasedOptions, Cache, ColumnFamilyDescriptor, DBRecoveryMode, Options};

use super::disk::StoreTable;

const TABLES: [StoreTable; 3] = [StoreTable::Log, StoreTable::Meta, StoreTable::State];

const WRITE_BUFFER_BYTES: usize = 4 << 20;
const CACHE_BYTES: usize = 4 << 20;
const WAL_BYTES: u64 = 64 << 20;

pub(super) fn database() -> Result<Options, rocksdb::Error> {
    // Disable automatic resumption after a background error. The Rust wrapper has no setter for this option.
    let mut options = Options::default().get_options_from_string("max_bgerror_resume_count=0")?;
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_paranoid_checks(true);
    // Tolerate a truncated record only at the very end, where a kill during a write leaves it. Such a record was never
    // acknowledged. Damage anywhere else makes the open fail. The default, point-in-time recovery, would silently drop everything
    // after the damage.
    let lenient = planted(Fault::PointInTimeWal);
    let recovery = if lenient { DBRecoveryMode::PointInTime } else { DBRecoveryMode::TolerateCorruptedTailRecords };
    options.set_wal_recovery_mode(recovery);
    // Tracking lets RocksDB detect a missing or truncated write-ahead log.
    options.set_track_and_verify_wals_in_manifest(true);
    options.set_recycle_log_file_num(0);
    // The sync thread decides when the log is written to disk, so entries need not be passed to the kernel before that.
    options.set_manual_wal_flush(true);
    options.set_max_total_wal_size(WAL_BYTES);
    options.set_keep_log_file_num(4);
    // Dumping statistics every ten minutes would make RocksDB's info log grow for as long as the process runs.
    options.set_stats_dump_period_sec(0);
    options.set_max_open_files(64);
    Ok(options)
}

pub(super) fn families() -> Vec<ColumnFamilyDescriptor> {
    let cache = Cache::new_lru_cache(CACHE_BYTES);
    let family = |table| {
        let mut blocks = BlockBasedOptions::default();
        blocks.set_block_cache(&cache);
        let mut options = Options::default();
        options.set_block_based_table_factory(&blocks);
        options.set_write_buffer_size(WRITE_BUFFER_BYTES);
        options.set_max_write_buffer_number(2);
        ColumnFamilyDescriptor::new(name(table), options)
    };
    TABLES.into_iter().map(family).collect()
}

pub(super) fn name(table: StoreTable) -> &'static str {
    match table {
        StoreTable::Log => "log",
        StoreTable::Meta => "meta",
        StoreTable::State => "state",
    }
}
