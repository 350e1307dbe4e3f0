//! Converts wall-clock time and L1 time into slots. All crates use these functions, so that they agree on the current slot.
//!
//! The crate also has two background tasks that advance the signing log's limits as time passes. They run both on replicas that
//! build blocks and on drop-in replicas. A new L1 block has these effects:
//!
//! 1. [`HeadFeed`] delivers the new L1 head.
//! 2. [`HorizonUpdater`] compares every endpoint's head with the wall clock, through a `VerifiedClock`. If they agree, it updates
//!    the horizon, the latest slot for which the log admits claims (rule R7). Without L1 it borrows another replica's time.
//!    If the time shows that a recent closing or floor was too low, it first demands a closing (rule R36).
//!    It gives up a time that L1 no longer confirms if a quorum agrees on another. After a jump of the wall clock, it admits no
//!    claim until the jump is explained (rule R38).
//! 3. [`Retention`] raises the watermark, below which the log drops its records, once old slots are final on L1.

mod clock_jump;
mod comparison;
mod head;
mod horizon;
mod lagging_limit;
mod lending;
mod limit_exchange;
mod retention;
mod time_sources;
mod verified_clock;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;

pub use clock_jump::report_clock_jumps;
pub use head::HeadFeed;
pub use horizon::HorizonUpdater;
pub use retention::Retention;
pub use time_sources::TimeSources;
pub use verified_clock::{ClockReading, TimeSource};

/// Returns this host's wall-clock time since the Unix epoch.
pub fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Returns the time left until `moment`, which is a wall-clock time since the Unix epoch.
pub fn time_until(moment: Duration) -> Duration {
    moment.saturating_sub(now())
}

/// Returns the current slot by the wall clock, or `None` before genesis.
pub fn current_slot(schedule: &Schedule) -> Option<Slot> {
    schedule.slot_at(now().as_secs())
}

/// Returns the slot that a proposer should be building now, which is the slot of the next L1 block.
pub fn slot_to_build(schedule: &Schedule) -> Option<Slot> {
    schedule.slot_of_next_block(now().as_secs())
}

/// Returns the slot in which an L1 transaction sent now can be mined. `head` is the timestamp of the latest L1 block. The result
/// is the slot of the next L1 block, or the wall clock's slot if that is later because L1 has skipped blocks.
pub fn slot_to_publish(schedule: &Schedule, head: u64) -> Option<Slot> {
    schedule.slot_of_next_block(head).max(current_slot(schedule))
}

/// Returns the time since building for `slot` was due to start.
pub fn since_build_start(schedule: &Schedule, slot: Slot) -> Duration {
    now().saturating_sub(Duration::from_secs(schedule.build_start(slot)))
}

/// Returns the horizon, the latest slot for which claims may be admitted. `clock` is the wall clock and `head` is the timestamp
/// of a new L1 head, both in Unix seconds.
///
/// Returns `None` before genesis, or if the two times are more than a slot apart.
pub fn latest_slot(schedule: &Schedule, clock: u64, head: u64) -> Option<Slot> {
    schedule.slot_of_next_block(verified_clock::agreed_time(schedule, Duration::from_secs(clock), head)?.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCHEDULE: Schedule = Schedule { genesis_time: 1000, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };

    #[test]
    fn the_latest_slot_uses_the_later_of_wall_and_l1_time_and_is_unknown_if_they_diverge() {
        let latest = |clock, head| latest_slot(&SCHEDULE, clock, head).map(Slot::get);
        assert_eq!(latest(1000, 1000), Some(0));
        assert_eq!(latest(1060, 1000), Some(1), "the next L1 block may be in the next slot");
        assert_eq!(latest(1000, 1060), Some(1), "L1 is ahead of the clock");
        assert_eq!(latest(1072, 1000), Some(1));
        assert_eq!(latest(1073, 1000), None, "L1 lags, or the clock jumped");
        assert_eq!(latest(1000, 1073), None);
    }
}
