//! Follows a nonce whose fee may exceed the cap on one transaction, until L1 has mined it for good.

use std::time::{Duration, Instant};

use alloy_primitives::B256;

/// The time for which a mined nonce is read again, because a reorg may put another transaction in its place. L1 finalizes a block
/// in less.
const REORG_PERIOD: Duration = Duration::from_secs(20 * 60);

/// A nonce whose fate on L1 decides what its account may still spend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsettledNonce {
    pub nonce: u64,
    /// The hashes of the transactions that this replica has signed for a proposer's duty.
    pub transactions: Vec<B256>,
}

/// What L1 shows of a nonce.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NonceFate {
    Unmined,
    /// The nonce is used, and none of the listed transactions has a receipt.
    MinedAtUnknownFee,
    Mined {
        fee_wei: u128,
    },
}

/// The last reading of a nonce whose fee may exceed the cap.
#[derive(Clone, Copy, Debug)]
pub(super) struct LargeNonce {
    pub(super) fate: NonceFate,
    /// The time since which every reading has had that result.
    since: Instant,
    pub(super) is_settled: bool,
}

impl LargeNonce {
    pub(super) const fn unmined(now: Instant) -> Self {
        Self { fate: NonceFate::Unmined, since: now, is_settled: false }
    }

    pub(super) fn record(&mut self, fate: NonceFate, now: Instant) {
        if std::mem::replace(&mut self.fate, fate) != fate {
            self.since = now;
        }
        self.is_settled = fate != NonceFate::Unmined && now.saturating_duration_since(self.since) >= REORG_PERIOD;
    }
}
