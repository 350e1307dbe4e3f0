//! The state of one HTTP endpoint of L1, including its health and its backoff.

use std::time::Duration;

use ollin_http::redact;
use ollin_protocol::units::L1BlockNumber;
use parking_lot::Mutex;
use tokio::time::Instant;
use url::Url;

use crate::log_limits::LogLimits;

/// The backoff before a failed endpoint is first probed again. It doubles with each further failure.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
/// The maximum backoff between probes of a failed endpoint.
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// The longest time for which ordinary requests skip an endpoint that has requested a pause, for example with `Retry-After`. The
/// pause matters when no other endpoint responds, and is kept short because a slot may depend on the request.
pub(crate) const LAST_RESORT_BACKOFF: Duration = Duration::from_secs(1);
/// The number of blocks by which an endpoint's head may trail the best head before the endpoint counts as lagging.
pub(crate) const MAX_LAG_BLOCKS: u64 = 4;
/// The lag, as (blocks, seconds), at which an endpoint counts as lagging even though it is within `MAX_LAG_BLOCKS` of the best
/// head. The endpoint must trail by both amounts, so this applies only to chains with slow blocks. One block of lag is tolerated,
/// because blocks reach endpoints at different times. Two are not, because a new L2 slot can begin within two blocks.
const SLOW_CHAIN_LAG_THRESHOLD: (u64, u64) = (2, 20);

/// The time of the newest block that one endpoint has reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeadTime {
    /// The block's timestamp in Unix seconds, or `None` if the endpoint has never answered or serves another chain.
    pub timestamp: Option<u64>,
    /// True if the endpoint has failed since it reported the block.
    pub is_down: bool,
}

/// The status of an endpoint, as the status page shows it. It contains no credentials.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct EndpointStatus {
    /// The endpoint's scheme, host and port. The user, path and query are left out.
    pub url_redacted: String,
    /// True if the endpoint responds, serves the expected chain, and is neither behind the other endpoints nor in the future.
    pub healthy: bool,
    /// The reason why the endpoint is unhealthy, or else its most recent failure.
    pub last_error: Option<String>,
    /// The endpoint's newest block number at the last probe.
    pub head: Option<L1BlockNumber>,
}

/// The newest block that one endpoint has reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EndpointHead {
    pub(crate) number: u64,
    pub(crate) timestamp: u64,
}

/// The health of one endpoint. The methods take the current time as an argument instead of reading a clock.
#[derive(Debug, Default)]
pub(crate) struct EndpointHealth {
    failures: u32,
    probe_at: Option<Instant>,
    /// The end of a pause that the endpoint requested, for example with `Retry-After`.
    paused_until: Option<Instant>,
    /// True if the pause is as long as the endpoint has requested, so that a request is likely to succeed after it.
    is_pause_sufficient: bool,
    /// True if the latest failure was a request for a pause, such as "too many requests".
    has_requested_pause: bool,
    last_error: Option<String>,
    head: Option<EndpointHead>,
    /// The timestamp of the newest block in the endpoint's latest response, whether to a probe or to any other request.
    pub(crate) head_time: Option<u64>,
    /// The newest block in a response that has arrived since `head` was recorded.
    unused_answer: Option<EndpointHead>,
    /// True while the endpoint is passed over because its blocks are more than a slot ahead of the verified time.
    pub(crate) is_ahead: bool,
    /// The result of checking the endpoint's chain id, or `None` until the endpoint has reported its chain id.
    chain: Option<ChainIdCheck>,
}

/// The result of comparing an endpoint's chain id with the expected chain id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChainIdCheck {
    /// The endpoint serves the expected L1 chain.
    Ours,
    /// The endpoint serves an L1 chain other than the expected chain.
    Other { found: u64, expected: u64 },
}

impl ChainIdCheck {
    pub(crate) fn of(found: u64, expected: u64) -> Self {
        if found == expected { Self::Ours } else { Self::Other { found, expected } }
    }
}

impl EndpointHealth {
    pub(crate) fn record_chain(&mut self, chain: ChainIdCheck) {
        self.chain = Some(chain);
    }

    /// Checks whether the endpoint has reported its chain id yet.
    pub(crate) fn is_chain_known(&self) -> bool {
        self.chain.is_some()
    }

    /// Checks whether the endpoint serves a different chain, which makes all its responses useless.
    pub(crate) fn is_wrong_chain(&self) -> bool {
        matches!(self.chain, Some(ChainIdCheck::Other { .. }))
    }

    /// Records a successful request. Returns `true` if the endpoint had been down.
    pub(crate) fn record_success(&mut self) -> bool {
        let was_down = self.is_down();
        self.failures = 0;
        (self.probe_at, self.paused_until) = (None, None);
        was_down
    }

    /// Records a failure at `now` and extends the backoff. Returns `true` if the endpoint had been up.
    pub(crate) fn record_failure(&mut self, reason: String, now: Instant) -> bool {
        let was_up = !self.is_down();
        let doublings = self.failures.min(5);
        self.failures = self.failures.saturating_add(1);
        self.probe_at = Some(now + MAX_BACKOFF.min(INITIAL_BACKOFF.saturating_mul(1 << doublings)));
        self.last_error = Some(reason);
        self.has_requested_pause = false;
        was_up
    }

