//! Opens the archiver's store. A store is never deleted, because L1 drops blobs after 18 days and the store may hold the only
//! copy of its blocks.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use nix::sys::resource::{Resource, getrlimit};
use ollin_protocol::genesis::Genesis;
use ollin_protocol::units::BlockNumber;
use ollin_world_state::{StateOpenError, StateReadError, WorldState, column_families, table_options};
use parking_lot::RwLock;
use rocksdb::{ColumnFamilyDescriptor, DB, DBCompressionType, DEFAULT_COLUMN_FAMILY_NAME, Options, WriteBatch};

use super::migration::{OLDEST_MIGRATED, SCHEMA};
use super::{ArchiverStore, ArchiverTable, BINDING_KEY, SCHEMA_KEY, key};
use crate::error::ArchiverError;
use crate::record::StoreBinding;

/// The default size of the store's read cache, including RocksDB's indexes and filters.
pub const DEFAULT_CACHE_BYTES: usize = 64 << 20;

/// The maximum number of RocksDB table files kept open, enough for about 250 GB of data. Reading any other file requires opening
/// it first.
const MAX_OPEN_FILES: u64 = 4096;

impl ArchiverStore {
    /// Opens or creates the store for one rollup. A store with an earlier schema is migrated.
    pub(crate) fn open(
        path: &Path,
        binding: &StoreBinding,
        genesis: &Genesis,
        cache_bytes: usize,
    ) -> Result<Self, ArchiverError> {
        // Check the schema before opening the database for writing. Opening it would add column families to a store that another
        // release must still be able to read.
        let schema = usable_schema(path)?;
        let (tables, mut options) = (table_options(cache_bytes), options());
        options.set_block_based_table_factory(&tables);
        let own = ColumnFamilyDescriptor::new(DEFAULT_COLUMN_FAMILY_NAME, options.clone());
        let db = DB::open_cf_descriptors(&options, path, column_families(&tables).into_iter().chain([own]));
        let db = Arc::new(db.map_err(|source| ArchiverError::Store { path: path.to_owned(), source })?);
        let state = WorldState::open(Arc::clone(&db), genesis).map_err(|error| convert_open_error(path, error))?;
        let store = Self { db, state, genesis: genesis.clone(), path: path.to_owned(), proposed: RwLock::default() };
        match schema {
            Some(schema) => store.check_binding(binding).and_then(|()| store.migrate(schema))?,
            None => store.bind(binding)?,
        }
        let (recorded, applied) = (store.last_checkpoint()?.map(|last| last.block()).unwrap_or_default(), store.height()?);
        if recorded != applied {
            return Err(store.corrupt(format!("checkpoints up to block {recorded}, the state up to block {applied}")));
        }
        store.complete_index()?;
        if applied > BlockNumber::new(0) && store.block(BlockNumber::new(1))?.is_none() {
            let path = path.display();
            tracing::warn!(%path, "an earlier release deleted old blocks: wallets miss their notes until this store is removed and read anew, which needs a source of their blobs");
        }
        Ok(store)
    }

    /// Records the rollup and the schema in a new store.
    fn bind(&self, binding: &StoreBinding) -> Result<(), ArchiverError> {
        let mut batch = WriteBatch::default();
        self.put(&mut batch, key(ArchiverTable::META, BINDING_KEY), binding)?;
        self.put(&mut batch, key(ArchiverTable::META, SCHEMA_KEY), &SCHEMA)?;
        self.write(batch)
    }

    fn check_binding(&self, binding: &StoreBinding) -> Result<(), ArchiverError> {
        let differs = |what, found: String, expected: String| {
            if found == expected {
                Ok(())
            } else {
                Err(ArchiverError::OtherRollup { path: self.path.clone(), what, found, expected })
            }
        };
        let found: StoreBinding = self.require(&key(ArchiverTable::META, BINDING_KEY), "binding")?;
        differs("L1 chain id", found.chain_id.to_string(), binding.chain_id.to_string())?;
        differs("rollup", found.rollup.to_string(), binding.rollup.to_string())?;
        differs("rollup version", found.rollup_version.to_string(), binding.rollup_version.to_string())?;
        differs("genesis archive root", found.genesis_archive_root.to_string(), binding.genesis_archive_root.to_string())
    }
}

