//! Compares this replica's time, and the age of a limit, with what the other replicas report (safety rule R36). Only a quorum
//! overrules a replica. This module does no IO.

use std::collections::BTreeSet;
use std::time::Duration;

use ollin_protocol::units::ReplicaId;

/// The amount by which two replicas' ages of one limit may differ without a correction.
const AGE_TOLERANCE: Duration = Duration::from_secs(1);

/// A function that checks whether some replicas form a quorum.
pub(crate) type IsQuorum<'a> = &'a dyn Fn(&BTreeSet<ReplicaId>) -> bool;

/// The bounds of another replica's time, or of its age of a limit, at this moment. They differ by the duration of the request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReportedDuration {
    pub(crate) replica: ReplicaId,
    pub(crate) least: Duration,
    pub(crate) most: Duration,
}

/// The result of comparing this replica's time with those of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeComparison {
    /// This replica forms a quorum with those whose times are within half a slot of its own.
    Agreed,
    /// A quorum agrees on a time that is more than half a slot from this replica's.
    Disputed,
    /// A quorum agrees on a time that is more than a slot from this replica's.
    Outvoted,
    /// No quorum has agreed on any time.
    Undecided,
}

impl ReportedDuration {
    /// Returns the smallest difference that the two values can have.
    fn distance(&self, other: &Self) -> Duration {
        self.least.saturating_sub(other.most).max(other.least.saturating_sub(self.most))
    }
}

pub(crate) fn compare_times(
    own: ReportedDuration,
    others: &[ReportedDuration],
    slot: Duration,
    is_quorum: IsQuorum<'_>,
) -> TimeComparison {
    let has_quorum = |one: &ReportedDuration, among: &[ReportedDuration]| {
        is_quorum(&replicas(among.iter().filter(|other| one.distance(other) <= slot / 2).chain([one])))
    };
    let has_quorum_beyond = |distance: Duration| {
        let far: Vec<_> = others.iter().copied().filter(|other| own.distance(other) > distance).collect();
        far.iter().any(|one| has_quorum(one, &far))
    };
    match () {
        () if has_quorum(&own, others) => TimeComparison::Agreed,
        () if has_quorum_beyond(slot) => TimeComparison::Outvoted,
        () if has_quorum_beyond(slot / 2) => TimeComparison::Disputed,
        () => TimeComparison::Undecided,
    }
}

/// Returns the age that replaces `own`, if a quorum takes the limit for older, or a quorum takes it for younger. That is the
/// nearest age which all of these replicas support.
pub(crate) fn corrected_age(own: Duration, others: &[ReportedDuration], is_quorum: IsQuorum<'_>) -> Option<Duration> {
    let older = others.iter().filter(|other| other.least > own.saturating_add(AGE_TOLERANCE));
    let younger = others.iter().filter(|other| other.most.saturating_add(AGE_TOLERANCE) < own);
    let raised = older.clone().map(|other| other.least).min().filter(|_| is_quorum(&replicas(older)));
    raised.or_else(|| younger.clone().map(|other| other.most).max().filter(|_| is_quorum(&replicas(younger))))
}

fn replicas<'a>(reports: impl Iterator<Item = &'a ReportedDuration>) -> BTreeSet<ReplicaId> {
    reports.map(|report| report.replica).collect()
}

#[cfg(test)]
mod tests {
    use super::TimeComparison::{Agreed, Disputed, Outvoted, Undecided};
    use super::*;

    /// Returns the reports of the replicas 2, 3 and so on, whose requests have taken a second.
    fn reports(seconds: &[u64]) -> Vec<ReportedDuration> {
        let report = |(id, least): (u64, &u64)| ReportedDuration {
            replica: ReplicaId::new(id),
            least: Duration::from_secs(*least),
            most: Duration::from_secs(least + 1),
        };
        (2..).zip(seconds).map(report).collect()
    }

    #[test]
    fn a_time_is_outvoted_only_by_a_quorum_that_agrees_on_another() {
        let time = Duration::from_secs(1000);
        let own = ReportedDuration { replica: ReplicaId::new(1), least: time, most: time };
        let compare =
            |others: &[u64], quorum| compare_times(own, &reports(others), Duration::from_secs(72), &|set| set.len() >= quorum);
        assert_eq!([compare(&[926, 900], 2), compare(&[1073, 1100], 2)], [Outvoted; 2]);
        assert_eq!([compare(&[927, 900], 2), compare(&[1037, 1040], 2)], [Disputed; 2]);
        assert_eq!([compare(&[963, 900], 2), compare(&[1036], 2), compare(&[], 1)], [Agreed; 3]);
        assert_eq!([compare(&[900], 2), compare(&[900, 1100], 2), compare(&[900, 900, 1000], 3)], [Undecided; 3]);
    }

    #[test]
    fn only_a_quorum_changes_the_age_of_a_limit() {
        let correct = |others: &[u64]| {
            corrected_age(Duration::from_secs(100), &reports(others), &|set| set.len() >= 2).map(|age| age.as_secs())
        };
        assert_eq!([correct(&[250, 9000]), correct(&[10, 20])], [Some(250), Some(21)]);
        assert_eq!([correct(&[250]), correct(&[250, 100]), correct(&[10, 100]), correct(&[10, 250])], [None; 4]);
    }
}
