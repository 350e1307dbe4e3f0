//! The scenario that tests the database port and the signer port while a replica lags, is killed, has a wrong clock, or loses its
//! disk.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use ollin_protocol::official::Family;
use serde_json::Value;
use tokio::net::TcpStream;

use super::metrics::series;
use crate::clock::now_ms;
use crate::dial::{Dial, Monotonic};
use crate::drop_in::wire::{Row, SqlError};
use crate::drop_in::{Client, Cluster, Duty, Kind, PATIENCE, Site, Verdict, attester, token};
use crate::l1_proxy::{L1Proxy, Mode};
use crate::proxy::Proxy;
use crate::report::Outcome;
use crate::wait::until;
use crate::{backup, port};

/// The id of the replica that the faults are injected into. It is also the first address that the signing clients try.
const VICTIM: u64 = 3;
/// The total time that a replica may spend waiting while it handles one SQL statement.
const STATEMENT: Duration = Duration::from_secs(3);
/// The number of seconds by which the clocks of the cluster in `late_clocks` are behind.
const LATE_S: u64 = 10;
/// The number of attesters. The scenario rotates through them so that each block is its proposer's first in the slot. It never
/// signs this many blocks in one slot.
const ATTESTERS: usize = 32;

struct Stage<'a> {
    site: &'a Site,
    cluster: Cluster,
    /// The proxy through which the other replicas reach the `VICTIM` replica. Cutting it blocks their messages.
    link: Proxy,
    blocks: usize,
    outcome: Outcome,
}

pub(super) async fn play(site: &Site) -> Result<Outcome> {
    let attesters: Vec<_> = (0..ATTESTERS).map(attester).collect();
    let mut cluster = Cluster::lay_out(site, "cluster", &attesters).await?;
    let (victim, behind) = (cluster.replica_mut(VICTIM), format!("127.0.0.1:{}", port::free(1)?[0]));
    victim.set("OLLIN_CLUSTER_LISTEN", &behind);
    let (link, dial) = (Proxy::start_at(victim.ports().cluster, behind).await?, Dial::give(victim, Monotonic::Alone)?);
    cluster.start().await?;
    cluster.create(Family::V5, &attesters).await?;
    let mut stage = Stage { site, cluster, link, blocks: 0, outcome: Outcome::new("port-faults", &[]) };
    late_clocks(site, &mut stage.outcome).await.context("late clocks")?;
    stage.in_time("call and update at a replica that lags by a second", Stage::lagging).await?;
    stage.in_time("a leader's death is a wait inside the insert", Stage::leader_killed).await?;
    stage.in_time("an insert a second too early, and the leader dies", Stage::early_and_leader_killed).await?;

    stage.calm().await?;
    let (slot, node) = (stage.next_slot().await?, stage.opened().await?);
    stage.link.cut();
    stage.closes("hears no leader").await?;
    stage.passed_over(node, slot, "hears no leader").await;
    stage.link.mend();

    for role in ["follows", "leads"] {
        stage.calm().await?;
        if role == "leads" {
            stage.crown().await?;
        }
        let (slot, node) = (stage.next_slot().await?, stage.opened().await?);
        dial.turn(600)?;
        stage.closes("does not know the present").await?;
        stage.passed_over(node, slot, &format!("{role}, and does not know the present")).await;
        dial.turn(0)?;
    }

    stage.calm().await?;
    stage.crown().await?;
    let (slot, node) = (stage.next_slot().await?, stage.opened().await?);
    stage.cluster.replica_mut(VICTIM).kill()?;
    stage.passed_over(node, slot, "leads, and dies").await;

    stage.emptied().await?;
    Ok(stage.outcome)
}

