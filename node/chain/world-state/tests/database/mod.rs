//! A RocksDB database for tests, shared in the same way as the archiver's. The test writes a record of its own in the same batch
//! as the world state, as the archiver does with a checkpoint.

use std::path::Path;
use std::sync::Arc;

use ollin_protocol::genesis::Genesis;
use ollin_protocol::units::BlockNumber;
use ollin_world_state::{ClosedBlock, WorldState, column_families, table_options};
use rocksdb::{ColumnFamilyDescriptor, DB, IteratorMode, Options, WriteBatch};

/// The names of the world state's column families on disk.
pub const FAMILIES: [&str; 3] = ["state", "state-before", "state-blocks"];

const HEIGHT: &[u8] = b"height";

/// A stored row, as its column family, key and value.
pub type StoredRow = (&'static str, Box<[u8]>, Box<[u8]>);

pub struct Database {
    open: Option<(Arc<DB>, WorldState)>,
    directory: tempfile::TempDir,
}

impl Database {
    /// Creates a database with the genesis state in a temporary directory.
    pub fn begin(genesis: &Genesis) -> Self {
        let mut database = Self { open: None, directory: tempfile::tempdir().unwrap() };
        database.reopen(genesis);
        database
    }

    pub fn reopen(&mut self, genesis: &Genesis) {
        self.open = None;
        let db = open(self.directory.path());
        let state = WorldState::open(Arc::clone(&db), genesis).unwrap();
        let record = db.get(HEIGHT).unwrap().map_or(0, |height| u64::from_be_bytes(height.try_into().unwrap()));
        assert_eq!(state.tip().unwrap().block().get(), record, "record and state are at different heights");
        self.open = Some((db, state));
    }

    pub fn db(&self) -> &DB {
        &self.open.as_ref().unwrap().0
    }

    pub fn state(&self) -> &WorldState {
        &self.open.as_ref().unwrap().1
    }

    pub fn commit(&self, blocks: &[Arc<ClosedBlock>]) {
        let mut batch = WriteBatch::default();
        self.state().commit(blocks, &mut batch).unwrap();
        self.write(batch, blocks.last().unwrap().number());
    }

    pub fn unwind(&self, to: BlockNumber) {
        let mut batch = WriteBatch::default();
        self.state().unwind(to, &mut batch).unwrap();
        self.write(batch, to);
    }

    pub fn prune(&self, oldest: BlockNumber) {
        let mut batch = WriteBatch::default();
        self.state().prune(oldest, &mut batch).unwrap();
        self.db().write(batch).unwrap();
    }

    fn write(&self, mut batch: WriteBatch, height: BlockNumber) {
        batch.put(HEIGHT, height.get().to_be_bytes());
        self.db().write(batch).unwrap();
    }

    pub fn rows(&self) -> Vec<StoredRow> {
        let rows = FAMILIES.into_iter().flat_map(|name| {
            let family = self.db().cf_handle(name).unwrap();
            self.db()
                .iterator_cf(family, IteratorMode::Start)
                .map(move |row| row.unwrap())
                .map(move |(key, value)| (name, key, value))
        });
        rows.collect()
    }
}

pub fn open(path: &Path) -> Arc<DB> {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    let own = ColumnFamilyDescriptor::new("default", Options::default());
    Arc::new(DB::open_cf_descriptors(&options, path, column_families(&table_options(32 << 20)).into_iter().chain([own])).unwrap())
}
