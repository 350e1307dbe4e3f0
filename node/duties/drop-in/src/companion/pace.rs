//! Stretches the companion's timeouts for replicas that are far away or short of processor time.

use std::collections::VecDeque;
use std::time::Duration;

/// The time after which a response is late at the quickest pace. A replica of a quick cluster responds sooner, because its own
/// timeouts are shorter.
pub(super) const QUICK_RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);
/// The longest time that the companion waits for anything. It is above the longest time for which a replica holds a request, and
/// below the 30 s for which a node of version 5 or 6 waits for its signer.
pub const LONGEST_WAIT: Duration = Duration::from_secs(28);
/// The round trip up to which no timeout is stretched. A response thus gets 16 round trips, of which a login takes six and a claim four.
const QUICK_ROUND_TRIP: Duration = Duration::from_millis(250);
/// The number of recent probes that determine a replica's pace.
const MAX_SAMPLES: usize = 8;

/// The factor by which the companion stretches its timeouts. A slower pace compares as greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CompanionPace {
    round_trip: Duration,
}

/// The times that a replica has taken to respond to its latest probes.
#[derive(Clone, Debug, Default)]
pub(super) struct ProbeTimes(VecDeque<Duration>);

impl CompanionPace {
    /// Returns the pace that at least half of the replicas keep. One slow replica does not set it.
    pub(super) fn of_cluster(replicas: impl Iterator<Item = Self>) -> Self {
        let mut paces: Vec<Self> = replicas.collect();
        paces.sort_unstable();
        paces.get(paces.len().saturating_sub(1) / 2).copied().unwrap_or_default()
    }

    /// Stretches a timeout that suits a quick cluster, up to [`LONGEST_WAIT`].
    pub(super) fn stretch(self, quick: Duration) -> Duration {
        let factor = self.round_trip.clamp(QUICK_ROUND_TRIP, LONGEST_WAIT).div_duration_f64(QUICK_ROUND_TRIP);
        quick.mul_f64(factor).min(LONGEST_WAIT)
    }

    /// Returns the time after which a response is late.
    pub(super) fn response_timeout(self) -> Duration {
        self.stretch(QUICK_RESPONSE_TIMEOUT)
    }
}

impl ProbeTimes {
    pub(super) fn record(&mut self, took: Duration) {
        self.0.push_front(took);
        self.0.truncate(MAX_SAMPLES);
    }

    /// Returns the pace of the second slowest probe, so that a single pause has no effect.
    pub(super) fn pace(&self) -> CompanionPace {
        let mut times = Vec::from(self.0.clone());
        times.sort_unstable();
        CompanionPace { round_trip: times.into_iter().nth_back(1).unwrap_or_default() }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::companion) fn pace_after(probes_ms: &[u64]) -> CompanionPace {
        let mut times = ProbeTimes::default();
        probes_ms.iter().for_each(|ms| times.record(Duration::from_millis(*ms)));
        times.pace()
    }

    fn timeout_s(probes_ms: &[u64]) -> u64 {
        pace_after(probes_ms).response_timeout().as_secs()
    }

    #[test]
    fn the_response_timeout_follows_lasting_slowness_between_its_limits() {
        assert_eq!(timeout_s(&[]), 4);
        assert_eq!(timeout_s(&[250, 250]), 4);
        assert_eq!(timeout_s(&[1, 1, 1, 1000, 1000]), 16);
        assert_eq!(timeout_s(&[u64::MAX, u64::MAX]), 28);
    }

    #[test]
    fn one_pause_raises_no_pace_and_quick_probes_bring_it_back() {
        assert_eq!(timeout_s(&[1, 1, 9000]), 4);
        assert_eq!(timeout_s(&[[2000; MAX_SAMPLES], [1; MAX_SAMPLES]].concat()), 4);
    }

    #[test]
    fn one_slow_replica_does_not_set_the_pace_of_the_cluster() {
        let (quick, slow) = (pace_after(&[1, 1]), pace_after(&[900, 900]));
        assert_eq!(CompanionPace::of_cluster([slow, quick, quick].into_iter()), quick);
        assert_eq!(CompanionPace::of_cluster([slow, quick].into_iter()), quick);
        assert_eq!(CompanionPace::of_cluster([slow, quick, slow].into_iter()), slow);
    }
}
