//! Decides when the leader should hand over. The decision is a pure function of the voters' fitness classes, their replication
//! lag and past hand-overs.

use std::time::Duration;

use ollin_consensus::Pace;
use ollin_planted::{Fault, planted};
use ollin_protocol::units::ReplicaId;

use super::FitnessClass;

/// The maximum number of times that the backoff between hand-overs doubles.
const DOUBLINGS_MAX: u32 = 6;
/// The maximum number of times that the backoff between hand-overs doubles if the leader is unable to perform its duties. It is
/// low because every slot spent waiting is lost.
const DOUBLINGS_UNABLE: u32 = 2;

/// The thresholds for deciding on a hand-over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HandOverRules {
    /// The backoff after a hand-over in the cluster, which is one slot. It doubles with each further hand-over.
    pub backoff_ms: u64,
    /// The age beyond which a hand-over no longer counts towards the backoff.
    pub window_ms: u64,
    /// The age beyond which a replica's health report is ignored.
    pub max_report_age_ms: u64,
    /// The maximum number of log entries that a voter may lack and still be given leadership.
    pub lag_max: u64,
}

impl HandOverRules {
    /// Returns the hand-over thresholds for slots of `slot_ms` milliseconds. They allow at most one hand-over per slot, and eight
    /// within 64 slots. Leaders that are unable to perform their duties have the limit
    /// [`HandOverRules::max_hand_overs_in_window`] instead.
    pub fn for_slots(slot_ms: u64) -> Self {
        Self { backoff_ms: slot_ms, window_ms: slot_ms.saturating_mul(1 << DOUBLINGS_MAX), max_report_age_ms: 3_000, lag_max: 64 }
    }

    /// Returns the thresholds for a cluster with this pace, whose reports take longer.
    #[must_use]
    pub fn at(self, pace: Pace) -> Self {
        let max_report_age = pace.extend(Duration::from_millis(self.max_report_age_ms));
        Self { max_report_age_ms: u64::try_from(max_report_age.as_millis()).unwrap_or(u64::MAX), ..self }
    }

    /// Returns the maximum number of hand-overs among `voters` within [`HandOverRules::window_ms`]. It is reached only if every
    /// leader is unable to perform its duties.
    pub const fn max_hand_overs_in_window(voters: u32) -> u32 {
        (1 << DOUBLINGS_MAX >> DOUBLINGS_UNABLE) + 3 + voters
    }
}

/// Another voter that could take over, as seen by the current leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SuccessorCandidate {
    pub id: ReplicaId,
    pub class: FitnessClass,
    /// The age of the voter's latest health report, in milliseconds.
    pub age_ms: u64,
    /// The number of log entries that the voter lacks, or `None` if unknown.
    pub lag: Option<u64>,
}

/// The times of the cluster's past hand-overs, merged from all replicas' reports. They are in milliseconds on the clock of the
/// deciding replica.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HandOverHistory {
    hand_overs_ms: Vec<u64>,
    /// The last time at which the deciding replica handed over because it had become unable to lead.
    own_failure_ms: Option<u64>,
}

impl HandOverHistory {
    pub fn new(mut hand_overs_ms: Vec<u64>, own_failure_ms: Option<u64>) -> Self {
        hand_overs_ms.sort_unstable();
        Self { hand_overs_ms, own_failure_ms }
    }

    /// Returns the earliest time at which the next hand-over is allowed, for a leader of class `own`.
    ///
    /// A leader that becomes unable for the first time never waits, whatever hand-overs came before. A fault that shows in every
    /// leader thus takes the leadership around once, and the backoff applies from then on.
    fn next_ms(&self, now_ms: u64, own: FitnessClass, rules: &HandOverRules) -> u64 {
        let is_recent = |at_ms: u64| now_ms.saturating_sub(at_ms) <= rules.window_ms;
        if own == FitnessClass::Unable && !self.own_failure_ms.is_some_and(is_recent) && !planted(Fault::FirstFailureWaits) {
            return 0;
        }
        let recent = self.hand_overs_ms.iter().filter(|at| is_recent(**at));
        let (count, last) = recent.fold((0_u32, None), |(count, _), at| (count.saturating_add(1), Some(*at)));
        let Some(last) = last else { return 0 };
        let most = if own == FitnessClass::Unable { DOUBLINGS_UNABLE } else { DOUBLINGS_MAX };
        let doublings = count.saturating_sub(1).min(most);
        last.saturating_add(rules.backoff_ms.saturating_mul(1 << doublings))
    }
}

