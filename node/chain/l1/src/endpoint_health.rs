//! The health of one L1 endpoint: its state, its backoff and its newest block. This module does no IO and reads no clock.

use std::time::Duration;

use tokio::time::Instant;

use crate::endpoint::{EndpointHead, MAX_LAG_BLOCKS};

/// The backoff before a failed endpoint is first probed again. It doubles with each further failure.
pub(crate) const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
/// The maximum backoff between probes of a failed endpoint.
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// The longest time for which ordinary requests skip an endpoint that has requested a pause, for example with `Retry-After`. The
/// pause matters when no other endpoint responds, and is kept short because a slot may depend on the request.
pub(crate) const LAST_RESORT_BACKOFF: Duration = Duration::from_secs(1);
/// The interval at which the chain id is read again while the endpoint's blocks give no reason to doubt it.
const CHAIN_CHECK_INTERVAL: Duration = Duration::from_secs(600);

/// The state of an endpoint, as its responses have shown it.
#[derive(Debug, Default)]
pub(crate) struct EndpointHealth {
    state: EndpointState,
    /// The number of requests in a row that have failed.
    failures: u32,
    probe_at: Option<Instant>,
    /// The end of a pause that the endpoint requested, for example with `Retry-After`.
    paused_until: Option<Instant>,
    /// The time at which the chain id must be read again, or `None` until the endpoint has reported it.
    chain_check_at: Option<Instant>,
    last_error: Option<String>,
    /// The newest block at the last probe.
    head: Option<EndpointHead>,
    /// The newest block in the endpoint's latest response, whether to a probe or to any other request.
    last_answer: Option<EndpointHead>,
    /// True if `last_answer` has arrived since `head` was recorded.
    has_unused_answer: bool,
    /// True while the endpoint is passed over because its blocks are more than a slot ahead of the verified time.
    pub(crate) is_ahead: bool,
}

/// The outcome of an endpoint's latest requests, ordered from the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum EndpointState {
    #[default]
    Up,
    /// The endpoint has requested a pause that is short enough to wait for, as after "too many requests".
    BrieflyPaused,
    /// The endpoint has requested a longer pause.
    Paused,
    /// The endpoint has failed one request, and answered the one before.
    FailedOnce,
    Down,
    /// The endpoint serves another chain, so it is asked for nothing but its chain id.
    OtherChain,
}

impl EndpointHealth {
    pub(crate) const fn state(&self) -> EndpointState {
        self.state
    }

    /// Checks whether the endpoint is up and its blocks are not in the future.
    pub(crate) fn is_usable(&self) -> bool {
        self.state == EndpointState::Up && !self.is_ahead
    }

