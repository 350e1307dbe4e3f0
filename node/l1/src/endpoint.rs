//! One HTTP endpoint and what is known of its health.

use std::time::Duration;

use ollin_protocol::units::L1BlockNumber;
use parking_lot::Mutex;
use tokio::time::Instant;
use url::Url;

use crate::log_limits::LogLimits;
use crate::redaction::redact;

/// Pause before a failed endpoint is probed for the first time; doubled at each further failure.
const BACK_OFF_FIRST: Duration = Duration::from_secs(1);
/// Longest pause between probes of a failed endpoint.
const BACK_OFF_LONGEST: Duration = Duration::from_secs(30);
/// The longest that an endpoint is left alone at its own wish when no other one answers: a slot may hang on it.
pub(crate) const LAST_RESORT_REST: Duration = Duration::from_secs(1);
/// How many blocks an endpoint's head may be behind the best one before it is passed over.
pub(crate) const LAG_BLOCKS: u64 = 4;
/// And how many, and seconds, where blocks are slow: they reach endpoints at different times, but a slot begins within two of them.
const LAG_SLOW: (u64, u64) = (2, 20);

/// What the status page shows of an endpoint. Holds no credentials.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct EndpointStatus {
    /// Scheme, host and port; user, path and query are left out.
    pub url_redacted: String,
    /// Answers, and is not behind the others.
    pub healthy: bool,
    /// Why it is passed over, or the last failure.
    pub last_error: Option<String>,
    /// Its head when it was last probed.
    pub head: Option<L1BlockNumber>,
}

/// Head of one endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EndpointHead {
    pub(crate) number: u64,
    pub(crate) timestamp: u64,
}

/// Health of one endpoint. Time is an argument.
#[derive(Debug, Default)]
pub(crate) struct Health {
    failures: u32,
    probe_at: Option<Instant>,
    /// Until when it has asked to be left alone.
    rests_until: Option<Instant>,
    last_error: Option<String>,
    head: Option<EndpointHead>,
    /// The chain that it serves, once it has said so.
    chain: Option<Served>,
}

/// Which chain an endpoint serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Served {
    /// Ours.
    Ours,
    /// Another one than expected.
    Other { found: u64, expected: u64 },
}

impl Served {
    pub(crate) fn of(found: u64, expected: u64) -> Self {
        if found == expected { Self::Ours } else { Self::Other { found, expected } }
    }
}

impl Health {
    /// It has said which chain it serves.
    pub(crate) fn serves(&mut self, chain: Served) {
        self.chain = Some(chain);
    }

    /// Whether it has.
    pub(crate) fn is_chain_known(&self) -> bool {
        self.chain.is_some()
    }

    /// Serves another chain: nothing that it says is of any use.
    pub(crate) fn is_foreign(&self) -> bool {
        matches!(self.chain, Some(Served::Other { .. }))
    }

    /// The endpoint answered a request. Returns whether it had been down.
    pub(crate) fn answered(&mut self) -> bool {
        let was_down = self.is_down();
        self.failures = 0;
        (self.probe_at, self.rests_until) = (None, None);
        was_down
    }

    /// The endpoint failed at `now`. Returns whether it had been up.
    pub(crate) fn failed(&mut self, reason: String, now: Instant) -> bool {
        let was_up = !self.is_down();
        let doublings = self.failures.min(5);
        self.failures = self.failures.saturating_add(1);
        self.probe_at = Some(now + BACK_OFF_LONGEST.min(BACK_OFF_FIRST.saturating_mul(1 << doublings)));
        self.last_error = Some(reason);
        was_up
    }

    /// It has asked not to be asked for a while.
    pub(crate) fn rest(&mut self, asked: Duration, now: Instant) {
        self.probe_at = self.probe_at.max(Some(now + asked.min(BACK_OFF_LONGEST)));
        self.rests_until = Some(now + asked.min(LAST_RESORT_REST));
    }

    /// What it said, while it is left alone for that.
    pub(crate) fn resting(&self, now: Instant) -> Option<String> {
        self.rests_until.filter(|until| now < *until).and_then(|_| self.last_error.clone())
    }

