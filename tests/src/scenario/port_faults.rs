//! The scenario that tests the database port and the signer port while a replica lags, is killed, has a wrong clock, or loses its
//! disk.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use ollin_protocol::official::Family;
use ollin_test_servers::TcpProxy;
use serde_json::Value;
use tokio::net::TcpStream;

use super::metrics::series;
use crate::clock::now_ms;
use crate::cluster::TestCluster;
use crate::drop_in::wire::{PgRow, PgServerError};
use crate::drop_in::{SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester, new_lock_token};
use crate::fake_clock::{FakeClock, MonotonicClock};
use crate::l1_proxy::L1ProxyMode;
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until;
use crate::{backup, port};

/// The id of the replica that the faults are injected into. It is also the first address that the signing clients try.
const VICTIM: u64 = 3;
/// The total time that a replica may spend waiting while it handles one SQL statement.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of seconds by which the `late_clocks` test sets back the clocks of all replicas.
const CLOCK_LAG_S: u64 = 10;
/// The number of test attesters. Each block that the scenario signs uses the next attester in rotation, so that every block can
/// have index 0 without a conflict. The scenario never signs this many blocks in one slot.
const ATTESTERS: usize = 32;

struct PortFaultScenario<'a> {
    site: &'a TestChain,
    cluster: TestCluster,
    /// The proxy through which the other replicas reach the `VICTIM` replica. Cutting it blocks their messages.
    link: TcpProxy,
    blocks: usize,
    outcome: ScenarioOutcome,
}

pub(super) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let attesters: Vec<_> = (0..ATTESTERS).map(attester).collect();
    let mut cluster = TestCluster::prepare(site, "cluster", &attesters).await?;
    let (victim, behind) = (cluster.replica_mut(VICTIM), format!("127.0.0.1:{}", port::free(1)?[0]));
    victim.set_env("OLLIN_CLUSTER_LISTEN", &behind);
    let (link, dial) =
        (TcpProxy::start(victim.ports().cluster, behind.parse()?)?, FakeClock::install(victim, MonotonicClock::Real)?);
    cluster.start().await?;
    cluster.create(Family::V5, &attesters).await?;
    let mut stage = PortFaultScenario { site, cluster, link, blocks: 0, outcome: ScenarioOutcome::new("port-faults", &[]) };
    late_clocks(site, &mut stage.outcome).await.context("late clocks")?;
    stage.run_timed_case("call and update at a replica that lags by a second", PortFaultScenario::lagging).await?;
    stage.run_timed_case("a leader's death is a wait inside the insert", PortFaultScenario::leader_killed).await?;
    stage.run_timed_case("an insert a second too early, and the leader dies", PortFaultScenario::early_and_leader_killed).await?;

    stage.wait_until_victim_follows().await?;
    let (slot, node) = (stage.next_slot().await?, stage.connect_to_victim().await?);
    stage.link.cut();
    stage.check_ports_close("hears no leader").await?;
    stage.check_signs_elsewhere(node, slot, "hears no leader").await;
    stage.link.restore();

    for role in ["follows", "leads"] {
        stage.wait_until_victim_follows().await?;
        if role == "leads" {
            stage.cluster.make_leader(VICTIM).await?;
        }
        let (slot, node) = (stage.next_slot().await?, stage.connect_to_victim().await?);
        dial.set_offset(600)?;
        stage.check_ports_close("does not know the present").await?;
        stage.check_signs_elsewhere(node, slot, &format!("{role}, and does not know the present")).await;
        dial.set_offset(0)?;
    }

    stage.wait_until_victim_follows().await?;
    stage.cluster.make_leader(VICTIM).await?;
    let (slot, node) = (stage.next_slot().await?, stage.connect_to_victim().await?);
    stage.cluster.replica_mut(VICTIM).kill()?;
    stage.check_signs_elsewhere(node, slot, "leads, and dies").await;

    stage.check_wiped_replica().await?;
    Ok(stage.outcome)
}

