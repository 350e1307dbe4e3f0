//! Scenarios in which the links or the disks of drop-in replicas are slow, while a node signs through its companion.

pub(super) mod mixed_releases;
pub(super) mod slow_links;
pub(super) mod timers;

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use serde_json::Value;

use crate::cluster::{ClusterMode, Placement, ReplicaLinks, TestCluster};
use crate::drop_in::{CompanionProcess, SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester};
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;

/// The longest wait for a signature that the manual allows.
const PROMISED_WAIT: Duration = Duration::from_secs(10);
/// The time after which a node gives up, however busy the test's machine is.
const SIGNING_TIMEOUT: Duration = Duration::from_secs(45);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The number of attesters, which take turns. It exceeds the number of attempts in one slot.
const ATTESTERS: usize = 32;
const ALL_REPLICAS: [u64; 3] = [1, 2, 3];

/// A cluster whose links can be slowed down, with one node.
struct PaceScenario<'a> {
    site: &'a TestChain,
    cluster: TestCluster,
    links: ReplicaLinks,
    _companion: CompanionProcess,
    node: SignerClient,
    attesters: Vec<DevAccount>,
    floor: u64,
    outcome: ScenarioOutcome,
}

impl<'a> PaceScenario<'a> {
    /// Creates a cluster of replicas that run the program `ollin`, over quick links.
    async fn start(site: &'a TestChain, name: &str, ollin: &Path) -> Result<Self> {
        let attesters = Vec::from_iter((0..ATTESTERS).map(attester));
        let directory = site.directory.join("cluster");
        let mut cluster =
            TestCluster::prepare_in(site, directory, ClusterMode::DropIn, Placement::LoopbackByName, &attesters).await?;
        cluster.replicas.iter_mut().for_each(|replica| replica.set_program(ollin.to_owned()));
        let links = ReplicaLinks::install(&mut cluster)?;
        cluster.start().await?;
        let floor = cluster.create(Family::V5, &attesters).await?;
        let companion =
            CompanionProcess::start(&cluster.access("node-1", &ALL_REPLICAS), &site.directory.join("companion")).await?;
        let node = SignerClient::new(companion.access.clone(), Family::V5, site.rollup)?;
        Ok(Self { site, cluster, links, _companion: companion, node, attesters, floor, outcome: ScenarioOutcome::new(name, &[]) })
    }

    /// Asks for new attestations until one is signed. Returns the time that this took.
    async fn sign(&mut self) -> Result<Duration> {
        self.site.wait_for_slot(self.floor + 1).await?;
        let started = Instant::now();
        loop {
            self.attesters.rotate_left(1);
            let duty = TestDuty::new(&self.attesters[0], self.site.clock.slot_now(), TestDutyKind::Attestation);
            let answer = self.node.sign(&duty).await;
            if matches!(answer, Ok(SigningOutcome::Signed)) {
                return Ok(started.elapsed());
            }
            ensure!(started.elapsed() < SIGNING_TIMEOUT, "nothing is signed: {answer:?}\n{}", self.cluster.log_tails(8));
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Checks that a duty is signed. Only an idle machine must also keep the promised time.
    async fn check_signs(&mut self, situation: &str) -> Result<()> {
        let took = self.sign().await.with_context(|| situation.to_owned())?;
        self.outcome.optional_check(format!("{situation}, a duty is signed within 10 s: {took:.1?}"), took <= PROMISED_WAIT);
        Ok(())
    }

    /// Waits until every replica has at least doubled its timeouts.
    async fn wait_for_slow_pace(&self) -> Result<()> {
        for id in ALL_REPLICAS {
            self.cluster.wait_for_status(id, "a slow pace", |status| pace(status) >= Some(2.0)).await?;
        }
        Ok(())
    }
}

fn pace(status: &Value) -> Option<f64> {
    status["leadership"]["timers"]["pace"].as_f64()
}