/// Renames the store's directory to `NAME.aside-SECONDS`, creates an empty directory in its place, and returns the new name. If
/// `path` is a symbolic link, this is done to the link's target.
///
/// # Errors
/// [`ArchiverError::NotMoved`].
pub fn move_aside(path: &Path) -> Result<PathBuf, ArchiverError> {
    let rename = || {
        let directory = path.canonicalize()?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let names = (now..u64::MAX).map(|second| directory.with_added_extension(format!("aside-{second}")));
        let aside = names.take(1000).find(|name| !name.exists()).ok_or(std::io::ErrorKind::AlreadyExists)?;
        std::fs::rename(&directory, &aside)?;
        std::fs::create_dir(&directory).map(|()| aside)
    };
    rename().map_err(|source| ArchiverError::NotMoved { path: path.to_owned(), source })
}

/// Reads the version of a store's database layout, without changing any file. Returns `None` if there is no store yet.
pub(super) fn usable_schema(path: &Path) -> Result<Option<u32>, ArchiverError> {
    let corrupt = |what: &str| ArchiverError::Corrupt { path: path.to_owned(), what: what.to_owned() };
    if !path.join("CURRENT").exists() {
        // Without a `CURRENT` file, RocksDB would create a new database and delete the existing table files as orphans.
        let mut files = std::fs::read_dir(path).into_iter().flatten().flatten();
        let has_tables = files.any(|file| file.path().extension().is_some_and(|extension| extension == "sst"));
        return if has_tables { Err(corrupt("its file CURRENT is missing")) } else { Ok(None) };
    }
    let stored = DB::open_for_read_only(&options(), path, false).and_then(|db| db.get(key(ArchiverTable::META, SCHEMA_KEY)));
    let Some(stored) = stored.map_err(|source| ArchiverError::Store { path: path.to_owned(), source })? else { return Ok(None) };
    match postcard::from_bytes(&stored).map_err(|_| corrupt("its schema is not a number"))? {
        schema @ OLDEST_MIGRATED..=SCHEMA => Ok(Some(schema)),
        schema @ ..OLDEST_MIGRATED => Err(ArchiverError::WithoutBlocks { path: path.to_owned(), schema }),
        found => Err(ArchiverError::Newer { path: path.to_owned(), what: "schema", found, newest: SCHEMA }),
    }
}

pub(super) fn options() -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    // Use only a quarter of the file descriptor limit, because the signing log and network connections need descriptors too.
    let allowed = getrlimit(Resource::RLIMIT_NOFILE).map_or(1024, |(soft, _)| soft) / 4;
    options.set_max_open_files(i32::try_from(allowed.min(MAX_OPEN_FILES)).expect("it is at most 4096"));
    // Use a single table cache shard. RocksDB divides the limit on open files among the shards, and a full shard closes files
    // even if other shards have spare capacity.
    options.set_table_cache_num_shard_bits(0);
    options.set_keep_log_file_num(2);
    // Turn off the statistics dump. Written every ten minutes, it would make RocksDB's info log grow for as long as the process
    // runs.
    options.set_stats_dump_period_sec(0);
    options.set_write_buffer_size(4 << 20);
    options.set_compression_type(DBCompressionType::Lz4);
    // Cap the write-ahead log. Otherwise a rarely written column family would keep alive every log file since its last write.
    options.set_max_total_wal_size(16 << 20);
    options
}

fn convert_open_error(path: &Path, error: StateOpenError) -> ArchiverError {
    let path = path.to_owned();
    match error {
        StateOpenError::Genesis { found, expected } => ArchiverError::OtherRollup {
            path,
            what: "genesis archive root",
            found: found.to_string(),
            expected: expected.to_string(),
        },
        StateOpenError::Format { found, expected } if found > expected => {
            ArchiverError::Newer { path, what: "a world state of format", found: found.into(), newest: expected.into() }
        }
        StateOpenError::Read(StateReadError::Database(source)) => ArchiverError::Store { path, source },
        StateOpenError::Family(_) | StateOpenError::Format { .. } | StateOpenError::Read(_) => {
            ArchiverError::Corrupt { path, what: error.to_string() }
        }
    }
}
