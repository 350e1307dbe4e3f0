//! A rate limiter with a separate quota for each key.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::{Duration, Instant};

pub(crate) const SECOND: Duration = Duration::from_secs(1);

/// A set of rate limits, one for each key. A key may use its whole quota in a burst, and the quota refills at a constant
/// rate.
#[derive(Debug)]
pub(crate) struct Quotas<K> {
    refilled_at: HashMap<K, Instant>,
}

impl<K: Eq + Hash> Quotas<K> {
    pub(crate) fn new() -> Self {
        Self { refilled_at: HashMap::new() }
    }

    /// Consumes one unit of the key's quota. Returns false if the quota is exhausted.
    pub(crate) fn take(&mut self, key: K, per_second: u32, now: Instant) -> bool {
        self.spend(key, SECOND / per_second, SECOND, now)
    }

    /// Consumes as much of the key's quota as refills in the time `cost`. The whole quota refills in the time `burst`. Returns
    /// false, and consumes nothing, if too little is left.
    pub(crate) fn spend(&mut self, key: K, cost: Duration, burst: Duration, now: Instant) -> bool {
        let refilled_at = self.refilled_at.entry(key).or_insert(now);
        let after = (*refilled_at).max(now) + cost;
        let is_allowed = after <= now + burst;
        if is_allowed {
            *refilled_at = after;
        }
        is_allowed
    }

    /// Removes the keys whose quota is full again. This bounds memory to the keys that were used recently.
    pub(crate) fn prune(&mut self, now: Instant) {
        self.refilled_at.retain(|_, refilled_at| *refilled_at > now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_limiter_allows_each_key_a_burst_and_then_a_steady_rate() {
        let (mut quotas, start) = (Quotas::new(), Instant::now());
        let mut taken = |key: u8, ms| (0..20).filter(|_| quotas.take(key, 10, start + Duration::from_millis(ms))).count();
        assert_eq!([taken(1, 0), taken(2, 0), taken(1, 99), taken(1, 300), taken(1, 60_000)], [10, 10, 0, 3, 10]);
        quotas.prune(start + Duration::from_secs(2));
        assert_eq!(quotas.refilled_at.len(), 1);
    }
}
