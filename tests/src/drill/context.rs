//! The helpers from which drill rounds are built: waiting for the cluster, making random choices, recording faults and running
//! admin commands.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use ollin_schema::view::{ClusterStatus, DutyState, FitnessClass};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::history::InjectedFault;
use super::nodes::DrillNodes;
use crate::chain::LandedCheckpoint;
use crate::classify::{Disruption, LeaderlessPeriod};
use crate::clock::{now_ms, sleep_until_ms};
use crate::l1_proxy::{L1Proxy, L1ProxyMode};
use crate::wait::until;
use crate::world::World;

/// The timeout for the cluster to recover from a fault. It is generous because the machines that run drills also run other jobs.
pub(super) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(150);
/// The exit code of an `ollin cluster` command whose outcome is unknown.
const EXIT_UNKNOWN_OUTCOME: i32 = 1;
/// The refusals that a drill's faults can cause for a while, and after which an operator would repeat an `ollin cluster` command.
const RETRYABLE_CODES: [&str; 12] = [
    "not_leader",
    "no_leader",
    "under_way",
    "lags",
    "recent",
    "busy",
    "quorum_lost",
    "unreachable",
    "behind",
    "unfit",
    "not_taken",
    "leads",
];
/// The delay before a failed command or L1 query is retried.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The timeout for L1 queries. It is generous because the machine may be busy with other jobs.
const L1_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval at which a wait for a replica checks whether its process has exited.
const EXIT_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The time in which leadership must have left a replica with a lasting fault, in milliseconds. A replica hands over after it has
/// been degraded for 10 s. The rest allows for noticing the fault, and for the wait for a safe moment in the slot.
const HAND_OVER_MS: u64 = 15_000;
/// The longest time without a leader that the loss of a leader explains, in milliseconds. In a quick cluster, it covers the
/// lease and three elections.
const FAILOVER_MS: u64 = 3_000;
/// The number of slots within which a checkpoint must land on L1 once the cluster has a leader again. The number is generous
/// because a recovery may close the first few slots, so that nothing is signed in them.
pub(super) const SLOTS_TO_LAND: u32 = 8;

/// The state of a running drill, which each round uses to inject faults and to wait for recovery.
#[derive(Debug)]
pub(super) struct DrillContext<'a> {
    pub world: &'a mut World,
    /// The nodes that request the duties in drop-in mode.
    pub nodes: Option<&'a DrillNodes>,
    pub random: StdRng,
    pub faults: Vec<InjectedFault>,
    /// The periods without an active leader, each from a leader's fault until the harness saw the next leader.
    pub gaps: Vec<LeaderlessPeriod>,
    /// The periods in which a fault explains a lost slot.
    pub disruptions: Vec<Disruption>,
    /// The id for the next replica that is added to this test cluster.
    pub next_replica: &'a mut u64,
    /// The L1 proxy of each replica, by replica id. The map is empty until an L1 drill starts the proxies.
    pub proxies: &'a mut BTreeMap<u64, L1Proxy>,
}