    /// Its head is known.
    pub(crate) fn observed(&mut self, head: EndpointHead) {
        self.head = Some(head);
    }

    /// Failed, and no probe has succeeded since.
    pub(crate) fn is_down(&self) -> bool {
        self.failures > 0
    }

    /// Up, or its back-off is over.
    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.probe_at.is_none_or(|at| at <= now)
    }

    pub(crate) fn head(&self) -> Option<EndpointHead> {
        self.head
    }
}

/// How far behind the best head an endpoint is, if that is too far.
///
/// `slot_duration` is the rollup's slot in seconds: an endpoint a whole slot behind shows a state that proposers have left.
pub(crate) fn lag(head: EndpointHead, best: EndpointHead, slot_duration: Option<u64>) -> Option<u64> {
    let blocks = best.number.saturating_sub(head.number);
    let seconds = best.timestamp.saturating_sub(head.timestamp);
    let slot_behind = slot_duration.is_some_and(|slot| seconds > slot);
    let is_slow = blocks >= LAG_SLOW.0 && seconds >= LAG_SLOW.1;
    (blocks > LAG_BLOCKS || is_slow || (slot_behind && blocks > 0)).then_some(blocks)
}

/// An endpoint: where it is, and its health. The lock is held for a field access at a time, never across an await.
#[derive(Debug)]
pub(crate) struct Endpoint {
    pub(crate) url: Url,
    pub(crate) redacted: String,
    pub(crate) health: Mutex<Health>,
    pub(crate) logs: Mutex<LogLimits>,
}

impl Endpoint {
    pub(crate) fn new(url: Url) -> Self {
        let redacted = redact(&url);
        Self { url, redacted, health: Mutex::default(), logs: Mutex::default() }
    }

    pub(crate) fn status(&self, best: Option<EndpointHead>, slot_duration: Option<u64>) -> EndpointStatus {
        let health = self.health.lock();
        let behind = health.head.zip(best).and_then(|(head, best)| lag(head, best, slot_duration));
        EndpointStatus {
            url_redacted: self.redacted.clone(),
            healthy: !health.is_down() && !health.is_foreign() && behind.is_none(),
            last_error: match (health.chain, behind) {
                (Some(Served::Other { found, expected }), _) => Some(format!("serves chain {found}, expected {expected}")),
                (_, Some(blocks)) if !health.is_down() => Some(format!("{blocks} blocks behind the best endpoint")),
                _ => health.last_error.clone(),
            },
            head: health.head.map(|head| L1BlockNumber::new(head.number)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn back_off_doubles_up_to_its_limit_and_ends_with_an_answer() {
        let start = Instant::now();
        let mut health = Health::default();
        assert!(health.failed("refused".into(), start), "it had been up");
        assert!(!health.is_due(start + Duration::from_millis(999)));
        assert!(health.is_due(start + Duration::from_secs(1)));
        for _ in 0..40 {
            assert!(!health.failed("refused".into(), start), "it had been down");
        }
        assert!(!health.is_due(start + Duration::from_secs(29)));
        assert!(health.is_due(start + Duration::from_secs(30)));
        assert!(health.answered());
        assert!(!health.is_down() && health.is_due(start));
    }

    #[test]
    fn an_endpoint_lags_by_blocks_or_by_a_slot_of_time() {
        let best = EndpointHead { number: 100, timestamp: 1_000 };
        let at = |number, timestamp| EndpointHead { number, timestamp };
        assert_eq!(lag(at(96, 996), best, Some(6)), None);
        assert_eq!(lag(at(95, 995), best, Some(6)), Some(5));
        assert_eq!(lag(at(99, 988), best, Some(72)), None);
        assert_eq!(lag(at(98, 976), best, Some(72)), Some(2), "two of Ethereum's");
        assert_eq!(lag(at(99, 988), best, Some(6)), Some(1), "one block, but twelve seconds old");
        assert_eq!(lag(at(100, 1_000), best, None), None);
        assert_eq!(lag(at(101, 1_012), best, Some(6)), None, "ahead of the best is no lag");
    }
}
