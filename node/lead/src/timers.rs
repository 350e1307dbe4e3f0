//! Raft's timers, by profile, and whether they fit the network and the disks.

use std::collections::BTreeSet;
use std::time::Duration;

use ollin_consensus::Timers;
use ollin_protocol::units::ReplicaId;

/// A call must be answered within a heartbeat interval, and round trips vary: an interval holds one and a half of them.
const HEARTBEATS_TENTHS_PER_TRIP: u32 = 15;

/// A set of timers that fits one kind of cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TimerProfile {
    /// Replicas up to 20 ms apart: in one region.
    #[default]
    OneRegion,
    /// Replicas up to 160 ms apart: in several regions of the world.
    MultiRegion,
}

impl TimerProfile {
    /// Its name in configuration.
    pub const fn name(self) -> &'static str {
        match self {
            Self::OneRegion => "one-region",
            Self::MultiRegion => "multi-region",
        }
    }

    /// The profile of that name.
    pub fn named(name: &str) -> Option<Self> {
        [Self::OneRegion, Self::MultiRegion].into_iter().find(|profile| profile.name() == name)
    }

    /// Its timers.
    pub const fn timers(self) -> Timers {
        match self {
            Self::OneRegion => Timers::ONE_REGION,
            Self::MultiRegion => Timers::MULTI_REGION,
        }
    }
}

/// What the network and the disk need.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Measured {
    /// A sync of a small file on the disk of the log.
    pub(crate) sync: Option<Duration>,
    /// The round trip to each other voter that answered.
    pub(crate) round_trips: Vec<(ReplicaId, Duration)>,
}

/// Timers that are too short for what was measured.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Misfit {
    /// A heartbeat would come too late.
    #[error(
        "the round trip to replica {replica} takes {took_ms} ms, expected at most {most_ms} ms for heartbeats every {heartbeat_ms} ms"
    )]
    RoundTrip {
        /// To whom.
        replica: ReplicaId,
        /// What it takes.
        took_ms: u64,
        /// What it may take.
        most_ms: u64,
        /// The interval.
        heartbeat_ms: u64,
    },
    /// A vote would come too late.
    #[error(
        "an election takes two round trips and two syncs, {took_ms} ms ({round_trip_ms} ms and {sync_ms} ms each), expected at most \
         the election timeout of {most_ms} ms"
    )]
    Election {
        /// What it takes.
        took_ms: u64,
        /// The longest round trip.
        round_trip_ms: u64,
        /// A sync.
        sync_ms: u64,
        /// The least election timeout.
        most_ms: u64,
    },
}

impl Measured {
    /// Takes what is better in a further measurement.
    pub(crate) fn improve(&mut self, other: Self) {
        self.sync = self.sync.into_iter().chain(other.sync).min();
        for (replica, took) in other.round_trips {
            match self.round_trips.iter_mut().find(|(known, _)| *known == replica) {
                Some((_, best)) => *best = took.min(*best),
                None => self.round_trips.push((replica, took)),
            }
        }
    }

    /// Everything that was measured and does not fit; nothing that was not measured.
    pub(crate) fn misfits(&self, timers: &Timers) -> Vec<Misfit> {
        let mut misfits = Vec::new();
        let most = timers.heartbeat * 10 / HEARTBEATS_TENTHS_PER_TRIP;
        for (replica, took) in self.round_trips.iter().filter(|(_, took)| *took > most) {
            let (took_ms, most_ms, heartbeat_ms) = (millis(*took), millis(most), millis(timers.heartbeat));
            misfits.push(Misfit::RoundTrip { replica: *replica, took_ms, most_ms, heartbeat_ms });
        }
        let round_trip = self.round_trips.iter().map(|(_, took)| *took).max().unwrap_or_default();
        let sync = self.sync.unwrap_or_default();
        let election = (round_trip + sync) * 2;
        if election > timers.election_timeout_min {
            let (took_ms, most_ms) = (millis(election), millis(timers.election_timeout_min));
            misfits.push(Misfit::Election { took_ms, round_trip_ms: millis(round_trip), sync_ms: millis(sync), most_ms });
        }
        misfits
    }

