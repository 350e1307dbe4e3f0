//! Measures the processor time of an idle drop-in replica, and its requests to L1, at the pace of a public network.
//!
//! Another cluster publishes a checkpoint in every slot, so the replicas have a chain to follow. Their own keys are in no
//! committee. Two nodes have started through their companions, which stay connected.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ollin_bench_report::ReportSection;
use ollin_dev_l1::RollupProfile;
use ollin_protocol::official::Family;
use ollin_tests::cluster::TestCluster;
use ollin_tests::drop_in::{CompanionProcess, SignerClient, TypedDataContracts, attesters};
use ollin_tests::l1_proxy::{L1Proxy, L1ProxyMode};
use ollin_tests::world::World;

use crate::drop_in;
use crate::process;
use crate::setting::BenchSettings;

const KEYS: usize = 10;
/// The time after its timestamp at which an endpoint of mainnet typically has a block.
const BLOCK_DELAY: Duration = Duration::from_millis(2_500);
/// The number of slots that pass before the measurement. For eight slots, the replicas keep comparing the time by which the new
/// cluster's floor was set (safety rule R36).
const SETTLING_SLOTS: u64 = 8;
const MEASURED_SLOTS: u64 = 3;
const DAY: Duration = Duration::from_secs(86_400);

/// The totals of one replica since its start.
struct Totals {
    processor_time: Duration,
    /// The requests to L1, by JSON-RPC method.
    requests: BTreeMap<String, u64>,
}

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    drop_in::block_on(measure(setting))
}

async fn measure(setting: &BenchSettings) -> Result<ReportSection> {
    let profile = if setting.smoke { RollupProfile::Failover } else { RollupProfile::Real };
    let mut world = World::unstarted(profile, &setting.path("idle")).await?;
    drop_in::remove_test_settings(&mut world);
    world.create_cluster().await?;
    // The publishing cluster has already started, so only the measured replicas take the path of versions 5 and 6.
    world.site.imitate_later_release().await?;
    let (mut cluster, endpoints) = start_signing_cluster(&world).await?;
    let (contracts, mut companions) = (TypedDataContracts::read(world.l1_info()).await?, Vec::new());
    for node in ["node-1", "node-2"] {
        companions.push(CompanionProcess::start(&cluster.access(node, &[1, 2, 3]), &cluster.directory.join(node)).await?);
    }
    let last_unmeasured = world.clock().slot_now() + setting.repetitions(SETTLING_SLOTS);
    let slots = last_unmeasured + 1..=last_unmeasured + setting.repetitions(MEASURED_SLOTS);
    println!("measuring slots {} to {}, of {} s each", slots.start(), slots.end(), world.clock().slot_duration);
    wait_for_end(&world, last_unmeasured).await;
    // Replicas exchange what they know of a node for ten minutes after its last statement.
    for companion in &companions {
        SignerClient::new(companion.access.clone(), Family::V5, contracts)?.start().await?;
    }
    let (leader, started, before) = (cluster.wait_until_serving().await?, Instant::now(), totals(&cluster, &endpoints)?);
    wait_for_end(&world, *slots.end()).await;
    let (span, after) = (started.elapsed(), totals(&cluster, &endpoints)?);
    ensure!(cluster.leader().await? == leader, "the leader has moved while it was measured: use an idle machine");
    world.wait_until_settled(Duration::from_secs(60)).await?;
    let landed = world.chain().landed().await?;
    ensure!(slots.clone().all(|slot| landed.contains_key(&slot)), "a slot has no checkpoint, so there was less to read from L1");

    let mut section = ReportSection::new("idle");
    section.head(["replica", "of a core", "requests to L1 in a day, thousands", "by method"]);
    for ((id, before), after) in (1..).zip(before).zip(after) {
        section.row(row(if id == leader { "leader" } else { "follower" }, &before, &after, span));
    }
    world.stop().await?;
    Ok(section)
}

/// Starts and creates the measured cluster, with the default timers. Returns it with each replica's own L1 endpoint.
async fn start_signing_cluster(world: &World) -> Result<(TestCluster, Vec<L1Proxy>)> {
    let (keys, mut endpoints) = (attesters(0..KEYS), Vec::new());
    let mut cluster = TestCluster::prepare(&world.site, "signing", &keys).await?;
    drop_in::remove_test_settings(&mut cluster);
    for replica in &mut cluster.replicas {
        let endpoint = L1Proxy::start(world.l1_info()).await?;
        endpoint.set(L1ProxyMode::LateBlocks(BLOCK_DELAY));
        replica.set_env("ETHEREUM_HOSTS", endpoint.url());
        endpoints.push(endpoint);
    }
    cluster.start().await?;
    cluster.create(Family::V5, &keys).await?;
    Ok((cluster, endpoints))
}

/// Waits for the end of `slot` without polling, which would disturb the measurement.
async fn wait_for_end(world: &World, slot: u64) {
    let end_ms = world.clock().slot_end(slot) * 1000;
    tokio::time::sleep(Duration::from_millis(end_ms.saturating_sub(ollin_tests::clock::now_ms()))).await;
}

fn totals(cluster: &TestCluster, endpoints: &[L1Proxy]) -> Result<Vec<Totals>> {
    let mut totals = Vec::new();
    for (replica, endpoint) in cluster.replicas.iter().zip(endpoints) {
        let processor_time = process::cpu_time(replica.child().context("a replica has ended")?.pid())?;
        totals.push(Totals { processor_time, requests: endpoint.requests() });
    }
    Ok(totals)
}

fn row(role: &str, before: &Totals, after: &Totals, span: Duration) -> [String; 4] {
    let share = after.processor_time.saturating_sub(before.processor_time).div_duration_f64(span);
    let (mut total, mut methods) = (0.0, Vec::new());
    for (method, count) in &after.requests {
        let made = count - before.requests.get(method).unwrap_or(&0);
        let thousands = made as f64 * DAY.div_duration_f64(span) / 1000.0;
        total += thousands;
        methods.extend((made > 0).then(|| format!("`{method}` {thousands:.1}")));
    }
    [role.to_owned(), format!("{:.2} %", share * 100.0), format!("{total:.0}"), methods.join(", ")]
}
