//! Owns the replicas' processes, and kills one after another.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use super::OllinRelease;
use crate::child::Child;
use crate::cluster::TestCluster;
use crate::drop_in::Operator;
use crate::report::ScenarioOutcome;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::{until, until_every};

/// The time between a replica's return and the next kill, in milliseconds.
const PAUSE_MS: std::ops::Range<u64> = 1_000..6_000;
/// The time for which a killed replica stays down, in milliseconds.
const DOWNTIME_MS: std::ops::Range<u64> = 0..3_000;
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The only part of the scenario that starts or ends a replica. It fails if a replica ends by itself.
pub(super) struct Supervisor<'a> {
    cluster: &'a TestCluster,
    /// The release that the replicas are to run.
    release: Cell<OllinRelease>,
    pub(super) kills: Cell<u32>,
    pub(super) leader_kills: Cell<u32>,
    upgrades: Cell<u32>,
    /// The time since which all replicas have been back, or `None` while one is killed or upgraded.
    whole_since: Cell<Option<Instant>>,
}

/// The process and the release of each replica, by id.
pub(super) type Replicas = BTreeMap<u64, (Child, OllinRelease)>;

impl<'a> Supervisor<'a> {
    pub(super) fn new(cluster: &'a TestCluster) -> Self {
        Self {
            cluster,
            release: OllinRelease::Previous.into(),
            kills: 0.into(),
            leader_kills: 0.into(),
            upgrades: 0.into(),
            whole_since: None.into(),
        }
    }

    /// Starts all replicas, and raises the rules as the manual does before an import. That command causes the first election.
    pub(super) async fn start(&self) -> Result<Replicas> {
        let mut replicas = (1..=3).map(|id| Ok((id, self.launch(id, self.release.get())?))).collect::<Result<_>>()?;
        self.cluster.wait_for_l1().await?;
        self.cluster.run_program(&self.release.get().program()?, 1, &["cluster", "upgrade", "--all"]).await?.ensure_success()?;
        self.wait_until_whole(&mut replicas).await?;
        Ok(replicas)
    }

    /// Kills the leader and a follower in turn until `end`. After each kill, it upgrades one replica if one is outdated.
    pub(super) async fn run(&self, mut replicas: Replicas, seed: u64, end: &CancellationToken) -> Result<Replicas> {
        let mut random = StdRng::seed_from_u64(seed);
        let pause = |ms| tokio::time::sleep(Duration::from_millis(ms));
        while end.run_until_cancelled(pause(random.random_range(PAUSE_MS))).await.is_some() {
            self.wait_until_whole(&mut replicas).await?;
            let leader = Operator::new(self.cluster)?.status().await?["leader"].as_u64().context("no leader")?;
            let follower = TestCluster::ids_starting_with(leader)[random.random_range(1..3)];
            let victim = if self.kills.get().is_multiple_of(2) { leader } else { follower };
            let (mut process, release) = replicas.remove(&victim).context("an unknown replica leads")?;
            self.whole_since.set(None);
            process.kill()?;
            self.kills.update(|count| count + 1);
            self.leader_kills.update(|count| count + u32::from(victim == leader));
            pause(random.random_range(DOWNTIME_MS)).await;
            replicas.insert(victim, self.launch(victim, release)?);
            self.wait_until_whole(&mut replicas).await?;
            self.upgrade_one(&mut replicas).await?;
        }
        self.wait_until_whole(&mut replicas).await?;
        Ok(replicas)
    }

    /// Runs an operator's `command`. If it fails while a replica is down, it is repeated once that replica is back, as an operator
    /// would have to. Any other failure is final.
    pub(super) async fn despite_kills<T>(&self, command: impl AsyncFn() -> Result<T>) -> Result<T> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            let started = Instant::now();
            let result = command().await;
            let was_whole = self.whole_since.get().is_some_and(|since| since <= started);
            if result.is_ok() || was_whole || started > deadline {
                return result;
            }
            until("the return of the killed replica", STEP_TIMEOUT, || async { self.whole_since.get() }).await?;
        }
    }

    /// Has [`Self::run`] install the current build, and waits until all replicas run it.
    pub(super) async fn upgrade(&self) -> Result<()> {
        self.release.set(OllinRelease::Current);
        Ok(until("the upgrade of all replicas", STEP_TIMEOUT, || async { (self.upgrades.get() == 3).then_some(()) }).await?)
    }

    pub(super) fn check_restarts(&self, outcome: &mut ScenarioOutcome) {
        let (kills, leaders, upgrades) = (self.kills.get(), self.leader_kills.get(), self.upgrades.get());
        outcome.check(
            format!("replicas restarted one at a time, only for {kills} kills ({leaders} of leaders) and {upgrades} upgrades"),
            0 < leaders && leaders < kills,
        );
    }

    async fn upgrade_one(&self, replicas: &mut Replicas) -> Result<()> {
        let wanted = self.release.get();
        let Some((&id, (process, _))) = replicas.iter_mut().find(|(_, (_, release))| *release != wanted) else { return Ok(()) };
        self.whole_since.set(None);
        let status = process.terminate(STEP_TIMEOUT).await?;
        ensure!(status.success(), "replica {id} ended with {status}:\n{}", process.tail(10));
        replicas.insert(id, self.launch(id, wanted)?);
        self.wait_until_whole(replicas).await?;
        self.upgrades.update(|count| count + 1);
        Ok(())
    }

    fn launch(&self, id: u64, release: OllinRelease) -> Result<(Child, OllinRelease)> {
        let mut spec = self.cluster.replica(id).process_spec("log");
        spec.program = release.program()?;
        spec.environment.insert("OLLIN_AUTO_ADMIT".into(), "true".into());
        Ok((Child::start(spec)?, release))
    }

    /// Waits until every replica knows a leader and, once the cluster is created, serves nodes.
    async fn wait_until_whole(&self, replicas: &mut Replicas) -> Result<()> {
        let is_back = |status: Value| {
            let ports = &status["official_nodes"];
            status["leader"].is_u64() && (ports["ports_open"] == true || ports["closed_because"] == "the cluster is not created")
        };
        for (&id, (process, _)) in replicas {
            let poll = || {
                let has_ended = process.exit_status().is_some();
                async move { (has_ended || is_back(self.cluster.status(id).await)).then_some(()) }
            };
            let returned = until_every(POLL_INTERVAL, format!("the return of replica {id}"), STEP_TIMEOUT, poll).await;
            returned.with_context(|| process.tail(10))?;
            if let Some(status) = process.exit_status() {
                bail!("replica {id} ended by itself with {status}:\n{}", process.tail(10));
            }
        }
        self.cluster.wait_until_rules_are_known().await?;
        self.whole_since.update(|since| since.or(Some(Instant::now())));
        Ok(())
    }
}
