//! Recognizes the speed-ups and the cancellation with which an official node replaces a transaction that is not mined.
//!
//! Source: npm @aztec/ethereum 4.1.2, `src/l1_tx_utils/{l1_tx_utils,readonly_l1_tx_utils}.ts`.

use alloy_primitives::B256;

use super::NodeTransaction;

const CANCELLATION_GAS: u64 = 21_000;
/// The factor by which the default three speed-ups raise the fees of a blob transaction. Those of other transactions rise less.
const SPEED_UP_FACTOR: u128 = 8;
/// The factor after those speed-ups, a cancellation at 2.5 times the fees, and three speed-ups of the cancellation.
const CANCELLATION_FACTOR: u128 = 160;

/// A transaction that was signed during a proposer's duty. Its usual replacements count as part of that duty, even after the
/// slot.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProposerTransaction {
    content: B256,
    prices_wei: [u128; 3],
}

impl ProposerTransaction {
    pub(super) fn of(transaction: &NodeTransaction) -> Self {
        let mut unpriced = NodeTransaction { max_fee_per_gas: 0, max_priority_fee_per_gas: 0, ..transaction.clone() };
        let blob_price_wei = unpriced.blobs.as_mut().map_or(0, |blobs| std::mem::take(&mut blobs.max_fee_per_blob_gas));
        Self {
            content: *unpriced.build(0).root().get(),
            prices_wei: [transaction.max_fee_per_gas, transaction.max_priority_fee_per_gas, blob_price_wei],
        }
    }

    /// Checks whether `transaction`, which has the same nonce, is a speed-up or a cancellation with a node's default raises.
    pub(super) fn is_replaced_by(&self, transaction: &NodeTransaction) -> bool {
        let other = Self::of(transaction);
        let factor = match other.content == self.content {
            true => SPEED_UP_FACTOR,
            false if transaction.is_cancellation() => CANCELLATION_FACTOR,
            false => return false,
        };
        other.prices_wei.into_iter().zip(self.prices_wei).all(|(new, old)| new <= old.saturating_mul(factor))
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
