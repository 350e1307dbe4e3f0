//! Debounces a replica's fitness class, so that brief changes do not move leadership.

use super::{Assessment, Class};

/// The debounced fitness class of one replica. A change to unable takes effect after a short delay, and other changes after a
/// longer delay. Starting or undoing a drain, and a shutdown, take effect immediately.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Steady {
    settled: Option<Class>,
    /// A pending change: the latest observed class, and the time since which observations have been continuously better, or
    /// continuously worse, than `settled`.
    turning: Option<(Class, u64)>,
}

/// The times for which a change of fitness class must last before it takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Patience {
    /// The delay for a change to the unable class, in milliseconds.
    pub unable_ms: u64,
    /// The delay for a change to any other class, in milliseconds.
    pub other_ms: u64,
}

impl Steady {
    /// Records the assessment `seen` at `now_ms` and returns the debounced class.
    ///
    /// Debouncing starts only with the first class other than unable. A starting replica is unable until it has read L1, and it
    /// should count as able as soon as it has.
    pub fn observe(&mut self, now_ms: u64, seen: &Assessment, patience: Patience) -> Class {
        let class = seen.class;
        let Some(settled) = self.settled else {
            self.settled = Some(class).filter(|class| *class != Class::Unable);
            return class;
        };
        let at_once = class == Class::Draining || settled == Class::Draining || seen.reasons.contains(&super::Reason::Stopping);
        if class == settled || at_once {
            (self.settled, self.turning) = (Some(class), None);
            return class;
        }
        let worse = class < settled;
        let since = match self.turning {
            Some((turning, since)) if (turning < settled) == worse => since,
            Some(_) | None => now_ms,
        };
        self.turning = Some((class, since));
        let wait = if class == Class::Unable { patience.unable_ms } else { patience.other_ms };
        if now_ms.saturating_sub(since) < wait {
            return settled;
        }
        (self.settled, self.turning) = (Some(class), None);
        class
    }
}
