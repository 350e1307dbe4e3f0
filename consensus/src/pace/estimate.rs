//! Computes the pace from this replica's measurements and the steps that the other voters report. This module does no IO.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use ollin_planted::{Fault, planted};

use super::{Pace, QUICK_STEP, SLOWEST_STEP, Slowness};
use crate::config::RaftTimers;
use crate::primitives::incarnation::RaftId;
use crate::primitives::sample::Samples;

/// The time in which a pace that is no longer needed falls by half. The slowest pace is gone after two minutes.
const HALF_LIFE: Duration = Duration::from_secs(30);
/// The time for which another voter's report holds. A voter without one is quick, because only a slow voter sends them.
const REPORT_LIFETIME: Duration = Duration::from_secs(5);
/// The delay from which a wake-up counts as late.
const LATE_WAKE_UP: Duration = Duration::from_millis(150);
/// The number of late wake-ups, among the number of latest ones, at which the process waits for the processor.
const LATE_WAKE_UPS: (usize, usize) = (4, 16);

/// The observations of a replica at one moment.
#[derive(Clone, Debug)]
pub(super) struct Observation {
    pub(super) own: RaftId,
    /// The voters of each configuration. There are two sets during a joint change.
    pub(super) configurations: Vec<BTreeSet<RaftId>>,
    /// The round trip to each other member that answers.
    pub(super) round_trips: BTreeMap<RaftId, Duration>,
    pub(super) sync: Option<Duration>,
    /// The longest sync of the last seconds.
    pub(super) present_sync: Duration,
}

/// The time that one replica needs for a step.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Steps {
    /// The time by its latest syncs, which may be a minute old.
    pub(super) usual: Duration,
    /// The time by what has happened in the last seconds. It is never the longer one.
    pub(super) present: Duration,
}

/// The pace of one replica, with what it is computed from.
#[derive(Debug)]
pub(super) struct PaceEstimate {
    /// The longest step that needs no pace with the configured timers.
    floor: Duration,
    step: Duration,
    /// The step that a quorum needs now, which falls as soon as a slow spell is over.
    present_step: Duration,
    present_sync: Duration,
    updated_at: Instant,
    wake_ups: Samples,
    /// The step that each other member has reported, with the time of the report.
    reports: BTreeMap<RaftId, (Duration, Instant)>,
    /// The same for the present steps. A member of the previous release reports none, so its usual step counts.
    present_reports: BTreeMap<RaftId, (Duration, Instant)>,
    /// The time for which the oldest unfinished write or sync has waited. An idle cluster has no other sign of a slow disk.
    pub(super) disk_wait: Duration,
    /// True while this replica leads although it is slower than a quorum, because that quorum elects nobody. The pace then covers
    /// its most distant voter, and this ends once that needs no pace.
    pub(super) follows_own_step: bool,
    slowness: Slowness,
}

impl PaceEstimate {
    pub(super) fn new(floor: RaftTimers, now: Instant) -> Self {
        Self {
            floor: QUICK_STEP.min(floor.heartbeat_timeout() / 2),
            step: Duration::ZERO,
            present_step: Duration::ZERO,
            present_sync: Duration::ZERO,
            updated_at: now,
            wake_ups: Samples::default(),
            reports: BTreeMap::new(),
            present_reports: BTreeMap::new(),
            disk_wait: Duration::ZERO,
            follows_own_step: false,
            slowness: Slowness::default(),
        }
    }

    pub(super) fn pace(&self) -> Pace {
        self.pace_for(self.step)
    }

    pub(super) fn present_pace(&self) -> Pace {
        self.pace_for(if planted(Fault::LeaderJudgedByOldPace) { self.step } else { self.present_step })
    }

    fn pace_for(&self, step: Duration) -> Pace {
        if self.is_slow(step) && !planted(Fault::PaceFixed) { Pace::of_step(step) } else { Pace::QUICK }
    }

    pub(super) const fn slowness(&self) -> Slowness {
        self.slowness
    }

    pub(super) fn is_slow(&self, step: Duration) -> bool {
        step > self.floor
    }

    pub(super) fn own_steps(&self) -> Steps {
        let Slowness { round_trip, sync, stall, .. } = self.slowness;
        let step = |sync: Duration| round_trip.unwrap_or_default() + sync.max(self.disk_wait) + stall;
        let sync = sync.unwrap_or_default();
        Steps { usual: step(sync), present: step(sync.min(self.present_sync)) }
    }

