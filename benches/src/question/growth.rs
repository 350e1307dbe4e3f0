//! Measures how performance changes with the amount of data. It times admitting a transaction, building a block and reading
//! state, first with a small archiver database and transaction pool, then with ten times as much data in both.

mod made_up;

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use ollin_dev_l1::{RollupProfile, test_transaction};
use ollin_protocol::field::Fr;
use ollin_protocol::hash::sha256_pair;
use ollin_protocol::tx::{Padded, Tx};
use ollin_tests::replica::ReplicaProcess;
use ollin_tests::wait::until_every;
use ollin_tests::world::World;
use ollin_tests::{contract, traffic};
use serde_json::{Value, json};

use crate::process::peak_memory_kib;
use crate::report::{ReportSection, ms, ratio};
use crate::sample::median;
use crate::setting::BenchSettings;

/// The size of the archiver's database in megabytes and the number of pending transactions, first for the small run and then for
/// the large run.
const SIZES: [(u64, u64); 2] = [(500, 1_000), (5_000, 10_000)];
/// The ids of the replicas that run during the measurement. Two of the three are a quorum, and running the third would only make
/// it slower to load the test data.
const RUNNING: [u64; 2] = [1, 2];
const BLOCK: u64 = 32;
/// The number of blocks that are built to get a median build time.
const BLOCKS: u64 = 7;
const ADMISSIONS: u64 = 200;
const WITNESSES: u64 = 1_000;
/// The fee payer of all transfers. A single payer for the whole pool is the worst case for the pool's balance check.
const PAYER: Fr = Fr::from_u64(1_000);
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);

struct GrowthResults {
    /// The median microseconds to admit a transaction, to build a block, and to answer a Merkle witness query.
    times_us: [u64; 3],
    peak_mib: u64,
}

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    // An earlier benchmark may have installed the TLS crypto provider already, so the error is ignored.
    drop(rustls::crypto::ring::default_provider().install_default());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let sizes = SIZES.map(|(megabytes, pending)| (setting.repetitions(megabytes), setting.repetitions(pending)));
    let (small, large) = (runtime.block_on(measure(setting, sizes[0]))?, runtime.block_on(measure(setting, sizes[1]))?);

    let mut section = ReportSection::new("growth");
    let [small_head, large_head] = sizes.map(|(megabytes, pending)| format!("{megabytes} MB, {pending} pending"));
    section.head(["", &small_head, &large_head, "times as much"]);
    let names = ["admitting a transfer, ms".to_owned(), format!("building a block of {BLOCK}, ms"), "a witness, ms".to_owned()];
    for (name, (small, large)) in names.into_iter().zip(small.times_us.into_iter().zip(large.times_us)) {
        section.row([name, ms(small), ms(large), ratio(large, small)]);
    }
    let peaks = [small.peak_mib, large.peak_mib];
    section.row([
        "peak resident memory of a replica, MiB".to_owned(),
        peaks[0].to_string(),
        peaks[1].to_string(),
        ratio(peaks[1], peaks[0]),
    ]);
    Ok(section)
}

