//! Finds closings and floors that were computed by a lagging clock, and has their slots closed (safety rule R36).
//!
//! Hosts that are restored with their clocks and their own L1 nodes agree on a time in the past, and close too few slots. Once a
//! replica has the right time, a limit's age shows when the limit was really computed.

use std::time::Duration;

use ollin_consensus::{RecentLimit, SigningLog};
use ollin_planted::{Fault, planted};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;

/// The number of slots for which a limit is checked. A right limit ends up to five slots after it is computed, official nodes may
/// claim a slot for one more slot, and a clock may be a slot behind.
const CHECKED_SLOTS: u32 = 8;

/// Demands a closing if a recent limit is too low, given that the next L1 block has the Unix time `next_block_time`.
pub(crate) fn close_after_lagging_limits(log: &SigningLog, schedule: &Schedule, next_block_time: u64) {
    let limits = recent_limits(log, schedule);
    let needed = limits.iter().filter_map(|limit| corrected_slot(limit, schedule, next_block_time)).max();
    if let Some(slot) = needed.filter(|_| !planted(Fault::LaggingLimitKept)) {
        log.demand_closing_of(slot);
    }
}

/// Returns the limits whose slots may still be claimed on any rollup. `schedule` is that of the cluster's first rollup.
pub(crate) fn recent_limits(log: &SigningLog, schedule: &Schedule) -> Vec<RecentLimit> {
    log.recent_limits(max_limit_age(log, schedule))
}

/// Returns the age up to which a limit is checked.
pub(crate) fn max_limit_age(log: &SigningLog, schedule: &Schedule) -> Duration {
    let of_rollups = log.rollups().into_iter().filter_map(|rollup| Some(rollup.parameters?.slot_duration.get()));
    Duration::from_secs(of_rollups.fold(schedule.slot_duration, u64::max)).saturating_mul(CHECKED_SLOTS)
}

/// Returns the slot that `limit` should have had, or `None` if its time lagged by at most the one slot that every limit adds.
fn corrected_slot(limit: &RecentLimit, schedule: &Schedule, next_block_time: u64) -> Option<Slot> {
    let corrected_time = next_block_time.saturating_sub(limit.age.as_secs());
    let has_lagged = corrected_time > limit.next_block_time.saturating_add(schedule.slot_duration);
    Some(schedule.slot_at(corrected_time).filter(|_| has_lagged)?.saturating_add(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_corrected_only_if_its_time_lagged_by_more_than_a_slot() {
        let schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
        let limit = RecentLimit { next_block_time: 720, age: Duration::from_secs(100) };
        let corrected = |next_block_time| corrected_slot(&limit, &schedule, next_block_time).map(Slot::get);
        assert_eq!([0, 820, 892, 893, 7_300].map(corrected), [None, None, None, Some(12), Some(101)]);
    }
}
