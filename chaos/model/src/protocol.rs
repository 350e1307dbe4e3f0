//! The transition function of the signing log model. It defines which steps are possible in a state and which state each leads
//! to.

mod fault;
mod raft;
mod recovery;
mod signing;

use super::action::ModelAction;
use super::cluster::ModelCluster;
use super::log::{ModelPayload, ModelSlot};
use super::replica::ModelProcess;
use super::rule::{DroppedRules, ModelRule};
use super::world::ModelConfig;

/// The transition function of the signing log model, for one configuration and one set of dropped rules.
#[derive(Clone, Copy, Debug)]
pub struct ModelProtocol {
    /// The faults that may occur and the limits on the state space.
    pub world: ModelConfig,
    pub dropped: DroppedRules,
}

/// The type of a request between modelled processes. It determines whether a process that a clone has replaced can still get the
/// request accepted (rule R8).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ModelRequestKind {
    Append,
    Other,
}

impl ModelProtocol {
    fn keeps(&self, rule: ModelRule) -> bool {
        self.dropped.keeps(rule)
    }

    /// Returns the state after `action`, or `None` if the action is not possible in `cluster`.
    pub fn step(&self, cluster: &ModelCluster, action: ModelAction) -> Option<ModelCluster> {
        let mut next = self.take(cluster, action)?;
        self.sign_all(&mut next);
        Some(next)
    }

    fn take(&self, cluster: &ModelCluster, action: ModelAction) -> Option<ModelCluster> {
        match action {
            ModelAction::Campaign(process) => self.campaign(cluster, process),
            ModelAction::Vote { voter, candidate } => self.vote(cluster, voter, candidate),
            ModelAction::Append { leader, follower } => self.append(cluster, leader, follower),
            ModelAction::Sync(process) => self.sync(cluster, process),
            ModelAction::Claim { leader, slot, payload } => self.claim(cluster, leader, slot, payload),
            ModelAction::Close(process) => self.close(cluster, process),
            ModelAction::Gossip { process, slot, payload } => self.gossip(cluster, process, slot, payload),
            ModelAction::Restart(process) => self.restart(cluster, process),
            ModelAction::PowerCut(process) => self.power_cut(cluster, process),
            ModelAction::Ask { asker, answerer } => self.ask(cluster, asker, answerer),
            ModelAction::ProceedWithout { asker, missing } => self.proceed_without(cluster, asker, missing),
            ModelAction::Tick => self.tick(cluster),
            ModelAction::Backup(process) => self.backup(cluster, process),
            ModelAction::BackupAll => self.backup_all(cluster),
            ModelAction::Restore(process) => self.restore(cluster, process),
            ModelAction::RestoreAll => self.restore_all(cluster),
            ModelAction::Wipe(process) => self.wipe(cluster, process),
            ModelAction::CopyA => self.copy_a(cluster),
            ModelAction::MoveAddress => self.move_address(cluster),
            ModelAction::Recover(process) => self.recover(cluster, process),
        }
    }

    /// Returns every step that this configuration allows, whether or not it is possible in a given state.
    pub fn all_actions(&self) -> Vec<ModelAction> {
        let world = &self.world;
        let processes = if world.copy { &ModelProcess::ALL[..] } else { &ModelProcess::VOTERS[..] };
        let mut actions = vec![ModelAction::Tick];
        for &process in processes {
            actions.extend([ModelAction::Campaign(process), ModelAction::Close(process)]);
            if world.late_sync {
                actions.push(ModelAction::Sync(process));
            }
            if world.kills {
                actions.push(ModelAction::Restart(process));
            }
            if world.power_cuts > 0 {
                actions.push(ModelAction::PowerCut(process));
            }
            for slot in ModelSlot::FIRST.next().unwrap_or(ModelSlot::FIRST).up_to() {
                for payload in [ModelPayload::X, ModelPayload::Y] {
                    actions.push(ModelAction::Claim { leader: process, slot, payload });
                    if !self.keeps(ModelRule::OutletGuard) {
                        actions.push(ModelAction::Gossip { process, slot, payload });
                    }
                }
            }
            for &other in processes.iter().filter(|other| other.voter() != process.voter()) {
                actions.push(ModelAction::Vote { voter: other, candidate: process });
                actions.push(ModelAction::Append { leader: process, follower: other });
                actions.push(ModelAction::Ask { asker: process, answerer: other });
                if world.proceed && other.voter() == other {
                    actions.push(ModelAction::ProceedWithout { asker: process, missing: other });
                }
            }
        }
        for process in ModelProcess::VOTERS {
            if world.rollbacks > 0 {
                actions.extend([ModelAction::Backup(process), ModelAction::Restore(process), ModelAction::Wipe(process)]);
            }
            if world.recover {
                actions.push(ModelAction::Recover(process));
            }
        }
        if world.backup_of_all {
            actions.extend([ModelAction::BackupAll, ModelAction::RestoreAll]);
        }
        if world.copy {
            actions.extend([ModelAction::CopyA, ModelAction::MoveAddress]);
        }
        actions
    }

    /// Checks whether a request from `requester` to `answerer` passes rule R8, under which only the process at a member's address
    /// acts for that member.
    ///
    /// This is always true in configurations without a copy of A.
    fn passes_identity_check(
        &self,
        cluster: &ModelCluster,
        requester: ModelProcess,
        answerer: ModelProcess,
        request: ModelRequestKind,
    ) -> bool {
        if !self.world.copy || !self.keeps(ModelRule::OneLiveCopy) {
            return true;
        }
        if answerer.voter() == ModelProcess::A {
            return answerer == cluster.at_address;
        }
        if requester.voter() != ModelProcess::A || requester == cluster.at_address {
            return true;
        }
        let unknown_connection = !self.keeps(ModelRule::DialBackAlways) && !cluster.heard_of_copy.has(answerer);
        request == ModelRequestKind::Append && (cluster.old_connections.has(answerer) || unknown_connection)
    }

    /// Records that two processes exchanged a message. A voter that has talked to the clone of voter A no longer accepts frames
    /// from the original A.
    fn record_contact(&self, cluster: &mut ModelCluster, one: ModelProcess, other: ModelProcess) {
        for (process, peer) in [(one, other), (other, one)] {
            if process == ModelProcess::CopyOfA {
                cluster.heard_of_copy.add(peer);
                cluster.old_connections.remove(peer);
            }
        }
    }
}
