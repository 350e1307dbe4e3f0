//! The facts from the signing log and from L1 by which an official node's transaction is judged.

use std::time::Duration;

use super::{NodeTransaction, SpendingRefusal};

/// The number of an account's transactions that may be waiting to be mined. Geth's pool holds no more with blobs.
const MAX_PENDING_NONCES: u64 = 16;
/// The gas price that is assumed while L1's is lower or unknown. A node has its own endpoints, and some of them never suggest a
/// tip below 1 gwei.
const MIN_GAS_PRICE_WEI: u128 = 1_000_000_000;
/// The highest tip of a call without a proposer's duty, as a multiple of the gas price. An official node's last speed-up offers
/// up to 9.6 times the usual tip.
const CALL_TIP_FACTOR: u128 = 16;
/// The same multiple for a cancellation, whose last speed-up offers up to 192 times the usual tip.
const CANCELLATION_TIP_FACTOR: u128 = 256;

/// The caller's duty and the state of L1 at the time of one transaction, as far as this replica knows them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionContext {
    /// True if the log has a proposer's duty of the caller in a slot near the present.
    pub has_proposer_duty: bool,
    /// The highest nonce that the sender can need, from [`highest_needed_nonce`]. `None` if L1 has never told its count.
    pub highest_nonce: Option<u64>,
    /// The last known gas price on L1, including the tip.
    pub gas_price_wei: Option<u128>,
}

/// Returns the highest nonce that an honest node can need, if its account had sent `count` transactions `age` ago.
///
/// The limit grows by one for each L1 block since then, so that an endpoint that fails or lags never costs a checkpoint.
pub fn highest_needed_nonce(count: u64, age: Duration, l1_slot_duration_s: u64) -> u64 {
    count.saturating_add(MAX_PENDING_NONCES - 1).saturating_add(age.as_secs() / l1_slot_duration_s.max(1))
}

impl TransactionContext {
    /// Refuses a nonce that could only serve to collect a signature for later.
    pub(super) fn check_nonce(&self, transaction: &NodeTransaction) -> Result<(), SpendingRefusal> {
        let NodeTransaction { from: account, nonce, .. } = *transaction;
        let exceeded = self.highest_nonce.filter(|highest| nonce > *highest);
        exceeded.map_or(Ok(()), |highest| Err(SpendingRefusal::FutureNonce { account, nonce, highest }))
    }

    /// Refuses a tip far above L1's fees.
    pub(super) fn check_tip(&self, transaction: &NodeTransaction) -> Result<(), SpendingRefusal> {
        let (tip_wei, limit_wei) = (transaction.highest_tip_wei(), transaction.tip_limit_wei(self.gas_price_wei));
        if tip_wei <= limit_wei { Ok(()) } else { Err(SpendingRefusal::Tip { account: transaction.from, tip_wei, limit_wei }) }
    }
}

impl NodeTransaction {
    /// Checks whether the tip is so high that only L1's gas price can justify it. Otherwise that price need not be read.
    pub fn needs_gas_price(&self) -> bool {
        self.highest_tip_wei() > self.tip_limit_wei(None)
    }

    fn highest_tip_wei(&self) -> u128 {
        self.max_priority_fee_per_gas.min(self.max_fee_per_gas)
    }

    fn tip_limit_wei(&self, gas_price_wei: Option<u128>) -> u128 {
        let factor = if self.is_cancellation() { CANCELLATION_TIP_FACTOR } else { CALL_TIP_FACTOR };
        gas_price_wei.unwrap_or_default().max(MIN_GAS_PRICE_WEI).saturating_mul(factor)
    }
}
