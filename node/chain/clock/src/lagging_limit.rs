//! Finds closings and floors that were computed by a lagging clock, and has their slots closed (safety rule R36).
//!
//! Hosts that are restored with their clocks and their own L1 nodes agree on a time in the past, and close too few slots. Once a
//! replica has the right time, a limit's age shows when the limit was really computed.
//!
//! A right limit also seems to have lagged to a host whose clock has drifted ahead, or whose machine was paused. A closing costs
//! all keys some slots, so a replica compares its time and the limit's age with the other replicas before it demands one. It
//! neither admits a claim nor signs meanwhile.

use std::time::{Duration, Instant};

use ollin_consensus::{MemberKind, MemberView, Pace, RecentLimit, SigningLog, SlotDoubt, runtime};
use ollin_planted::{Fault, planted};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;

use crate::verified_clock::{ClockReading, TimeSupport};

/// The number of slots for which a limit is checked. A right limit ends up to five slots after it is computed, official nodes may
/// claim a slot for one more slot, and a clock may be a slot behind.
const CHECKED_SLOTS: u32 = 8;
/// The time after which a replica demands a closing although too few others have told it their ages of the limits.
const AGE_COMPARISON_TIMEOUT: Duration = Duration::from_secs(2);

/// The comparison of each reading of the clock with the recent limits.
#[derive(Debug, Default)]
pub(crate) struct LimitCheck {
    /// The moment since which a limit has seemed too low.
    too_low_since: Option<Instant>,
    /// The time that L1 has confirmed and by which a limit seems too low, with its moment. It outlasts the confirmation, so that
    /// the other replicas cannot outvote it before the closing is demanded.
    confirmed_time: Option<(Duration, Instant)>,
    /// The moment of the last requests for the limits' ages that a quorum has answered.
    pub(crate) ages_compared_at: Option<Instant>,
}

impl LimitCheck {
    /// Demands a closing if a recent limit is too low by the time of `reading`. Returns false while that demand has to wait.
    /// Otherwise claims may be admitted by that time, because a demand holds back all grants.
    pub(crate) fn check_and_demand(&mut self, log: &SigningLog, schedule: &Schedule, reading: &ClockReading) -> bool {
        if planted(Fault::LaggingLimitKept) || planted(Fault::LimitsUncheckedWithoutL1) && reading.support != TimeSupport::L1 {
            return true;
        }
        let now = runtime::now();
        let limits = recent_limits(log, schedule);
        let slot_to_close = |time: Duration| {
            limits.iter().filter_map(|limit| corrected_slot(limit, schedule, time)).max().filter(|slot| log.needs_closing(*slot))
        };
        let confirmed_earlier = self.confirmed_time.map(|(time, at)| time.saturating_add(now.saturating_duration_since(at)));
        let confirmed = reading.time.filter(|_| reading.support == TimeSupport::L1).max(confirmed_earlier);
        let by_confirmed = confirmed.and_then(slot_to_close).map(|slot| (slot, TimeSupport::L1));
        self.confirmed_time = by_confirmed.and(confirmed).map(|time| (time, now));
        let by_reading = reading.time.and_then(slot_to_close).map(|slot| (slot, reading.support));
        let Some((needed, _)) = by_confirmed.max(by_reading) else {
            self.too_low_since = None;
            return true;
        };
        if self.awaits_ages(now, log.pace()) && can_be_overruled(log) {
            return false;
        }
        let Some((slot, _)) = by_confirmed.max(by_reading.filter(|(_, support)| *support > TimeSupport::Unsupported)) else {
            return false;
        };
        log.demand_closing_of(slot, SlotDoubt::LowLimit);
        slot == needed
    }

    /// Records that a limit seems too low, and checks whether the other replicas still have time to correct its age.
    fn awaits_ages(&mut self, now: Instant, pace: Pace) -> bool {
        let since = *self.too_low_since.get_or_insert(now);
        self.ages_compared_at < Some(since) && now.saturating_duration_since(since) < pace.extend(AGE_COMPARISON_TIMEOUT)
    }
}

