//! The fault steps of the signing log model: restarts, power cuts, disk rollbacks, wipes and a cloned replica.

use super::ModelProtocol;
use crate::cluster::ModelCluster;
use crate::replica::{ModelDisk, ModelProcess, ModelReplica, ProcessPhase, VOTER_COUNT};

impl ModelProtocol {
    /// Kills and restarts a process in a single step. Downtime needs no state of its own, because other replicas cannot tell a
    /// stopped process from a silent process.
    pub(super) fn restart(&self, cluster: &ModelCluster, process: ModelProcess) -> Option<ModelCluster> {
        let replica = cluster.at(process);
        if !self.world.kills || !replica.is_running() {
            return None;
        }
        let mut next = *cluster;
        let applied = replica.applied.min(replica.synced);
        // A process that is killed during its roll call has not rewritten its anchor yet, so it restarts without a valid anchor.
        self.start_on(&mut next, process, replica.on_disk(), replica.is_up());
        next.at_mut(process).applied = applied;
        Some(next)
    }

    pub(super) fn power_cut(&self, cluster: &ModelCluster, process: ModelProcess) -> Option<ModelCluster> {
        let replica = cluster.at(process);
        if cluster.power_cuts >= self.world.power_cuts || !replica.is_running() {
            return None;
        }
        let mut next = *cluster;
        next.power_cuts += 1;
        self.start_on(&mut next, process, replica.on_disk(), false);
        Some(next)
    }

    fn start_on(&self, next: &mut ModelCluster, process: ModelProcess, disk: ModelDisk, anchored: bool) {
        let replica = next.at_mut(process);
        *replica = ModelReplica::follower(disk);
        self.start(replica, anchored);
        if process.voter() == process {
            next.old_connections.remove(process);
            next.heard_of_copy.remove(process);
        }
    }

    pub(super) fn backup(&self, cluster: &ModelCluster, process: ModelProcess) -> Option<ModelCluster> {
        let copies = cluster.backups.iter().flatten().count();
        let left = usize::from(self.world.rollbacks - cluster.rollbacks);
        if copies >= left || cluster.backups[process.position()].is_some() {
            return None;
        }
        let mut next = *cluster;
        next.backups[process.position()] = Some(cluster.at(process).on_disk());
        Some(next)
    }

    pub(super) fn restore(&self, cluster: &ModelCluster, process: ModelProcess) -> Option<ModelCluster> {
        let copy = cluster.backups[process.position()]?;
        let mut next = self.replace_disk(cluster, process, copy)?;
        next.backups[process.position()] = None;
        next.rollbacks += 1;
        Some(next)
    }

    pub(super) fn wipe(&self, cluster: &ModelCluster, process: ModelProcess) -> Option<ModelCluster> {
        let copies = cluster.backups.iter().flatten().count();
        if copies >= usize::from(self.world.rollbacks - cluster.rollbacks) {
            return None;
        }
        let mut next = self.replace_disk(cluster, process, ModelDisk::default())?;
        next.rollbacks += 1;
        Some(next)
    }

    fn replace_disk(&self, cluster: &ModelCluster, process: ModelProcess, disk: ModelDisk) -> Option<ModelCluster> {
        if !cluster.at(process).is_running() {
            return None;
        }
        let mut next = *cluster;
        // Any existing anchor is newer than the restored disk, so it cannot prove that the disk is current.
        self.start_on(&mut next, process, disk, false);
        Some(next)
    }

    pub(super) fn backup_all(&self, cluster: &ModelCluster) -> Option<ModelCluster> {
        if !self.world.backup_of_all || cluster.rollbacks > 0 || cluster.backups[0].is_some() {
            return None;
        }
        let mut next = *cluster;
        for process in ModelProcess::VOTERS {
            next.backups[process.position()] = Some(cluster.at(process).on_disk());
        }
        Some(next)
    }

    pub(super) fn restore_all(&self, cluster: &ModelCluster) -> Option<ModelCluster> {
        if !self.world.backup_of_all {
            return None;
        }
        let mut next = *cluster;
        for process in ModelProcess::VOTERS {
            next = self.replace_disk(&next, process, cluster.backups[process.position()]?)?;
        }
        next.backups = [None; VOTER_COUNT];
        next.rollbacks += 1;
        Some(next)
    }

    pub(super) fn copy_a(&self, cluster: &ModelCluster) -> Option<ModelCluster> {
        let fresh = matches!(cluster.at(ModelProcess::CopyOfA).phase, ProcessPhase::Gone);
        if !self.world.copy || !fresh {
            return None;
        }
        let mut next = *cluster;
        let disk = cluster.at(ModelProcess::A).on_disk();
        self.start_on(&mut next, ModelProcess::CopyOfA, disk, false);
        for peer in [ModelProcess::B, ModelProcess::C].into_iter().filter(|peer| cluster.at(*peer).is_running()) {
            next.old_connections.add(peer);
        }
        Some(next)
    }

    pub(super) fn move_address(&self, cluster: &ModelCluster) -> Option<ModelCluster> {
        let copied = self.world.copy && !matches!(cluster.at(ModelProcess::CopyOfA).phase, ProcessPhase::Gone);
        (copied && cluster.at_address == ModelProcess::A)
            .then_some(ModelCluster { at_address: ModelProcess::CopyOfA, ..*cluster })
    }
}
