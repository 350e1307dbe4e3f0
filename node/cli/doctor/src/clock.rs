//! Compares this host's clock with the timestamps of L1 blocks, which define the slots.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use ollin_l1::L1Error;
use ollin_l1::diagnostics::ExecutionEndpoint;

use crate::check_code::CheckCode;
use crate::report::CheckResult;

/// The greatest age, in seconds, that a new L1 block may have on arrival before the doctor reports this host's clock as ahead. An
/// Ethereum block may take four seconds to propagate, and timestamps are rounded to whole seconds.
pub(crate) const MAX_BLOCK_AGE_S: i64 = 5;
/// The lowest age, in seconds, that a new L1 block may have on arrival before the doctor reports this host's clock as behind. It
/// is negative because rounding can make a block appear to arrive before its timestamp.
const MIN_BLOCK_AGE_S: i64 = -1;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A measurement of how promptly new L1 blocks arrive at one endpoint.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BlockArrival {
    /// The number of the endpoint's newest block.
    pub(crate) head: u64,
    /// The time, in seconds, from a block's timestamp until this host saw the block. It is the smallest value of all polls, and
    /// is negative if this host's clock is behind.
    pub(crate) delay_s: i64,
    /// True if the newest block is old and no new block arrived during the measurement.
    pub(crate) is_stalled: bool,
}

impl BlockArrival {
    /// Measures how old new L1 blocks are when they reach `endpoint`. It polls until the endpoint has a recent block, for at most
    /// three L1 slots. A single old block is not conclusive, because L1 may have missed a slot.
    pub(crate) async fn measure(endpoint: &ExecutionEndpoint, l1_slot_s: u64) -> Result<Self, L1Error> {
        let deadline = Instant::now() + Duration::from_secs(l1_slot_s.min(12) * 3);
        let (mut first, mut delay_s) = (None, i64::MAX);
        loop {
            let (head, timestamp) = endpoint.head().await?;
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
            delay_s = delay_s.min(i64::try_from(now).unwrap_or(i64::MAX).saturating_sub_unsigned(timestamp));
            if delay_s <= MAX_BLOCK_AGE_S || (first.is_some() && Instant::now() >= deadline) {
                return Ok(Self { head, delay_s, is_stalled: delay_s > MAX_BLOCK_AGE_S && first == Some(head) });
            }
            first.get_or_insert(head);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Checks whether this host's clock agrees with L1. `delay_s` is the age of a new L1 block by that clock, at the endpoint that
/// receives blocks soonest. A new block should be only a few seconds old, so a larger age suggests that the clock is ahead, and a
/// negative age that it is behind.
pub(crate) fn check_offset(delay_s: i64) -> CheckResult {
    match delay_s {
        ..MIN_BLOCK_AGE_S => {
            CheckCode::ClockBehind.with_message(format!("it is at least {} s behind L1", delay_s.unsigned_abs()))
        }
        MIN_BLOCK_AGE_S..=MAX_BLOCK_AGE_S => {
            CheckResult::ok("clock", format!("agrees with L1's newest block to {} s", delay_s.unsigned_abs().max(1)))
        }
        _ => CheckCode::ClockAhead.with_message(format!("new L1 blocks are {delay_s} s old by this host's clock")),
    }
}