/// Checks whether the other replicas that may tell the age of a limit form a quorum.
fn can_be_overruled(log: &SigningLog) -> bool {
    let others = log.leadership().members().into_iter().filter(|member| member.id != log.replica());
    log.is_quorum(
        &others.filter(|member| can_report_limit_ages(member.kind, member.last_answer)).map(|member| member.id).collect(),
    )
}

/// Checks whether a member is worth waiting for. A witness knows no limits, and the wait for a member that has fallen silent would
/// only prolong the time in which a lagging leader grants claims.
fn can_report_limit_ages(kind: MemberKind, last_answer: Option<Duration>) -> bool {
    kind == MemberKind::Full && last_answer.is_none_or(|ago| ago < MemberView::SILENCE_TIMEOUT)
}

/// Returns the limits whose slots may still be claimed on any rollup. `schedule` is that of the cluster's first rollup.
pub(crate) fn recent_limits(log: &SigningLog, schedule: &Schedule) -> Vec<RecentLimit> {
    log.recent_limits(max_limit_age(log, schedule))
}

/// Returns the age up to which a limit is checked.
pub(crate) fn max_limit_age(log: &SigningLog, schedule: &Schedule) -> Duration {
    longest_slot(log, schedule).saturating_mul(CHECKED_SLOTS)
}

/// Returns the length of a slot on the slowest rollup. `schedule` is that of the cluster's first rollup.
pub(crate) fn longest_slot(log: &SigningLog, schedule: &Schedule) -> Duration {
    let of_rollups = log.rollups().into_iter().filter_map(|rollup| Some(rollup.parameters?.slot_duration.get()));
    Duration::from_secs(of_rollups.fold(schedule.slot_duration, u64::max))
}

/// Returns the slot that `limit` should have had, or `None` if its time lagged by at most the one slot that every limit adds.
fn corrected_slot(limit: &RecentLimit, schedule: &Schedule, now: Duration) -> Option<Slot> {
    let corrected_time = now.saturating_sub(limit.age).as_secs().saturating_add(schedule.ethereum_slot_duration);
    let has_lagged = corrected_time > limit.next_block_time.saturating_add(schedule.slot_duration);
    Some(schedule.slot_at(corrected_time).filter(|_| has_lagged)?.saturating_add(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_demand_waits_for_a_new_comparison_of_the_ages_but_not_for_ever() {
        let start = Instant::now();
        let after = |ms| start + Duration::from_millis(ms);
        let mut check = LimitCheck { ages_compared_at: Some(start), ..LimitCheck::default() };
        assert_eq!([10, 2_009, 2_010].map(|ms| check.awaits_ages(after(ms), Pace::QUICK)), [true, true, false]);
        assert!(check.awaits_ages(after(4_000), Pace::of_step(Duration::from_secs(2))), "a slow cluster gets longer");
        check.ages_compared_at = Some(after(20));
        assert!(!check.awaits_ages(after(30), Pace::QUICK));
    }

    #[test]
    fn a_demand_waits_for_no_witness_and_no_member_that_has_fallen_silent() {
        let last_answers = [None, Some(Duration::ZERO), Some(MemberView::SILENCE_TIMEOUT)];
        assert_eq!(last_answers.map(|ago| can_report_limit_ages(MemberKind::Full, ago)), [true, true, false]);
        assert!(!can_report_limit_ages(MemberKind::Witness, Some(Duration::ZERO)));
    }

    #[test]
    fn a_limit_is_corrected_only_if_its_time_lagged_by_more_than_a_slot() {
        let schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
        let limit = RecentLimit { next_block_time: 720, id: None, age: Duration::from_secs(100) };
        let corrected = |now| corrected_slot(&limit, &schedule, Duration::from_secs(now)).map(Slot::get);
        assert_eq!([0, 808, 880, 881, 7_288].map(corrected), [None, None, None, Some(12), Some(101)]);
    }
}