impl PortFaultScenario<'_> {
    async fn lagging(&mut self) -> Result<Duration> {
        let leader = self.wait_until_victim_follows().await?;
        let (mut at_leader, mut behind) = (self.node(&[leader])?, self.node(&[VICTIM])?);
        tokio::try_join!(at_leader.start(), behind.start())?;
        let (duty, token, started) = (self.next_block(), new_lock_token(), Instant::now());
        self.link.cut();
        at_leader.insert_with_retries(&duty, &token).await?;
        let lag = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            self.link.restore();
        };
        let (verdict, ()) = tokio::join!(behind.finish(&duty, &token), lag);
        ensure!(verdict? == SigningOutcome::Signed, "UPDATE 0");
        Ok(started.elapsed())
    }

    /// Kills the leader, and then claims a duty with a single `INSERT`, without retries, over a connection to a follower that was
    /// opened before the kill. Returns the time until the duty was granted.
    async fn leader_killed(&mut self) -> Result<Duration> {
        let (mut node, leader) = (self.connect_to_following_victim().await?, self.wait_until_victim_follows().await?);
        let started = Instant::now();
        self.cluster.replica_mut(leader).kill()?;
        let row = node.insert(&self.next_block(), &new_lock_token()).await;
        ensure_granted(&row?, started)
    }

    async fn early_and_leader_killed(&mut self) -> Result<Duration> {
        let (mut node, leader) = (self.connect_to_following_victim().await?, self.wait_until_victim_follows().await?);
        let slot = wait_before_next_build(self.site, 1000).await?;
        let (duty, token, started) = (TestDuty::new(&attester(0), slot, TestDutyKind::Bundle), new_lock_token(), Instant::now());
        let (row, killed) = tokio::join!(node.insert(&duty, &token), async { self.cluster.replica_mut(leader).kill() });
        killed?;
        ensure_granted(&row?, started)
    }

    /// Wipes the `VICTIM` replica's disk, and checks that its ports stay closed and that clients sign through another replica.
    ///
    /// Two states are checked. The replica is recovering while it cannot reach the other replicas, and it halts once they report
    /// that it has voted before.
    async fn check_wiped_replica(&mut self) -> Result<()> {
        let (first, second) = (self.connect_to_following_victim().await?, self.connect_to_following_victim().await?);
        self.cluster.power_off(VICTIM)?;
        self.link.cut();
        backup::empty(&self.cluster.replica(VICTIM).data_directory())?;
        let file = self.cluster.directory.join(format!("cluster/replica-{VICTIM}/cluster.json"));
        let members = std::fs::read_to_string(&file)?;
        let (mut astray, mut dead_links) = (members.clone(), Vec::new());
        for other in &TestCluster::ids_starting_with(VICTIM)[1..] {
            let address = format!("127.0.0.1:{}", self.cluster.replica(*other).ports().cluster);
            let link = TcpProxy::start(0, address.parse()?)?;
            link.cut();
            astray = astray.replace(&address, &link.address().to_string());
            dead_links.push(link);
        }
        for (node, members, state) in [(first, astray, "is recovering"), (second, members, "is halted")] {
            std::fs::write(&file, members)?;
            self.cluster.start().await?;
            self.check_ports_close(state).await?;
            self.wait_past_closed_slots().await?;
            let slot = self.next_slot().await?;
            self.check_signs_elsewhere(node, slot, state).await;
            self.cluster.power_off(VICTIM)?;
        }
        Ok(())
    }

    /// Waits until the `VICTIM` replica has closed its ports for a reason that contains `state`. Checks that the
    /// `ollin_ports_open` metric is 0.
    async fn check_ports_close(&mut self, state: &str) -> Result<()> {
        self.cluster
            .wait_for_status(VICTIM, state, |status| status["official_nodes"]["closed_because"].to_string().contains(state))
            .await?;
        let access = self.cluster.access("node-1", &[VICTIM]);
        for port in [access.database_port].into_iter().chain(access.signer_port) {
            until("a closed port", STEP_TIMEOUT, || async { TcpStream::connect((access.hosts[0], port)).await.err() }).await?;
        }
        let metrics = self.cluster.replica(VICTIM).public().text("/metrics").await?;
        let says_closed = series(&metrics, "ollin_ports_open").any(|(_, open)| open < 1.0);
        self.outcome.check(format!("a replica that {state} closes its ports, and ollin_ports_open is 0"), says_closed);
        Ok(())
    }

    /// Checks that `node` still gets a block signed, through another replica, while the replica that it tries first is faulty.
    /// `state` describes the fault for the report. The client retries no more often than an official node does.
    async fn check_signs_elsewhere(&mut self, mut node: SignerClient, slot: u64, state: &str) {
        let verdict = node.sign(&self.next_block()).await;
        let (what, now) = (format!("the replica at the first address {state}"), self.site.clock.slot_now());
        self.outcome.check(format!("{what}: by the next one {verdict:?}"), matches!(verdict, Ok(SigningOutcome::Signed)));
        self.outcome.optional_check(format!("{what} in slot {slot}: the node has signed in the same one ({now})"), now == slot);
    }

    /// Waits until the next slot begins, and returns it.
    async fn next_slot(&self) -> Result<u64> {
        let slot = self.site.clock.slot_now() + 1;
        self.site.wait_for_slot(slot).await.map(|()| slot)
    }

    /// Makes sure that the `VICTIM` replica is a healthy follower, then returns a client connected to it by
    /// [`Self::connect_to_victim`].
    async fn connect_to_following_victim(&mut self) -> Result<SignerClient> {
        self.wait_until_victim_follows().await?;
        self.connect_to_victim().await
    }

    /// Returns a client with open connections to both ports of the `VICTIM` replica. It opens them by signing one block.
    async fn connect_to_victim(&mut self) -> Result<SignerClient> {
        let mut node = self.node(&TestCluster::ids_starting_with(VICTIM))?;
        let verdict = node.sign(&self.next_block()).await?;
        ensure!(verdict == SigningOutcome::Signed, "a calm cluster: {verdict:?}");
        Ok(node)
    }

    /// Waits until all replicas serve requests, and moves leadership away from the `VICTIM` replica if necessary. Returns the
    /// leader's id.
    async fn wait_until_victim_follows(&mut self) -> Result<u64> {
        self.cluster.start().await?;
        self.cluster.wait_until_serving().await?;
        self.wait_past_closed_slots().await?;
        if self.cluster.leader().await? == VICTIM {
            self.cluster.make_leader(self.cluster.others(VICTIM)[0]).await?;
        }
        self.cluster.leader().await
    }

    async fn wait_past_closed_slots(&self) -> Result<()> {
        let status =
            self.cluster.wait_for_status(self.cluster.leader().await?, "a floor", |status| status["floor"].is_u64()).await?;
        self.site.wait_for_slot(status["floor"].as_u64().max(status["closed"].as_u64()).unwrap_or(0)).await
    }

    /// Runs the test case `schedule`, which returns how long its client waited, and records whether that was within the
    /// `STATEMENT_TIMEOUT` limit. The case gets three tries, because a stalled test machine can make a statement time out.
    async fn run_timed_case(&mut self, what: &str, schedule: impl AsyncFn(&mut Self) -> Result<Duration>) -> Result<()> {
        let mut faults = Vec::new();
        while faults.len() < 3 {
            match schedule(self).await {
                Ok(waited) => {
                    self.outcome.figure(what, format!("{waited:.1?}"));
                    self.outcome.optional_check(
                        format!("{what}: within 3 s, at the first try {faults:?}"),
                        waited < STATEMENT_TIMEOUT && faults.is_empty(),
                    );
                    return Ok(());
                }
                Err(fault) => faults.push(format!("{fault:#}")),
            }
        }
        bail!("{what}: {faults:?}")
    }

    fn node(&self, replicas: &[u64]) -> Result<SignerClient> {
        SignerClient::new(self.cluster.access("node-1", replicas), Family::V5, self.site.rollup)
    }

    fn next_block(&mut self) -> TestDuty {
        self.blocks += 1;
        TestDuty::new(&attester(self.blocks % ATTESTERS), self.site.clock.slot_now() + 1, TestDutyKind::Block(0))
    }
}

