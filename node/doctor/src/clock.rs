//! This host's clock against L1's, by which slots are counted.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use ollin_l1::L1Error;
use ollin_l1::checkup::Execution;

use crate::ailment::Ailment;
use crate::report::Line;

/// On Ethereum a block may take four seconds to spread, and times are whole seconds.
pub(crate) const LATE_S: i64 = 5;
/// No block is seen before its time, but for rounding.
const EARLY_S: i64 = -1;
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// How an endpoint's blocks arrive.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pulse {
    /// The newest block.
    pub(crate) head: u64,
    /// The least by which the clock was past the newest block's time.
    pub(crate) delay_s: i64,
    /// The newest block is old, and no other came.
    pub(crate) is_stalled: bool,
}

impl Pulse {
    /// Watches until a fresh block is seen, or for three slots of L1: one old block may be a missed slot.
    pub(crate) async fn take(endpoint: &Execution, l1_slot_s: u64) -> Result<Self, L1Error> {
        let deadline = Instant::now() + Duration::from_secs(l1_slot_s.min(12) * 3);
        let (mut first, mut delay_s) = (None, i64::MAX);
        loop {
            let (head, timestamp) = endpoint.head().await?;
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
            delay_s = delay_s.min(i64::try_from(now).unwrap_or(i64::MAX).saturating_sub_unsigned(timestamp));
            if delay_s <= LATE_S || (first.is_some() && Instant::now() >= deadline) {
                return Ok(Self { head, delay_s, is_stalled: delay_s > LATE_S && first == Some(head) });
            }
            first.get_or_insert(head);
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

/// Judges the clock by the endpoint whose blocks come soonest.
pub(crate) fn judge(delay_s: i64) -> Line {
    match delay_s {
        ..EARLY_S => Ailment::ClockBehind.found(format!("it is at least {} s behind L1", delay_s.unsigned_abs())),
        EARLY_S..=LATE_S => Line::ok("clock", format!("agrees with L1's newest block to {} s", delay_s.unsigned_abs().max(1))),
        _ => Ailment::ClockAhead.found(format!("new L1 blocks are {delay_s} s old by it")),
    }
}
