//! Measures how long a replica and an official node each take to sync a chain with transactions from the development L1.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ollin_dev_l1::{Prover, RollupProfile};
use ollin_tests::official::{self, OfficialNodeProcess};
use ollin_tests::wait::until;
use ollin_tests::world::World;
use ollin_tests::{agreement, traffic};

use crate::report::{ReportSection, ms, ratio};
use crate::setting::BenchSettings;

/// The number of transactions in each block.
const BLOCK: usize = 22;
const SETUP: &str = "import { getKzg } from '@aztec/blob-lib';
const started = performance.now();
getKzg();
console.log(String(Math.round((performance.now() - started) * 1000)));";

/// The time that a node took to get the chain's last block into its world state, in microseconds.
struct ChainSyncTimes {
    from_start: u64,
    /// The time counted from the start of syncing, after the node has loaded and connected to L1.
    syncing: u64,
}

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    // An earlier benchmark may have installed the TLS crypto provider already, so the error is ignored.
    drop(rustls::crypto::ring::default_provider().install_default());
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(measure(setting))
}

async fn measure(setting: &BenchSettings) -> Result<ReportSection> {
    let mut world = World::start(RollupProfile::Demo, Prover::Off, &setting.path("history")).await?;
    let filled = setting.repetitions(50);
    let height = make_chain(&mut world, filled).await?;
    // The first sync is a warm-up, because the blob server prepares each blob on the first request for it.
    measure_replica(&mut world, 1, height).await?;
    let ours = measure_replica(&mut world, 2, height).await?;

    let mut section = ReportSection::new("history");
    section.line(format!("{height} blocks with {} transactions.\n", usize::try_from(filled)? * BLOCK));
    section.head(["", "syncing, ms", "blocks a second", "from the start of the process, ms"]);
    let row = |name: &str, read: &ChainSyncTimes| {
        [name.to_owned(), ms(read.syncing), ratio(height * 1_000_000, read.syncing), ms(read.from_start)]
    };
    section.row(row("Ollin", &ours));
    if setting.peers.is_some() {
        let (directory, last) = (setting.path("official"), format!("World state updated with L2 block {height} "));
        let log = directory.join("log");
        let setup = official_setup(setting)?;
        let (_node, mut theirs) = tokio::try_join!(
            OfficialNodeProcess::follower(world.l1_info(), &directory),
            time_sync_from_log(&log, "Starting archiver sync", &last)
        )?;
        theirs.syncing = theirs.syncing.saturating_sub(setup);
        section.row(row("official node", &theirs));
        let faster = ratio(theirs.syncing, ours.syncing);
        section.row(["times faster".to_owned(), String::new(), faster, ratio(theirs.from_start, ours.from_start)]);
    }
    world.stop().await?;
    Ok(section)
}

/// Returns the microseconds that the official software takes to load the KZG trusted setup. This is subtracted from the official
/// node's sync time for a fair comparison, because that node loads the setup during its sync and a replica loads it before.
fn official_setup(setting: &BenchSettings) -> Result<u64> {
    let script = setting.path("setup.mjs");
    std::fs::write(&script, SETUP)?;
    let output = Command::new(official::launcher_path()?).arg("script").arg(script).output()?;
    let said = String::from_utf8_lossy(&output.stdout);
    said.trim()
        .parse()
        .with_context(|| format!("the time of the trusted setup: {said} {}", String::from_utf8_lossy(&output.stderr)))
}

/// Makes the cluster publish `blocks` blocks' worth of transactions to L1, then kills the replicas. Returns the height of the
/// chain.
async fn make_chain(world: &mut World, blocks: u64) -> Result<u64> {
    world.wait_for_first_checkpoint().await?;
    for _ in 0..blocks {
        let last = traffic::send_round_robin(world, BLOCK).await?.pop().context("nothing was sent")?;
        traffic::wait_for_receipts(world, last, &["checkpointed"]).await?;
    }
    let height = agreement::height(world).await?;
    (1..=3).try_for_each(|id| world.kill(id).map(drop))?;
    Ok(height)
}

async fn measure_replica(world: &mut World, id: u64, height: u64) -> Result<ChainSyncTimes> {
    let replica = world.replica_mut(id);
    for store in ["data/archiver", "data/pool"] {
        std::fs::remove_dir_all(replica.directory().join(store))?;
    }
    std::fs::remove_file(replica.log_path())?;
    replica.start()?;
    let read =
        time_sync_from_log(&replica.log_path(), "replica started", &format!("checkpoint verified checkpoint={height} ")).await;
    replica.kill()?;
    read
}

/// Times a node's sync by polling its log file for the text `first`, which marks the start of syncing, and `last`, which marks
/// the end. The log is used because an official node answers no request while it syncs.
async fn time_sync_from_log(log: &Path, first: &str, last: &str) -> Result<ChainSyncTimes> {
    let started = Instant::now();
    let said = async |words: &str| -> Result<u64> {
        let look = || std::future::ready(std::fs::read_to_string(log).ok().filter(|text| text.contains(words)));
        until(format!("'{words}' in {}", log.display()), Duration::from_secs(300), look).await?;
        Ok(started.elapsed().as_micros().try_into()?)
    };
    let (begun, from_start) = (said(first).await?, said(last).await?);
    Ok(ChainSyncTimes { from_start, syncing: from_start - begun })
}
