//! Measures the world state's work to build and to sync a block, and compares it with the official world state on the same
//! transaction effects.

use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ollin_bench_report::{ReportSection, median, ms, ratio};
use ollin_protocol::blob::{PublicDataWrite, TxEffect};
use ollin_protocol::chain::{BlockContent, ChainState, CheckpointBuilder, CheckpointInputs};
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::Genesis;
use ollin_protocol::hash::sha256_pair;
use ollin_protocol::units::CheckpointNumber;
use ollin_world_state::{SealedBlock, WorldState, column_families, table_options};
use rocksdb::{DB, Options, WriteBatch};
use rustix::time::{ClockId, clock_gettime};
use serde::Deserialize;

use crate::LibrarySettings;

/// The number of transactions in each block.
const BLOCK: u64 = 22;

/// The number of notes and nullifiers in one kind of test transaction.
struct TransactionKind {
    name: &'static str,
    notes: usize,
    nullifiers: usize,
}

const SHAPES: [TransactionKind; 2] = [
    TransactionKind { name: "2 notes, 3 nullifiers, 3 writes", notes: 2, nullifiers: 3 },
    TransactionKind { name: "64 notes, 64 nullifiers, 3 writes", notes: 64, nullifiers: 64 },
];

/// The build time and the sync time of each block, and the final archive root.
#[derive(Deserialize)]
struct StateResults {
    blocks: Vec<[WallAndCpuTime; 2]>,
    archive: Fr,
}

#[derive(Clone, Copy, Default, Deserialize)]
struct WallAndCpuTime {
    wall_us: u64,
    processor_us: u64,
}

pub(super) fn answer(setting: &LibrarySettings) -> Result<ReportSection> {
    let mut section = ReportSection::new("state");
    section.head(["a transaction of", "work", "Ollin, ms", "official, ms", "times faster", "in processor time"]);
    for shape in &SHAPES {
        let blocks = blocks(shape, setting.repetitions(40));
        let (ours, official) = (ours(setting, shape, &blocks)?, official(setting, &blocks)?);
        ensure!(official.as_ref().is_none_or(|official| official.archive == ours.archive), "the two have built different chains");
        for (index, work) in ["building", "syncing"].into_iter().enumerate() {
            let (own, theirs) = (ours.median(index), official.as_ref().map(|official| official.median(index)));
            let beside = |show: &dyn Fn(WallAndCpuTime) -> String| theirs.map_or_else(|| "-".to_owned(), show);
            section.row([
                shape.name.to_owned(),
                work.to_owned(),
                ms(own.wall_us),
                beside(&|theirs| ms(theirs.wall_us)),
                beside(&|theirs| ratio(theirs.wall_us, own.wall_us)),
                beside(&|theirs| ratio(theirs.processor_us, own.processor_us)),
            ]);
        }
    }
    Ok(section)
}

impl StateResults {
    /// Returns the median time per transaction over all blocks. `work` selects what was timed: 0 for building a block, 1 for
    /// syncing it.
    fn median(&self, work: usize) -> WallAndCpuTime {
        let of = |part: fn(WallAndCpuTime) -> u64| {
            median(self.blocks.iter().map(|block| part(block[work])).collect()).unwrap_or(0) / BLOCK
        };
        WallAndCpuTime { wall_us: of(|spent| spent.wall_us), processor_us: of(|spent| spent.processor_us) }
    }
}

fn blocks(shape: &TransactionKind, count: u64) -> Vec<Vec<TxEffect>> {
    let mut fields = (0..).map(|index| sha256_pair(Fr::ZERO, Fr::from_u64(index)));
    let mut effect = || TxEffect {
        note_hashes: fields.by_ref().take(shape.notes).collect(),
        nullifiers: fields.by_ref().take(shape.nullifiers).collect(),
        public_data_writes: fields.by_ref().take(3).map(|value| PublicDataWrite { leaf_slot: value, value }).collect(),
        ..TxEffect::default()
    };
    (0..count).map(|_| (0..BLOCK).map(|_| effect()).collect()).collect()
}

fn ours(setting: &LibrarySettings, shape: &TransactionKind, blocks: &[Vec<TxEffect>]) -> Result<StateResults> {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    let db = Arc::new(DB::open_cf_descriptors(&options, setting.path(shape.name), column_families(&table_options(32 << 20)))?);
    let state = WorldState::open(Arc::clone(&db), &Genesis::default())?;
    let (mut chain, mut spent) = (ChainState::genesis(), Vec::new());
    for (number, effects) in (1..).zip(blocks) {
        let inputs = CheckpointInputs {
            checkpoint: CheckpointNumber::new(number),
            first_block: chain.next_block(),
            ..CheckpointInputs::default()
        };
        let ((block, builder), building) = timed(|| {
            let content = BlockContent { state: sealed(&state, effects)?.state().partial, effects: effects.clone(), mana: 0 };
            let mut builder = CheckpointBuilder::begin(&chain, inputs)?;
            Ok((builder.add(&content)?, builder))
        })?;
        let ((), syncing) = timed(|| {
            let mut batch = WriteBatch::default();
            state.commit(&[sealed(&state, effects)?.close(block.hash)?], &mut batch)?;
            Ok(db.write(batch)?)
        })?;
        chain = builder.finish()?.state;
        spent.push([building, syncing]);
    }
    Ok(StateResults { blocks: spent, archive: state.tip()?.state().archive.root })
}

fn sealed(state: &WorldState, effects: &[TxEffect]) -> Result<SealedBlock> {
    let mut fork = state.fork()?;
    fork.begin_checkpoint(&[])?;
    effects.iter().try_for_each(|effect| fork.apply(effect))?;
    Ok(fork.seal()?)
}

fn timed<T>(work: impl FnOnce() -> Result<T>) -> Result<(T, WallAndCpuTime)> {
    let processor = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime));
    let (started, before) = (Instant::now(), processor()?);
    let done = work()?;
    Ok((
        done,
        WallAndCpuTime {
            wall_us: started.elapsed().as_micros().try_into()?,
            processor_us: (processor()? - before).as_micros().try_into()?,
        },
    ))
}

fn official(setting: &LibrarySettings, blocks: &[Vec<TxEffect>]) -> Result<Option<StateResults>> {
    let Some(launcher) = &setting.official else { return Ok(None) };
    let [script, input, output] = ["state.mjs", "effects.json", "measured.json"].map(|name| setting.path(name));
    let bytes: Vec<Vec<_>> = blocks.iter().map(|block| block.iter().map(TxEffect::to_bytes).collect()).collect();
    std::fs::write(&script, include_str!("state.mjs"))?;
    std::fs::write(&input, serde_json::to_vec(&bytes)?)?;
    let mut command = Command::new(launcher);
    command.arg("script").args([&script, &input, &output]).env("LOG_LEVEL", "error").env("TMPDIR", &setting.directory);
    ensure!(command.stdout(std::io::stderr()).status()?.success(), "the official world state failed (above)");
    serde_json::from_slice(&std::fs::read(output)?).context("what the official world state measured")
}
