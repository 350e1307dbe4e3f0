//! Injects the faults of the companion drill, and waits for the cluster to recover from each.

use std::cell::Cell;
use std::fmt;
use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::signal::Signal::{SIGCONT, SIGSTOP};
use tokio::time::{Instant, sleep};

use crate::drop_in::{Cluster, Companion, PATIENCE};
use crate::network::Network;
use crate::wait::until;

/// The time for which a frozen replica stays paused. It is longer than every timeout of a companion.
const FROZEN: Duration = Duration::from_secs(10);
/// The time for which a vanished host stays unplugged. It is longer than an election, and longer than the 4 s for which a request
/// on a connection may stay unanswered.
const VANISHED: Duration = Duration::from_secs(6);
/// The number of duties that the nodes with companions must attempt while a killed replica is down, and again after each
/// recovery.
const STEPS_WITHOUT: u64 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Kill,
    Freeze,
    VanishedHost,
    RollingRestart,
}

/// The targets of the faults (the replicas and their network), plus the companions and the duty counter that show when the nodes
/// have recovered.
pub(super) struct Hosts<'a> {
    pub(super) cluster: Cluster,
    pub(super) network: Network,
    pub(super) companions: &'a [Companion; 2],
    /// The number of duties that the pair of nodes with companions has attempted so far, signed or not.
    pub(super) steps: &'a Cell<u64>,
}

impl Fault {
    pub(super) const ALL: [Self; 4] = [Self::Kill, Self::Freeze, Self::VanishedHost, Self::RollingRestart];
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Kill => "kill",
            Self::Freeze => "freeze",
            Self::VanishedHost => "vanished host",
            Self::RollingRestart => "rolling restart",
        })
    }
}

impl Hosts<'_> {
    /// Chooses the replica for the next fault. The choice rotates through the replica that each companion prefers and the leader,
    /// so that no fault hits an unused replica.
    pub(super) async fn victim(&self, round: usize) -> Result<u64> {
        let Some(companion) = self.companions.get(round % 3) else { return self.cluster.leader().await };
        let preferred = companion.preferred().await?;
        (1..=3).find(|id| self.cluster.host(*id) == preferred).context("the companion prefers a stranger")
    }

    /// Injects one fault into replica `victim`, and waits until all replicas serve requests again.
    pub(super) async fn suffer(&mut self, fault: Fault, victim: u64) -> Result<()> {
        match fault {
            Fault::Kill => {
                self.cluster.replica_mut(victim).kill()?;
                self.await_steps().await?;
            }
            Fault::Freeze => {
                self.cluster.signal(victim, SIGSTOP)?;
                sleep(FROZEN).await;
                self.cluster.signal(victim, SIGCONT)?;
            }
            Fault::VanishedHost => {
                self.network.unplug(victim)?;
                self.cluster.power_off(victim)?;
                sleep(VANISHED).await;
                self.network.plug_in(victim)?;
            }
            Fault::RollingRestart => {
                for id in Cluster::order(victim) {
                    self.cluster.restart(id).await?;
                }
            }
        }
        self.recover().await?;
        self.await_steps().await
    }

    /// Restarts every replica that has exited, as a supervisor would, and waits until both companions reach all replicas. A
    /// replica that was frozen in the middle of a disk sync exits by itself.
    async fn recover(&mut self) -> Result<()> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            match async { self.cluster.start().await.and(self.cluster.serving().await) }.await {
                Ok(_) => break,
                Err(fault) if Instant::now() >= deadline => return Err(fault),
                Err(_) => {}
            }
        }
        for companion in self.companions {
            companion.reaches_all().await?;
        }
        Ok(())
    }

    async fn await_steps(&self) -> Result<()> {
        let wanted = self.steps.get() + STEPS_WITHOUT;
        Ok(until("the next duties", PATIENCE, || std::future::ready((self.steps.get() >= wanted).then_some(()))).await?)
    }
}
