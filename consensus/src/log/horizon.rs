//! The latest slot for which claims are admitted, and how fresh that knowledge is (safety rule R7).

use std::time::{Duration, Instant};

use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;
use parking_lot::{Mutex, RwLock};

/// A horizon that was set longer ago says nothing of the present.
const FRESH: Duration = Duration::from_secs(5);
/// So many slots may lie between what two replicas take for the latest one.
const APART: u64 = 2;

/// Set on every tick by whoever reads the clock; read by claims and closings. A lock is held for one read or write.
#[derive(Debug, Default)]
pub(super) struct Horizon {
    set: RwLock<Option<(Slot, Instant)>>,
    /// The first claim just beyond the horizon that nobody was told of yet, and when it came.
    early: Mutex<Option<(Slot, Instant)>>,
}

impl Horizon {
    pub(super) fn set(&self, latest: Slot, now: Instant) {
        *self.set.write() = Some((latest, now));
    }

    pub(super) fn forget(&self) {
        *self.set.write() = None;
    }

    pub(super) fn note_early(&self, slot: Slot, now: Instant) {
        self.early.lock().get_or_insert((slot, now));
    }

    pub(super) fn take_early(&self) -> Option<(Slot, Instant)> {
        self.early.lock().take()
    }

    /// The latest admissible slot, as it was last set.
    pub(super) fn latest(&self) -> Option<Slot> {
        self.set.read().map(|(latest, _)| latest)
    }

    /// The slot up to which everything must be closed that may have begun: the latest admissible one, the highest that anything is bound
    /// in, or `begun`, which another replica knows; with a slot's margin for clocks. `None` while the horizon is not known, or old, or far
    /// behind `begun`: one of the two replicas is wrong then, and what is closed is closed for good.
    pub(super) fn closing(&self, highest_bound: Option<Slot>, begun: Slot, now: Instant) -> Option<Slot> {
        let (latest, at) = (*self.set.read())?;
        let is_fresh = now.saturating_duration_since(at) <= FRESH || planted(Fault::ClosesByOldClock);
        let is_present = begun <= latest.saturating_add(APART) || planted(Fault::ClosesTooLow);
        let highest = [highest_bound, Some(begun)].into_iter().flatten().max().filter(|_| !planted(Fault::ClosesTooLow));
        (is_fresh && is_present).then(|| latest.max(highest.unwrap_or(latest)).saturating_add(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_closed_covers_every_slot_that_a_claim_was_admitted_for() {
        let (horizon, now, none) = (Horizon::default(), Instant::now(), Slot::new(0));
        assert_eq!(horizon.closing(Some(Slot::new(7)), none, now), None, "without a clock nothing is closed");
        horizon.set(Slot::new(10), now);
        assert_eq!(horizon.latest(), Some(Slot::new(10)));
        assert_eq!(horizon.closing(None, none, now), Some(Slot::new(11)));
        assert_eq!(horizon.closing(Some(Slot::new(7)), none, now), Some(Slot::new(11)));
        assert_eq!(horizon.closing(Some(Slot::new(30)), none, now), Some(Slot::new(31)), "another replica's clock was ahead");
        assert_eq!(horizon.closing(None, Slot::new(12), now), Some(Slot::new(13)), "another replica knows more");
        assert_eq!(horizon.closing(None, Slot::new(13), now), None, "one of the two is wrong");
        assert_eq!(
            horizon.closing(None, none, now + FRESH * 2),
            None,
            "this process was paused, or the clock is not read any more"
        );
    }
}
