//! Tests a companion in front of three replicas that sign for official nodes of versions 5 and 6. Covers signing while replicas
//! fail, wrong settings, and bad input.

mod bad_input;
mod failures;
mod hosts_file;
mod nearest;
mod schemas;
mod settings;

use anyhow::{Result, ensure};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;

use super::metrics::series;
use crate::cluster::TestCluster;
use crate::drop_in::manual::ManualSection;
use crate::drop_in::{CompanionProcess, SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester};
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;

/// The number of test attesters. Each duty uses a different attester, so that many duties can be tested in one slot.
const ATTESTERS: usize = 48;

/// The state that the parts of the `companion` scenario share: the test cluster and the results of the checks so far.
struct CompanionScenario<'a> {
    site: &'a TestChain,
    cluster: TestCluster,
    attesters: Vec<DevAccount>,
    /// The number of companions started so far, which is used to give each its own directory.
    companions: usize,
    outcome: ScenarioOutcome,
}

pub(super) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let attesters: Vec<_> = (0..ATTESTERS).map(attester).collect();
    let mut cluster = TestCluster::prepare(site, "cluster", &attesters).await?;
    cluster.start().await?;
    site.wait_for_slot(cluster.create(Family::V5, &attesters).await?).await?;
    let mut setup =
        CompanionScenario { site, cluster, attesters, companions: 0, outcome: ScenarioOutcome::new("companion", &[]) };
    whole_slot(&mut setup).await?;
    hosts_file::run_scenario(&mut setup).await?;
    settings::run_scenario(&mut setup).await?;
    bad_input::run_scenario(&mut setup).await?;
    nearest::run_scenario(&mut setup).await?;
    schemas::run_scenario(&mut setup).await?;
    failures::run_scenario(&mut setup).await?;
    setup.no_line_shows_a_secret()?;
    for row in ManualSection::read_from("companion.md", "Errors")?.rows() {
        let error = row[0].trim_matches('`');
        let was_seen = setup.outcome.checks.iter().any(|check| check.passed && check.what.contains(error));
        setup.outcome.check(format!("the manual's error '{error}' was seen"), was_seen);
    }
    Ok(setup.outcome)
}

async fn whole_slot(setup: &mut CompanionScenario<'_>) -> Result<()> {
    let (companion, mut node) = setup.node_at(2).await?;
    let first = setup.duty(TestDutyKind::Block(0));
    let mut verdicts = Vec::new();
    for kind in TestDutyKind::PROPOSER_DUTIES {
        verdicts.push(node.sign(&TestDuty::new(&first.attester, first.slot, kind)).await?);
    }
    setup
        .outcome
        .check(format!("all duties of a slot: {verdicts:?}"), verdicts.iter().all(|verdict| *verdict == SigningOutcome::Signed));
    let rival = node.sign(&first.conflicting()).await?;
    setup.outcome.check(format!("another block: {rival:?}"), rival == SigningOutcome::OtherData);
    setup.refused("a signer's call without a claim", &node.signature(&first.conflicting()).await, &["-32000", "no duty"]);

    let (code, metrics) = companion.get("/metrics").await?;
    let signer_calls: f64 = series(&metrics, "ollin_companion_requests_total")
        .filter(|(labels, _)| labels.contains("signer"))
        .map(|(_, count)| count)
        .sum();
    let serving = series(&metrics, "ollin_companion_replica_serves").filter(|(_, serves)| *serves > 0.0).count();
    setup.outcome.check(
        format!("the metrics count {signer_calls} signer's calls and {serving} replicas"),
        code == 200 && signer_calls == 8.0 && serving == 3,
    );
    setup.outcome.check("/status answers 200", companion.get("/status").await?.0 == 200);
    setup.outcome.check("/upcheck answers OK", node.upcheck("/upcheck").await? == (200, "OK".to_owned()));
    Ok(())
}

impl CompanionScenario<'_> {
    /// Waits until all replicas are serving, and starts a companion that prefers the replica `first`. Returns the companion and a
    /// test node that is connected to it.
    async fn node_at(&mut self, first: u64) -> Result<(CompanionProcess, SignerClient)> {
        self.cluster.start().await?;
        self.cluster.wait_until_serving().await?;
        let companion = CompanionProcess::start(
            &self.cluster.access("node-1", &TestCluster::ids_starting_with(first)),
            &self.next_directory(),
        )
        .await?;
        companion.wait_until_preferred(self.cluster.host(first)).await?;
        let mut node = self.node(&companion)?;
        node.start().await?;
        Ok((companion, node))
    }

    fn node(&self, companion: &CompanionProcess) -> Result<SignerClient> {
        SignerClient::new(companion.access.clone(), Family::V5, self.site.rollup)
    }

    fn next_directory(&mut self) -> std::path::PathBuf {
        self.companions += 1;
        self.site.directory.join(format!("companion-{}", self.companions))
    }

    /// Returns a duty that nobody has claimed.
    fn duty(&mut self, kind: TestDutyKind) -> TestDuty {
        self.attesters.rotate_left(1);
        TestDuty::new(&self.attesters[0], self.site.clock.slot_now() + 1, kind)
    }

    /// Has a node sign a new block, and checks that it gets the signature.
    async fn signs(&mut self, node: &mut SignerClient, what: &str) {
        let verdict = node.sign(&self.duty(TestDutyKind::Block(0))).await;
        self.outcome.check(format!("{what}: {verdict:?}"), matches!(verdict, Ok(SigningOutcome::Signed)));
    }

    /// Checks that `result` is an error whose message contains all of `words`.
    fn refused<T>(&mut self, what: &str, result: &Result<T>, words: &[&str]) {
        let said = result.as_ref().map_or_else(|fault| format!("{fault:#}"), |_| "taken".to_owned());
        let is_clear = words.iter().all(|word| said.contains(word));
        self.outcome.check(format!("{what}: {said:.400}"), result.is_err() && is_clear);
    }

    fn no_line_shows_a_secret(&mut self) -> Result<()> {
        ensure!(self.companions > 0, "no companion has run");
        let mut showing = Vec::new();
        for number in 1..=self.companions {
            let read = |file: &str| std::fs::read_to_string(self.site.directory.join(format!("companion-{number}/{file}")));
            let (log, secrets) = (read("log")?, read("secret")?);
            showing.extend(secrets.split_whitespace().filter(|word| word.len() >= 32 && log.contains(word)).map(|_| number));
        }
        self.outcome.check(format!("no log of {} companions shows a secret {showing:?}", self.companions), showing.is_empty());
        Ok(())
    }
}
