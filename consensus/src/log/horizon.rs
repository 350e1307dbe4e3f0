//! The horizon, which is the latest slot for which claims are accepted, and the time at which it was last set (safety rule R7).

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;
use parking_lot::{Mutex, RwLock};

use super::LimitError;
use crate::recovery::{RecentLimit, Recovery};
use crate::runtime;
use crate::state::rollup_state::RollupKey;

/// The maximum age of a horizon that may be used for a slot limit. An older horizon may no longer reflect the current slot.
const MAX_HORIZON_AGE: Duration = Duration::from_secs(5);
/// The maximum number of slots by which the latest slot that any replica knows to have begun may exceed this replica's horizon. A
/// larger gap means that one of the two times is wrong. This replica then computes no limit, because a limit cannot be undone.
const MAX_SLOT_DISAGREEMENT: u64 = 2;

/// The latest slot for which claims are accepted. The clock task sets it on every tick, and it is read to accept claims and to
/// compute slot limits. Each lock is held only for a single read or write.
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
    /// The time at which the horizon was set, or `None` if it may only admit claims and must not be used for a slot limit.
    verified_at: Option<Instant>,
}

/// A fresh time that this process has verified against L1, and that no endpoint is ahead of. Only such a time gives the slot of a
/// closing, a floor or a release, and only [`ClaimHorizon::undisputed_time`] creates one.
#[derive(Clone, Copy, Debug)]
pub(super) struct UndisputedTime {
    next_block: NextL1Block,
    verified_at: Instant,
}

impl ClaimHorizon {
    pub(super) fn set(&self, next_block: NextL1Block, now: Instant) {
        *self.set.write() = Some(Horizon { next_block, verified_at: Some(now) });
    }

    pub(super) fn set_for_claims_only(&self, next_block: NextL1Block) {
        *self.set.write() = Some(Horizon { next_block, verified_at: None });
    }

    /// Marks a verified horizon as verified again at `now`, without changing its slot.
    #[cfg(test)]
    pub(super) fn refresh(&self, now: Instant) {
        if let Some(Horizon { verified_at: Some(verified_at), .. }) = self.set.write().as_mut() {
            *verified_at = now;
        }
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

    /// Returns the block from which the horizons follow, however long ago it was set.
    pub(super) fn next_block(&self) -> Option<NextL1Block> {
        self.set.read().map(|horizon| horizon.next_block)
    }

    /// Returns the horizon's time, or `None` if the horizon is unset, stale or only for claims.
    pub(super) fn undisputed_time(&self, now: Instant) -> Option<UndisputedTime> {
        let Horizon { next_block, verified_at } = (*self.set.read())?;
        let is_fresh = |at: &Instant| now.saturating_duration_since(*at) <= MAX_HORIZON_AGE || planted(Fault::ClosesByOldClock);
        Some(UndisputedTime { next_block, verified_at: verified_at.filter(is_fresh)? })
    }
}

impl UndisputedTime {
    /// Returns the last slot that may have begun on any replica. It is the maximum of the horizon, `highest_bound` and `begun` (the
    /// latest slot known to any replica), plus one slot, because another signer's clock may be up to a slot ahead.
    ///
    /// # Errors
    /// [`LimitError::Behind`] if this time is far behind `begun`.
    pub(super) fn last_begun_slot(self, highest_bound: Option<Slot>, begun: Slot) -> Result<Slot, LimitError> {
        let own = self.next_block.slot;
        let others = if planted(Fault::ClosesTooLow) { own } else { begun.max(highest_bound.unwrap_or_default()) };
        if begun > own.saturating_add(MAX_SLOT_DISAGREEMENT) && !planted(Fault::ClosesTooLow) {
            return Err(LimitError::Behind { own, begun });
        }
        Ok(own.max(others).saturating_add(u64::from(!planted(Fault::FloorWithoutMargin))))
    }

    /// Records that a limit was computed from this time, so that a later time can show that this one lagged (safety rule R36).
    pub(super) fn record_use(self, recovery: &Recovery) {
        let limit = RecentLimit { next_block_time: self.next_block.time, id: Some(runtime::random()), age: Duration::ZERO };
        recovery.update_limits(self.verified_at, |known, uptime| known.add_computed(limit, uptime));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn last_begun_slot(horizon: &ClaimHorizon, highest_bound: Option<u64>, begun: u64, now: Instant) -> Option<u64> {
        horizon.undisputed_time(now)?.last_begun_slot(highest_bound.map(Slot::new), Slot::new(begun)).ok().map(Slot::get)
    }

    #[test]
    fn a_slot_limit_exceeds_all_known_slots_and_needs_a_fresh_undisputed_time() {
        let (horizon, now) = (ClaimHorizon::default(), Instant::now());
        assert_eq!(last_begun_slot(&horizon, Some(7), 0, now), None, "without a clock there is no limit");
        horizon.set(Slot::new(10).into(), now);
        assert_eq!(horizon.next_block(), Some(Slot::new(10).into()));
        assert_eq!(last_begun_slot(&horizon, None, 0, now), Some(11), "another signer's clock may be a slot ahead");
        assert_eq!(last_begun_slot(&horizon, Some(7), 0, now), Some(11));
        assert_eq!(last_begun_slot(&horizon, Some(30), 0, now), Some(31), "another replica's clock was ahead");
        assert_eq!(last_begun_slot(&horizon, None, 12, now), Some(13), "another replica knows more");
        assert_eq!(last_begun_slot(&horizon, None, 13, now), None, "one of the two is wrong");
        let later = now + MAX_HORIZON_AGE * 2;
        assert_eq!(last_begun_slot(&horizon, None, 0, later), None, "this process was paused, or the clock is not read any more");
        horizon.set_for_claims_only(Slot::new(10).into());
        assert_eq!((horizon.next_block(), last_begun_slot(&horizon, None, 0, now)), (Some(Slot::new(10).into()), None));
    }
}
