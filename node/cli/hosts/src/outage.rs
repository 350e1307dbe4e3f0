//! Gives the diagnosis what only the folder can know: which replicas run on their hosts, and what each of them reports.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use anyhow::Result;
use futures::future::join_all;
use ollin_folder::source::{Description, SourceFolder, Standing};
use ollin_judgement::{CommandPlace, Facts, KnownMember, QuorumLoss, ReplicaHealth, diagnose};
use ollin_protocol::units::ReplicaId;
use ollin_schema::view::{ClusterPhase, ClusterStatus, MemberCondition, Outage, WarningCode};

use crate::admin_port::{AdminPort, connect_to_replica};
use crate::remote::{HostAction, HostFact, HostFlag, HostReport};

/// The free space below which a replica that does not answer is taken to have ended for the lack of it. Its store reserves room
/// for its files in advance.
const FULL_DISK_KIB: u64 = 64 << 10;

/// The state of a replica whose host was reached.
#[derive(Clone)]
pub(crate) struct ReplicaSighting {
    pub(crate) is_running: bool,
    pub(crate) has_data: bool,
    pub(crate) is_disk_full: bool,
    pub(crate) status: Option<ClusterStatus>,
}

/// The replicas of a folder, as one command has seen them.
pub(crate) struct SeenCluster<'a> {
    pub(crate) description: &'a Description,
    /// True if the folder knows that the cluster has been created.
    pub(crate) is_created: bool,
    pub(crate) replicas: BTreeMap<u64, ReplicaSighting>,
}

/// Looks at all replicas' hosts without their locks, and returns the outages.
pub async fn find_outages(folder: &SourceFolder) -> Vec<Outage> {
    let in_use = folder.description().hosts.iter().filter(|(_, host)| host.standing != Standing::Removed);
    let sightings = join_all(in_use.map(async |(id, _)| Some((*id, sight(folder, *id).await.ok()?)))).await;
    let replicas = sightings.into_iter().flatten().collect();
    SeenCluster { description: folder.description(), is_created: folder.history.is_created, replicas }.outages()
}

async fn sight(folder: &SourceFolder, id: u64) -> Result<ReplicaSighting> {
    let host = connect_to_replica(folder, id).await?;
    let report = host.call(HostAction::Presence { data_directory: folder.description().data_directory(id) }).await?;
    let is_running = report.has(HostFlag::Running);
    let status = if is_running { AdminPort::of_folder(folder, id, &host).await?.status().await.ok() } else { None };
    Ok(ReplicaSighting { is_running, has_data: report.has(HostFlag::Data), is_disk_full: is_disk_full(&report), status })
}

pub(crate) fn is_disk_full(report: &HostReport) -> bool {
    report.fact(HostFact::FreeSpace).and_then(|free| free.trim().parse().ok()).is_some_and(|free: u64| free < FULL_DISK_KIB)
}

impl SeenCluster<'_> {
    /// Returns the outages, of which a cluster that is not created yet has none.
    pub(crate) fn outages(&self) -> Vec<Outage> {
        if self.awaits_creation() {
            return Vec::new();
        }
        let with_quorum = self
            .following()
            .filter(|status| ReplicaHealth::of(status) >= ReplicaHealth::Voting)
            .max_by_key(|status| recency(status));
        let newest = with_quorum.or_else(|| self.following().max_by_key(|status| recency(status)));
        let mut members = newest.map_or_else(|| self.listed_members(), |status| Facts::of(status).known_members());
        for member in &mut members {
            member.condition = self.condition(member, with_quorum.is_some());
        }
        let loss =
            with_quorum.is_none().then(|| newest.map(Facts::of).and_then(Facts::quorum_loss).unwrap_or(QuorumLoss::NoLeader));
        diagnose(&members, loss, CommandPlace::Folder)
    }

    fn statuses(&self) -> impl Iterator<Item = &ClusterStatus> {
        self.replicas.values().filter_map(|replica| replica.status.as_ref())
    }

    /// Returns the statuses of the replicas that have the cluster's log, and have not halted.
    fn following(&self) -> impl Iterator<Item = &ClusterStatus> {
        self.statuses().filter(|status| status.halted.is_none() && status.phase == ClusterPhase::Open)
    }

    fn awaits_creation(&self) -> bool {
        let shows_cluster = match self.statuses().next() {
            Some(_) => !self.statuses().map(Facts::of).all(Facts::awaits_creation),
            None => self.replicas.values().any(|replica| replica.has_data),
        };
        !self.is_created && !shows_cluster
    }

    /// Returns the members as `cluster.toml` has last seen them, for a cluster of which no replica can name them.
    fn listed_members(&self) -> Vec<KnownMember> {
        let members = self.description.hosts.iter().filter(|(_, host)| host.standing == Standing::Member);
        let voter = |(id, _): (&u64, _)| KnownMember {
            id: ReplicaId::new(*id),
            is_voter: true,
            is_witness: false,
            is_being_healed: false,
            condition: MemberCondition::Silent,
        };
        members.map(voter).collect()
    }

    /// Corrects the condition that another replica has reported by what the member's own host shows.
    fn condition(&self, member: &KnownMember, has_quorum: bool) -> MemberCondition {
        let Some(seen) = self.replicas.get(&member.id.get()) else {
            // `apply` cannot start a replica on a host that it does not reach.
            let is_closed = member.condition == MemberCondition::PortClosed;
            return if is_closed { MemberCondition::Silent } else { member.condition.clone() };
        };
        let Some(status) = &seen.status else {
            return match seen {
                ReplicaSighting { is_disk_full: true, has_data: true, .. } if !member.condition.answers() => {
                    MemberCondition::DiskFull
                }
                // With a quorum, its start comes first, and it then halts and can be healed.
                ReplicaSighting { is_running: false, has_data: false, .. } if !has_quorum => MemberCondition::EmptyData,
                ReplicaSighting { is_running: false, .. } => MemberCondition::Stopped,
                // The others hear it, so only its admin port is out of reach.
                _ if member.condition.answers() => member.condition.clone(),
                _ => MemberCondition::Failing,
            };
        };
        let is_reached = if has_quorum { member.condition.answers() } else { self.is_reached(member.id) };
        if status.log.last.is_none() && member.is_voter {
            MemberCondition::EmptyData
        } else if is_reached || status.halted.is_some() {
            Facts::of(status).own_condition()
        } else if [WarningCode::BusyHost, WarningCode::StarvedHost].iter().any(|code| Facts::of(status).warning(code).is_some()) {
            MemberCondition::Starved
        } else {
            MemberCondition::CutOff
        }
    }

    /// Checks whether all other replicas that follow the cluster get an answer from replica `id`.
    fn is_reached(&self, id: ReplicaId) -> bool {
        let mut reports = self.following().map(Facts::of).flat_map(Facts::known_members).filter(|member| member.id == id);
        reports.all(|member| member.condition.answers())
    }
}

/// Ranks a status by how current its view of the cluster is.
pub(crate) fn recency(status: &ClusterStatus) -> (u64, bool, Option<u64>) {
    (status.term, status.leader == Some(status.replica.id), status.log.applied)
}