    pub(super) fn note_wake_up(&mut self, late_by: Duration, now: Instant) {
        self.wake_ups.add(late_by, now);
    }

    pub(super) fn note_report(&mut self, member: RaftId, step: Duration, now: Instant) {
        self.reports.insert(member, (step, now));
    }

    pub(super) fn note_present_report(&mut self, member: RaftId, step: Duration, now: Instant) {
        self.present_reports.insert(member, (step, now));
    }

    /// Raises the pace to twice `too_quick`, at which an election has elected nobody. This covers a delay that nothing measures.
    pub(super) fn double(&mut self, too_quick: Pace) {
        self.step = self.step.max(SLOWEST_STEP.min(too_quick.step.max(self.floor) * 2));
    }

    /// Raises the pace to what a quorum needs now, or lets it fall. Silent members raise nothing, because no timeout helps them.
    pub(super) fn update(&mut self, seen: &Observation, now: Instant) {
        let with_own = |mut times: BTreeMap<RaftId, Duration>, own| {
            times.insert(seen.own, own);
            least_for_quorum(&seen.configurations, &times)
        };
        self.slowness = Slowness {
            round_trip: with_own(seen.round_trips.clone(), Duration::ZERO),
            sync: seen.sync,
            stall: self.wake_ups.recurring(now).unwrap_or_default(),
            waits_for_processor: self.wake_ups.latest(LATE_WAKE_UPS.1).filter(|late| *late >= LATE_WAKE_UP).count()
                >= LATE_WAKE_UPS.0,
        };
        self.present_sync = seen.present_sync;
        for reports in [&mut self.reports, &mut self.present_reports] {
            reports.retain(|_, (_, at)| now.saturating_duration_since(*at) < REPORT_LIFETIME);
        }
        let is_voter = |id: &RaftId| seen.configurations.iter().any(|voters| voters.contains(id));
        let farthest = seen.round_trips.iter().filter(|(id, _)| is_voter(id)).map(|(_, round_trip)| *round_trip).max();
        let (own, farthest) = (self.own_steps(), farthest.unwrap_or_default());
        self.follows_own_step &= self.is_slow(own.usual.max(farthest));
        let follows_own_step = self.follows_own_step || planted(Fault::OneHostSetsPace);
        let needed = |own: Duration, preferred: &BTreeMap<RaftId, (Duration, Instant)>| {
            let reported =
                |id: &RaftId| (*id, preferred.get(id).or(self.reports.get(id)).map_or(Duration::ZERO, |(step, _)| *step));
            let of_quorum = with_own(seen.round_trips.keys().map(reported).collect(), own);
            of_quorum.map_or(Duration::ZERO, |step| if follows_own_step { step.max(own).max(farthest) } else { step })
        };
        let (needed, needed_now) = (needed(own.usual, &self.reports), needed(own.present, &self.present_reports));
        let half_lives = now.saturating_duration_since(self.updated_at).div_duration_f64(HALF_LIFE);
        self.step = self.step.mul_f64(0.5_f64.powf(half_lives)).max(needed).min(SLOWEST_STEP);
        self.present_step = needed_now.min(self.step);
        self.updated_at = now;
    }
}

