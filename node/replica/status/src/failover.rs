//! The status warnings about a cluster that works now, but would not survive the loss of its leader.

use std::time::{Duration, Instant};

use ollin_leader_policy::fitness::NetworkView;
use ollin_schema::view::{ClusterPhase, ClusterStatus, FitnessClass, ReplicaFitness, StatusWarning, WarningCode};

/// The time for which a problem must last before the status warns of it. Both problems occur briefly while replicas start.
/// The pace stretches it.
const REPORT_DELAY: Duration = Duration::from_secs(5);

/// A tracker of the two problems, with the time at which each began.
#[derive(Debug, Default)]
pub(crate) struct FailoverWarnings {
    no_successor: Option<Instant>,
    not_reached: Option<Instant>,
}

impl FailoverWarnings {
    /// Updates the tracker, and returns the warnings about the problems that have lasted long enough. `is_unreached` is true if
    /// other replicas respond to this replica, but none of their own requests arrives.
    pub(crate) fn poll(&mut self, status: &ClusterStatus, is_unreached: bool, now: Instant) -> Vec<StatusWarning> {
        let unreached = is_unreached.then(|| {
            "no other replica can connect to this one, although it reaches them: open its cluster port in every firewall, check its \
             address in cluster.json, and run `ollin doctor`"
                .to_owned()
        });
        let problems = [
            (WarningCode::NoSuccessor, &mut self.no_successor, no_successor(status)),
            (WarningCode::NotReached, &mut self.not_reached, unreached),
        ];
        let delay = status.leadership.timers.pace.stretch(REPORT_DELAY);
        let mut warnings = Vec::new();
        for (code, since, message) in problems {
            // A halted replica no longer follows the cluster, so what it knows of the other replicas is outdated.
            let message = message.filter(|_| status.halted.is_none());
            *since = message.as_ref().map(|_| since.unwrap_or(now));
            if since.is_some_and(|since| now.saturating_duration_since(since) >= delay) {
                warnings.extend(message.map(|message| StatusWarning { code, message }));
            }
        }
        warnings
    }
}

/// Returns the warning about the paths between replicas whose checks fail.
pub(crate) fn path_warning(network: &NetworkView) -> Option<StatusWarning> {
    let paths: Vec<_> = network.failing_paths().map(|(from, to)| format!("from replica {from} to replica {to}")).collect();
    let hosts = network.faulty_host().map_or("these hosts".to_owned(), |replica| format!("the host of replica {replica}"));
    let message =
        format!("new connections or large packets fail {}: check the firewall and the MTU of {hosts}", paths.join(", "));
    (!paths.is_empty()).then_some(StatusWarning { code: WarningCode::PathFails, message })
}

/// Returns the warning's message if every follower that responds is unable to lead. Witnesses and learners never lead, so they
/// are left out. A follower that does not respond is reported as such elsewhere.
fn no_successor(status: &ClusterStatus) -> Option<String> {
    let leader = status.leader.filter(|_| status.phase == ClusterPhase::Open)?;
    let is_candidate = |report: &&ReplicaFitness| {
        report.id != leader
            && report.age_ms.is_some_and(|age| age < status.leadership.timers.member_timeout_ms())
            && status.members.iter().any(|member| member.id == report.id && member.voter && !member.witness)
    };
    // A replica keeps its class for some seconds after its problems have ended, so its current reasons are required too.
    let describe_if_unable = |report: &ReplicaFitness| {
        let reason = report.reasons.first().filter(|_| report.class == Some(FitnessClass::Unable))?;
        Some(format!("replica {}: {reason}", report.id))
    };
    let unable: Vec<_> = status.leadership.replicas.iter().filter(is_candidate).map(describe_if_unable).collect::<Option<_>>()?;
    (!unable.is_empty()).then(|| {
        format!("no follower could take over from the leader ({}): run `ollin doctor` on their hosts", unable.join("; "))
    })
}

#[cfg(test)]
mod tests {
    use ollin_judgement::sample::well;

    use super::*;

    fn with_unable(indexes: &[usize]) -> ClusterStatus {
        let mut status = well();
        for index in indexes {
            let report = &mut status.leadership.replicas[*index];
            (report.class, report.reasons) = (Some(FitnessClass::Unable), vec!["its archiver is stuck".to_owned()]);
        }
        status
    }

    #[test]
    fn status_warns_of_no_successor_if_every_eligible_follower_is_unable_to_lead() {
        let message = no_successor(&with_unable(&[1, 2])).unwrap();
        assert!(message.contains("(replica 2: its archiver is stuck; replica 3: its archiver is stuck)"), "{message}");
        assert_eq!(no_successor(&with_unable(&[0, 1])), None);
        let changes: [fn(&mut ClusterStatus); 3] = [
            |status| status.members[2].witness = true,
            |status| status.members[2].voter = false,
            |status| status.leadership.replicas[2].age_ms = Some(3_000),
        ];
        for change in changes {
            let (mut unable, mut fit) = (with_unable(&[1]), with_unable(&[2]));
            change(&mut unable);
            change(&mut fit);
            assert!(no_successor(&unable).is_some() && no_successor(&fit).is_none());
        }
    }

    #[test]
    fn a_single_replica_or_a_just_recovered_follower_causes_no_failover_warning() {
        let mut status = with_unable(&[1, 2]);
        status.leadership.replicas[2].reasons.clear();
        assert_eq!(no_successor(&status), None);
        status.members.truncate(1);
        assert_eq!(no_successor(&status), None);
    }

    #[test]
    fn a_failover_warning_appears_only_after_its_cause_persists_without_interruption() {
        let (mut tracker, start) = (FailoverWarnings::default(), Instant::now());
        let mut codes = |status: &ClusterStatus, is_unreached, delays: u32| -> Vec<WarningCode> {
            tracker.poll(status, is_unreached, start + REPORT_DELAY * delays).into_iter().map(|warning| warning.code).collect()
        };
        assert!(codes(&with_unable(&[1, 2]), true, 0).is_empty());
        assert_eq!(codes(&with_unable(&[1, 2]), true, 1), [WarningCode::NoSuccessor, WarningCode::NotReached]);
        assert_eq!(codes(&well(), true, 2), [WarningCode::NotReached]);
        assert!(codes(&with_unable(&[1, 2]), false, 3).is_empty());
    }

    #[test]
    fn a_slow_replica_waits_longer_before_it_blames_the_firewall() {
        let (mut tracker, start) = (FailoverWarnings::default(), Instant::now());
        let mut slow = well();
        slow.leadership.timers.pace = 4.0.into();
        let counts = [0, 3, 4].map(|delays| tracker.poll(&slow, true, start + REPORT_DELAY * delays).len());
        assert_eq!(counts, [0, 0, 1]);
    }
}
