//! Injects the faults of the companion drill, and waits for the cluster to recover from each.

use std::cell::Cell;
use std::fmt;
use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::signal::Signal::{SIGCONT, SIGSTOP};
use tokio::time::{Instant, sleep};

use crate::drop_in::{CompanionProcess, DropInCluster, STEP_TIMEOUT};
use crate::network::VirtualNetwork;
use crate::wait::until;

/// The time for which the drill keeps a replica paused with SIGSTOP. It is longer than every timeout of a companion.
const FREEZE_DURATION: Duration = Duration::from_secs(10);
/// The time for which the drill keeps a replica's host unplugged and powered off. It is longer than an election, and longer than
/// the 4 s for which a request on a connection may stay unanswered.
const VANISH_DURATION: Duration = Duration::from_secs(6);
/// The number of duties that the drill lets the nodes with companions attempt before it continues. It waits for that many while a
/// killed replica is down, and again after each recovery.
const STEPS_TO_AWAIT: u64 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CompanionDrillFault {
    Kill,
    Freeze,
    VanishedHost,
    RollingRestart,
}

/// The handles that the companion drill needs to inject a fault into a replica or the network, and to see when the signing nodes
/// have recovered from it.
pub(super) struct FaultInjector<'a> {
    pub(super) cluster: DropInCluster,
    pub(super) network: VirtualNetwork,
    pub(super) companions: &'a [CompanionProcess; 2],
    /// The number of duties, signed or not, that the two official signers that use companions have attempted so far.
    pub(super) steps: &'a Cell<u64>,
}

impl CompanionDrillFault {
    pub(super) const ALL: [Self; 4] = [Self::Kill, Self::Freeze, Self::VanishedHost, Self::RollingRestart];
}

impl fmt::Display for CompanionDrillFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Kill => "kill",
            Self::Freeze => "freeze",
            Self::VanishedHost => "vanished host",
            Self::RollingRestart => "rolling restart",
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
                self.network.unplug(victim)?;
                self.cluster.power_off(victim)?;
                sleep(VANISH_DURATION).await;
                self.network.plug_in(victim)?;
            }
            CompanionDrillFault::RollingRestart => {
                for id in DropInCluster::ids_starting_with(victim) {
                    self.cluster.restart(id).await?;
                }
            }
        }
        self.recover().await?;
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
