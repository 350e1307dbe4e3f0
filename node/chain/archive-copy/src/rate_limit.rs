//! Limits the rate of a copy, so that it leaves the network and the disks to Raft and to the work on slots.

use std::time::Duration;

use tokio::time::Instant;

/// The maximum size of a piece of a file. A receiver waits for each piece before it requests the next, so this is the most that
/// can be queued on the network ahead of a heartbeat.
const MAX_PIECE_BYTES: u64 = 512 << 10;
/// The number of pieces into which a second's bytes are divided at a low rate, so that the traffic is even.
const PIECES_PER_SECOND: u64 = 8;

/// The schedule by which pieces are sent or requested.
#[derive(Debug)]
pub(crate) struct RateLimit {
    bytes_per_second: u64,
    previous_piece: Instant,
}

impl RateLimit {
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        Self { bytes_per_second: bytes_per_second.max(1), previous_piece: Instant::now() }
    }

    pub(crate) fn piece_bytes(&self) -> u64 {
        (self.bytes_per_second / PIECES_PER_SECOND).clamp(1, MAX_PIECE_BYTES)
    }

    /// Waits until the time for a piece of `bytes` has passed since the previous call returned.
    pub(crate) async fn wait_after(&mut self, bytes: u64) {
        let share = Duration::from_micros(bytes.saturating_mul(1_000_000) / self.bytes_per_second);
        tokio::time::sleep_until(self.previous_piece + share).await;
        self.previous_piece = Instant::now();
    }
}
