//! Measures the processor time of an idle drop-in replica, and its requests to L1, at the pace of a public network.
//!
//! Another cluster publishes a checkpoint in every slot, so the replicas have a chain to follow. Their own keys are in no
//! committee. Two nodes have started through their companions, which stay connected. If the run has a peer, a second such
//! cluster runs that program during the same slots.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ollin_bench_report::ReportSection;
use ollin_dev_l1::RollupProfile;
use ollin_protocol::official::Family;
use ollin_tests::cluster::TestCluster;
use ollin_tests::drop_in::{CompanionProcess, SignerClient, TypedDataContracts, attesters};
use ollin_tests::l1_proxy::{L1Proxy, L1ProxyMode};
use ollin_tests::program::program;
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

/// A measured cluster, with the companions of its two nodes.
struct IdleCluster {
    companions: Vec<CompanionProcess>,
    cluster: TestCluster,
    /// Each replica's own L1 endpoint, which counts its requests.
    endpoints: Vec<L1Proxy>,
}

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
    let mut clusters = vec![IdleCluster::start(&world, "signing", program("ollin")?).await?];
    if let Some(ollin) = setting.peer_program.clone() {
        clusters.push(IdleCluster::start(&world, "peer", ollin).await?);
    }
    let last_unmeasured = world.clock().slot_now() + setting.repetitions(SETTLING_SLOTS);
    let slots = last_unmeasured + 1..=last_unmeasured + setting.repetitions(MEASURED_SLOTS);
    println!("measuring slots {} to {}, of {} s each", slots.start(), slots.end(), world.clock().slot_duration);
    wait_for_end(&world, last_unmeasured).await;
    let mut leaders = Vec::new();
    for idle in &mut clusters {
        idle.start_nodes(&world).await?;
        leaders.push(idle.cluster.wait_until_serving().await?);
    }
    let started = Instant::now();
    let before = clusters.iter().map(IdleCluster::totals).collect::<Result<Vec<_>>>()?;
    wait_for_end(&world, *slots.end()).await;
    let span = started.elapsed();
    let after = clusters.iter().map(IdleCluster::totals).collect::<Result<Vec<_>>>()?;
    for (idle, &leader) in clusters.iter().zip(&leaders) {
        ensure!(idle.cluster.leader().await? == leader, "the leader has moved while it was measured: use an idle machine");
    }
    world.wait_until_settled(Duration::from_secs(60)).await?;
    let landed = world.chain().landed().await?;
    ensure!(slots.clone().all(|slot| landed.contains_key(&slot)), "a slot has no checkpoint, so there was less to read from L1");

    let mut section = ReportSection::new("idle");
    section.head(["replica", "of a core", "requests to L1 in a day, thousands", "by method"]);
    for (index, leader) in leaders.into_iter().enumerate() {
        let owner = if index == 0 { "" } else { "the peer's " };
        for ((id, before), after) in (1..).zip(&before[index]).zip(&after[index]) {
            let role = if id == leader { "leader" } else { "follower" };
            section.row(row(&format!("{owner}{role}"), before, after, span));
        }
    }
    world.stop().await?;
    Ok(section)
}

impl IdleCluster {
    /// Starts and creates a cluster with the default timers. Its replicas and companions run the program `ollin`.
    async fn start(world: &World, name: &str, ollin: PathBuf) -> Result<Self> {
        let (keys, mut endpoints) = (attesters(0..KEYS), Vec::new());
        let mut cluster = TestCluster::prepare(&world.site, name, &keys).await?;
        drop_in::remove_test_settings(&mut cluster);
        for replica in &mut cluster.replicas {
            let endpoint = L1Proxy::start(world.l1_info()).await?;
            endpoint.set(L1ProxyMode::LateBlocks(BLOCK_DELAY));
            replica.set_env("ETHEREUM_HOSTS", endpoint.url());
            replica.set_program(ollin.clone());
            endpoints.push(endpoint);
        }
        cluster.start().await?;
        cluster.create(Family::V5, &keys).await?;
        let mut companions = Vec::new();
        for node in ["node-1", "node-2"] {
            let replicas = cluster.access(node, &[1, 2, 3]);
            companions.push(CompanionProcess::start_program(ollin.clone(), &replicas, &cluster.directory.join(node)).await?);
        }
        Ok(Self { companions, cluster, endpoints })
    }

    /// Starts a node at each companion. Replicas exchange what they know of a node for ten minutes after its last statement.
    async fn start_nodes(&self, world: &World) -> Result<()> {
        let contracts = TypedDataContracts::read(world.l1_info()).await?;
        for companion in &self.companions {
            SignerClient::new(companion.access.clone(), Family::V5, contracts)?.start().await?;
        }
        Ok(())
    }

    fn totals(&self) -> Result<Vec<Totals>> {
        let mut totals = Vec::new();
        for (replica, endpoint) in self.cluster.replicas.iter().zip(&self.endpoints) {
            let processor_time = process::cpu_time(replica.child().context("a replica has ended")?.pid())?;
            totals.push(Totals { processor_time, requests: endpoint.requests() });
        }
        Ok(totals)
    }
}

/// Waits for the end of `slot` without polling, which would disturb the measurement.
async fn wait_for_end(world: &World, slot: u64) {
    let end_ms = world.clock().slot_end(slot) * 1000;
    tokio::time::sleep(Duration::from_millis(end_ms.saturating_sub(ollin_tests::clock::now_ms()))).await;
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
