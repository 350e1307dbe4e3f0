//! Finds the host that a fault of the network belongs to, from what all replicas observe.

use std::collections::{BTreeMap, BTreeSet};

use ollin_planted::{Fault, planted};
use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

/// One replica's observations of the network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NetworkReport {
    /// The running members to which this replica's checks keep failing.
    pub(crate) failing_paths: BTreeSet<ReplicaId>,
    /// The members to which a check has passed in the last seconds.
    pub(crate) working_paths: BTreeSet<ReplicaId>,
    /// The members that respond to this replica's small requests in time for an election.
    pub(crate) timely: BTreeSet<ReplicaId>,
    /// True while this replica leads, and an entry is slow to commit. All replicas then check their paths.
    pub(crate) has_slow_entry: bool,
    /// The leader, if the requests that this replica relays to it get no result.
    pub(crate) unresponsive_leader: Option<ReplicaId>,
    /// The reason why this replica's work as leader fails, or has failed within the last slot.
    pub(crate) failure_as_leader: Option<NetworkProblem>,
}

/// A reason to believe that a replica's own host has a faulty network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum NetworkProblem {
    #[error("its log entries did not commit while it led")]
    EntriesStuck,
    #[error("its followers' requests did not get through while it led")]
    Unreached,
    #[error("new connections or large packets fail between it and the other replicas")]
    PathsFail,
}

/// The recent network reports of all members.
#[derive(Clone, Debug, Default)]
pub struct NetworkView(pub(crate) BTreeMap<ReplicaId, NetworkReport>);

impl NetworkView {
    /// Returns each path whose checks fail, as the replica that connects and the one that it connects to.
    pub fn failing_paths(&self) -> impl Iterator<Item = (ReplicaId, ReplicaId)> {
        self.0.iter().flat_map(|(from, report)| report.failing_paths.iter().map(move |to| (*from, *to)))
    }

    /// Returns the only replica that all failing paths share, if a path without it is known to work. A fault that all hosts have
    /// would otherwise be blamed on the replica that happens to check first.
    pub fn faulty_host(&self) -> Option<ReplicaId> {
        let (from, to) = self.failing_paths().next()?;
        let is_shared = |host: ReplicaId| self.failing_paths().all(|(from, to)| from == host || to == host);
        let host = match (is_shared(from), is_shared(to)) {
            (true, false) => from,
            (false, true) => to,
            (true, true) | (false, false) => return None,
        };
        self.0.iter().any(|(from, report)| *from != host && report.working_paths.iter().any(|to| *to != host)).then_some(host)
    }

    pub(crate) fn problem_of(&self, replica: ReplicaId) -> Option<NetworkProblem> {
        let counts_paths = !planted(Fault::UnreachedLeaderStays) && !planted(Fault::StuckLeaderStays);
        let of_paths = (counts_paths && self.faulty_host() == Some(replica)).then_some(NetworkProblem::PathsFail);
        of_paths.or_else(|| self.0.get(&replica)?.failure_as_leader)
    }

    pub(crate) fn has_fault(&self) -> bool {
        self.0
            .values()
            .any(|report| !report.failing_paths.is_empty() || report.has_slow_entry || report.failure_as_leader.is_some())
    }

    pub(crate) fn has_report_of(&self, replica: ReplicaId) -> bool {
        self.0.contains_key(&replica)
    }

    /// Returns `replica` and the members that are near enough to elect it, as either end of the path has measured.
    pub(crate) fn members_near(&self, replica: ReplicaId) -> BTreeSet<ReplicaId> {
        let by_others = self.0.iter().filter(|(_, report)| report.timely.contains(&replica)).map(|(id, _)| id);
        let by_itself = self.0.get(&replica).into_iter().flat_map(|report| &report.timely);
        by_others.chain(by_itself).copied().chain([replica]).collect()
    }

    /// Checks whether `to` responds to `from` in time for an election. Returns `None` without a report of `from`.
    pub(crate) fn responds_in_time(&self, from: ReplicaId, to: ReplicaId) -> Option<bool> {
        Some(from == to || self.0.get(&from)?.timely.contains(&to))
    }

    pub(crate) fn fails_between(&self, one: ReplicaId, other: ReplicaId) -> bool {
        self.failing_paths().any(|path| path == (one, other) || path == (other, one))
    }

    /// Returns the followers whose relayed requests get no result from `leader`.
    pub(crate) fn followers_without_response(&self, leader: ReplicaId) -> impl Iterator<Item = ReplicaId> {
        self.0.iter().filter(move |(_, report)| report.unresponsive_leader == Some(leader)).map(|(id, _)| *id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faulty_host(failing: &[(u64, u64)], working: &[(u64, u64)]) -> Option<u64> {
        let report = |id| {
            let ends =
                |paths: &[(u64, u64)]| paths.iter().filter(|(from, _)| *from == id).map(|(_, to)| ReplicaId::new(*to)).collect();
            (
                ReplicaId::new(id),
                NetworkReport { failing_paths: ends(failing), working_paths: ends(working), ..NetworkReport::default() },
            )
        };
        NetworkView((1..=3).map(report).collect()).faulty_host().map(ReplicaId::get)
    }

    #[test]
    fn the_host_that_all_failing_paths_share_is_faulty_in_either_direction() {
        for failing in [[(2, 1), (3, 1)], [(1, 2), (1, 3)], [(1, 2), (3, 1)]] {
            assert_eq!(faulty_host(&failing, &[(2, 3)]), Some(1));
        }
    }

    #[test]
    fn no_host_is_blamed_for_one_link_or_for_a_fault_that_all_may_have() {
        assert_eq!(faulty_host(&[(1, 2), (2, 1)], &[(2, 3), (1, 3)]), None);
        assert_eq!(faulty_host(&[(1, 2), (1, 3), (2, 3)], &[(3, 2)]), None);
        assert_eq!(faulty_host(&[(1, 2), (1, 3)], &[(2, 1)]), None, "the others have not checked their own path yet");
    }
}
