//! Debounces a replica's fitness class, so that brief changes do not move leadership.

use super::{Assessment, FitnessClass};

/// The debounced fitness class of one replica. A change to unable takes effect after a short delay, and other changes after a
/// longer delay. Starting or undoing a drain, and a shutdown, take effect immediately.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DebouncedClass {
    settled: Option<FitnessClass>,
    /// A change of class that has been observed but has not taken effect yet. It holds the latest observed class, and the time in
    /// milliseconds since which all observations have been better, or all worse, than the class in effect.
    pending_change: Option<(FitnessClass, u64)>,
}

/// The times for which a change of fitness class must last before it takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DebounceDelays {
    /// The delay for a change to the unable class, in milliseconds.
    pub unable_ms: u64,
    /// The delay for a change to any other class, in milliseconds.
    pub other_ms: u64,
}

impl DebouncedClass {
    /// Records the assessment `seen` at `now_ms` and returns the debounced class.
    ///
    /// The first class other than `Unable` takes effect without a delay. Every replica starts as unable until it has read L1, and
    /// should be able to lead as soon as it has.
    pub fn observe(&mut self, now_ms: u64, seen: &Assessment, delays: DebounceDelays) -> FitnessClass {
        let class = seen.class;
        let Some(settled) = self.settled else {
            self.settled = Some(class).filter(|class| *class != FitnessClass::Unable);
            return class;
        };
        let at_once = class == FitnessClass::Draining
            || settled == FitnessClass::Draining
            || seen.reasons.contains(&super::FitnessProblem::Stopping);
        if class == settled || at_once {
            (self.settled, self.pending_change) = (Some(class), None);
            return class;
        }
        let worse = class < settled;
        let since = match self.pending_change {
            Some((turning, since)) if (turning < settled) == worse => since,
            Some(_) | None => now_ms,
        };
        self.pending_change = Some((class, since));
        let wait = if class == FitnessClass::Unable { delays.unable_ms } else { delays.other_ms };
        if now_ms.saturating_sub(since) < wait {
            return settled;
        }
        (self.settled, self.pending_change) = (Some(class), None);
        class
    }
}
