//! The scenarios in which one cause hits all three replicas at once. Either signing goes on, or a metric that an alert watches
//! shows the cause. The replicas run in drop-in mode.

mod clients;
mod host;
mod l1;

use anyhow::{Context, Result};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;

use super::alert_metrics::{ReplicaMode, check_alert_metrics, start_alone};
use super::metrics::series;
use crate::cluster::TestCluster;
use crate::drop_in::{SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester};
use crate::network::which;
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until;

/// The soft and the hard limit on open files with which the replicas start. Idle clients open more connections than that.
const OPEN_FILES: [u32; 2] = [512, 1024];

struct SharedCauseScenario<'a> {
    site: &'a TestChain,
    cluster: TestCluster,
    attester: DevAccount,
    outcome: ScenarioOutcome,
}

/// Runs the causes that come from L1, from the replicas' clients and from the reader of their log.
pub(super) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let mut stage = SharedCauseScenario::of(site, TestCluster::prepare(site, "cluster", &[attester(0)]).await?, "shared-causes");
    let endpoints = stage.cluster.use_l1_proxies().await?;
    let collectors = stage.cluster.use_log_collectors()?;
    for replica in &mut stage.cluster.replicas {
        replica.extend_prefix([which("prlimit")?.into(), format!("--nofile={}:{}", OPEN_FILES[0], OPEN_FILES[1]).into()]);
    }
    stage.cluster.start().await?;
    check_alert_metrics(stage.cluster.replica(1), ReplicaMode::Signing, &mut stage.outcome).await?;
    stage.create().await?;
    stage.other_modes_export_their_metrics().await.context("the metrics of other modes")?;
    stage.idle_connections().await.context("idle connections")?;
    stage.log_reader_hangs(&collectors).await.context("a log reader that hangs")?;
    stage.requests_that_reach_each_leader().await.context("requests that reach each leader")?;
    stage.endpoint_is_ahead(&endpoints).await.context("an endpoint that is ahead")?;
    stage.rolling_restart_without_l1(&endpoints).await.context("a rolling restart without L1")?;
    stage.rollup_is_replaced(&endpoints).await.context("a new rollup")?;
    stage.all_restart_without_l1(&endpoints).await.context("a restart of all replicas without L1")?;
    stage.leader_cannot_close_slots(&endpoints).await.context("a leader that cannot close slots")?;
    Ok(stage.outcome)
}

pub(super) use host::run_scenario as run_on_shared_services;

impl<'a> SharedCauseScenario<'a> {
    fn of(site: &'a TestChain, cluster: TestCluster, name: &str) -> Self {
        Self { site, cluster, attester: attester(0), outcome: ScenarioOutcome::new(name, &[]) }
    }

    async fn create(&mut self) -> Result<()> {
        self.site.wait_for_slot(self.cluster.create(Family::V5, std::slice::from_ref(&self.attester)).await?).await
    }

    /// Starts a replica that builds blocks and a witness, each alone and without L1, and checks their first metrics.
    async fn other_modes_export_their_metrics(&mut self) -> Result<()> {
        for mode in [ReplicaMode::Native, ReplicaMode::Witness] {
            let replica = start_alone(self.site, mode).await?;
            check_alert_metrics(&replica, mode, &mut self.outcome).await?;
        }
        Ok(())
    }

    fn node(&self, replica: u64) -> Result<SignerClient> {
        SignerClient::new(self.cluster.access("node-1", &[replica]), Family::V5, self.site.rollup)
    }

    /// Returns a duty of the slot that official nodes of version 5 build now.
    fn duty(&self, kind: TestDutyKind) -> TestDuty {
        TestDuty::new(&self.attester, self.site.clock.slot_now() + 1, kind)
    }

    /// Checks that a node that logs in anew gets a duty signed at each of the replicas. `when` describes the situation.
    async fn check_all_sign(&mut self, when: &str) -> Result<()> {
        for id in 1..=3 {
            let signs = || async {
                let outcome = self.node(id).ok()?.sign(&self.duty(TestDutyKind::Attestation)).await.ok()?;
                (outcome == SigningOutcome::Signed).then_some(())
            };
            let signed = until(format!("a signature from replica {id} {when}"), STEP_TIMEOUT, signs).await;
            signed.with_context(|| self.cluster.replica(id).log_tail(8))?;
        }
        self.outcome.check(format!("all replicas sign {when}"), true);
        Ok(())
    }

    /// Returns the sum of a replica's series of the metric `name`, or `None` if there is none.
    async fn metric(&self, id: u64, name: &str) -> Option<f64> {
        let text = self.cluster.replica(id).public().text("/metrics").await.ok()?;
        series(&text, name).map(|(_, value)| value).reduce(|sum, value| sum + value)
    }

    /// Checks that the metric `name` comes to satisfy `holds` at every replica. `what` describes the condition.
    async fn check_metric(&mut self, name: &str, what: &str, holds: impl Fn(f64) -> bool) -> Result<()> {
        for id in 1..=3 {
            let shown = || async { self.metric(id, name).await.filter(|value| holds(*value)) };
            until(format!("{name} {what} at replica {id}"), STEP_TIMEOUT, shown).await?;
        }
        self.outcome.check(format!("{name} {what} at all replicas"), true);
        Ok(())
    }

    async fn is_ready(&self, id: u64) -> bool {
        self.cluster.replica(id).public().text("/ready").await.is_ok()
    }
}
