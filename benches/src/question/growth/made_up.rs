//! Table files of made-up rows: a third of their bytes are nullifiers, and the rest are the effects of transactions.
//!
//! The keys are spread over the whole field, so that the look-ups of real transactions land among them.

use std::path::{Path, PathBuf};

use alloy_primitives::U256;
use anyhow::Result;
use ollin_protocol::field::Fr;
use ollin_protocol::hash::sha256_pair;
use ollin_world_state::{column_families, sample, table_options};
use rocksdb::{DB, DBCompressionType, DEFAULT_COLUMN_FAMILY_NAME, IngestExternalFileOptions, Options, SstFileWriter};

/// Size of a table file, as RocksDB makes them.
const FILE_BYTES: u64 = 64 << 20;
/// Approximate size on disk of a nullifier's row.
const NULLIFIER_ROW_BYTES: u64 = 87;
/// Size of a transfer's effect.
const EFFECT_BYTES: usize = 45 * 32;
/// First byte of the archive's keys of effects, which go on with the hash and ten bytes for the place.
const EFFECT_TABLE: u8 = b'e';
/// The nullifier tree has this many leaves from the start. The made-up leaves claim their places.
const GENESIS_LEAVES: u64 = 128;

/// The files for each column family.
pub(super) struct Tables([(&'static str, Vec<PathBuf>); 2]);

impl Tables {
    /// Adds the files to the archive of a stopped replica, by hard links.
    pub(super) fn add_to(&self, archive: &Path) -> Result<()> {
        let db = DB::open_cf_descriptors(&Options::default(), archive, column_families(&table_options(1 << 20)))?;
        let mut options = IngestExternalFileOptions::default();
        options.set_move_files(true);
        for (family, files) in &self.0 {
            // RocksDB takes away the names that it is given.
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

/// Returns `count` rising field elements, evenly spread over the 248 bits that truncated hashes have.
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
