//! Moves leadership between two given replicas, by a transfer or by killing the leader.
//!
//! A change counts only if the successor wins the very next term. Otherwise a failed transfer or election could go unnoticed,
//! because the cluster repairs either with a further election. A busy machine can cause such an election too, so a change is
//! attempted several times.

use anyhow::{Result, bail};
use ollin_schema::view::FitnessClass;

use super::transfer;
use crate::scenario::SETTLE_TIMEOUT;
use crate::scenario::members::{run, status};
use crate::wait::until;
use crate::world::World;

const MAX_ATTEMPTS: u32 = 5;

/// A change of leader in a cluster of three replicas.
#[derive(Clone, Copy)]
pub(super) struct LeaderChange {
    pub(super) from: u64,
    pub(super) to: u64,
    /// The third replica, which only votes.
    pub(super) voter: u64,
}

impl LeaderChange {
    /// Changes the leader with `ollin cluster transfer`, and returns the number of attempts.
    pub(super) async fn by_transfer(self, world: &World) -> Result<u32> {
        for attempt in 1..=MAX_ATTEMPTS {
            let term = self.prepare(world).await?;
            transfer(world, self.from, self.to).await?;
            if self.successor_leads(world, term + 1).await? {
                return Ok(attempt);
            }
        }
        bail!("none of {MAX_ATTEMPTS} transfers from replica {} made replica {} the next leader", self.from, self.to)
    }

    /// Changes the leader by killing and restarting it, and returns the number of attempts. The third replica is drained
    /// meanwhile, so that the successor campaigns first.
    pub(super) async fn by_election(self, world: &mut World) -> Result<u32> {
        run(world, self.voter, &["drain"]).await?;
        for attempt in 1..=MAX_ATTEMPTS {
            self.wait_until_drain_is_known(world).await?;
            let term = self.prepare(world).await?;
            world.kill(self.from)?;
            let is_elected = self.successor_leads(world, term + 1).await?;
            world.restart(self.from).await?;
            if is_elected {
                run(world, self.voter, &["drain", "--undo"]).await?;
                return Ok(attempt);
            }
        }
        bail!("none of {MAX_ATTEMPTS} kills of replica {} made replica {} the next leader", self.from, self.to)
    }

    /// Makes replica `from` the leader, waits until the successor has caught up, and returns the term.
    async fn prepare(self, world: &World) -> Result<u64> {
        transfer(world, self.from, self.from).await?;
        world.wait_until_caught_up(self.to, SETTLE_TIMEOUT).await?;
        Ok(status(world, self.from).await?.term)
    }

    /// Waits for an active leader other than replica `from`, and checks whether it is the successor and leads in `term`.
    async fn successor_leads(self, world: &World, term: u64) -> Result<bool> {
        let (leader, _) = world.wait_for_leader(Some(self.from), SETTLE_TIMEOUT).await?;
        Ok(leader == self.to && status(world, leader).await?.term == term)
    }

    /// Waits until both survivors rate the successor above the drained replica.
    async fn wait_until_drain_is_known(self, world: &World) -> Result<()> {
        for observer in [self.to, self.voter] {
            let poll = || async {
                let replicas = status(world, observer).await.ok()?.leadership.replicas;
                let class = |id| replicas.iter().find(|replica| replica.id.get() == id)?.class;
                let can_lead = matches!(class(self.to)?, FitnessClass::Fit | FitnessClass::Degraded);
                (can_lead && class(self.voter)? == FitnessClass::Draining).then_some(())
            };
            until(format!("replica {observer} to prefer replica {} as the leader", self.to), SETTLE_TIMEOUT, poll).await?;
        }
        Ok(())
    }
}
