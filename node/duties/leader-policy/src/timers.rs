//! Defines the profiles for Raft's timers, and checks timers against measured network and disk latency.

use std::collections::BTreeSet;
use std::time::Duration;

use ollin_consensus::RaftTimers;
use ollin_protocol::units::ReplicaId;

/// The minimum ratio of a vote's timeout to the round-trip time, in tenths, so 15 means 1.5. The margin allows for jitter.
const TIMEOUT_TENTHS_PER_TRIP: u32 = 15;

/// A preset of Raft timers for one kind of deployment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TimerProfile {
    /// The replicas are up to 100 ms apart, on hosts that do other work too.
    #[default]
    SharedHosts,
    /// The replicas are in one region, up to 20 ms apart, on hosts of their own.
    OneRegion,
    /// The replicas are in several regions, up to 160 ms apart.
    MultiRegion,
}

impl TimerProfile {
    /// Returns the profile's name as used in the configuration.
    pub const fn name(self) -> &'static str {
        match self {
            Self::SharedHosts => "shared-hosts",
            Self::OneRegion => "one-region",
            Self::MultiRegion => "multi-region",
        }
    }

    /// Looks up a profile by its name in the configuration.
    pub fn named(name: &str) -> Option<Self> {
        [Self::SharedHosts, Self::OneRegion, Self::MultiRegion].into_iter().find(|profile| profile.name() == name)
    }

    pub const fn timers(self) -> RaftTimers {
        match self {
            Self::SharedHosts => RaftTimers::SHARED_HOSTS,
            Self::OneRegion => RaftTimers::ONE_REGION,
            Self::MultiRegion => RaftTimers::MULTI_REGION,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MeasuredLatency {
    /// The time to fsync a small file on the signing log's disk.
    pub(crate) sync: Option<Duration>,
    /// The round-trip time to each other voter that responded.
    pub(crate) round_trips: Vec<(ReplicaId, Duration)>,
}

/// An error reporting that a Raft timer is too short for the measured latency.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TimerConflict {
    /// A round trip takes too long for the timeout of a vote, which is shorter than that of a heartbeat.
    #[error(
        "the round trip to replica {replica} takes {took_ms} ms, expected at most {most_ms} ms for a vote timeout of {timeout_ms} ms"
    )]
    RoundTrip { replica: ReplicaId, took_ms: u64, most_ms: u64, timeout_ms: u64 },
    /// An election would take longer than the election timeout.
    #[error(
        "an election takes two round trips and two syncs, {took_ms} ms ({round_trip_ms} ms and {sync_ms} ms each), expected at most \
         the election timeout of {most_ms} ms"
    )]
    Election {
        took_ms: u64,
        /// The longest round-trip time to any voter.
        round_trip_ms: u64,
        sync_ms: u64,
        /// The minimum election timeout.
        most_ms: u64,
    },
}

impl MeasuredLatency {
    /// Merges in another measurement, keeping the faster result for each value.
    pub(crate) fn keep_fastest(&mut self, other: Self) {
        self.sync = self.sync.into_iter().chain(other.sync).min();
        for (replica, took) in other.round_trips {
            match self.round_trips.iter_mut().find(|(known, _)| *known == replica) {
                Some((_, best)) => *best = took.min(*best),
                None => self.round_trips.push((replica, took)),
            }
        }
    }

    /// Returns every conflict between `timers` and the measurements. A value that could not be measured causes no conflict.
    pub(crate) fn conflicts(&self, timers: &RaftTimers) -> Vec<TimerConflict> {
        let mut misfits = Vec::new();
        let timeout = timers.quick_round_trip();
        let most = timeout * 10 / TIMEOUT_TENTHS_PER_TRIP;
        for (replica, took) in self.round_trips.iter().filter(|(_, took)| *took > most) {
            let (took_ms, most_ms, timeout_ms) = (millis(*took), millis(most), millis(timeout));
            misfits.push(TimerConflict::RoundTrip { replica: *replica, took_ms, most_ms, timeout_ms });
        }
        let round_trip = self.round_trips.iter().map(|(_, took)| *took).max().unwrap_or_default();
        let sync = self.sync.unwrap_or_default();
        let election = (round_trip + sync) * 2;
        if election > timers.election_timeout_min && misfits.is_empty() {
            let (took_ms, most_ms) = (millis(election), millis(timers.election_timeout_min));
            misfits.push(TimerConflict::Election { took_ms, round_trip_ms: millis(round_trip), sync_ms: millis(sync), most_ms });
        }
        misfits
    }

