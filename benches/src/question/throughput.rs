//! Measures the throughput of transfers from `sendTx` to L1. They are sent as fast as they are accepted, first to three replicas
//! and then to one official sequencer.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use ollin_bench_report::{ReportSection, median, ms, ratio};
use ollin_dev_l1::{RollupProfile, test_transaction};
use ollin_protocol::tx::{Tx, TxHash};
use ollin_tests::official::{OfficialNodeProcess, PeerDiscovery};
use ollin_tests::peering::SUB_SLOTS;
use ollin_tests::rpc::Rpc;
use ollin_tests::traffic;
use ollin_tests::wait::until_every;
use ollin_tests::world::World;
use serde_json::{Value, json};

use crate::drop_in::{block_on, remove_test_settings};
use crate::process::cpu_time_with_children;
use crate::setting::BenchSettings;

/// The number of transfers sent in the throughput test. A pool of the default size holds them all.
const TRANSFERS: u64 = 900;
/// The number of transfers that are sent one at a time before the throughput test, to measure how long a transaction takes to get
/// into a proposed block.
const PROBES: u64 = 7;
/// The number of concurrent `sendTx` requests.
const SENDERS: usize = 6;
/// The environment variables that configure the measured sequencers. They raise the transaction limit so far that only the
/// protocol's gas limit and the timetable limit a block's size.
const LIMITS: [(&str, &str); 3] = [SUB_SLOTS[0], SUB_SLOTS[1], ("SEQ_MAX_TX_PER_BLOCK", "1000")];
/// The time allowed for all transfers to reach L1. The benchmark fails after that.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(900);
/// The mana limit of one checkpoint on the development rollup.
const MANA_LIMIT: u64 = 200_000_000;

/// A replica or an official node to which the benchmark sends transactions.
struct MeasuredNode {
    rpc: Rpc,
    pid: u32,
}

struct ThroughputResults {
    to_proposed_us: u64,
    admitting_us: u64,
    /// The time from the first `sendTx` until the last transfer is on L1.
    landing_us: u64,
    fullest_checkpoint: u64,
    /// The CPU time that each node used per transfer. The node that builds the blocks comes first.
    processor_us: Vec<u64>,
}

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    block_on(compare(setting))
}

async fn compare(setting: &BenchSettings) -> Result<ReportSection> {
    let (count, mut world) =
        (setting.repetitions(TRANSFERS), World::unstarted(RollupProfile::Failover, &setting.path("cluster")).await?);
    let slot_s = world.l1_info().slot_duration;
    let nodes = start_cluster(&mut world).await?;
    let ours = measure(&world, &nodes, setting).await?;
    world.stop().await?;
    let theirs = if setting.peers.is_some() { Some(measure_official(setting).await?) } else { None };

    let most = MANA_LIMIT / u64::from(test_transaction(0, 0).data.gas_used.l2_gas);
    let mut section = ReportSection::new("throughput");
    section.line(format!(
        "{count} transfers. The mana limit allows {most} in a checkpoint, which is {} a second.",
        ratio(most, slot_s)
    ));
    section.head(["", "Ollin", "official sequencer"]);
    let mut row = |name: &str, figure: &dyn Fn(&ThroughputResults) -> String| {
        section.row([name.to_owned(), figure(&ours), theirs.as_ref().map_or_else(|| "-".to_owned(), figure)]);
    };
    row("admitted, a second", &|side| ratio(count * 1_000_000, side.admitting_us));
    row("on L1, a second, from the first `sendTx` to the last checkpoint", &|side| ratio(count * 1_000_000, side.landing_us));
    row("transfers in the fullest checkpoint", &|side| side.fullest_checkpoint.to_string());
    row("processor time for a transfer, all processes together, ms", &|side| ms(side.processor_us.iter().sum()));
    row("the same of the leader alone, ms", &|side| ms(side.processor_us[0]));
    row("from `sendTx` to `proposed` without other load, median ms", &|side| ms(side.to_proposed_us));
    if let Some(theirs) = &theirs {
        let share = ratio(ours.processor_us.iter().sum(), theirs.processor_us[0]);
        section.line(format!("\nThe three replicas together take {share} of the official node's processor time."));
    }
    Ok(section)
}