impl Stage<'_> {
    async fn lagging(&mut self) -> Result<Duration> {
        let leader = self.calm().await?;
        let (mut at_leader, mut behind) = (self.node(&[leader])?, self.node(&[VICTIM])?);
        tokio::try_join!(at_leader.start(), behind.start())?;
        let (duty, token, started) = (self.next_block(), token(), Instant::now());
        self.link.cut();
        at_leader.insist(&duty, &token).await?;
        let lag = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            self.link.mend();
        };
        let (verdict, ()) = tokio::join!(behind.finish(&duty, &token), lag);
        ensure!(verdict? == Verdict::Signed, "UPDATE 0");
        Ok(started.elapsed())
    }

    /// Kills the leader, then sends a single insert, without retries, over a connection opened before the kill. Returns the time
    /// until the insert was granted.
    async fn leader_killed(&mut self) -> Result<Duration> {
        let (mut node, leader) = (self.connected().await?, self.calm().await?);
        let started = Instant::now();
        self.cluster.replica_mut(leader).kill()?;
        let row = node.insert(&self.next_block(), &token()).await;
        granted(&row?, started)
    }

    async fn early_and_leader_killed(&mut self) -> Result<Duration> {
        let (mut node, leader) = (self.connected().await?, self.calm().await?);
        let slot = before_the_horizon_moves(self.site, 1000).await?;
        let (duty, token, started) = (Duty::new(&attester(0), slot, Kind::Bundle), token(), Instant::now());
        let (row, killed) = tokio::join!(node.insert(&duty, &token), async { self.cluster.replica_mut(leader).kill() });
        killed?;
        granted(&row?, started)
    }

    /// Wipes the `VICTIM` replica's disk, and checks that its ports stay closed and that clients sign through another replica.
    ///
    /// Two states are checked. The replica is recovering while it cannot reach the other replicas, and it halts once they report
    /// that it has voted before.
    async fn emptied(&mut self) -> Result<()> {
        let (first, second) = (self.connected().await?, self.connected().await?);
        self.cluster.power_off(VICTIM)?;
        self.link.cut();
        backup::empty(&self.cluster.replica(VICTIM).directory().join("data"))?;
        let file = self.cluster.directory.join(format!("cluster/replica-{VICTIM}/cluster.json"));
        let members = std::fs::read_to_string(&file)?;
        let (mut astray, mut dead_links) = (members.clone(), Vec::new());
        for other in &Cluster::order(VICTIM)[1..] {
            let address = format!("127.0.0.1:{}", self.cluster.replica(*other).ports().cluster);
            let link = Proxy::start(address.clone()).await?;
            link.cut();
            astray = astray.replace(&address, &link.address().to_string());
            dead_links.push(link);
        }
        for (node, members, state) in [(first, astray, "is recovering"), (second, members, "is halted")] {
            std::fs::write(&file, members)?;
            self.cluster.start().await?;
            self.closes(state).await?;
            self.past_closing().await?;
            let slot = self.next_slot().await?;
            self.passed_over(node, slot, state).await;
            self.cluster.power_off(VICTIM)?;
        }
        Ok(())
    }

    /// Waits until the `VICTIM` replica has closed its ports for a reason that contains `state`. Checks that the
    /// `ollin_ports_open` metric is 0.
    async fn closes(&mut self, state: &str) -> Result<()> {
        self.cluster
            .shows(VICTIM, state, |status| status["official_nodes"]["closed_because"].to_string().contains(state))
            .await?;
        let access = self.cluster.access("node-1", &[VICTIM]);
        for port in [access.database_port].into_iter().chain(access.signer_port) {
            until("a closed port", PATIENCE, || async { TcpStream::connect((access.hosts[0], port)).await.err() }).await?;
        }
        let metrics = self.cluster.replica(VICTIM).public().text("/metrics").await?;
        let says_closed = series(&metrics, "ollin_ports_open").any(|(_, open)| open < 1.0);
        self.outcome.check(format!("a replica that {state} closes its ports, and ollin_ports_open is 0"), says_closed);
        Ok(())
    }

    /// Checks that `node` signs a block through the next replica while the first replica in its list is in the faulty `state`.
    /// The client retries no more often than an official node does.
    async fn passed_over(&mut self, mut node: Client, slot: u64, state: &str) {
        let verdict = node.sign(&self.next_block()).await;
        let (what, now) = (format!("the replica at the first address {state}"), self.site.clock.slot_now());
        self.outcome.check(format!("{what}: by the next one {verdict:?}"), matches!(verdict, Ok(Verdict::Signed)));
        self.outcome.goal(format!("{what} in slot {slot}: the node has signed in the same one ({now})"), now == slot);
    }

    /// Waits until the next slot begins, and returns it.
    async fn next_slot(&self) -> Result<u64> {
        let slot = self.site.clock.slot_now() + 1;
        self.site.reach(slot).await.map(|()| slot)
    }

    /// Transfers leadership to the `VICTIM` replica, and waits until it leads.
    async fn crown(&self) -> Result<()> {
        let look = || async {
            let leader = self.cluster.leader().await.ok()?;
            if leader != VICTIM {
                self.cluster.ollin(leader, &["cluster", "transfer", "--to", &VICTIM.to_string()]).await.ok()?;
            }
            (leader == VICTIM).then_some(())
        };
        Ok(until("the victim as the leader", PATIENCE, look).await?)
    }

    /// Makes sure that the `VICTIM` replica is a healthy follower, then returns a client connected to it by [`Self::opened`].
    async fn connected(&mut self) -> Result<Client> {
        self.calm().await?;
        self.opened().await
    }

    /// Returns a client with open connections to both ports of the `VICTIM` replica. It opens them by signing one block.
    async fn opened(&mut self) -> Result<Client> {
        let mut node = self.node(&Cluster::order(VICTIM))?;
        let verdict = node.sign(&self.next_block()).await?;
        ensure!(verdict == Verdict::Signed, "a calm cluster: {verdict:?}");
        Ok(node)
    }

    /// Waits until all replicas serve requests, and moves leadership away from the `VICTIM` replica if necessary. Returns the
    /// leader's id.
    async fn calm(&mut self) -> Result<u64> {
        self.cluster.start().await?;
        self.cluster.serving().await?;
        self.past_closing().await?;
        let look = || async {
            let leader = self.cluster.leader().await.ok()?;
            if leader == VICTIM {
                self.cluster.ollin(VICTIM, &["cluster", "transfer"]).await.ok()?;
            }
            (leader != VICTIM).then_some(leader)
        };
        Ok(until("another leader than the victim", PATIENCE, look).await?)
    }

    async fn past_closing(&self) -> Result<()> {
        let status = self.cluster.shows(self.cluster.leader().await?, "a floor", |status| status["floor"].is_u64()).await?;
        self.site.reach(status["floor"].as_u64().max(status["closed"].as_u64()).unwrap_or(0)).await
    }

    /// Runs the test case `schedule`, which returns how long its client waited, and records whether that was within the
    /// `STATEMENT` limit. The case gets three tries, because a stalled test machine can make a statement time out.
    async fn in_time(&mut self, what: &str, schedule: impl AsyncFn(&mut Self) -> Result<Duration>) -> Result<()> {
        let mut faults = Vec::new();
        while faults.len() < 3 {
            match schedule(self).await {
                Ok(waited) => {
                    self.outcome.figure(what, format!("{waited:.1?}"));
                    self.outcome.goal(
                        format!("{what}: within 3 s, at the first try {faults:?}"),
                        waited < STATEMENT && faults.is_empty(),
                    );
                    return Ok(());
                }
                Err(fault) => faults.push(format!("{fault:#}")),
            }
        }
        bail!("{what}: {faults:?}")
    }

    fn node(&self, replicas: &[u64]) -> Result<Client> {
        Client::new(self.cluster.access("node-1", replicas), Family::V5, self.site.rollup)
    }

    fn next_block(&mut self) -> Duty {
        self.blocks += 1;
        Duty::new(&attester(self.blocks % ATTESTERS), self.site.clock.slot_now() + 1, Kind::Block(0))
    }
}

