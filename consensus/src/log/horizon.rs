//! The horizon, which is the latest slot for which claims are accepted, and the time at which it was last set (safety rule R7).

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;
use parking_lot::{Mutex, RwLock};

use crate::state::rollup_state::RollupKey;

/// The maximum age of a horizon that may be used to close slots. An older horizon may no longer reflect the current slot.
const MAX_HORIZON_AGE: Duration = Duration::from_secs(5);
/// The maximum number of slots by which the latest begun slot that another replica reports may exceed this replica's horizon. A
/// larger gap means that one of the two has the wrong time. This replica then closes no slots, because a closing cannot be
/// undone.
const MAX_SLOT_DISAGREEMENT: u64 = 2;

/// The latest slot for which claims are accepted. The clock task sets it on every tick, and it is read to accept claims and to
/// close slots. Each lock is held only for a single read or write.
#[derive(Debug, Default)]
pub(super) struct ClaimHorizon {
    set: RwLock<Option<Horizon>>,
    /// The slot and arrival time of a claim that was refused for being one slot beyond the horizon, which suggests that clocks
    /// disagree. Only the first such claim of each rollup is kept, until `take_early` removes it.
    early: Mutex<BTreeMap<RollupKey, (Slot, Instant)>>,
}

/// The expected time of the next L1 block, from which the horizons of all rollups follow (safety rule R31).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextL1Block {
    /// The first rollup's slot that contains the block.
    pub slot: Slot,
    /// The block's time in Unix seconds. A time beyond `slot` counts as the last second of `slot`.
    pub time: u64,
}

impl From<Slot> for NextL1Block {
    /// Places the block in the last second of the first rollup's `slot`.
    fn from(slot: Slot) -> Self {
        Self { slot, time: u64::MAX }
    }
}

#[derive(Clone, Copy, Debug)]
struct Horizon {
    next_block: NextL1Block,
    /// The time at which the horizon was set, or `None` if it may only admit claims and must not be used to close slots.
    verified_at: Option<Instant>,
}

impl ClaimHorizon {
    pub(super) fn set(&self, next_block: NextL1Block, now: Instant) {
        *self.set.write() = Some(Horizon { next_block, verified_at: Some(now) });
    }

    pub(super) fn set_for_claims_only(&self, next_block: NextL1Block) {
        *self.set.write() = Some(Horizon { next_block, verified_at: None });
    }

    pub(super) fn forget(&self) {
        *self.set.write() = None;
    }

    pub(super) fn note_early(&self, key: RollupKey, slot: Slot, now: Instant) {
        self.early.lock().entry(key).or_insert((slot, now));
    }

    pub(super) fn take_early(&self, key: RollupKey) -> Option<(Slot, Instant)> {
        self.early.lock().remove(&key)
    }

    /// Returns the latest slot for which claims are accepted, however long ago it was set.
    pub(super) fn latest(&self) -> Option<Slot> {
        self.next_block().map(|next_block| next_block.slot)
    }

    pub(super) fn next_block(&self) -> Option<NextL1Block> {
        self.set.read().map(|horizon| horizon.next_block)
    }

    /// Returns the last slot to close so that every slot that may have begun is covered. It is the maximum of the horizon,
    /// `highest_bound` and `begun` (the latest slot known to any replica), plus one slot for clock skew.
    ///
    /// Returns `None` if the horizon is unset, stale, only for claims, or far behind `begun`. In the last case one of two replicas
    /// has the wrong time, and closing slots cannot be undone.
    pub(super) fn last_slot_to_close(&self, highest_bound: Option<Slot>, begun: Slot, now: Instant) -> Option<Slot> {
        let Horizon { next_block: NextL1Block { slot: latest, .. }, verified_at } = (*self.set.read())?;
        let is_fresh = now.saturating_duration_since(verified_at?) <= MAX_HORIZON_AGE || planted(Fault::ClosesByOldClock);
        let is_present = begun <= latest.saturating_add(MAX_SLOT_DISAGREEMENT) || planted(Fault::ClosesTooLow);
        let highest = [highest_bound, Some(begun)].into_iter().flatten().max().filter(|_| !planted(Fault::ClosesTooLow));
        (is_fresh && is_present).then(|| latest.max(highest.unwrap_or(latest)).saturating_add(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_slot_to_close_exceeds_all_known_slots_and_needs_a_fresh_horizon() {
        let (horizon, now, none) = (ClaimHorizon::default(), Instant::now(), Slot::new(0));
        assert_eq!(horizon.last_slot_to_close(Some(Slot::new(7)), none, now), None, "without a clock nothing is closed");
        horizon.set(Slot::new(10).into(), now);
        assert_eq!(horizon.latest(), Some(Slot::new(10)));
        assert_eq!(horizon.last_slot_to_close(None, none, now), Some(Slot::new(11)));
        assert_eq!(horizon.last_slot_to_close(Some(Slot::new(7)), none, now), Some(Slot::new(11)));
        assert_eq!(
            horizon.last_slot_to_close(Some(Slot::new(30)), none, now),
            Some(Slot::new(31)),
            "another replica's clock was ahead"
        );
        assert_eq!(horizon.last_slot_to_close(None, Slot::new(12), now), Some(Slot::new(13)), "another replica knows more");
        assert_eq!(horizon.last_slot_to_close(None, Slot::new(13), now), None, "one of the two is wrong");
        assert_eq!(
            horizon.last_slot_to_close(None, none, now + MAX_HORIZON_AGE * 2),
            None,
            "this process was paused, or the clock is not read any more"
        );
        horizon.set_for_claims_only(Slot::new(10).into());
        assert_eq!((horizon.latest(), horizon.last_slot_to_close(None, none, now)), (Some(Slot::new(10)), None));
    }
}
