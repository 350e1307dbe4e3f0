//! Judges the leader by whether its work gets done. Heartbeats alone keep its lease, and they survive many faults that stop claims.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant};

use ollin_consensus::{MemberKind, MemberView, Pace, SigningLog, runtime};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::ReplicaId;

use crate::fitness::{NetworkProblem, NetworkView};
use crate::reports::HealthReports;

/// The time that an entry gets to commit beyond the timeout of its append, so that a lost append is sent again first.
const COMMIT_MARGIN: Duration = Duration::from_secs(1);
/// The time for which the followers' requests must be seen to fail. A member that has just started may answer a health report
/// before it sends its own.
const UNREACHED_TIMEOUT: Duration = Duration::from_secs(1);
/// The time for which the followers' reports may still be about requests that the leader refused while it could not grant.
const OUTDATED_REPORTS: Duration = Duration::from_secs(3);

/// The progress of this replica since it has become leader.
#[derive(Debug, Default)]
pub(crate) struct LeaderProgress {
    /// The index of an entry that has not committed yet, and the time at which it was first seen.
    awaited_entry: Option<(u64, Instant)>,
    /// The longest timeout of an append since then, without the pace.
    append_timeout: Duration,
    unreached_since: Option<Instant>,
    /// The last time at which this leader could not grant.
    could_not_grant_at: Option<Instant>,
}

/// A failure of the leader's work that another leader may not have.
#[derive(Debug)]
pub(crate) struct LeaderFailure {
    pub(crate) problem: NetworkProblem,
    /// The full replicas that have a quorum without the leader.
    pub(crate) successors: BTreeSet<ReplicaId>,
}

impl LeaderProgress {
    /// Checks the leader's work. Nothing counts against it while the others could not work without it.
    pub(crate) fn poll(&mut self, log: &SigningLog, reports: &HealthReports) -> Option<LeaderFailure> {
        let network = reports.network();
        let successors = successors(log, &network);
        if successors.is_empty() {
            *self = Self::default();
            return None;
        }
        let (now, pace) = (runtime::now(), log.leadership().present_pace());
        let mut followers = reports.members_without_requests(pace);
        // A leader that cannot grant refuses its followers' requests for a reason that is known already.
        if !reports.own().can_grant {
            self.could_not_grant_at = Some(now);
        }
        if self.could_not_grant_at.is_none_or(|at| runtime::elapsed(at) >= pace.stretch(OUTDATED_REPORTS))
            && !planted(Fault::StuckLeaderStays)
        {
            followers.extend(network.followers_without_response(log.replica()));
        }
        let is_unreached = log.is_quorum(&followers) && !planted(Fault::UnreachedLeaderStays);
        self.unreached_since = is_unreached.then(|| self.unreached_since.unwrap_or(now));
        let problem = if self.is_stuck(log.leadership().uncommitted_entries(), (log.leadership().append_timeout(), pace), now)
            && !planted(Fault::StuckLeaderStays)
        {
            NetworkProblem::EntriesStuck
        } else {
            (now.saturating_duration_since(self.unreached_since?) >= pace.extend(UNREACHED_TIMEOUT))
                .then_some(NetworkProblem::Unreached)?
        };
        Some(LeaderFailure { problem, successors })
    }

    pub(crate) fn has_slow_entry(&self, pace: Pace) -> bool {
        self.awaited_entry.is_some_and(|(_, since)| runtime::elapsed(since) >= pace.extend(COMMIT_MARGIN))
    }

    /// Follows the newest entry until it has committed, so that a backlog counts even while older entries commit.
    fn is_stuck(&mut self, uncommitted: Range<u64>, (append_timeout, pace): (Duration, Pace), now: Instant) -> bool {
        if !self.awaited_entry.is_some_and(|(index, _)| uncommitted.contains(&index)) {
            self.awaited_entry = uncommitted.max().map(|newest| (newest, now));
            self.append_timeout = Duration::ZERO;
        }
        self.append_timeout = self.append_timeout.max(append_timeout);
        self.awaited_entry
            .is_some_and(|(_, since)| now.saturating_duration_since(since) >= pace.extend(self.append_timeout) + COMMIT_MARGIN)
    }
}

fn successors(log: &SigningLog, network: &NetworkView) -> BTreeSet<ReplicaId> {
    let mut voters = log.leadership().members();
    voters.retain(|member| member.voter && member.id != log.replica());
    let has_quorum = |successor: &&MemberView| {
        let is_reached = |voter: &&MemberView| {
            network.responds_in_time(successor.id, voter.id).unwrap_or(voter.is_responsive())
                && !network.fails_between(successor.id, voter.id)
        };
        log.is_quorum(&voters.iter().filter(is_reached).map(|voter| voter.id).collect())
    };
    voters
        .iter()
        .filter(|voter| voter.kind == MemberKind::Full && (voter.is_responsive() || network.has_report_of(voter.id)))
        .filter(has_quorum)
        .map(|voter| voter.id)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the first second at which the leader counts as stuck. Each poll has its second and the uncommitted entries.
    fn stuck_at(polls: &[(u64, Range<u64>)], append_timeout_s: u64) -> Option<u64> {
        let start = Instant::now();
        let mut progress = LeaderProgress::default();
        let timeout = Duration::from_secs(append_timeout_s);
        let stuck = polls.iter().find(|(second, entries)| {
            progress.is_stuck(entries.clone(), (timeout, Pace::QUICK), start + Duration::from_secs(*second))
        });
        stuck.map(|(second, _)| *second)
    }

    #[test]
    fn a_busy_leader_is_stuck_only_if_an_entry_waits_for_longer_than_its_size_explains() {
        assert_eq!(stuck_at(&[(0, 5..9), (2, 9..20), (4, 20..30), (6, 30..31)], 2), None);
        let backlog = [(0, 5..9), (2, 6..20), (3, 7..30), (11, 8..40)];
        assert_eq!([stuck_at(&backlog, 2), stuck_at(&backlog, 10)], [Some(3), Some(11)]);
    }
}
