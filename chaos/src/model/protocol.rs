//! The transition function of the signing log model. It defines which steps are possible in a state and which state each leads
//! to.

mod fault;
mod raft;
mod recovery;
mod signing;

use super::action::Action;
use super::cluster::Cluster;
use super::log::{Payload, Slot};
use super::replica::Process;
use super::rule::{Dropped, Rule};
use super::world::World;

/// The transition function of the signing log model, for one configuration and one set of dropped rules.
#[derive(Clone, Copy, Debug)]
pub struct Protocol {
    /// The faults that may occur and the limits on the state space.
    pub world: World,
    /// The safety rules that are switched off.
    pub dropped: Dropped,
}

/// The type of a request between processes. It determines how the sender's identity is checked (R8).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Request {
    Append,
    Other,
}

impl Protocol {
    fn keeps(&self, rule: Rule) -> bool {
        self.dropped.keeps(rule)
    }

    /// Returns the state after `action`, or `None` if the action is not possible in `cluster`.
    pub fn step(&self, cluster: &Cluster, action: Action) -> Option<Cluster> {
        let mut next = self.take(cluster, action)?;
        self.sign_all(&mut next);
        Some(next)
    }

    fn take(&self, cluster: &Cluster, action: Action) -> Option<Cluster> {
        match action {
            Action::Campaign(process) => self.campaign(cluster, process),
            Action::Vote { voter, candidate } => self.vote(cluster, voter, candidate),
            Action::Append { leader, follower } => self.append(cluster, leader, follower),
            Action::Sync(process) => self.sync(cluster, process),
            Action::Claim { leader, slot, payload } => self.claim(cluster, leader, slot, payload),
            Action::Close(process) => self.close(cluster, process),
            Action::Gossip { process, slot, payload } => self.gossip(cluster, process, slot, payload),
            Action::Restart(process) => self.restart(cluster, process),
            Action::PowerCut(process) => self.power_cut(cluster, process),
            Action::Ask { asker, answerer } => self.ask(cluster, asker, answerer),
            Action::ProceedWithout { asker, missing } => self.proceed_without(cluster, asker, missing),
            Action::Tick => self.tick(cluster),
            Action::Backup(process) => self.backup(cluster, process),
            Action::BackupAll => self.backup_all(cluster),
            Action::Restore(process) => self.restore(cluster, process),
            Action::RestoreAll => self.restore_all(cluster),
            Action::Wipe(process) => self.wipe(cluster, process),
            Action::CopyA => self.copy_a(cluster),
            Action::MoveAddress => self.move_address(cluster),
            Action::Recover(process) => self.recover(cluster, process),
        }
    }

    /// Returns every step that this configuration allows, whether or not it is possible in a given state.
    pub fn all_actions(&self) -> Vec<Action> {
        let world = &self.world;
        let processes = if world.copy { &Process::ALL[..] } else { &Process::VOTERS[..] };
        let mut actions = vec![Action::Tick];
        for &process in processes {
            actions.extend([Action::Campaign(process), Action::Close(process)]);
            if world.late_sync {
                actions.push(Action::Sync(process));
            }
            if world.kills {
                actions.push(Action::Restart(process));
            }
            if world.power_cuts > 0 {
                actions.push(Action::PowerCut(process));
            }
            for slot in Slot::FIRST.next().unwrap_or(Slot::FIRST).up_to() {
                for payload in [Payload::X, Payload::Y] {
                    actions.push(Action::Claim { leader: process, slot, payload });
                    if !self.keeps(Rule::OutletGuard) {
                        actions.push(Action::Gossip { process, slot, payload });
                    }
                }
            }
            for &other in processes.iter().filter(|other| other.voter() != process.voter()) {
                actions.push(Action::Vote { voter: other, candidate: process });
                actions.push(Action::Append { leader: process, follower: other });
                actions.push(Action::Ask { asker: process, answerer: other });
                if world.proceed && other.voter() == other {
                    actions.push(Action::ProceedWithout { asker: process, missing: other });
                }
            }
        }
        for process in Process::VOTERS {
            if world.rollbacks > 0 {
                actions.extend([Action::Backup(process), Action::Restore(process), Action::Wipe(process)]);
            }
            if world.recover {
                actions.push(Action::Recover(process));
            }
        }
        if world.backup_of_all {
            actions.extend([Action::BackupAll, Action::RestoreAll]);
        }
        if world.copy {
            actions.extend([Action::CopyA, Action::MoveAddress]);
        }
        actions
    }

    /// Checks whether a request from `requester` to `answerer` passes rule R8, under which only the process at a member's address
    /// acts for that member.
    ///
    /// This is always true in configurations without a copy of A.
    fn counts(&self, cluster: &Cluster, requester: Process, answerer: Process, request: Request) -> bool {
        if !self.world.copy || !self.keeps(Rule::OneLiveCopy) {
            return true;
        }
        if answerer.voter() == Process::A {
            return answerer == cluster.at_address;
        }
        if requester.voter() != Process::A || requester == cluster.at_address {
            return true;
        }
        let unknown_connection = !self.keeps(Rule::DialBackAlways) && !cluster.heard_of_copy.has(answerer);
        request == Request::Append && (cluster.old_connections.has(answerer) || unknown_connection)
    }

    /// Records that two processes exchanged a message. A voter that has talked to the copy of A no longer accepts frames from the
    /// original.
    fn meet(&self, cluster: &mut Cluster, one: Process, other: Process) {
        for (process, peer) in [(one, other), (other, one)] {
            if process == Process::CopyOfA {
                cluster.heard_of_copy.add(peer);
                cluster.old_connections.remove(peer);
            }
        }
    }
}
