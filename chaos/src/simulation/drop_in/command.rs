//! The commands with which a simulated operator adds rollups and keys, and releases a key.

use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::simulation::ProcessId;
use ollin_guard::Usage;

use super::other_signer::is_idle;
use super::replica::{SigningReplica, deadline};
use crate::simulation::cluster::SimulatedCluster;
use crate::simulation::network::world;
use crate::simulation::process::pause;
use crate::simulation::trace::SimulationEvent;

const RETRY_BACKOFF: Duration = Duration::from_millis(700);
/// The number of times that an operator sends a command before giving up.
const MAX_TRIES: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperatorCommand {
    AddRollup(Address),
    /// The key is added if L1 shows that it is idle.
    AddKey(Address),
    ReleaseKey(Address),
}

impl SimulatedCluster {
    /// Sends a command to the leader, and repeats it until it succeeds.
    pub(in crate::simulation) fn send_command(&self, command: OperatorCommand) {
        let replicas = self.signing_replicas.clone();
        let in_use_since = match command {
            OperatorCommand::AddKey(key) => self.endpoints.other_signers.lock().get(&key).copied(),
            OperatorCommand::AddRollup(_) | OperatorCommand::ReleaseKey(_) => None,
        };
        drop(self.world.spawn_in(ProcessId::default(), async move {
            for _ in 0..MAX_TRIES {
                if let Some(leader) = replicas.leader() {
                    let outcome = world().spawn_in(leader.process, async move { leader.execute(command, in_use_since).await });
                    if outcome.await == Some(true) {
                        return;
                    }
                }
                pause(RETRY_BACKOFF).await;
            }
        }));
    }
}

impl SigningReplica {
    /// Executes a command as the admin port does, and returns true if it has succeeded.
    async fn execute(&self, command: OperatorCommand, in_use_since: Option<Duration>) -> bool {
        if self.log.confirm_leadership::<!>(deadline(&self.log)).await.is_err() {
            return false;
        }
        let (Some(time), Ok(limit)) = (self.horizon.advance(), self.horizon.slot_limit(Usage::DropIn)) else { return false };
        if let OperatorCommand::AddKey(key) = command
            && !self.sources.first_view().is_some_and(|view| is_idle(key, in_use_since, view, time.as_secs()))
        {
            return false;
        }
        self.site.record(SimulationEvent::CommandSubmitted { host: self.site.host, command, time, limit });
        let deadline = deadline(&self.log);
        let is_done = match command {
            OperatorCommand::AddRollup(rollup) => {
                self.log.add_rollup(rollup, self.site.rollups.parameters(rollup), limit, deadline).await.is_ok()
            }
            OperatorCommand::AddKey(key) => self.log.add_attesters(&[key].into(), Usage::DropIn, limit, deadline).await.is_ok(),
            OperatorCommand::ReleaseKey(key) => self.log.release_attesters(&[key].into(), limit, deadline).await.is_ok(),
        };
        if is_done {
            self.site.record(SimulationEvent::CommandDone(command));
        }
        is_done
    }
}
