//! Stores transaction bodies and their metadata in RocksDB. Writes are not fsynced. They survive a process crash, and after a
//! power loss the other replicas still have the transactions.

use std::path::{Path, PathBuf};

use ollin_protocol::tx::{Tx, TxHash};
use rocksdb::{BlockBasedOptions, DB, DBCompressionType, ErrorKind, IteratorMode, Options, PrefixRange, ReadOptions, WriteBatch};

use crate::entry::TxMetadata;
use crate::error::PoolError;
use crate::index::PoolChange;
use crate::stateless::StatelessValidator;

/// The version of the on-disk record format.
const FORMAT: u8 = 1;

/// The key of the record that stores the format version, the chain id and the rollup version.
const BINDING_KEY: &[u8] = b"0";
const BODY_PREFIX: u8 = b'b';
const ENTRY_PREFIX: u8 = b'e';
/// The key prefix for the metadata of a transaction that is held for a proposed block.
const HELD_PREFIX: u8 = b'h';

/// The setting under which a pool is filled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Proofs {
    Unverified,
    Verified,
}

#[derive(Debug)]
pub(crate) struct PoolStore {
    db: DB,
    path: PathBuf,
}

impl PoolStore {
    /// Opens the store and reads its entries. A store that is corrupt, or belongs to another format or chain, is deleted and
    /// created anew. So is a store that was filled under another setting for `proofs`.
    pub(crate) fn open(path: &Path, form: StatelessValidator, proofs: Proofs) -> Result<(Self, Vec<TxMetadata>), PoolError> {
        let failed = |source| PoolError::Store { path: path.to_owned(), source };
        let mut binding = postcard::to_vec(&(FORMAT, form)).expect("numbers can be written");
        // The mark is part of the binding, so that an earlier release empties the store too, and adds no unverified transaction to it.
        binding.extend((proofs == Proofs::Verified).then_some(b'v'));
        match DB::open(&options(), path).and_then(|db| Ok((entries(&db, &binding)?, db))) {
            Ok((Some(entries), db)) => return Ok((Self { db, path: path.to_owned() }, entries)),
            Err(error) if error.kind() != ErrorKind::Corruption => return Err(failed(error)),
            Ok((None, _)) | Err(_) => {}
        }
        tracing::warn!(path = %path.display(), "the pool is damaged, or was filled for another chain or with another PROVER_REAL_PROOFS: fetching it from the other replicas");
        let db = DB::destroy(&options(), path).and_then(|()| DB::open(&options(), path)).map_err(failed)?;
        db.put(BINDING_KEY, binding).map_err(failed)?;
        Ok((Self { db, path: path.to_owned() }, Vec::new()))
    }

    /// Reads the entries of the transactions that were held for a proposed block. Corrupt entries are skipped.
    pub(crate) fn held(&self) -> Result<Vec<TxMetadata>, PoolError> {
        let rows = rows(&self.db, HELD_PREFIX).collect::<Result<Vec<_>, _>>();
        Ok(rows.map_err(|source| PoolError::Store { path: self.path.clone(), source })?.into_iter().flatten().collect())
    }

    /// Reads a transaction in the official binary encoding. Returns `None` if it is missing, unreadable or fails its checksum.
    pub(crate) fn body(&self, hash: TxHash) -> Option<Vec<u8>> {
        let stored = self
            .db
            .get_pinned(key(BODY_PREFIX, hash))
            .inspect_err(|error| tracing::warn!(%hash, %error, "a body cannot be read"));
        verify_checksum(&stored.ok()??).map(<[u8]>::to_vec)
    }

    /// Writes the changes and the new transaction bodies in one atomic batch.
    pub(crate) fn write(&self, changes: &[PoolChange], bodies: &[&Tx]) -> Result<(), PoolError> {
        let mut batch = WriteBatch::default();
        for tx in bodies {
            batch.put(key(BODY_PREFIX, tx.hash), with_checksum(tx.to_bytes()));
        }
        for change in changes {
            match change {
                PoolChange::Pending(entry) => {
                    batch.put(key(ENTRY_PREFIX, entry.hash), with_checksum(entry.to_bytes()));
                    batch.delete(key(HELD_PREFIX, entry.hash));
                }
                PoolChange::Held(entry, _) => batch.put(key(HELD_PREFIX, entry.hash), with_checksum(entry.to_bytes())),
                // The mined status is not stored, because it is read from the chain again at startup.
                PoolChange::Mined(..) => {}
                PoolChange::Dropped(hash, _) | PoolChange::Settled(hash) => {
                    batch.delete(key(ENTRY_PREFIX, *hash));
                    batch.delete(key(HELD_PREFIX, *hash));
                    batch.delete(key(BODY_PREFIX, *hash));
                }
            }
        }
        if batch.is_empty() {
            return Ok(());
        }
        self.db.write(batch).map_err(|source| PoolError::Store { path: self.path.clone(), source })
    }
}

fn options() -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.set_max_open_files(128);
    // A single shard is used because RocksDB splits the open file limit among shards, and a full shard closes files even when
    // others have capacity.
    options.set_table_cache_num_shard_bits(0);
    options.set_keep_log_file_num(2);
    options.set_stats_dump_period_sec(0);
    options.set_write_buffer_size(8 << 20);
    // Compression pays off because about half of a transaction body is padding.
    options.set_compression_type(DBCompressionType::Lz4);
    // The block cache is disabled because each body is read only once or twice.
    let mut blocks = BlockBasedOptions::default();
    blocks.disable_cache();
    blocks.set_bloom_filter(10.0, false);
    options.set_block_based_table_factory(&blocks);
    options
}

