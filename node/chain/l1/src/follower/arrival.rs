//! Decides when to ask for L1's next block. It uses only the monotonic clock, so a wrong wall clock changes nothing. This module
//! does no IO.
//!
//! A request that finds the new block at the first try is a *hit*, and the next block is asked for a little earlier. After a *miss*
//! the request is repeated, and the next block is asked for later. About four of five requests then hit. All pauses are multiples
//! of a *step*, which is half a second with blocks of 12 s.

use std::time::Duration;

use tokio::time::Instant;

const STEPS_PER_BLOCK: u32 = 24;
/// The number of times that the pause between repeated requests doubles, starting from one step.
const MAX_DOUBLINGS: u32 = 3;
/// The number of times that a failed request is repeated quickly. The endpoint is then asked once a block, because it may be over
/// its quota.
const MAX_QUICK_RETRIES: u32 = 3;
/// The number of hits in a row after which the requests move earlier twice as fast.
const HITS_PER_DOUBLING: u32 = 8;

#[derive(Debug)]
pub(super) struct ArrivalSchedule {
    block_time: Duration,
    /// The timestamp of the latest head, in Unix seconds.
    head_time: Option<u64>,
    /// The moment of the first request for the next block, or `None` until a block has been seen to arrive.
    due: Option<Instant>,
    next_request: Instant,
    /// The moment of an earlier request, for a block that another replica has seen.
    early_request: Option<Instant>,
    /// The moment from which another replica's block causes an early request again, after one has missed.
    early_requests_from: Instant,
    hits: u32,
    misses: u32,
    /// The number of requests in a row that have failed.
    failures: u32,
}

impl ArrivalSchedule {
    pub(super) const fn new(block_time: Duration, now: Instant) -> Self {
        Self {
            block_time,
            head_time: None,
            due: None,
            next_request: now,
            early_request: None,
            early_requests_from: now,
            hits: 0,
            misses: 0,
            failures: 0,
        }
    }

    pub(super) fn next_request(&self) -> Instant {
        self.early_request.unwrap_or(self.next_request)
    }

    /// Records that another replica has a newer block.
    pub(super) fn record_announcement(&mut self, now: Instant) {
        if now >= self.early_requests_from && now + self.step() < self.next_request() {
            self.early_request = Some(now + self.step());
        }
    }

    /// Records the timestamp of the head that the request of the moment `sent` has found. It is `None` if the request has failed.
    pub(super) fn record_answer(&mut self, sent: Instant, head_time: Option<u64>) {
        let advance_s = head_time.zip(self.head_time).map_or(0, |(new, old)| new.saturating_sub(old));
        self.head_time = head_time.or(self.head_time);
        let was_early = self.early_request.take().is_some();
        self.failures = if head_time.is_some() { 0 } else { self.failures.saturating_add(1) };
        if self.failures > MAX_QUICK_RETRIES {
            self.next_request = sent + self.block_time;
        } else if advance_s > 0 {
            self.record_new_block(sent, Duration::from_secs(advance_s));
        } else if was_early {
            // This endpoint is really later than the other replica's, so the next two blocks get no early request.
            self.early_requests_from = sent + self.block_time * 5 / 2;
        } else {
            // The first arrival is searched for in single steps, because all later requests are timed from it.
            let doublings = if self.due.is_some() { self.misses } else { self.misses.saturating_sub(STEPS_PER_BLOCK) };
            self.next_request = sent + self.step() * (1 << doublings.min(MAX_DOUBLINGS));
            self.misses = self.misses.saturating_add(1);
        }
    }

    /// Times the request for the block after one whose timestamp is `advance` later than that of the previous head.
    fn record_new_block(&mut self, sent: Instant, advance: Duration) {
        let latest = sent + self.block_time;
        let unadjusted = self.due.and_then(|due| due.checked_add(advance)).map_or(latest, |due| due.min(latest));
        self.hits = if self.misses == 0 { self.hits.saturating_add(1) } else { 0 };
        let due = match self.hits {
            0 => unadjusted + self.step(),
            hits => unadjusted - self.step() / 4 * (1 << (hits / HITS_PER_DOUBLING).min(MAX_DOUBLINGS)),
        };
        self.next_request = due.clamp(sent + self.block_time / 2, latest);
        self.due = Some(self.next_request);
        self.misses = 0;
    }