    /// What keeps a replica from starting: its disk, and the ways to the others where too few of the `others` that vote are near enough for
    /// a quorum. Members beyond that may be far: they do not hold the others up.
    pub(crate) fn hindrances(&self, timers: &Timers, others: &BTreeSet<ReplicaId>) -> Vec<Misfit> {
        let mut nearest = self.clone();
        nearest.round_trips.retain(|(replica, _)| others.contains(replica));
        nearest.round_trips.sort_by_key(|(_, took)| *took);
        nearest.round_trips.truncate(others.len().div_ceil(2));
        nearest.misfits(timers)
    }
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(sync_ms: u64, round_trip_ms: u64) -> Measured {
        Measured {
            sync: Some(Duration::from_millis(sync_ms)),
            round_trips: vec![
                (ReplicaId::new(2), Duration::from_millis(1)),
                (ReplicaId::new(3), Duration::from_millis(round_trip_ms)),
            ],
        }
    }

    #[test]
    fn each_profile_fits_what_it_is_for_and_not_more() {
        let (one, multi) = (TimerProfile::OneRegion.timers(), TimerProfile::MultiRegion.timers());
        assert_eq!(measured(10, 20).misfits(&one), vec![]);
        assert_eq!(measured(30, 160).misfits(&multi), vec![]);
        let to_3 = |took_ms| Misfit::RoundTrip { replica: ReplicaId::new(3), took_ms, most_ms: 20, heartbeat_ms: 30 };
        assert_eq!(measured(10, 21).misfits(&one), vec![to_3(21)]);
        let election = Misfit::Election { took_ms: 122, round_trip_ms: 1, sync_ms: 60, most_ms: 100 };
        assert_eq!(measured(60, 1).misfits(&one), vec![election]);
        assert_eq!(measured(10, 161).misfits(&multi).len(), 1);
    }

    #[test]
    fn a_far_member_keeps_nobody_from_starting_who_has_a_quorum_without_it() {
        let one = TimerProfile::OneRegion.timers();
        let voters = |ids: &[u64]| ids.iter().copied().map(ReplicaId::new).collect();
        assert_eq!(measured(10, 90).hindrances(&one, &voters(&[2, 3])), vec![]);
        assert_eq!(measured(10, 90).hindrances(&one, &voters(&[2])), vec![], "a learner");
        assert!(!measured(10, 90).hindrances(&one, &voters(&[2, 3, 4, 5])).is_empty(), "two of four are needed");
        let alone = Measured { round_trips: vec![(ReplicaId::new(3), Duration::from_millis(90))], ..Measured::default() };
        assert!(!alone.hindrances(&one, &voters(&[2, 3])).is_empty(), "nobody else answers");
        assert!(!measured(60, 1).hindrances(&one, &voters(&[2, 3])).is_empty(), "a slow disk");
    }

    #[test]
    fn the_best_of_several_measurements_counts() {
        let mut best = Measured::default();
        best.improve(measured(60, 30));
        best.improve(measured(5, 90));
        assert_eq!(best, measured(5, 30));
    }

    #[test]
    fn what_was_not_measured_fits() {
        assert_eq!(Measured::default().misfits(&TimerProfile::OneRegion.timers()), vec![]);
    }

    #[test]
    fn a_misfit_names_what_was_measured_and_what_is_expected() {
        let misfits = measured(1, 70).misfits(&TimerProfile::OneRegion.timers());
        assert_eq!(
            misfits[0].to_string(),
            "the round trip to replica 3 takes 70 ms, expected at most 20 ms for heartbeats every 30 ms"
        );
    }

    #[test]
    fn profiles_are_found_by_name() {
        assert_eq!(TimerProfile::named("multi-region"), Some(TimerProfile::MultiRegion));
        assert_eq!(TimerProfile::named("one region"), None);
    }
}