/// Checks that a cluster whose clocks are `LATE_S` seconds behind rejects a timely insert as too early, and warns about it.
///
/// The cluster's view of L1 is delayed by the same amount, as it can be between two mainnet blocks. Otherwise the timestamp of a
/// newer L1 head would correct the time.
async fn late_clocks(site: &Site, outcome: &mut Outcome) -> Result<()> {
    let (mut cluster, l1) = (Cluster::lay_out(site, "late", &[]).await?, L1Proxy::start(site.facts().rpc_url.as_str()).await?);
    l1.set(Mode::Lag(LATE_S));
    for replica in &mut cluster.replicas {
        Dial::give(replica, Monotonic::Alone)?.turn(-LATE_S.cast_signed())?;
        replica.set("ETHEREUM_HOSTS", format!("http://127.0.0.1:{}", l1.port()));
    }
    // Wait for a whole slot of new L1 blocks, so that the lagging endpoint serves a recent block. The blocks from before the
    // chain's start have timestamps that are an hour old.
    site.reach(site.clock.slot_now() + 2).await?;
    cluster.start().await?;
    cluster.create(Family::V5, &[attester(0)]).await?;
    let leader = cluster.leader().await?;
    let mut node = Client::new(cluster.access("node-1", &[leader]), Family::V5, site.rollup)?;
    node.start().await?;
    let slot = before_the_horizon_moves(site, 0).await?;
    let row = node.insert(&Duty::new(&attester(0), slot, Kind::Block(0)), &token()).await;
    outcome.check(
        format!("a leader that is {LATE_S} s late: {:?}", SqlError::of(&row)),
        SqlError::of(&row).is_some_and(|error| error.code == "55000"),
    );
    let warning =
        |status: &Value| status["warnings"].as_array()?.iter().find(|warning| warning["code"] == "asked_early").cloned();
    let status = cluster.shows(leader, "a warning", |status| warning(status).is_some()).await?;
    let early_ms = status["official_nodes"]["asked_early_ms"].as_u64().context("the status does not say how early")?;
    let off_ms = early_ms.abs_diff(LATE_S * 1000);
    outcome.check(format!("it warns: {}", warning(&status).unwrap_or_default()["message"]), off_ms < 5000);
    outcome.goal(format!("it names the {LATE_S} s: {early_ms} ms"), off_ms <= 1000);
    Ok(())
}

/// Waits until `lead_ms` milliseconds before official nodes of versions 5 and 6 next start building a slot. Returns that slot.
async fn before_the_horizon_moves(site: &Site, lead_ms: u64) -> Result<u64> {
    let moment = |slot: u64| site.clock.build_start_ms(slot - 1) - lead_ms;
    let slot = (site.clock.slot_now()..).find(|slot| moment(*slot) > now_ms()).context("no later slot")?;
    Ok(until("the horizon's move", PATIENCE, || async { (now_ms() >= moment(slot)).then_some(slot) }).await?)
}

fn granted(row: &Row, asked: Instant) -> Result<Duration> {
    ensure!(row["is_new"] == "t", "the row is not new: {row:?}");
    Ok(asked.elapsed())
}
