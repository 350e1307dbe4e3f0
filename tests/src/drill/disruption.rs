//! The periods in which a drill's fault explains a lost slot. A slot that is lost at any other time fails the drill.

use crate::clock::SlotClock;

/// The length below which a period without a working leader explains nothing, in milliseconds. A successor must then still finish
/// the slot.
const HARMLESS_MS: u64 = 500;

/// A period in which a fault kept the cluster from working, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disruption {
    pub from_ms: u64,
    pub until_ms: u64,
}

impl Disruption {
    /// Checks whether the period overlaps the time in which `slot` is built and published.
    pub(super) fn explains(self, slot: u64, clock: &SlotClock) -> bool {
        let overlaps = self.from_ms < clock.slot_end(slot) * 1000 && self.until_ms > clock.build_start_ms(slot);
        overlaps && self.until_ms.saturating_sub(self.from_ms) >= HARMLESS_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLOCK: SlotClock = SlotClock { genesis_time: 0, slot_duration: 6, ethereum_slot_duration: 1 };

    fn explained_slots(from_ms: u64, until_ms: u64) -> Vec<u64> {
        (0..10).filter(|slot| Disruption { from_ms, until_ms }.explains(*slot, &CLOCK)).collect()
    }

    #[test]
    fn a_disruption_explains_only_the_slots_that_were_worked_on_during_it() {
        assert_eq!(explained_slots(13_000, 14_000), [2]);
        assert_eq!(explained_slots(13_000, 17_500), [2, 3], "slot 3 is built from one L1 slot before its start");
    }

    #[test]
    fn a_quick_failover_explains_no_slot() {
        assert_eq!(explained_slots(13_000, 13_150), [0; 0]);
    }
}