/// The inputs to a leader's decision on whether to hand over.
#[derive(Clone, Copy, Debug)]
pub struct HandOverInputs<'a> {
    /// The current time in milliseconds, on the same clock as [`HandOverHistory`].
    pub now_ms: u64,
    /// The leader's own fitness class.
    pub own: FitnessClass,
    pub others: &'a [SuccessorCandidate],
    pub history: &'a HandOverHistory,
}

/// A leader's decision to keep leading or to hand over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandOverDecision {
    Stay(StayReason),
    /// The leader hands over to a fitter voter.
    HandOver {
        to: ReplicaId,
        class: FitnessClass,
    },
}

/// The reason why the leader does not hand over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StayReason {
    /// The leader is fit, so no voter can be better.
    Fit,
    /// The leader is in drop-in mode, and its minor problems with L1 do not keep it from doing so.
    SignsDespiteL1,
    /// No other voter is known to be fitter, able to lead and caught up with the log.
    NobodyBetter,
    /// A fitter voter exists, but the last hand-over is too recent.
    TooSoon {
        /// The earliest time for the next hand-over, on the same clock as [`HandOverHistory`].
        at_ms: u64,
    },
}

/// Decides whether the leader should hand over, and to which voter.
///
/// The successor must be able to lead, caught up with the log, and of a better fitness class. If no voter qualifies, the leader
/// stays, however unfit it is.
pub fn decide(situation: &HandOverInputs<'_>, rules: &HandOverRules) -> HandOverDecision {
    let HandOverInputs { now_ms, own, others, history } = *situation;
    if own == FitnessClass::Fit {
        return HandOverDecision::Stay(StayReason::Fit);
    }
    let Some(best) = best(others, own, rules) else {
        return HandOverDecision::Stay(StayReason::NobodyBetter);
    };
    let at_ms = history.next_ms(now_ms, own, rules);
    // A drain skips the backoff. It is a one-off decision by an operator, and undoing it does not move leadership back.
    if now_ms < at_ms && own != FitnessClass::Draining {
        return HandOverDecision::Stay(StayReason::TooSoon { at_ms });
    }
    HandOverDecision::HandOver { to: best.id, class: best.class }
}

/// Returns the best eligible voter whose fitness class is above `own`. Voters are ranked by class, then by replication lag, then
/// by id.
fn best(others: &[SuccessorCandidate], own: FitnessClass, rules: &HandOverRules) -> Option<SuccessorCandidate> {
    let lag = |candidate: &SuccessorCandidate| candidate.lag.unwrap_or(u64::MAX);
    let able = others.iter().filter(|other| {
        other.class > own
            && other.class >= FitnessClass::Degraded
            && other.age_ms <= rules.max_report_age_ms
            && lag(other) <= rules.lag_max
    });
    able.min_by_key(|other| (std::cmp::Reverse(other.class), lag(other), other.id)).copied()
}

/// Checks whether an unable or drained follower should refrain from campaigning, so that a fitter voter wins the election.
///
/// The follower campaigns after all once the time without a leader, `leaderless_ms`, reaches `rules.max_report_age_ms`, because
/// no fitter voter has won by then.
pub fn should_skip_election(own: FitnessClass, others: &[SuccessorCandidate], leaderless_ms: u64, rules: &HandOverRules) -> bool {
    let better = others.iter().any(|other| other.class > own && other.age_ms <= rules.max_report_age_ms);
    own < FitnessClass::Degraded && better && leaderless_ms < rules.max_report_age_ms
}