/// Checks that a cluster whose clocks are `CLOCK_LAG_S` seconds behind rejects a node's punctual `INSERT` as too early, and warns
/// about it.
///
/// The test also delays the cluster's view of L1 by that many seconds, as can happen between two mainnet blocks. Otherwise the
/// cluster would correct its time from the timestamp of a newer L1 block.
async fn late_clocks(site: &TestChain, outcome: &mut ScenarioOutcome) -> Result<()> {
    let mut cluster = TestCluster::prepare(site, "late", &[]).await?;
    cluster.endpoint().set(L1ProxyMode::Lag(CLOCK_LAG_S));
    for replica in &mut cluster.replicas {
        FakeClock::install(replica, MonotonicClock::Real)?.set_offset(-CLOCK_LAG_S.cast_signed())?;
    }
    // Wait for a whole slot of new L1 blocks, so that the lagging endpoint serves a recent block. The blocks from before the
    // chain's start have timestamps that are an hour old.
    site.wait_for_slot(site.clock.slot_now() + 2).await?;
    cluster.start().await?;
    cluster.create(Family::V5, &[attester(0)]).await?;
    let leader = cluster.leader().await?;
    let mut node = SignerClient::new(cluster.access("node-1", &[leader]), Family::V5, site.rollup)?;
    node.start().await?;
    let slot = wait_before_next_build(site, 0).await?;
    let row = node.insert(&TestDuty::new(&attester(0), slot, TestDutyKind::Block(0)), &new_lock_token()).await;
    outcome.check(
        format!("a leader that is {CLOCK_LAG_S} s late: {:?}", PgServerError::of(&row)),
        PgServerError::of(&row).is_some_and(|error| error.code == "55000"),
    );
    let warning =
        |status: &Value| status["warnings"].as_array()?.iter().find(|warning| warning["code"] == "asked_early").cloned();
    let status = cluster.wait_for_status(leader, "a warning", |status| warning(status).is_some()).await?;
    let early_ms = status["official_nodes"]["asked_early_ms"].as_u64().context("the status does not say how early")?;
    let off_ms = early_ms.abs_diff(CLOCK_LAG_S * 1000);
    outcome.check(format!("it warns: {}", warning(&status).unwrap_or_default()["message"]), off_ms < 5000);
    outcome.optional_check(format!("it names the {CLOCK_LAG_S} s: {early_ms} ms"), off_ms <= 1000);
    Ok(())
}

/// Waits until `lead_ms` milliseconds before official nodes of versions 5 and 6 next start building a slot. Returns that slot.
async fn wait_before_next_build(site: &TestChain, lead_ms: u64) -> Result<u64> {
    let moment = |slot: u64| site.clock.build_start_ms(slot - 1) - lead_ms;
    let slot = (site.clock.slot_now()..).find(|slot| moment(*slot) > now_ms()).context("no later slot")?;
    Ok(until("the horizon's move", STEP_TIMEOUT, || async { (now_ms() >= moment(slot)).then_some(slot) }).await?)
}

fn ensure_granted(row: &PgRow, asked: Instant) -> Result<Duration> {
    ensure!(row["is_new"] == "t", "the row is not new: {row:?}");
    Ok(asked.elapsed())
}
