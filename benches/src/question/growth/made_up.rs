//! Writes RocksDB table files of synthetic rows, to make an archiver's database large. A third of the bytes are nullifiers, and
//! the rest are transaction effects.
//!
//! The keys are spread over the whole key range, so that the lookups of real transactions fall between them.

use std::path::{Path, PathBuf};

use alloy_primitives::U256;
use anyhow::Result;
use ollin_protocol::field::Fr;
use ollin_protocol::hash::sha256_pair;
use ollin_world_state::{column_families, sample, table_options};
use rocksdb::{DB, DBCompressionType, DEFAULT_COLUMN_FAMILY_NAME, IngestExternalFileOptions, Options, SstFileWriter};

/// The size of each generated RocksDB table file. It matches the files that RocksDB writes itself.
const FILE_BYTES: u64 = 64 << 20;
/// Approximate size on disk of a nullifier's row.
const NULLIFIER_ROW_BYTES: u64 = 87;
/// The size of one transfer's stored effects, in bytes.
const EFFECT_BYTES: usize = 45 * 32;
/// The prefix byte of the database keys under which the archiver stores transaction effects. The rest of such a key is the
/// transaction hash and ten bytes for the transaction's position in the chain.
const EFFECT_TABLE: u8 = b'e';
/// The number of leaves in the nullifier tree at genesis. Each synthetic nullifier row gets a leaf index below this number, so
/// that it refers to a leaf that exists.
const GENESIS_LEAVES: u64 = 128;

/// The generated table files, grouped by RocksDB column family.
pub(super) struct Tables([(&'static str, Vec<PathBuf>); 2]);

impl Tables {
    /// Adds the table files to the archiver database in the directory `archive`, as hard links. The replica that owns the
    /// database must be stopped.
    pub(super) fn add_to(&self, archive: &Path) -> Result<()> {
        let db = DB::open_cf_descriptors(&Options::default(), archive, column_families(&table_options(1 << 20)))?;
        let mut options = IngestExternalFileOptions::default();
        options.set_move_files(true);
        for (family, files) in &self.0 {
            // RocksDB removes the paths that it ingests, so pass hard links and keep the originals for the next replica.
            let links: Vec<PathBuf> = files.iter().map(|file| file.with_extension("link")).collect();
            files.iter().zip(&links).try_for_each(|(file, link)| std::fs::hard_link(file, link))?;
            match db.cf_handle(family) {
                Some(family) => db.ingest_external_file_cf_opts(family, &options, links)?,
                None => db.ingest_external_file_opts(&options, links)?,
            }
        }
        Ok(())
    }
}

pub(super) fn write_tables(directory: &Path, megabytes: u64) -> Result<Tables> {
    std::fs::create_dir_all(directory)?;
    let third = megabytes * 1_000_000 / 3;
    let (nullifiers, effects) = (third / NULLIFIER_ROW_BYTES, 2 * third / EFFECT_BYTES as u64);
    let nullifier_rows = spread(nullifiers).zip(spread(nullifiers).skip(1).chain([Fr::ZERO])).zip((1..GENESIS_LEAVES).cycle());
    let nullifier_rows =
        nullifier_rows.map(|((key, next), index)| sample::nullifier_row(key, next, u32::try_from(index).unwrap_or(1)));
    let effect_rows = spread(effects).map(|hash| {
        let fields = std::iter::successors(Some(hash), |field| Some(sha256_pair(hash, *field)));
        (
            [&[EFFECT_TABLE][..], &hash.to_be_bytes(), &[0; 10]].concat(),
            fields.flat_map(|field| field.to_be_bytes()).take(EFFECT_BYTES).collect(),
        )
    });
    let tables = Tables([
        (sample::FAMILY, write_files(&directory.join("nullifiers"), nullifier_rows)?),
        (DEFAULT_COLUMN_FAMILY_NAME, write_files(&directory.join("effects"), effect_rows)?),
    ]);
    let bytes: u64 = tables.0.iter().flat_map(|(_, files)| files).filter_map(|file| Some(file.metadata().ok()?.len())).sum();
    println!("{} MB of made-up rows are written", bytes / 1_000_000);
    Ok(tables)
}

/// Returns `count` field elements in ascending order, evenly spread over the 248-bit range of truncated hashes.
fn spread(count: u64) -> impl Iterator<Item = Fr> {
    let step: U256 = (U256::MAX >> 8) / U256::from(count + 1);
    (1..=count).filter_map(move |number| Fr::from_u256(step * U256::from(number)).ok())
}

fn write_files(stem: &Path, rows: impl Iterator<Item = (Vec<u8>, Vec<u8>)>) -> Result<Vec<PathBuf>> {
    let (mut options, mut rows, mut files) = (Options::default(), rows.peekable(), Vec::new());
    options.set_block_based_table_factory(&table_options(1 << 20));
    options.set_compression_type(DBCompressionType::None);
    while rows.peek().is_some() {
        let (path, mut file) =
            (PathBuf::from(format!("{}-{}.sst", stem.display(), files.len())), SstFileWriter::create(&options));
        file.open(&path)?;
        while file.file_size() < FILE_BYTES
            && let Some((key, value)) = rows.next()
        {
            file.put(key, value)?;
        }
        file.finish()?;
        files.push(path);
    }
    Ok(files)
}
