//! Compares a cluster that holds 1,500 keys and serves three rollups with a cluster that holds one key and serves one rollup.
//!
//! Both run at the same time, and sign a proposer's duties in turns, so that noise affects them alike. Before each such round, the
//! large cluster also signs a whole committee's attestations on each rollup. The client is the tests' imitation of a node of
//! version 5 or 6, because a cluster for 4.x serves only one rollup. Each round ends with a scrape of `/metrics/attesters`.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use ollin_bench_report::{ReportSection, ms, ratio};
use ollin_dev_l1::{DevAccount, NextRollup, RollupProfile};
use ollin_protocol::official::Family;
use ollin_tests::cluster::TestCluster;
use ollin_tests::drop_in::{CompanionProcess, SignerClient, SigningOutcome, TestDuty, TestDutyKind, TestRollup, attesters};
use ollin_tests::prometheus::{METRICS_KEY, METRICS_KEY_SETTING, metrics_key_hash};
use ollin_tests::test_chain::TestChain;

use crate::drop_in::{self, PAUSE};
use crate::process;
use crate::sample::Quantiles;
use crate::setting::BenchSettings;

const KEYS: usize = 1500;
const COMMITTEE_SIZE: usize = 48;
/// The number of slots that are measured. Every key signs within the first eleven.
const SLOTS: u64 = 30;

/// A cluster, and a node that signs at its signer port through a companion.
struct MeasuredCluster {
    cluster: TestCluster,
    leader: u64,
    _companion: CompanionProcess,
    node: SignerClient,
    keys: Vec<DevAccount>,
    /// The rollups, each with its last slot that is used up or below its floor.
    rollups: Vec<(TestRollup, u64)>,
    duties_us: Vec<u32>,
    slowest_scrape_us: u64,
}

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    drop_in::block_on(measure(setting))
}

async fn measure(setting: &BenchSettings) -> Result<ReportSection> {
    let site = TestChain::start(RollupProfile::Failover, &setting.path("ours")).await?;
    let further = [site.deploy_rollup(NextRollup::default()).await?, site.deploy_rollup(NextRollup::default()).await?];
    let mut small = MeasuredCluster::start(&site, "small", attesters(KEYS..KEYS + 1), &[]).await?;
    let mut large = MeasuredCluster::start(&site, "large", attesters(0..KEYS), &further).await?;
    for _ in 0..setting.repetitions(SLOTS) {
        small.wait_for_unused_slots().await?;
        large.wait_for_unused_slots().await?;
        large.attest().await?;
        for (of_small, of_large) in small.next_proposal().into_iter().zip(large.next_proposal()) {
            small.time(&of_small).await?;
            large.time(&of_large).await?;
        }
        small.time_scrape().await?;
        large.time_scrape().await?;
    }
    let mut section = ReportSection::new("many-keys");
    section.head([
        "keys",
        "rollups",
        "a duty: p50, ms",
        "p99",
        "p50 over that with one key",
        "peak memory of a replica, MiB",
        "slowest `/metrics/attesters`, ms",
    ]);
    for measured in [&small, &large] {
        ensure!(
            measured.cluster.leader().await? == measured.leader,
            "a leader has moved while it was measured: use an idle machine"
        );
        let own = measured.quantiles()?;
        section.row([
            measured.keys.len().to_string(),
            measured.rollups.len().to_string(),
            ms(own.p50_us),
            ms(own.p99_us),
            ratio(own.p50_us, small.quantiles()?.p50_us),
            measured.peak_kib()?.div_ceil(1024).to_string(),
            ms(measured.slowest_scrape_us),
        ]);
    }
    Ok(section)
}