    /// Checks whether the endpoint may be probed, because it is up or its backoff has ended.
    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.probe_at.is_none_or(|at| at <= now)
    }

    pub(crate) fn needs_chain_check(&self, now: Instant) -> bool {
        self.chain_check_at.is_none_or(|at| at <= now)
    }

    /// Records the chain id that the endpoint has reported. The blocks of an endpoint that serves another chain are forgotten.
    pub(crate) fn record_chain(&mut self, found: u64, expected: u64, now: Instant) {
        if found == expected {
            self.chain_check_at = Some(now + CHAIN_CHECK_INTERVAL);
            if self.state == EndpointState::OtherChain {
                (self.state, self.probe_at) = (EndpointState::Up, None);
            }
            return;
        }
        let next_check = Some(now + MAX_BACKOFF);
        *self = Self {
            state: EndpointState::OtherChain,
            probe_at: next_check,
            chain_check_at: next_check,
            last_error: Some(format!("serves chain {found}, expected {expected}")),
            ..Self::default()
        };
    }

    /// Checks whether `head` can be on the same chain as the endpoint's previous response. A chain gains at most one block in each
    /// second, and the nodes behind one URL may differ by a few blocks.
    pub(crate) fn continues_chain(&self, head: EndpointHead) -> bool {
        self.last_answer.is_none_or(|last| {
            let highest = last.number.saturating_add(head.timestamp.saturating_sub(last.timestamp));
            (last.number.saturating_sub(MAX_LAG_BLOCKS)..=highest.saturating_add(MAX_LAG_BLOCKS)).contains(&head.number)
        })
    }

    /// Records a successful request. Returns `true` if the endpoint had failed before.
    pub(crate) fn record_success(&mut self) -> bool {
        if self.state == EndpointState::OtherChain {
            return false;
        }
        (self.failures, self.probe_at, self.paused_until) = (0, None, None);
        std::mem::take(&mut self.state) != EndpointState::Up
    }

    /// Records a failure at `now` and extends the backoff. Returns `true` if the endpoint had been up.
    pub(crate) fn record_failure(&mut self, reason: String, now: Instant) -> bool {
        if self.state == EndpointState::OtherChain {
            (self.probe_at, self.chain_check_at) = (Some(now + MAX_BACKOFF), Some(now + MAX_BACKOFF));
            return false;
        }
        let was_up = self.state == EndpointState::Up;
        self.probe_at = Some(now + MAX_BACKOFF.min(INITIAL_BACKOFF.saturating_mul(1 << self.failures.min(5))));
        self.failures = self.failures.saturating_add(1);
        self.last_error = Some(reason);
        self.state = if was_up { EndpointState::FailedOnce } else { EndpointState::Down };
        was_up
    }

    /// Records that the endpoint's latest failure was a request for a pause of length `asked`. Probes wait for at most
    /// `MAX_BACKOFF`, and other requests for at most `LAST_RESORT_BACKOFF`.
    pub(crate) fn record_pause(&mut self, asked: Duration, now: Instant) {
        if self.state == EndpointState::OtherChain {
            return;
        }
        self.probe_at = self.probe_at.max(Some(now + asked.min(MAX_BACKOFF)));
        self.paused_until = Some(now + asked.min(LAST_RESORT_BACKOFF));
        self.state = if asked <= LAST_RESORT_BACKOFF { EndpointState::BrieflyPaused } else { EndpointState::Paused };
    }

    /// Returns the end of the pause that the endpoint has requested, if that pause is still running.
    pub(crate) fn pause_end(&self, now: Instant) -> Option<Instant> {
        self.paused_until.filter(|until| now < *until)
    }

    pub(crate) fn last_error(&self) -> Option<String> {
        self.last_error.clone()
    }

    /// Records the endpoint's response to any request for its newest block.
    pub(crate) fn record_answer(&mut self, head: EndpointHead) {
        self.last_answer = Some(head);
        self.has_unused_answer = true;
    }

    /// Takes the head from a response that has arrived since the last probe. Returns false if there is none.
    pub(crate) fn use_last_answer(&mut self) -> bool {
        self.head = self.last_answer;
        std::mem::take(&mut self.has_unused_answer)
    }

    pub(crate) const fn head(&self) -> Option<EndpointHead> {
        self.head
    }

    /// Returns the timestamp of the newest block in the endpoint's latest response.
    pub(crate) fn head_time(&self) -> Option<u64> {
        self.last_answer.map(|head| head.timestamp)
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
        assert!(health.state() == EndpointState::Up && health.is_due(start));
    }

    #[test]
    fn a_head_that_falls_back_or_outruns_its_timestamp_does_not_continue_the_chain() {
        let mut health = EndpointHealth::default();
        health.record_answer(EndpointHead { number: 100, timestamp: 1_000 });
        let continues = |(number, timestamp)| health.continues_chain(EndpointHead { number, timestamp });
        assert_eq!([(101, 1_012), (96, 952), (400, 4_600)].map(continues), [true; 3]);
        assert_eq!([(95, 1_012), (117, 1_012), (u64::MAX, 0)].map(continues), [false; 3]);
    }

    #[test]
    fn only_the_right_chain_id_makes_an_endpoint_of_another_chain_usable_again() {
        let now = Instant::now();
        let mut health = EndpointHealth::default();
        health.record_chain(1, 1, now);
        assert!(!health.needs_chain_check(now) && health.needs_chain_check(now + CHAIN_CHECK_INTERVAL));
        health.record_chain(5, 1, now);
        health.record_failure("refused".into(), now);
        health.record_success();
        assert_eq!(health.state(), EndpointState::OtherChain);
        assert!(health.is_due(now + MAX_BACKOFF) && health.needs_chain_check(now + MAX_BACKOFF));
        health.record_chain(1, 1, now);
        assert!(health.is_usable());
    }
}
