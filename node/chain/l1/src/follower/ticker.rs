//! Decides when a periodic reader of L1 runs: once a slot, and with growing pauses after a failure.

use std::time::Duration;

use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::HeadUpdates;

const FIRST_RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// A timer that fires when L1's head has entered another slot of a rollup.
#[derive(Debug)]
pub struct SlotTicker {
    heads: HeadUpdates,
    schedule: Schedule,
    /// The head's slot at the last tick.
    slot: Option<Slot>,
    ticked_at: Instant,
    backoff: RetryBackoff,
}

/// The pause before a failed read of L1 is repeated. It doubles with each failure, up to half a slot.
#[derive(Clone, Copy, Debug)]
pub struct RetryBackoff {
    longest: Duration,
    /// The latest pause and its end, or `None` after a success.
    pause: Option<(Duration, Instant)>,
}

impl SlotTicker {
    pub(crate) fn new(heads: HeadUpdates, schedule: Schedule) -> Self {
        let mut ticker = Self { heads, schedule, slot: None, ticked_at: Instant::now(), backoff: RetryBackoff::new(&schedule) };
        ticker.slot = ticker.head_slot();
        ticker
    }

    /// Waits for the first block of the next slot. If that is overdue, it returns all the same, so that the reader can report a
    /// stalled endpoint.
    pub async fn next_slot(&mut self) {
        self.backoff.reset();
        let block_time = Duration::from_secs(self.schedule.ethereum_slot_duration);
        let slot_time = Duration::from_secs(self.schedule.slot_duration.min(u32::MAX.into()));
        let overdue = self.ticked_at + slot_time + block_time;
        while self.head_slot() <= self.slot && timeout_at(overdue, self.heads.changed()).await.is_ok() {}
        // An endpoint may have a new block a moment before the block's logs and state.
        sleep(block_time / 3).await;
        self.slot = self.head_slot();
        self.ticked_at = Instant::now();
    }

    /// Waits until a read that has just failed may be repeated.
    pub async fn retry(&mut self) {
        sleep_until(self.backoff.record_failure()).await;
    }

    /// Waits for the next slot after a success, and for a retry after a failure.
    pub async fn after<T: Sync, E: Sync>(&mut self, result: &Result<T, E>) {
        if result.is_ok() { self.next_slot().await } else { self.retry().await }
    }

    fn head_slot(&self) -> Option<Slot> {
        self.schedule.slot_at(self.heads.latest()?.timestamp)
    }
}

impl RetryBackoff {
    pub fn new(schedule: &Schedule) -> Self {
        Self { longest: Duration::from_secs(schedule.slot_duration) / 2, pause: None }
    }

    /// Checks whether a read may be made now.
    pub fn is_over(&self) -> bool {
        self.pause.is_none_or(|(_, end)| end <= Instant::now())
    }

    /// Starts the next pause, and returns its end.
    pub fn record_failure(&mut self) -> Instant {
        let pause = self.pause.map_or(FIRST_RETRY_BACKOFF, |(pause, _)| pause * 2).min(self.longest);
        self.pause.insert((pause, Instant::now() + pause)).1
    }

    pub const fn reset(&mut self) {
        self.pause = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_after_a_failure_doubles_up_to_half_a_slot() {
        let mut backoff =
            RetryBackoff::new(&Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 });
        let pauses_s = [(); 8].map(|()| {
            backoff.record_failure();
            backoff.pause.unwrap().0.as_secs()
        });
        assert_eq!((pauses_s, backoff.is_over()), ([1, 2, 4, 8, 16, 32, 36, 36], false));
        backoff.reset();
        assert!(backoff.is_over());
    }
}
