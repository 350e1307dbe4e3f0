//! Reads and checks an archive without changing it. This serves backups, copies between replicas and the doctor.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use ollin_protocol::field::Fr;
use ollin_protocol::hash::poseidon2_hash;
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber};
use ollin_world_state::{StateReadError, StateView, Tree, column_families, table_options};
use rocksdb::{ColumnFamilyDescriptor, DB, DEFAULT_COLUMN_FAMILY_NAME, IteratorMode, ReadOptions};
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use super::migration::SCHEMA;
use super::open::{options, usable_schema};
use super::{ArchiverStore, ArchiverTable, BINDING_KEY, key};
use crate::error::ArchiverError;
use crate::record::{StoreBinding, StoredCheckpoint};
use crate::snapshot::ArchiveFile;

/// The size of the read cache for an archive that is only inspected.
pub(crate) const INSPECTION_CACHE_BYTES: usize = 8 << 20;

/// The format, the rollup and the tip of an archive. Replicas exchange it, so its fields never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveSummary {
    schema: u32,
    binding: StoreBinding,
    /// The newest stored checkpoint, or 0 if there is none.
    pub checkpoint: CheckpointNumber,
    /// The L1 block that contains the newest stored checkpoint, or 0 if there is none.
    pub l1_block: L1BlockNumber,
}

impl ArchiveSummary {
    /// Reads the summary of the archive in `directory`, which a replica may have open. Returns `None` if there is no archive.
    ///
    /// # Errors
    /// [`ArchiverError`] if the archive is damaged, or has a format that this release cannot read.
    pub fn read(directory: &Path) -> Result<Option<Self>, ArchiverError> {
        let Some(schema) = usable_schema(directory)? else { return Ok(None) };
        let archive = ReadOnlyArchive::open(directory)?;
        let corrupt = |what: &str| ArchiverError::Corrupt { path: directory.to_owned(), what: what.to_owned() };
        let binding = archive.db.get(key(ArchiverTable::META, BINDING_KEY)).map_err(|source| archive.error(source))?;
        let binding = binding.and_then(|bytes| postcard::from_bytes(&bytes).ok()).ok_or_else(|| corrupt("no binding"))?;
        let mut checkpoints = ReadOptions::default();
        checkpoints.set_iterate_range(key(ArchiverTable::CHECKPOINT, &[])..ArchiverTable::CHECKPOINT.end());
        let last = archive.db.iterator_opt(IteratorMode::End, checkpoints).next().transpose();
        let last = last.map_err(|source| archive.error(source))?.map(|(_, bytes)| postcard::from_bytes(&bytes)).transpose();
        Ok(Some(Self::new(schema, binding, last.map_err(|_| corrupt("its last checkpoint"))?)))
    }

    fn new(schema: u32, binding: StoreBinding, last: Option<StoredCheckpoint>) -> Self {
        let (checkpoint, l1_block) =
            last.map_or((CheckpointNumber::new(0), L1BlockNumber::new(0)), |last| (last.number, last.l1_block));
        Self { schema, binding, checkpoint, l1_block }
    }

    /// Returns the reason why this archive cannot replace the archive `own`, or `None` if it can.
    pub fn mismatch(&self, own: &Self) -> Option<String> {
        if self.binding != own.binding {
            let describe = |StoreBinding { chain_id, rollup, rollup_version, .. }: StoreBinding| {
                format!("rollup {rollup} of version {rollup_version} on chain {chain_id}")
            };
            return Some(format!("it is for {}, expected {}", describe(self.binding), describe(own.binding)));
        }
        (self.schema > own.schema)
            .then(|| format!("it has schema {}, and this release knows up to {}: upgrade this replica", self.schema, own.schema))
    }
}

/// An archive that is open for reading only. Opening it takes no lock and writes no file.
pub(crate) struct ReadOnlyArchive {
    db: DB,
    path: PathBuf,
}

impl ReadOnlyArchive {
    pub(crate) fn open(path: &Path) -> Result<Self, ArchiverError> {
        let (tables, mut options) = (table_options(INSPECTION_CACHE_BYTES), options());
        options.set_block_based_table_factory(&tables);
        let own = ColumnFamilyDescriptor::new(DEFAULT_COLUMN_FAMILY_NAME, options.clone());
        let db = DB::open_cf_descriptors_read_only(&options, path, column_families(&tables).into_iter().chain([own]), false);
        Ok(Self { db: db.map_err(|source| ArchiverError::Store { path: path.to_owned(), source })?, path: path.to_owned() })
    }