    /// Records that the endpoint requested a pause of length `asked`. Probes wait for at most `MAX_BACKOFF`, and other
    /// requests for at most `LAST_RESORT_BACKOFF`.
    pub(crate) fn record_pause(&mut self, asked: Duration, now: Instant) {
        self.probe_at = self.probe_at.max(Some(now + asked.min(MAX_BACKOFF)));
        self.paused_until = Some(now + asked.min(LAST_RESORT_BACKOFF));
        self.is_pause_sufficient = asked <= LAST_RESORT_BACKOFF;
        self.has_requested_pause = true;
    }

    /// Returns the end of a running pause that is worth waiting for, such as the pause after "too many requests".
    pub(crate) fn short_pause_end(&self, now: Instant) -> Option<Instant> {
        self.paused_until.filter(|until| self.is_pause_sufficient && now < *until)
    }

    /// Returns the endpoint's last error if the pause that the endpoint requested is still running.
    pub(crate) fn pause_reason(&self, now: Instant) -> Option<String> {
        self.paused_until.filter(|until| now < *until).and_then(|_| self.last_error.clone())
    }

    pub(crate) fn record_head(&mut self, head: EndpointHead) {
        self.head = Some(head);
        self.unused_answer = None;
    }

    /// Records the endpoint's response to any request for its newest block.
    pub(crate) fn record_answer(&mut self, head: EndpointHead) {
        self.head_time = Some(head.timestamp);
        self.unused_answer = Some(head);
    }

    /// Takes the head from a response that has arrived since the last probe. Returns false if there is none.
    pub(crate) fn record_unused_answer(&mut self) -> bool {
        self.head = self.unused_answer.or(self.head);
        self.unused_answer.take().is_some()
    }

    /// Checks whether the endpoint has failed and no request to it has succeeded since.
    pub(crate) fn is_down(&self) -> bool {
        self.failures > 0
    }

    /// Checks whether the endpoint is up, or its latest failure was a request for a pause.
    pub(crate) fn is_working(&self) -> bool {
        !self.is_down() || self.has_requested_pause
    }

    /// Checks whether the endpoint is up, or its latest failure was a request for a pause that is short enough to wait for.
    pub(crate) fn is_up_or_briefly_paused(&self) -> bool {
        !self.is_down() || (self.has_requested_pause && self.is_pause_sufficient)
    }

    /// Checks whether the endpoint has failed only once since it last answered, and has requested no pause.
    pub(crate) fn has_failed_only_once(&self) -> bool {
        self.failures == 1 && !self.has_requested_pause
    }

    /// Checks whether the endpoint may be probed, because it is up or its backoff has ended.
    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.probe_at.is_none_or(|at| at <= now)
    }

    pub(crate) fn head(&self) -> Option<EndpointHead> {
        self.head
    }
}

/// Returns the number of blocks by which `head` trails `best`, if that is enough to count as lagging.
///
/// `slot_duration` is the rollup's slot length in seconds. An endpoint that trails by more than a slot always counts as lagging,
/// because proposers have already moved on from the state that it shows.
pub(crate) fn lag(head: EndpointHead, best: EndpointHead, slot_duration: Option<u64>) -> Option<u64> {
    let blocks = best.number.saturating_sub(head.number);
    let seconds = best.timestamp.saturating_sub(head.timestamp);
    let slot_behind = slot_duration.is_some_and(|slot| seconds > slot);
    let is_slow = blocks >= SLOW_CHAIN_LAG_THRESHOLD.0 && seconds >= SLOW_CHAIN_LAG_THRESHOLD.1;
    (blocks > MAX_LAG_BLOCKS || is_slow || (slot_behind && blocks > 0)).then_some(blocks)
}

/// An L1 endpoint with its URL, its health and its limits on log queries. Each lock is held only for a field access, never across
/// an await.
#[derive(Debug)]
pub(crate) struct PoolEndpoint {
    pub(crate) url: Url,
    pub(crate) redacted: String,
    pub(crate) health: Mutex<EndpointHealth>,
    pub(crate) logs: Mutex<LogLimits>,
}

impl PoolEndpoint {
    pub(crate) fn new(url: Url) -> Self {
        let redacted = redact(&url);
        Self { url, redacted, health: Mutex::default(), logs: Mutex::default() }
    }

    pub(crate) fn status(&self, best: Option<EndpointHead>, slot_duration: Option<u64>) -> EndpointStatus {
        let health = self.health.lock();
        let behind = health.head.zip(best).and_then(|(head, best)| lag(head, best, slot_duration));
        EndpointStatus {
            url_redacted: self.redacted.clone(),
            healthy: !health.is_down() && !health.is_wrong_chain() && !health.is_ahead && behind.is_none(),
            last_error: match (health.chain, behind) {
                (Some(ChainIdCheck::Other { found, expected }), _) => Some(format!("serves chain {found}, expected {expected}")),
                _ if health.is_ahead => {
                    Some("its blocks are more than a slot ahead of the clock and the other endpoints".to_owned())
                }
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
    fn endpoint_backoff_grows_to_30_seconds_and_resets_on_success() {
        let start = Instant::now();
        let mut health = EndpointHealth::default();
        assert!(health.record_failure("refused".into(), start), "it had been up");
        assert!(!health.is_due(start + Duration::from_millis(999)));
        assert!(health.is_due(start + Duration::from_secs(1)));
        for _ in 0..40 {
            assert!(!health.record_failure("refused".into(), start), "it had been down");
        }
        assert!(!health.is_due(start + Duration::from_secs(29)));
        assert!(health.is_due(start + Duration::from_secs(30)));
        assert!(health.record_success());
        assert!(!health.is_down() && health.is_due(start));
    }

    #[test]
    fn an_endpoint_counts_as_lagging_if_its_head_is_too_many_blocks_or_seconds_behind() {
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