impl MeasuredCluster {
    /// Starts a cluster that serves the chain's first rollup and the `further` ones.
    async fn start(site: &TestChain, name: &str, keys: Vec<DevAccount>, further: &[TestRollup]) -> Result<Self> {
        let mut cluster = drop_in::prepare(site, name, &keys).await?;
        cluster.set_env(METRICS_KEY_SETTING, &metrics_key_hash());
        cluster.start().await?;
        let mut rollups = vec![(site.first_rollup(), cluster.create(Family::V5, &keys).await?)];
        let leader = cluster.leader().await?;
        for rollup in further {
            let words = ["rollup", "add", &rollup.address().to_string(), "--accept", "unheard", "--json"];
            let added = cluster.ollin(leader, &words).await?.ensure_success()?;
            rollups.push((*rollup, added.json["floor"].as_u64().context("`rollup add` names no floor")?));
        }
        let replicas = cluster.access("node-1", &TestCluster::ids_starting_with(leader));
        let companion = CompanionProcess::start(&replicas, &cluster.directory.join("companion")).await?;
        companion.wait_until_preferred(cluster.host(leader)).await?;
        let node = SignerClient::new(companion.access.clone(), Family::V5, site.rollup)?;
        Ok(Self { cluster, leader, _companion: companion, node, keys, rollups, duties_us: Vec::new(), slowest_scrape_us: 0 })
    }

    /// Waits until the coming slot, for which a node signs, is unused on every rollup.
    async fn wait_for_unused_slots(&self) -> Result<()> {
        for (rollup, used) in &self.rollups {
            rollup.wait_for_slot(*used).await?;
        }
        Ok(())
    }

    /// Signs a committee's attestations on each rollup, with the keys that have waited longest.
    async fn attest(&mut self) -> Result<()> {
        for (rollup, _) in self.rollups.clone() {
            self.node.rollup = rollup.contracts;
            for _ in 0..COMMITTEE_SIZE {
                self.keys.rotate_left(1);
                self.sign(&TestDuty::new(&self.keys[0], rollup.clock.slot_now() + 1, TestDutyKind::Attestation)).await?;
            }
        }
        Ok(())
    }

    /// Turns the node to the next rollup, and returns the duties of a proposer in its coming slot.
    fn next_proposal(&mut self) -> Vec<TestDuty> {
        self.rollups.rotate_left(1);
        let (rollup, slot) = &mut self.rollups[0];
        (self.node.rollup, *slot) = (rollup.contracts, rollup.clock.slot_now() + 1);
        let kinds = (0..10).map(TestDutyKind::Block).chain([TestDutyKind::Checkpoint, TestDutyKind::Bundle]);
        kinds.map(|kind| TestDuty::new(&self.keys[0], *slot, kind)).collect()
    }

    async fn time(&mut self, duty: &TestDuty) -> Result<()> {
        // Within this pause, the other cluster finishes recording its last signature.
        tokio::time::sleep(2 * PAUSE).await;
        let started = Instant::now();
        self.sign(duty).await?;
        self.duties_us.push(started.elapsed().as_micros().try_into()?);
        Ok(())
    }

    async fn time_scrape(&mut self) -> Result<()> {
        let port = self.cluster.replica(self.leader).public().with_long_timeout().with_key(METRICS_KEY);
        let started = Instant::now();
        let metrics = port.text("/metrics/attesters").await?;
        self.slowest_scrape_us = self.slowest_scrape_us.max(started.elapsed().as_micros().try_into()?);
        ensure!(metrics.matches("{attester=").count() == 4 * self.keys.len(), "`/metrics/attesters` lacks some attesters");
        Ok(())
    }

    async fn sign(&mut self, duty: &TestDuty) -> Result<()> {
        let outcome = self.node.sign(duty).await?;
        ensure!(outcome == SigningOutcome::Signed, "{} ended as {outcome:?}", duty.key());
        Ok(())
    }

    fn quantiles(&self) -> Result<Quantiles> {
        Quantiles::of(self.duties_us.clone()).context("no duty was measured")
    }

    /// Returns the highest resident memory that any replica has had.
    fn peak_kib(&self) -> Result<u64> {
        self.cluster.replicas.iter().try_fold(0, |peak, replica| {
            Ok(process::peak_memory_kib(replica.child().context("a replica has ended")?.pid())?.max(peak))
        })
    }
}
