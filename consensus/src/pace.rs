//! The pace, which stretches every timeout that a claim or an election waits on, so that a slow cluster works slowly and does not
//! stop.
//!
//! Each replica measures the time that it needs for one step, which is a round trip to its nearest quorum, a sync and a wait for
//! the processor. The pace is the least time that suffices for a quorum of the voters. One host can therefore neither raise nor
//! lower it, and a slow leader beside a quick quorum misses its timeouts and is replaced.
//!
//! The pace falls slowly, so that leases and requests survive the next slow spell. The *present pace* does not, and judges the leader.
//!
//! No safety rule depends on the pace. It never shortens a timeout.

mod estimate;
mod keeper;

use std::time::Duration;

pub(crate) use keeper::{PaceKeeper, keep_pace};

use crate::config::RaftTimers;

/// The longest step for which the default timers suffice. Two of them fit into the timeout of a heartbeat.
const QUICK_STEP: Duration = Duration::from_millis(175);
/// The longest step that the pace follows.
const SLOWEST_STEP: Duration = QUICK_STEP.saturating_mul(16);
/// The number of steps that a request may take. One on a new connection takes three round trips.
const STEPS_PER_REQUEST: u32 = 3;

/// How slowly the cluster works at present. A greater pace is a slower one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pace {
    step: Duration,
}

/// The measurements of one replica from which the pace follows. A single delay does not show in them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Slowness {
    /// The round trip to the nearest quorum, or `None` if no quorum answers.
    pub round_trip: Option<Duration>,
    /// The time of a sync of the log, or `None` if there were too few in the last minute.
    pub sync: Option<Duration>,
    /// The time by which this process wakes up late.
    pub stall: Duration,
    /// True if this process keeps waking up so late that its host must be short of processor time.
    pub waits_for_processor: bool,
}

impl Pace {
    /// The pace of a cluster for which the configured timers suffice.
    pub const QUICK: Self = Self { step: Duration::ZERO };

    /// The ceiling of the pace.
    pub(crate) const SLOWEST: Self = Self { step: SLOWEST_STEP };

    /// Returns the pace at which a round trip and a sync together may take `step`.
    pub fn of_step(step: Duration) -> Self {
        Self { step: step.min(SLOWEST_STEP) }
    }

    /// Returns the factor by which [`Self::stretch`] multiplies, from 1 to 16.
    pub fn factor(self) -> f64 {
        self.step.max(QUICK_STEP).div_duration_f64(QUICK_STEP)
    }

    /// Returns the timeout for work of many steps, such as a claim, that gets `timeout` in a quick cluster.
    pub fn stretch(self, timeout: Duration) -> Duration {
        timeout.max(self.scale(timeout))
    }

    /// Returns the timeout for one request, or for the age of its response, that gets `timeout` in a quick cluster.
    pub fn extend(self, timeout: Duration) -> Duration {
        timeout.saturating_add(self.excess() * STEPS_PER_REQUEST)
    }

    /// Returns Raft's timers at this pace. None is shorter than in `floor`. The interval of the heartbeats stays, because a follower
    /// with a quicker pace expects them.
    pub fn apply(self, floor: RaftTimers) -> RaftTimers {
        let RaftTimers { election_timeout_min, election_timeout_max, .. } = RaftTimers::SHARED_HOSTS;
        RaftTimers {
            heartbeat: floor.heartbeat,
            election_timeout_min: floor.election_timeout_min.max(self.scale(election_timeout_min)),
            election_timeout_max: floor.election_timeout_max.max(self.scale(election_timeout_max)),
        }
    }

    /// Returns the time by which a step takes longer than the default timers allow for.
    pub(crate) const fn excess(self) -> Duration {
        self.step.saturating_sub(QUICK_STEP)
    }

    fn scale(self, time: Duration) -> Duration {
        let scaled = time.as_micros() * self.step.as_micros() / QUICK_STEP.as_micros();
        Duration::from_micros(u64::try_from(scaled).unwrap_or(u64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    #[test]
    fn no_pace_shortens_a_timeout_or_a_configured_timer() {
        for pace in [0, 1, 175, 176, 1_000, 3_600_000].map(|step| Pace::of_step(ms(step))) {
            assert!(pace.stretch(ms(2_000)) >= ms(2_000) && pace.extend(ms(2_000)) >= ms(2_000));
            assert!((1.0..=16.0).contains(&pace.factor()));
            for floor in [RaftTimers::ONE_REGION, RaftTimers::SHARED_HOSTS, RaftTimers::MULTI_REGION] {
                let timers = pace.apply(floor);
                assert!(timers.election_timeout_min >= floor.election_timeout_min);
                assert!(timers.election_timeout_max >= floor.election_timeout_max.max(timers.election_timeout_min));
                assert_eq!(timers.heartbeat, floor.heartbeat);
            }
        }
        assert_eq!(Pace::QUICK.apply(RaftTimers::ONE_REGION), RaftTimers::ONE_REGION);
    }

    #[test]
    fn a_heartbeat_gets_two_steps_whatever_timers_are_configured() {
        for floor in [RaftTimers::ONE_REGION, RaftTimers::SHARED_HOSTS, RaftTimers::MULTI_REGION] {
            assert_eq!(Pace::of_step(ms(1_000)).apply(floor).heartbeat_timeout(), ms(2_000));
        }
    }
}