    fn step(&self) -> Duration {
        self.block_time / STEPS_PER_BLOCK
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const BLOCKS: u64 = 600;
    const BLOCK_MS: u64 = 12_000;

    /// A function from a block's number to the delay of its arrival in milliseconds, or to `None` if it never arrives.
    type Delays = fn(u64) -> Option<u64>;

    /// Follows an endpoint while another replica announces blocks. Returns the requests for 100 blocks, and the longest time for
    /// which a block has gone unnoticed.
    fn follow(own: Delays, announced: Delays) -> (u64, u64) {
        let start = Instant::now();
        let mut schedule = ArrivalSchedule::new(Duration::from_millis(BLOCK_MS), start);
        let (mut at_endpoint, mut seen, mut requests, mut unnoticed_ms) = ((0, 0), 0, 0, 0);
        for ms in (0..BLOCKS * BLOCK_MS).step_by(25) {
            let (now, block) = (start + Duration::from_millis(ms), ms / BLOCK_MS + 1);
            if own(block) == Some(ms % BLOCK_MS) {
                at_endpoint = (block, ms);
            }
            if announced(block) == Some(ms % BLOCK_MS) && seen < block {
                schedule.record_announcement(now);
            }
            if now >= schedule.next_request() {
                requests += 1;
                if std::mem::replace(&mut seen, at_endpoint.0) < seen {
                    unnoticed_ms = unnoticed_ms.max(ms - at_endpoint.1);
                }
                schedule.record_answer(now, Some(seen * 12));
            }
        }
        (requests * 100 / BLOCKS, unnoticed_ms)
    }

    fn uneven(block: u64) -> Option<u64> {
        (!block.is_multiple_of(100)).then_some(1_000 + block * block * 7 % 31 * 100)
    }

    #[test]
    fn a_block_takes_little_more_than_one_request_whenever_it_arrives() {
        for delays in [|_| Some(0), |_| Some(6_000), |_| Some(11_500)] as [Delays; 3] {
            assert_matches!(follow(delays, |_| None), (100..=130, ..=500), "{:?}", follow(delays, |_| None));
        }
        assert_matches!(follow(uneven, |_| None), (100..=150, _), "{:?}", follow(uneven, |_| None));
    }

    #[test]
    fn a_stalled_endpoint_is_asked_three_times_a_block() {
        assert_matches!(follow(|block| (block < 5).then_some(0), |_| None), (290..=310, _));
    }

    #[test]
    fn a_block_that_another_replica_has_seen_is_found_within_a_step_however_the_delay_changes() {
        for delays in [uneven, |block| Some(if block / 50 % 2 == 0 { 9_000 } else { 1_000 })] as [Delays; 2] {
            assert!(follow(delays, |_| None).1 > 2_000);
            assert_eq!(follow(delays, delays).1, 500);
        }
    }

    #[test]
    fn a_replica_with_a_quicker_endpoint_causes_one_request_in_three_blocks() {
        assert_matches!(follow(|_| Some(6_000), |_| Some(1_000)), (130..=160, ..=500));
    }

    #[test]
    fn an_endpoint_that_keeps_failing_is_asked_once_a_block() {
        let mut schedule = ArrivalSchedule::new(Duration::from_millis(BLOCK_MS), Instant::now());
        let mut pause_after = |head_time| {
            let sent = schedule.next_request();
            schedule.record_answer(sent, head_time);
            (schedule.next_request() - sent).as_millis()
        };
        assert_eq!([None, None, None, None, None, Some(12)].map(&mut pause_after), [500, 500, 500, 12_000, 12_000, 500]);
    }
}