async fn measure(setting: &BenchSettings, (megabytes, pending): (u64, u64)) -> Result<GrowthResults> {
    let place = setting.path("growth");
    let mut world = World::unstarted(RollupProfile::Demo, &place).await?;
    start_with_archive(&mut world, megabytes).await?;
    let leader = world.wait_for_leader(None, SETTLE_TIMEOUT).await?.0;
    let deposit = traffic::build_public_tx(&world, &[], &[contract::deposit(PAYER, u128::MAX >> 1)]);
    traffic::slot_of(&world, traffic::send(world.replica(leader).public(), &deposit).await?).await?;

    let (leader, template) = (world.replica(leader), test_transaction(world.l1_info().rollup_version, 0));
    let mut transfers = (1..).map(|number| transfer(&template, number));
    // New blocks keep removing transfers from the pool, so send more until the pool has reached its target size.
    while let Some(lacking) = pending
        .checked_sub(leader.public().with_long_timeout().call("node_getPendingTxCount", json!([])).await?)
        .filter(|lacking| *lacking > 0)
    {
        println!("{megabytes} MB: sending {lacking} transfers");
        let some = transfers.by_ref().take(usize::try_from(lacking + BLOCK)?);
        let sends = stream::iter(some).map(|tx| async move { traffic::send(leader.public(), &tx).await.map(drop) });
        sends.buffer_unordered(4).try_collect::<()>().await?;
    }

    let (mut admissions, mut witnesses) = (Vec::new(), Vec::new());
    for tx in transfers.take(usize::try_from(setting.repetitions(ADMISSIONS))?) {
        admissions.push(timed(traffic::send(leader.public(), &tx)).await?);
    }
    for number in 0..setting.repetitions(WITNESSES) {
        let absent = json!(["latest", sha256_pair(Fr::ZERO, Fr::from_u64(number))]);
        witnesses.push(timed(leader.public().call::<Value>("node_getLowNullifierMembershipWitness", absent)).await?);
    }
    let blocks = next_blocks_us(&world, leader, if setting.smoke { 0 } else { usize::try_from(BLOCKS)? }).await?;
    let peaks = world.replicas().iter().filter_map(ReplicaProcess::child).map(|child| Ok(peak_memory_kib(child.pid())? / 1024));
    let peak_mib = peaks.collect::<Result<Vec<u64>>>()?.into_iter().max().context("no replica runs")?;
    world.stop().await?;
    std::fs::remove_dir_all(place)?;
    Ok(GrowthResults { times_us: [admissions, blocks, witnesses].map(|times| median(times).unwrap_or(0)), peak_mib })
}

/// Creates the cluster, stops it before any transaction, adds `megabytes` of synthetic rows to the archivers' databases, and
/// restarts the replicas listed in [`RUNNING`].
async fn start_with_archive(world: &mut World, megabytes: u64) -> Result<()> {
    for id in 1..=3 {
        let replica = world.replica_mut(id);
        replica.set_env("P2P_MAX_PENDING_TX_COUNT", "16384");
        replica.set_env("SEQ_MAX_TX_PER_BLOCK", BLOCK.to_string());
        replica.start()?;
    }
    world.create_cluster().await?;
    world.wait_for_first_checkpoint().await?;
    (1..=3).try_for_each(|id| world.kill(id).map(drop))?;
    let tables = made_up::write_tables(&world.directory().join("tables"), megabytes)?;
    for id in RUNNING {
        tables.add_to(&world.replica(id).directory().join("data/archiver"))?;
        world.replica_mut(id).start()?;
    }
    Ok(())
}

/// Returns a copy of `template` with unique notes and nullifiers. The transaction hash is not updated, because the node
/// recomputes it.
fn transfer(template: &Tx, number: u64) -> Tx {
    let mut tx = template.clone();
    let fields = |first: u64, count: u64| {
        (first..first + count).map(|place| sha256_pair(Fr::from_u64(number), Fr::from_u64(place))).collect()
    };
    let effects = traffic::side_effects(&mut tx);
    effects.nullifiers = Padded::new(fields(0, 3)).unwrap_or_default();
    effects.note_hashes = Padded::new(fields(3, 2)).unwrap_or_default();
    tx.data.fee_payer = PAYER;
    tx
}

/// Waits for `count` more blocks, and returns each block's build time in microseconds, from reading the pool to hashing the
/// trees.
async fn next_blocks_us(world: &World, leader: &ReplicaProcess, count: usize) -> Result<Vec<u64>> {
    let all = || -> Vec<u64> {
        let log = std::fs::read_to_string(leader.log_path()).unwrap_or_default();
        let took_ms = |line: &str| line.split_once("took_ms=")?.1.split_whitespace().next()?.parse::<u64>().ok();
        log.lines().filter(|line| line.contains("block executed")).filter_map(took_ms).map(|ms| 1000 * ms).collect()
    };
    let before = all().len();
    let look = || std::future::ready(Some(all().split_off(before)).filter(|new| new.len() >= count));
    Ok(until_every(Duration::from_secs(1), "further blocks", world.clock().slots(4 * u32::try_from(BLOCKS)?), look).await?)
}

async fn timed<T>(request: impl Future<Output = Result<T>>) -> Result<u64> {
    let started = Instant::now();
    request.await?;
    Ok(started.elapsed().as_micros().try_into()?)
}