impl DrillContext<'_> {
    /// Waits until every replica is running and has caught up. Returns the leader's id.
    pub(super) async fn wait_until_healthy(&mut self) -> Result<u64> {
        for id in self.world.ids() {
            self.wait_until_caught_up(id).await?;
        }
        self.world.wait_until_settled(RECOVERY_TIMEOUT).await
    }

    /// Waits until replica `id` is running and has caught up. Its exit is an error.
    pub(super) async fn wait_until_caught_up(&mut self, id: u64) -> Result<()> {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        loop {
            self.world.ensure_running(id)?;
            match self.world.wait_until_caught_up(id, EXIT_CHECK_INTERVAL).await {
                Ok(()) => return Ok(()),
                Err(fault) if Instant::now() >= deadline => return Err(fault),
                Err(_) => {}
            }
        }
    }

    pub(super) fn pick<T: Copy>(&mut self, these: &[T]) -> Result<T> {
        these.choose(&mut self.random).copied().context("nothing to draw from")
    }

    /// Sleeps for a random time of at most `most_ms` milliseconds.
    pub(super) async fn sleep_random(&mut self, most_ms: u64) {
        sleep_until_ms(now_ms() + self.random.random_range(0..=most_ms)).await;
    }

    /// Records that a fault is being injected into `replica` now. Returns the current time in Unix milliseconds.
    pub(super) fn record_fault(&mut self, replica: u64, what: impl Into<String>) -> u64 {
        let time_ms = now_ms();
        self.faults.push(InjectedFault { time_ms, replica, what: what.into() });
        time_ms
    }

    /// Records that a fault explains the slots that are lost from `from_ms` until now, and for `more_slots` slots afterwards.
    pub(super) fn record_disruption(&mut self, from_ms: u64, more_slots: u64) {
        let until_ms = now_ms() + more_slots * self.world.clock().slot_duration * 1000;
        self.disruptions.push(Disruption { from_ms, until_ms });
    }

    /// Records that the leader was lost at `from_ms`, and that the cluster has had another one since now at the latest.
    pub(super) fn record_lost_leader(&mut self, from_ms: u64) {
        self.disruptions.push(Disruption { from_ms, until_ms: now_ms().min(from_ms + FAILOVER_MS) });
    }

    /// Records a fault that lasts. If its replica is the leader, the fault explains the slots that are lost until leadership must
    /// have moved. Call this just before the fault is injected.
    pub(super) async fn record_lasting_fault(&mut self, replica: u64, what: impl Into<String>) -> Result<()> {
        let (leader, _) = self.world.wait_for_leader(None, RECOVERY_TIMEOUT).await?;
        let from_ms = self.record_fault(replica, what);
        if replica == leader {
            self.disruptions.push(Disruption { from_ms, until_ms: from_ms + HAND_OVER_MS });
        }
        Ok(())
    }

    /// Kills replica `id` and records that as the fault `what`. Returns the time of the kill in Unix milliseconds.
    pub(super) fn kill(&mut self, id: u64, what: impl Into<String>) -> Result<u64> {
        let at = self.record_fault(id, what);
        self.world.kill(id)?;
        Ok(at)
    }

    /// Waits until a replica other than `old` is the active leader, and returns its id. Records the time from `since_ms` until
    /// now as a period without a leader.
    pub(super) async fn wait_for_failover(&mut self, old: u64, since_ms: u64) -> Result<u64> {
        let (next, until_ms) = self.world.wait_for_leader(Some(old), RECOVERY_TIMEOUT).await.context("nobody took over")?;
        self.gaps.push(LeaderlessPeriod { from_ms: since_ms, until_ms });
        self.record_lost_leader(since_ms);
        Ok(next)
    }

    /// Waits until a further slot is completed. In native mode its checkpoint is then on L1.
    pub(super) async fn wait_for_completed_slot(&self) -> Result<()> {
        let Some(nodes) = self.nodes else { return self.wait_for_checkpoint().await.map(drop) };
        let before = nodes.completed_slots().len();
        let has_grown = || std::future::ready((nodes.completed_slots().len() > before).then_some(()));
        let max_wait = self.world.clock().slots(SLOTS_TO_LAND) + Duration::from_secs(20);
        until("a further signed bundle", max_wait, has_grown).await.map_err(|fault| self.world.with_log_tails(fault))
    }

    /// Waits until a checkpoint lands in an L1 block after the current head, and returns that checkpoint.
    pub(super) async fn wait_for_checkpoint(&self) -> Result<LandedCheckpoint> {
        let head = || async { self.world.chain().head_number().await.ok() };
        let head = until("the number of L1's head", L1_TIMEOUT, head).await?;
        let look = || async { self.world.chain().landed_since(head + 1).await.ok()?.into_values().next() };
        let max_wait = self.world.clock().slots(SLOTS_TO_LAND) + Duration::from_secs(20);
        let landed = until("a further checkpoint on L1", max_wait, look).await;
        landed.map_err(|fault| anyhow::Error::new(fault).context(self.world.log_tails(8)))
    }

    /// Returns the slots that have a checkpoint on L1. There are none in drop-in mode, because the test nodes do not publish.
    pub(super) async fn landed_slots(&self) -> Result<BTreeSet<u64>> {
        Ok(self.world.site.landed().await?.into_keys().collect())
    }

    /// Returns the cluster status as replica `id` reports it, retrying until the replica responds.
    pub(super) async fn status(&self, id: u64) -> Result<ClusterStatus> {
        let look = || async { self.world.find_replica(id)?.status().await };
        until(format!("the status of replica {id}"), RECOVERY_TIMEOUT, look).await.map_err(Into::into)
    }

    /// Waits until replica `id` reports that it is not the active leader.
    pub(super) async fn wait_until_inactive(&self, id: u64) -> Result<()> {
        let look = || async {
            let status = self.world.find_replica(id)?.status().await?;
            (status.replica.duty_state != DutyState::Active).then_some(())
        };
        Ok(until(format!("replica {id} to stand by"), RECOVERY_TIMEOUT, look).await?)
    }

    /// Waits until replica `id` reports that it has halted for a reason that contains `words`. Returns the full reason.
    pub(super) async fn wait_until_halted(&mut self, id: u64, words: &str) -> Result<String> {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        loop {
            self.world.ensure_running(id)?;
            let look = || async { self.world.find_replica(id)?.status().await?.halted.filter(|reason| reason.contains(words)) };
            match until(format!("replica {id} to take no part and to name '{words}'"), EXIT_CHECK_INTERVAL, look).await {
                Ok(said) => return Ok(said),
                Err(fault) if Instant::now() >= deadline => {
                    return Err(anyhow::Error::new(fault).context(self.world.log_tails(8)));
                }
                Err(_) => {}
            }
        }
    }

    /// Runs `ollin cluster <words>` against the leader, and fails unless the command succeeds. After an unknown outcome or a
    /// temporary refusal, retries against the current leader.
    pub(super) async fn run_command(&self, words: &[&str]) -> Result<()> {
        self.run_with_retries(0, words).await
    }

    /// Runs `ollin cluster <words>` with retries, for a command that was sent before and may already have taken effect. The error
    /// code `alive`, with which `heal` refuses a replica that is already healed, therefore counts as success.
    pub(super) async fn repeat_command(&self, words: &[&str]) -> Result<()> {
        self.run_with_retries(1, words).await
    }

    /// Transfers leadership to replica `id` once it is fit, and waits until it is the active leader.
    pub(super) async fn make_leader(&self, id: u64) -> Result<()> {
        // A degraded replica would accept leadership, but might pass it on to a fit replica at once.
        self.world.wait_for_fitness(id, FitnessClass::Fit).await?;
        self.run_command(&["transfer", "--to", &id.to_string()]).await?;
        self.world.wait_until_leading(id).await
    }

    async fn run_with_retries(&self, mut given: u32, words: &[&str]) -> Result<()> {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        loop {
            let (via, _) = self.world.wait_for_leader(None, RECOVERY_TIMEOUT).await?;
            let (exit, answer) = self.world.cluster_command(via, words, RECOVERY_TIMEOUT * 2).await?;
            let code = answer.pointer("/error/code").and_then(serde_json::Value::as_str).unwrap_or_default();
            // If an earlier try of `heal` took effect unnoticed, the retry is refused with `alive`. That counts as success.
            if exit == 0 || (given > 0 && code == "alive") {
                return Ok(());
            }
            let again = may_be_repeated(exit, code) && Instant::now() < deadline;
            ensure!(again, "ollin cluster {}: exit {exit}, {answer}", words.join(" "));
            given += 1;
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Kills a replica's process in whatever state it is, starts it again, and waits until it has caught up.
    pub(super) async fn restart(&mut self, id: u64) -> Result<()> {
        self.world.replica_mut(id).kill()?;
        self.world.replica_mut(id).start()?;
        self.wait_until_caught_up(id).await
    }

    /// Undoes the faults that a failed round may have left behind. Repairs the network, resets the L1 proxies, and resumes or
    /// restarts the replicas.
    pub(super) async fn undo_faults(&mut self) -> Result<()> {
        self.world.network()?.restore_links()?;
        self.world.network()?.remove_packet_filters()?;
        for proxy in self.proxies.values() {
            proxy.set(L1ProxyMode::Honest);
        }
        for replica in self.world.replicas() {
            if let Some(child) = replica.child() {
                // The signal fails if the process has exited. Such a replica is restarted below.
                let _ = child.signal(Signal::SIGCONT);
            }
        }
        self.world.recover().await
    }
}

/// Checks whether an `ollin cluster` command that has ended with this exit code and error code may succeed when it is repeated.
pub(super) fn may_be_repeated(exit: i32, code: &str) -> bool {
    exit == EXIT_UNKNOWN_OUTCOME || RETRYABLE_CODES.contains(&code)
}
