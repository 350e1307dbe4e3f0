//! Converts between slots and wall-clock time for a test deployment.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ollin_dev_l1::DevL1Info;

/// Returns the current time in milliseconds since the Unix epoch, the unit that outlet records use.
pub fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// Waits until the Unix time `time_ms`. Returns at once if that time has passed.
pub async fn sleep_until_ms(time_ms: u64) {
    if let Some(left_ms) = time_ms.checked_sub(now_ms()) {
        tokio::time::sleep(Duration::from_millis(left_ms)).await;
    }
}

/// The start and end times of a deployment's slots.
///
/// The harness implements this itself instead of using `ollin-protocol`. Tests of the sequencer's timing must not share the
/// sequencer's arithmetic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotClock {
    /// The Unix time in seconds at which slot 0 begins, from `Rollup.getGenesisTime()`.
    pub genesis_time: u64,
    /// The length of a slot, in seconds.
    pub slot_duration: u64,
    /// The time between L1 blocks, in seconds.
    pub ethereum_slot_duration: u64,
}

impl SlotClock {
    pub const fn of(facts: &DevL1Info) -> Self {
        let DevL1Info { genesis_time, slot_duration, ethereum_slot_duration, .. } = *facts;
        Self { genesis_time, slot_duration, ethereum_slot_duration }
    }

    /// Returns the slot that contains `timestamp` (Unix seconds), or `None` before genesis.
    pub fn slot_at(&self, timestamp: u64) -> Option<u64> {
        timestamp.checked_sub(self.genesis_time)?.checked_div(self.slot_duration)
    }

    /// Returns the current slot according to the wall clock.
    pub fn slot_now(&self) -> u64 {
        self.slot_at(now_ms() / 1000).unwrap_or(0)
    }

    /// Returns the Unix time in seconds at which `slot` begins.
    pub fn slot_start(&self, slot: u64) -> u64 {
        self.genesis_time.saturating_add(slot.saturating_mul(self.slot_duration))
    }

    /// Returns the Unix time in seconds at which `slot` is over.
    pub fn slot_end(&self, slot: u64) -> u64 {
        self.slot_start(slot.saturating_add(1))
    }

    /// Returns the Unix time in milliseconds at which building for `slot` may begin, which is one L1 slot before its start.
    pub fn build_start_ms(&self, slot: u64) -> u64 {
        self.slot_start(slot).saturating_sub(self.ethereum_slot_duration).saturating_mul(1000)
    }

    /// Returns the Unix time in milliseconds after which the official timetable no longer starts a checkpoint for `slot`. Returns
    /// `None` if slots are too short for the timetable.
    ///
    /// The deadline is `D - (i + 2m + a + 2p + P)` seconds after the build start, where `D` is the slot duration and `P` is one
    /// L1 slot. The other terms are the timetable's fixed allowances. They are `i = a = 0.5`, `m = 1`, `p = 0` if L1 slots are
    /// shorter than 8 s, and `i = a = 1`, `m = p = 2` otherwise.
    ///
    /// Source: npm @aztec/sequencer-client 4.1.2, `src/sequencer/timetable.ts`.
    pub fn initialize_deadline_ms(&self, slot: u64) -> Option<u64> {
        let fixed_ms = if self.ethereum_slot_duration < 8 { 500 + 2_000 + 500 } else { 1_000 + 4_000 + 1_000 + 4_000 };
        let used_ms = self.ethereum_slot_duration.checked_mul(1000)?.checked_add(fixed_ms)?;
        let allowance_ms = self.slot_duration.checked_mul(1000)?.checked_sub(used_ms)?;
        self.build_start_ms(slot).checked_add(allowance_ms)
    }

    pub fn slots(&self, slots: u32) -> Duration {
        Duration::from_secs(self.slot_duration) * slots
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLOCK: SlotClock = SlotClock { genesis_time: 1_000, slot_duration: 12, ethereum_slot_duration: 1 };

    #[test]
    fn a_slot_includes_its_start_time_and_excludes_its_end_time() {
        assert_eq!(CLOCK.slot_at(999), None);
        assert_eq!(CLOCK.slot_at(1_000), Some(0));
        assert_eq!(CLOCK.slot_at(CLOCK.slot_start(7)), Some(7));
        assert_eq!(CLOCK.slot_at(CLOCK.slot_end(7)), Some(8));
    }

    #[test]
    fn the_slot_initialize_deadline_matches_the_official_aztec_timetable() {
        // With 1 s L1 slots, the official node's deadline is 2 s after the build start for 6 s slots, and 8 s after it for 12 s
        // slots.
        let six = SlotClock { slot_duration: 6, ..CLOCK };
        assert_eq!(six.initialize_deadline_ms(3), Some(six.build_start_ms(3) + 2_000));
        assert_eq!(CLOCK.initialize_deadline_ms(3), Some(CLOCK.build_start_ms(3) + 8_000));
        let main = SlotClock { genesis_time: 0, slot_duration: 72, ethereum_slot_duration: 12 };
        assert_eq!(main.initialize_deadline_ms(3), Some(main.build_start_ms(3) + 50_000));
        let short = SlotClock { slot_duration: 3, ..CLOCK };
        assert_eq!(short.initialize_deadline_ms(3), None);
    }
}
