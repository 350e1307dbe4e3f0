//! Injects the faults of the companion drill, and waits for the cluster to recover from each.

use std::cell::Cell;
use std::fmt;
use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::signal::Signal::{SIGCONT, SIGSTOP};
use tokio::time::{Instant, sleep};

use crate::cluster::TestCluster;
use crate::drop_in::CompanionProcess;
use crate::idle_clients::IdleClients;
use crate::l1_proxy::{L1Proxy, L1ProxyMode};
use crate::log_collector::LogCollector;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

/// The time for which the drill keeps a replica paused with SIGSTOP. It is longer than every timeout of a companion.
const FREEZE_DURATION: Duration = Duration::from_secs(10);
/// The time for which the drill keeps a replica's host unplugged and powered off. It is longer than an election, and longer than
/// the 4 s for which a request on a connection may stay unanswered.
const VANISH_DURATION: Duration = Duration::from_secs(6);
/// The number of duties that the drill lets the nodes with companions attempt before it continues. It waits for that many while a
/// killed replica is down, and again after each recovery.
const STEPS_TO_AWAIT: u64 = 3;
/// The number of idle clients at each port of each replica. It is more than a port keeps.
const IDLE_CLIENTS_PER_PORT: usize = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CompanionDrillFault {
    Kill,
    Freeze,
    VanishedHost,
    RollingRestart,
    /// All L1 endpoints fail, and the replicas are restarted one at a time meanwhile.
    L1Outage,
    /// The first L1 endpoint reports blocks from the future, and a replica is restarted meanwhile.
    EndpointAhead,
    /// Nobody reads the logs of the replicas and the companions, and a replica is restarted so that all of them log.
    HangingLogReader,
    /// Clients that never log in fill all ports of all replicas, and a replica is restarted so that the others must connect anew.
    IdleConnections,
}

/// The handles that the companion drill needs to inject a fault into a replica or the network, and to see when the signing nodes
/// have recovered from it.
pub(super) struct FaultInjector<'a> {
    pub(super) cluster: TestCluster,
    pub(super) endpoints: [L1Proxy; 3],
    /// The readers of the logs of the replicas and the companions.
    pub(super) collectors: Vec<LogCollector>,
    pub(super) companions: &'a [CompanionProcess; 2],
    /// The number of duties, signed or not, that the two official signers that use companions have attempted so far.
    pub(super) steps: &'a Cell<u64>,
}

impl CompanionDrillFault {
    pub(super) const ALL: [Self; 8] = [
        Self::Kill,
        Self::Freeze,
        Self::VanishedHost,
        Self::RollingRestart,
        Self::L1Outage,
        Self::EndpointAhead,
        Self::HangingLogReader,
        Self::IdleConnections,
    ];
}

impl fmt::Display for CompanionDrillFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Kill => "kill",
            Self::Freeze => "freeze",
            Self::VanishedHost => "vanished host",
            Self::RollingRestart => "rolling restart",
            Self::L1Outage => "L1 outage with a rolling restart",
            Self::EndpointAhead => "wrong L1 endpoint with a restart",
            Self::HangingLogReader => "hanging log reader with a restart",
            Self::IdleConnections => "idle connections with a restart",
        })
    }
}

impl FaultInjector<'_> {
    /// Chooses the replica for the next fault. Successive rounds take the replica that the first companion prefers, the one that
    /// the second prefers, and the leader, so that a fault always hits a replica in use.
    pub(super) async fn choose_victim(&self, round: usize) -> Result<u64> {
        let Some(companion) = self.companions.get(round % 3) else { return self.cluster.leader().await };
        let preferred = companion.preferred().await?;
        (1..=3).find(|id| self.cluster.host(*id) == preferred).context("the companion prefers a stranger")
    }

    /// Injects one fault into replica `victim`, and waits until all replicas serve requests again.
    pub(super) async fn inject(&mut self, fault: CompanionDrillFault, victim: u64) -> Result<()> {
        match fault {
            CompanionDrillFault::Kill => {
                self.cluster.replica_mut(victim).kill()?;
                self.await_steps().await?;
            }
            CompanionDrillFault::Freeze => {
                self.cluster.signal(victim, SIGSTOP)?;
                sleep(FREEZE_DURATION).await;
                self.cluster.signal(victim, SIGCONT)?;
            }
            CompanionDrillFault::VanishedHost => {
                self.cluster.network()?.unplug(victim)?;
                self.cluster.power_off(victim)?;
                sleep(VANISH_DURATION).await;
                self.cluster.network()?.plug_in(victim)?;
            }
            CompanionDrillFault::RollingRestart => self.restart(&TestCluster::ids_starting_with(victim)).await?,
            CompanionDrillFault::L1Outage => {
                self.endpoints.iter().for_each(|endpoint| endpoint.set(L1ProxyMode::Down));
                self.restart(&TestCluster::ids_starting_with(victim)).await?;
                self.cluster.wait_for_warning("l1_missing").await?;
                self.endpoints.iter().for_each(|endpoint| endpoint.set(L1ProxyMode::Honest));
                self.cluster.wait_for_end_of_warning("l1_missing").await?;
            }
            CompanionDrillFault::EndpointAhead => {
                self.endpoints[0].set(L1ProxyMode::FutureTimestamps);
                self.cluster.wait_for_warning("l1_endpoint_ahead").await?;
                self.restart(&[victim]).await?;
                self.endpoints[0].set(L1ProxyMode::Honest);
                self.cluster.wait_for_end_of_warning("l1_endpoint_ahead").await?;
            }
            CompanionDrillFault::HangingLogReader => {
                self.collectors.iter().try_for_each(LogCollector::hang)?;
                self.restart(&[victim]).await?;
                self.collectors.iter().try_for_each(LogCollector::resume)?;
            }
            CompanionDrillFault::IdleConnections => {
                let addresses: Vec<_> = (1..=3).flat_map(|id| self.cluster.addresses(id)).collect();
                let _idle = IdleClients::connect(&addresses, IDLE_CLIENTS_PER_PORT).await?;
                self.restart(&[victim]).await?;
            }
        }
        self.recover().await?;
        self.await_steps().await
    }

    /// Restarts the replicas gracefully, one at a time, and lets the nodes attempt some duties afterwards.
    async fn restart(&mut self, replicas: &[u64]) -> Result<()> {
        for id in replicas {
            self.cluster.restart_gracefully(*id).await?;
        }
        self.await_steps().await
    }

    /// Restarts every replica that has exited, as a supervisor would, and waits until both companions reach all replicas. A
    /// restart may be needed even after a mere pause, because a replica that was paused during a disk sync exits by itself.
    async fn recover(&mut self) -> Result<()> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            match async { self.cluster.start().await.and(self.cluster.wait_until_serving().await) }.await {
                Ok(_) => break,
                Err(fault) if Instant::now() >= deadline => return Err(fault),
                Err(_) => {}
            }
        }
        for companion in self.companions {
            companion.wait_for_replicas().await?;
        }
        Ok(())
    }

    async fn await_steps(&self) -> Result<()> {
        let wanted = self.steps.get() + STEPS_TO_AWAIT;
        Ok(until("the next duties", STEP_TIMEOUT, || std::future::ready((self.steps.get() >= wanted).then_some(()))).await?)
    }
}