    /// Returns the timer conflicts that must prevent this replica from starting. Only the disk and the nearest voters in `others`
    /// that complete a quorum count. The remaining voters may be far away, because they do not delay a quorum.
    pub(crate) fn blocking_conflicts(&self, timers: &RaftTimers, others: &BTreeSet<ReplicaId>) -> Vec<TimerConflict> {
        let mut nearest = self.clone();
        nearest.round_trips.retain(|(replica, _)| others.contains(replica));
        nearest.round_trips.sort_by_key(|(_, took)| *took);
        nearest.round_trips.truncate(others.len().div_ceil(2));
        nearest.conflicts(timers)
    }
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(sync_ms: u64, round_trip_ms: u64) -> MeasuredLatency {
        MeasuredLatency {
            sync: Some(Duration::from_millis(sync_ms)),
            round_trips: vec![
                (ReplicaId::new(2), Duration::from_millis(1)),
                (ReplicaId::new(3), Duration::from_millis(round_trip_ms)),
            ],
        }
    }

    #[test]
    fn each_timer_profile_accepts_latencies_only_up_to_its_limits() {
        let (one, multi) = (TimerProfile::OneRegion.timers(), TimerProfile::MultiRegion.timers());
        assert_eq!(measured(10, 20).conflicts(&one), vec![]);
        assert_eq!(measured(30, 160).conflicts(&multi), vec![]);
        let to_3 = TimerConflict::RoundTrip { replica: ReplicaId::new(3), took_ms: 51, most_ms: 50, timeout_ms: 75 };
        assert_eq!(measured(10, 51).conflicts(&one), vec![to_3]);
        let election = TimerConflict::Election { took_ms: 122, round_trip_ms: 1, sync_ms: 60, most_ms: 100 };
        assert_eq!(measured(60, 1).conflicts(&one), vec![election]);
        assert_eq!(measured(10, 391).conflicts(&multi).len(), 1);
        let shared = TimerProfile::SharedHosts.timers();
        assert_eq!(measured(25, 100).conflicts(&shared), vec![]);
        assert_eq!(measured(1, 150).conflicts(&shared).len(), 1);
    }

    #[test]
    fn a_slow_member_does_not_block_startup_if_a_fast_quorum_exists() {
        let one = TimerProfile::OneRegion.timers();
        let voters = |ids: &[u64]| ids.iter().copied().map(ReplicaId::new).collect();
        assert_eq!(measured(10, 90).blocking_conflicts(&one, &voters(&[2, 3])), vec![]);
        assert_eq!(measured(10, 90).blocking_conflicts(&one, &voters(&[2])), vec![], "a learner");
        assert!(!measured(10, 90).blocking_conflicts(&one, &voters(&[2, 3, 4, 5])).is_empty(), "two of four are needed");
        let alone =
            MeasuredLatency { round_trips: vec![(ReplicaId::new(3), Duration::from_millis(90))], ..MeasuredLatency::default() };
        assert!(!alone.blocking_conflicts(&one, &voters(&[2, 3])).is_empty(), "nobody else answers");
        assert!(!measured(60, 1).blocking_conflicts(&one, &voters(&[2, 3])).is_empty(), "a slow disk");
    }

    #[test]
    fn repeated_latency_measurements_keep_the_fastest_values() {
        let mut best = MeasuredLatency::default();
        best.keep_fastest(measured(60, 30));
        best.keep_fastest(measured(5, 90));
        assert_eq!(best, measured(5, 30));
    }

    #[test]
    fn missing_latency_measurements_cause_no_timer_conflict() {
        assert_eq!(MeasuredLatency::default().conflicts(&TimerProfile::OneRegion.timers()), vec![]);
    }

    #[test]
    fn a_timer_conflict_message_states_the_measured_and_the_allowed_latency() {
        let misfits = measured(1, 70).conflicts(&TimerProfile::OneRegion.timers());
        assert_eq!(
            misfits[0].to_string(),
            "the round trip to replica 3 takes 70 ms, expected at most 50 ms for a vote timeout of 75 ms"
        );
    }

    #[test]
    fn timer_profiles_are_looked_up_by_exact_name() {
        assert_eq!(TimerProfile::named("multi-region"), Some(TimerProfile::MultiRegion));
        assert_eq!(TimerProfile::named("one region"), None);
    }
}