    /// Returns the table files that the archive's manifest lists.
    pub(crate) fn tables(&self) -> Result<BTreeSet<ArchiveFile>, ArchiverError> {
        let live = self.db.live_files().map_err(|source| self.error(source))?;
        Ok(live.iter().filter_map(|file| ArchiveFile::parse(file.name.trim_start_matches('/'))).collect())
    }

    pub(crate) fn verify_rows(&self) -> Result<(), ArchiverError> {
        read_all_rows(&self.db, &CancellationToken::new()).map_err(|source| self.error(source))
    }

    fn error(&self, source: rocksdb::Error) -> ArchiverError {
        ArchiverError::Store { path: self.path.clone(), source }
    }
}

impl ArchiverStore {
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn summary(&self) -> Result<ArchiveSummary, ArchiverError> {
        let binding = self.require(&key(ArchiverTable::META, BINDING_KEY), "binding")?;
        Ok(ArchiveSummary::new(SCHEMA, binding, self.last_checkpoint()?))
    }

    /// Reads every row, which makes RocksDB check the checksums of all table files. It stops early once `stop` is cancelled.
    pub(crate) fn verify_rows(&self, stop: &CancellationToken) -> Result<(), ArchiverError> {
        read_all_rows(&self.db, stop).map_err(|source| self.database_error(source))
    }

    /// Checks that the stored trees belong to `checkpoint`'s archive root, which is the value that L1 holds.
    ///
    /// The archive tree must contain the hash of the checkpoint's last header, and that header must state the roots of the other
    /// trees. In each tree, the stored path of the newest leaf must lead to the root. The other leaves are not hashed again.
    pub(crate) fn check_trees(&self, checkpoint: &StoredCheckpoint) -> Result<(), ArchiverError> {
        let read = |error| self.state_error(error);
        let (view, header) = (self.state.at(checkpoint.block()).map_err(read)?, &checkpoint.block_header);
        let require = |holds: bool, what: &str| {
            if holds { Ok(()) } else { Err(self.corrupt(format!("at checkpoint {}, {what}", checkpoint.number))) }
        };
        let (stored, chain) = (view.state(), &checkpoint.state);
        require(stored.archive == checkpoint.archive && chain.archive() == stored.archive, "the archive tree has another root")?;
        let leaf = view.leaf_node(Tree::Archive, checkpoint.block().get()).map_err(read)?;
        require(leaf == header.hash() && leaf == checkpoint.block_hash, "the last header is not in the archive tree")?;
        require(stored.state == header.state && chain.state_reference() == header.state, "the trees differ from the header")?;
        for tree in Tree::ALL {
            let root = root_from_newest_leaf(&view, tree).map_err(read)?;
            require(root == stored.of(tree).root, &format!("the nodes of the {tree} tree do not lead to its root"))?;
        }
        Ok(())
    }
}

fn root_from_newest_leaf(view: &StateView, tree: Tree) -> Result<Fr, StateReadError> {
    let mut index = view.state().of(tree).next_available_leaf_index.saturating_sub(1);
    let mut node = view.leaf_node(tree, index.into())?;
    for sibling in view.path(tree, index)? {
        node = poseidon2_hash(&if index.is_multiple_of(2) { [node, sibling] } else { [sibling, node] });
        index /= 2;
    }
    Ok(node)
}

fn read_all_rows(db: &DB, stop: &CancellationToken) -> Result<(), rocksdb::Error> {
    let of_state = column_families(&table_options(INSPECTION_CACHE_BYTES));
    let names = of_state.iter().map(ColumnFamilyDescriptor::name).chain([DEFAULT_COLUMN_FAMILY_NAME]);
    for family in names.filter_map(|name| db.cf_handle(name)) {
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        let mut rows = db.raw_iterator_cf_opt(family, options);
        rows.seek_to_first();
        while rows.valid() && !stop.is_cancelled() {
            rows.next();
        }
        rows.status()?;
    }
    Ok(())
}