/// Returns the least time that is not exceeded by the `times` of some quorum, or `None` if the members with a time form none.
fn least_for_quorum(configurations: &[BTreeSet<RaftId>], times: &BTreeMap<RaftId, Duration>) -> Option<Duration> {
    let of_majority = |voters: &BTreeSet<RaftId>| {
        let mut sorted = Vec::from_iter(voters.iter().filter_map(|id| times.get(id).copied()));
        sorted.sort_unstable();
        sorted.get(voters.len() / 2).copied()
    };
    configurations.iter().map(of_majority).collect::<Option<Vec<_>>>()?.into_iter().max()
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    /// Replica 1 of three, and the present time.
    struct Replica(PaceEstimate, Instant);

    impl Replica {
        fn new() -> Self {
            let now = Instant::now();
            Self(PaceEstimate::new(RaftTimers::SHARED_HOSTS, now), now)
        }

        /// Lets a second pass. `others` has the round trip to each member that answers, and the step that it reports.
        fn second(&mut self, sync_ms: u64, late_ms: u64, others: &[(u64, u64)]) -> Pace {
            let Self(estimate, now) = self;
            *now += ms(1_000);
            estimate.note_wake_up(ms(late_ms), *now);
            let ids = (2..).map(RaftId::new);
            ids.clone().zip(others).for_each(|(id, (_, step))| estimate.note_report(id, ms(*step), *now));
            let seen = Observation {
                own: RaftId::new(1),
                configurations: vec![(1..=3).map(RaftId::new).collect()],
                round_trips: ids.zip(others).map(|(id, (round_trip, _))| (id, ms(*round_trip))).collect(),
                sync: Some(ms(sync_ms)),
                present_sync: ms(sync_ms),
            };
            estimate.update(&seen, *now);
            estimate.pace()
        }
    }

    #[test]
    fn the_pace_is_the_least_that_suffices_for_a_quorum() {
        let pace = |sync_ms, others: &[(u64, u64)]| Replica::new().second(sync_ms, 0, others);
        assert_eq!(pace(0, &[(1_000, 1_000), (900, 900)]), Pace::of_step(ms(900)), "all links are slow");
        assert_eq!(pace(800, &[(0, 1_000), (0, 0)]), Pace::of_step(ms(800)), "two disks are slow");
        assert_eq!(pace(0, &[(500, 500)]), Pace::of_step(ms(500)), "only a distant voter is left");
        assert_eq!(pace(0, &[(0, 700)]), Pace::of_step(ms(700)), "only a voter with a slow disk is left");
    }

    #[test]
    fn the_present_pace_falls_as_soon_as_a_quorum_is_quick_again() {
        let mut replica = Replica::new();
        let slow = replica.second(2_500, 0, &[(0, 2_500), (0, 2_500)]);
        assert_eq!(replica.0.present_pace(), slow);
        assert_eq!((replica.second(5, 0, &[(0, 2_500), (0, 2_500)]), replica.0.present_pace()), (slow, slow));
        replica.0.note_present_report(RaftId::new(2), ms(5), replica.1);
        assert_eq!((replica.second(5, 0, &[(0, 2_500), (0, 2_500)]), replica.0.present_pace()), (slow, Pace::QUICK));
    }

    #[test]
    fn one_host_raises_no_pace() {
        let pace = |sync_ms, others: &[(u64, u64)]| Replica::new().second(sync_ms, 0, others);
        assert_eq!(pace(5, &[(2_000, u64::MAX), (10, 0)]), Pace::QUICK, "another host is slow");
        assert_eq!(pace(5, &[(2_000, 0), (2_000, 0)]), Pace::QUICK, "this host's link is slow");
        assert_eq!(pace(2_000, &[(10, 0), (10, 0)]), Pace::QUICK, "this host's disk is slow");
        assert_eq!(pace(2_000, &[]), Pace::QUICK, "this host is cut off");
    }

    #[test]
    fn a_leader_that_nobody_replaces_follows_its_own_step() {
        let mut replica = Replica::new();
        replica.0.follows_own_step = true;
        assert_eq!(replica.second(0, 0, &[(1, 0), (600, 0)]), Pace::of_step(ms(600)), "the near voter may be of no use");
        replica.second(0, 0, &[(1, 0), (1, 0)]);
        assert!(replica.second(2_000, 0, &[(1, 0), (1, 0)]) < Pace::of_step(ms(600)), "a later fault of its own raises no pace");
    }

    #[test]
    fn one_pause_raises_no_pace_but_repeated_stalls_do_and_are_named() {
        let mut replica = Replica::new();
        let mut stall = |late_ms| (replica.second(0, late_ms, &[(0, 0)]), replica.0.slowness().waits_for_processor);
        assert_eq!([stall(0), stall(20_000), stall(0)], [(Pace::QUICK, false); 3]);
        assert_eq!([(); 3].map(|()| stall(400)), [false, false, true].map(|is_named| (Pace::of_step(ms(400)), is_named)));
    }

    #[test]
    fn failed_elections_double_the_pace_up_to_its_ceiling_and_it_falls_back_within_five_minutes() {
        let mut replica = Replica::new();
        let factors = [(); 5].map(|()| {
            replica.0.double(replica.0.pace());
            replica.0.pace().stretch(ms(1))
        });
        assert_eq!(factors, [2, 4, 8, 16, 16].map(ms));
        let seconds = (1..300).find(|_| replica.second(5, 0, &[(1, 0), (1, 0)]) == Pace::QUICK);
        assert!(seconds.is_some_and(|seconds| seconds > 60), "{seconds:?}");
    }
}
