//! Recognizes the speed-ups and the cancellation with which an official node replaces a transaction that is not mined.
//!
//! Source: npm @aztec/ethereum 4.1.2, `src/l1_tx_utils/{l1_tx_utils,readonly_l1_tx_utils}.ts`.

use std::time::{Duration, Instant};

use alloy_primitives::B256;

use super::NodeTransaction;

const CANCELLATION_GAS: u64 = 21_000;
/// The factor by which the default three speed-ups raise the fees of a blob transaction. Those of other transactions rise less.
const SPEED_UP_FACTOR: u128 = 8;
/// The factor after those speed-ups, a cancellation at 2.5 times the fees, and three speed-ups of the cancellation.
const CANCELLATION_FACTOR: u128 = 160;
/// The time for which a node may send replacements. It cancels at the end of the slot, and gives that up after five minutes.
const REPLACEMENT_PERIOD: Duration = Duration::from_secs(15 * 60);

/// A transaction that was signed during a proposer's duty. Its usual replacements count as part of that duty, even after the
/// slot.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProposerTransaction {
    content: B256,
    is_cancellation: bool,
    prices_wei: [u128; 3],
    signed_at: Instant,
}

impl ProposerTransaction {
    pub(super) fn of(transaction: &NodeTransaction, signed_at: Instant) -> Self {
        let mut unpriced = NodeTransaction { max_fee_per_gas: 0, max_priority_fee_per_gas: 0, ..transaction.clone() };
        let blob_price_wei = unpriced.blobs.as_mut().map_or(0, |blobs| std::mem::take(&mut blobs.max_fee_per_blob_gas));
        Self {
            content: *unpriced.build(0).root().get(),
            is_cancellation: transaction.is_cancellation(),
            prices_wei: [transaction.max_fee_per_gas, transaction.max_priority_fee_per_gas, blob_price_wei],
            signed_at,
        }
    }

    /// Checks whether `transaction`, which has the same nonce, is a speed-up or a cancellation with a node's default raises.
    pub(super) fn is_replaced_by(&self, transaction: &NodeTransaction, now: Instant) -> bool {
        let other = Self::of(transaction, now);
        let factor = if other.content == self.content {
            SPEED_UP_FACTOR
        } else if other.is_cancellation && !self.is_cancellation {
            CANCELLATION_FACTOR
        } else {
            return false;
        };
        now.saturating_duration_since(self.signed_at) < REPLACEMENT_PERIOD
            && other.prices_wei.into_iter().zip(self.prices_wei).all(|(new, old)| new <= old.saturating_mul(factor))
    }
}

impl NodeTransaction {
    /// Checks whether this has the form in which an official node cancels a transaction.
    pub(super) fn is_cancellation(&self) -> bool {
        (self.to, self.value_wei) == (self.from, 0)
            && self.calldata.is_empty()
            && self.gas_limit <= CANCELLATION_GAS
            && self.blobs.as_ref().is_none_or(|blobs| blobs.hashes.len() == 1)
    }
}