/// Reads the metadata of all pending and mined transactions. Returns `None` if a record is corrupt, or if the store's format and
/// chain differ from `binding`.
fn entries(db: &DB, binding: &[u8]) -> Result<Option<Vec<TxMetadata>>, rocksdb::Error> {
    match db.get(BINDING_KEY)? {
        None => db.put(BINDING_KEY, binding)?,
        Some(found) if found != binding => return Ok(None),
        Some(_) => {}
    }
    rows(db, ENTRY_PREFIX).collect()
}

/// Iterates over the entries with the key prefix `kind`, yielding `None` for a corrupt entry.
fn rows(db: &DB, kind: u8) -> impl Iterator<Item = Result<Option<TxMetadata>, rocksdb::Error>> {
    let mut options = ReadOptions::default();
    options.set_iterate_range(PrefixRange([kind]));
    db.iterator_opt(IteratorMode::Start, options).map(|row| Ok(verify_checksum(&row?.1).and_then(TxMetadata::from_bytes)))
}

fn key(kind: u8, hash: TxHash) -> Vec<u8> {
    [&[kind][..], &hash.get().to_be_bytes()].concat()
}

fn with_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
    bytes
}

fn verify_checksum(stored: &[u8]) -> Option<&[u8]> {
    let (bytes, sum) = stored.split_last_chunk()?;
    (crc32fast::hash(bytes).to_be_bytes() == *sum).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use ollin_dev_l1::test_transaction;

    use super::*;

    const FORM: StatelessValidator = StatelessValidator { chain_id: 31_337, rollup_version: 7 };

    fn filled(path: &Path) -> (PoolStore, Tx) {
        let (tx, (store, _)) = (test_transaction(7, 1), PoolStore::open(path, FORM, Proofs::Unverified).unwrap());
        store.write(&[PoolChange::Pending(TxMetadata::of(&tx, 5))], &[&tx]).unwrap();
        (store, tx)
    }

    fn stored(tx: &Tx) -> TxMetadata {
        TxMetadata { cost: Default::default(), ..TxMetadata::of(tx, 5) }
    }

    fn damage(store: &PoolStore, key: &[u8]) {
        let mut value = store.db.get(key).unwrap().unwrap();
        value[40] ^= 1;
        store.db.put(key, value).unwrap();
    }

    #[test]
    fn the_stored_mempool_survives_a_restart_but_is_cleared_for_another_rollup_version() {
        let directory = tempfile::tempdir().unwrap();
        let (_, tx) = filled(directory.path());
        let (store, entries) = PoolStore::open(directory.path(), FORM, Proofs::Unverified).unwrap();
        assert_eq!((entries, store.body(tx.hash)), (vec![stored(&tx)], Some(tx.to_bytes())));
        drop(store);
        let (store, entries) =
            PoolStore::open(directory.path(), StatelessValidator { rollup_version: 8, ..FORM }, Proofs::Unverified).unwrap();
        assert_eq!((entries, store.body(tx.hash)), (Vec::new(), None));
    }

    #[test]
    fn an_unverified_mempool_is_cleared_when_proof_verification_is_enabled() {
        let directory = tempfile::tempdir().unwrap();
        let (_, tx) = filled(directory.path());
        let (store, entries) = PoolStore::open(directory.path(), FORM, Proofs::Verified).unwrap();
        assert_eq!((entries, store.body(tx.hash)), (Vec::new(), None));
        store.write(&[PoolChange::Pending(TxMetadata::of(&tx, 5))], &[&tx]).unwrap();
        drop(store);
        assert_eq!(PoolStore::open(directory.path(), FORM, Proofs::Verified).unwrap().1, [stored(&tx)]);
    }

    #[test]
    fn a_transaction_held_for_a_proposal_does_not_become_pending_after_a_restart() {
        let (directory, tx) = (tempfile::tempdir().unwrap(), test_transaction(7, 1));
        let held = PoolChange::Held(TxMetadata::of(&tx, 5), ollin_protocol::units::Slot::new(9));
        PoolStore::open(directory.path(), FORM, Proofs::Unverified).unwrap().0.write(&[held], &[&tx]).unwrap();
        let (store, pending) = PoolStore::open(directory.path(), FORM, Proofs::Unverified).unwrap();
        assert_eq!((pending, store.held().unwrap()), (Vec::new(), vec![stored(&tx)]));
        store.write(&[PoolChange::Settled(tx.hash)], &[]).unwrap();
        assert_eq!((store.held().unwrap(), store.body(tx.hash)), (Vec::new(), None));
    }

    #[test]
    fn the_mempool_store_ignores_corrupt_transaction_bodies_and_metadata() {
        let directory = tempfile::tempdir().unwrap();
        let (store, tx) = filled(directory.path());
        damage(&store, &key(BODY_PREFIX, tx.hash));
        assert_eq!(store.body(tx.hash), None);
        damage(&store, &key(ENTRY_PREFIX, tx.hash));
        drop(store);
        assert_eq!(PoolStore::open(directory.path(), FORM, Proofs::Unverified).unwrap().1, []);
    }
}