/// Starts the replicas, and returns them with the leader first.
async fn start_cluster(world: &mut World) -> Result<Vec<MeasuredNode>> {
    remove_test_settings(world);
    for id in 1..=3 {
        let replica = world.replica_mut(id);
        LIMITS.iter().for_each(|(name, value)| replica.set_env(name, *value));
        replica.start()?;
    }
    world.create_cluster().await?;
    let leader = world.wait_until_settled(Duration::from_secs(60)).await?;
    let mut replicas: Vec<_> = world.replicas().iter().collect();
    replicas.sort_by_key(|replica| replica.id() != leader);
    let nodes = replicas
        .into_iter()
        .map(|replica| Some(MeasuredNode { rpc: replica.public().with_long_timeout(), pid: replica.child()?.pid() }));
    nodes.collect::<Option<_>>().context("a replica has ended")
}

async fn measure_official(setting: &BenchSettings) -> Result<ThroughputResults> {
    let world = World::unstarted(RollupProfile::Failover, &setting.path("official")).await?;
    let key = world.l1_info().validators.first().context("no validator")?.private_key.to_string();
    let settings = LIMITS.into_iter().chain([("VALIDATOR_PRIVATE_KEYS", key.as_str())]);
    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let official =
        OfficialNodeProcess::validator(world.l1_info(), &world.directory().join("node"), settings, PeerDiscovery::None).await?;
    let measured = measure(&world, &[MeasuredNode { rpc: official.rpc(), pid: official.pid() }], setting).await?;
    drop(official);
    world.stop().await.map(|()| measured)
}

async fn measure(world: &World, nodes: &[MeasuredNode], setting: &BenchSettings) -> Result<ThroughputResults> {
    let count = setting.repetitions(TRANSFERS);
    let transfers: Vec<Tx> = (0..count).map(|seed| test_transaction(world.l1_info().rollup_version, seed)).collect();
    world.wait_for_first_checkpoint().await?;
    let mut probes = Vec::new();
    for (_, node) in (0..setting.repetitions(PROBES)).zip(nodes.iter().cycle()) {
        probes.push(time_to_proposed(&node.rpc, &traffic::build_tx(world, |_| ())).await?);
    }
    // Wait for the start of a slot, so that Ollin and the official sequencer are measured alike.
    let first_slot = world.clock().slot_now() + 1;
    world.wait_for_slot_end(first_slot - 1).await?;

    let processor = || nodes.iter().map(|node| cpu_time_with_children(node.pid)).collect::<Result<Vec<_>>>();
    let (before, started) = (processor()?, Instant::now());
    let sends = stream::iter(transfers.iter().zip(nodes.iter().cycle())).map(|(tx, node)| traffic::send(&node.rpc, tx));
    let mut waiting: BTreeSet<TxHash> = sends.buffer_unordered(SENDERS).try_collect().await?;
    let (admitting, mut fullest) = (started.elapsed(), 0);
    for slot in first_slot.. {
        anyhow::ensure!(
            started.elapsed() < PUBLISH_TIMEOUT,
            "{} transfers are not on L1 after {PUBLISH_TIMEOUT:?}",
            waiting.len()
        );
        if world.wait_for_slot_result(slot).await?.is_some() {
            let landed = traffic::transactions_on_l1(world, slot).await?.remove(&slot).unwrap_or_default();
            println!("slot {slot}: {} transactions", landed.len());
            fullest = landed.iter().filter(|hash| waiting.remove(hash)).count().max(fullest);
        }
        if waiting.is_empty() {
            break;
        }
    }
    let (landing, after) = (started.elapsed(), processor()?);
    Ok(ThroughputResults {
        to_proposed_us: median(probes).context("no probe")?,
        admitting_us: micros(admitting),
        landing_us: micros(landing),
        fullest_checkpoint: fullest.try_into()?,
        processor_us: after.into_iter().zip(before).map(|(after, before)| micros(after.saturating_sub(before)) / count).collect(),
    })
}

async fn time_to_proposed(node: &Rpc, tx: &Tx) -> Result<u64> {
    let started = Instant::now();
    traffic::send(node, tx).await?;
    let look = || async { node.call::<Value>("node_getTxReceipt", json!([tx.hash])).await.ok()?["blockNumber"].as_u64() };
    until_every(Duration::from_millis(50), "a block with the transfer", Duration::from_secs(120), look).await?;
    Ok(micros(started.elapsed()))
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}
