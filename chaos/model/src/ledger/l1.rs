//! A minimal model of L1 for one publisher: a transaction pool, the nonces that were mined, and how many of them are final.

use std::collections::BTreeMap;

use ollin_consensus::RecordedAttempt;
use ollin_protocol::units::Slot;

/// The publisher's transactions on L1.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ModelL1 {
    /// The pending transactions by nonce. The pool keeps at most one transaction per nonce.
    pub pool: BTreeMap<u64, RecordedAttempt>,
    /// One entry per mined nonce, starting at nonce 0. It holds the slot of the checkpoint if the rollup accepted it, and `None`
    /// otherwise.
    pub spent: Vec<Option<Slot>>,
    /// The number of mined nonces that are final.
    pub finalized: u64,
    /// The number of blocks removed by reorgs so far.
    pub reorgs: u8,
}

impl ModelL1 {
    /// Returns the publisher's transaction count, which is its first unspent nonce.
    pub fn transaction_count(&self) -> u64 {
        self.spent.len() as u64
    }

    /// Checks whether the rollup has accepted the checkpoint of `slot`.
    pub fn has_landed(&self, slot: Slot) -> bool {
        self.spent.contains(&Some(slot))
    }

    /// Adds a transaction to the pool. It replaces a transaction with the same nonce only if it pays at least twice the fees.
    pub(super) fn arrive(&mut self, attempt: RecordedAttempt) {
        let nonce = attempt.request.nonce;
        if self.pool.get(&nonce).is_none_or(|held| pays_twice(&attempt, held)) {
            self.pool.insert(nonce, attempt);
        }
    }

    /// Mines the pooled transaction at the next nonce, during slot `now`. The rollup accepts a checkpoint only in its own slot,
    /// and only once.
    pub(super) fn mine(&mut self, now: Slot) -> Option<()> {
        let request = self.pool.remove(&self.transaction_count())?.request;
        let slot = request.slot;
        let taken = request.bundle_duty().is_some() && slot == now && !self.has_landed(slot);
        self.spent.push(taken.then_some(slot));
        Some(())
    }

    pub(super) fn reorg(&mut self, most: u8) -> Option<()> {
        if self.reorgs == most || self.finalized == self.transaction_count() {
            return None;
        }
        self.reorgs += 1;
        self.spent.pop().map(drop)
    }

    pub(super) fn finalize(&mut self) -> Option<()> {
        (self.finalized < self.transaction_count()).then(|| self.finalized += 1)
    }
}

/// Checks whether a pool lets the blob transaction `new` replace `held` at the same nonce. All three fees must be at least
/// doubled.
pub fn pays_twice(new: &RecordedAttempt, held: &RecordedAttempt) -> bool {
    let fees = |attempt: &RecordedAttempt| {
        let fees = attempt.request.fees;
        [fees.max_priority_fee_per_gas, fees.max_fee_per_gas, fees.max_fee_per_blob_gas]
    };
    fees(new).into_iter().zip(fees(held)).all(|(new, held)| new >= held.saturating_mul(2))
}
