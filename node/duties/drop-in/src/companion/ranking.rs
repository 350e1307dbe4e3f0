//! Orders the replicas for a request: the nearest healthy one first.
//!
//! Distance is the round trip of a probe that a replica answers by itself. A duty takes up to three requests, and only its claim
//! travels on to the leader, so a nearby follower serves a duty sooner than a distant leader. The response times of the node's own
//! requests are not used, because they include elections and the wait of a node on standby.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::pace::{CompanionPace, ProbeTimes};

/// The number of recent probes that determine a replica's distance. The fastest counts, because load only ever adds time.
const MAX_SAMPLES: usize = 8;
/// The difference in distance up to which replicas count as equally near, so that jitter does not move the companion.
const DISTANCE_MARGIN: Duration = Duration::from_millis(2);
/// The number of probes in a row that a replica must pass after a fault, before the companion returns to it. A replica that
/// passes its probes but fails requests thus delays a request only once in that many seconds.
pub(super) const PROBES_TO_RECOVER: u8 = 3;

/// The measurements that decide one replica's place in the order, and how long the companion waits for it.
#[derive(Clone, Debug, Default)]
pub struct ReplicaRating {
    /// True if the latest health probe succeeded. `None` until the first probe has finished.
    serves: Option<bool>,
    /// The number of probes that the replica must still pass to count as healthy.
    probes_to_pass: u8,
    round_trips: VecDeque<Duration>,
    probe_times: ProbeTimes,
    last_response: Option<Instant>,
}

impl ReplicaRating {
    pub(super) const fn serves(&self) -> Option<bool> {
        self.serves
    }

    /// Returns the network round trip to the replica, or `None` unless it passed its latest probe.
    pub(super) fn distance(&self) -> Option<Duration> {
        self.round_trips.iter().min().copied().filter(|_| self.serves == Some(true))
    }

    pub(super) fn pace(&self) -> CompanionPace {
        self.probe_times.pace()
    }

    /// Checks whether the replica has lately responded to anything, even if only to say that it is unavailable.
    pub(super) fn is_alive(&self, now: Instant) -> bool {
        self.last_response.is_some_and(|last| now < last + self.pace().response_timeout())
    }

    pub(super) fn has_responded_since(&self, since: Instant) -> bool {
        self.last_response >= Some(since)
    }

    pub(super) fn record_response(&mut self, now: Instant) {
        self.last_response = Some(now);
    }

    /// Records the time that the replica took to respond to a probe, whether or not it passed.
    pub(super) fn record_probe_time(&mut self, took: Duration, now: Instant) {
        self.probe_times.record(took);
        self.record_response(now);
    }

    pub(super) fn record_passed_probe(&mut self, round_trip: Duration) {
        self.serves = Some(true);
        self.probes_to_pass = self.probes_to_pass.saturating_sub(1);
        self.round_trips.push_front(round_trip);
        self.round_trips.truncate(MAX_SAMPLES);
    }

    pub(super) fn record_failed_probe(&mut self) {
        self.serves = Some(false);
        self.record_fault();
    }

    /// Records that the replica failed a request, or left it unanswered until another replica had served it.
    pub(super) fn record_fault(&mut self) {
        self.probes_to_pass = PROBES_TO_RECOVER;
    }

    /// Records that the node got this replica's response.
    pub(super) fn record_answer(&mut self) {
        self.probes_to_pass = 0;
    }

    fn condition(&self) -> ReplicaCondition {
        match (self.serves, self.probes_to_pass) {
            (Some(false), _) => ReplicaCondition::Failing,
            (_, 0) => ReplicaCondition::Healthy,
            (_, 1..) => ReplicaCondition::RecentlyFailed,
        }
    }
}

/// A replica's health, from the best to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ReplicaCondition {
    Healthy,
    RecentlyFailed,
    Failing,
}

/// Returns the indexes of `ratings` in the order in which a request tries the replicas: by health, then by distance, and then as
/// the operator has listed them.
pub(super) fn rank(ratings: &[ReplicaRating]) -> Vec<usize> {
    let distance = |rating: &ReplicaRating| rating.distance().unwrap_or(Duration::MAX);
    let mut order: Vec<usize> = (0..ratings.len()).collect();
    order.sort_by_key(|index| {
        let (condition, own) = (ratings[*index].condition(), distance(&ratings[*index]));
        let nearest = ratings.iter().filter(|other| other.condition() == condition).map(distance).fold(own, Duration::min);
        (condition, (own - nearest).saturating_sub(DISTANCE_MARGIN))
    });
    order
}

#[cfg(test)]
mod tests {
    use super::*;

    fn probe(ratings: &mut [ReplicaRating; 3], round_trips_ms: [u64; 3]) -> Vec<usize> {
        for (rating, ms) in ratings.iter_mut().zip(round_trips_ms) {
            rating.record_passed_probe(Duration::from_millis(ms));
        }
        rank(ratings)
    }

    #[test]
    fn replicas_are_ordered_by_distance_and_equally_near_ones_as_they_are_listed() {
        assert_eq!(rank(&<[ReplicaRating; 3]>::default()), [0, 1, 2]);
        assert_eq!(probe(&mut Default::default(), [80, 50, 1]), [2, 1, 0]);
        assert_eq!(probe(&mut Default::default(), [50, 2, 1]), [1, 2, 0]);
    }

    #[test]
    fn slow_probes_change_the_order_only_if_they_last() {
        let mut ratings = Default::default();
        probe(&mut ratings, [50, 1, 50]);
        for _ in 1..MAX_SAMPLES {
            assert_eq!(probe(&mut ratings, [50, 900, 50]), [1, 0, 2]);
        }
        assert_eq!(probe(&mut ratings, [50, 900, 50]), [0, 2, 1]);
    }

    #[test]
    fn the_nearest_replica_comes_first_again_once_it_has_passed_enough_probes_after_a_fault() {
        for fail in [ReplicaRating::record_fault, ReplicaRating::record_failed_probe] {
            let mut ratings = Default::default();
            probe(&mut ratings, [80, 50, 1]);
            fail(&mut ratings[2]);
            for _ in 0..PROBES_TO_RECOVER {
                assert_eq!(rank(&ratings), [1, 0, 2]);
                probe(&mut ratings, [80, 50, 1]);
            }
            assert_eq!(rank(&ratings), [2, 1, 0]);
        }
    }

    #[test]
    fn after_faults_of_all_replicas_the_one_that_has_answered_comes_first() {
        let mut ratings = Default::default();
        probe(&mut ratings, [1, 50, 80]);
        ratings.iter_mut().for_each(ReplicaRating::record_fault);
        ratings[0].record_failed_probe();
        ratings[2].record_answer();
        assert_eq!(rank(&ratings), [2, 1, 0]);
    }
}
