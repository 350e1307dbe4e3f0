//! Estimates the minimum block capacity that a transaction needs, without running its public calls.

use ollin_protocol::tx::{KernelEnd, Tx};

use crate::capacity::BlockCapacity;
use crate::private::{DA_GAS_PER_FIELD, spent_gas};

/// The maximum number of nullifiers in a transaction that counts as small. `SMALL_FIELDS` likewise limits its blob fields. For
/// comparison, a private transfer has two or three nullifiers and about 45 blob fields.
const SMALL_NULLIFIERS: usize = 8;
const SMALL_FIELDS: usize = 128;

/// The minimum cost of a transaction, which is the cost of its private part. The pool stores it so that a proposer need not load
/// a transaction that cannot fit the block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MinimumCost {
    pub(crate) gas: BlockCapacity,
    /// True if the transaction has few nullifiers and blob fields, so that its private effects cost about as much to hash and
    /// publish as those of a token transfer.
    pub is_small: bool,
    /// True if the transaction has public calls. Without them the cost is exact, and a valid transaction cannot fail.
    pub has_public_calls: bool,
}

impl MinimumCost {
    /// Checks whether the transaction is small and has no public calls, like a private transfer. Such a transaction always pays
    /// for the capacity that it uses.
    pub const fn is_plain(&self) -> bool {
        self.is_small && !self.has_public_calls
    }

    /// Computes a transaction's minimum cost, without hashing anything.
    pub fn of(tx: &Tx) -> Self {
        let halves = match &tx.data.end {
            KernelEnd::Rollup(end) => vec![&**end],
            KernelEnd::Public(part) => vec![&part.non_revertible.side_effects, &part.revertible.side_effects],
        };
        // Proofs are not checked, so the gas that the transaction reports may be too low or too high. The size is therefore also
        // measured from its effects.
        let gas = spent_gas(tx).unwrap_or_default();
        let nullifiers = tx.data.nullifiers().count();
        let others: usize = halves.iter().map(|half| half.note_hashes().count() + half.l2_to_l1_messages().count()).sum();
        let logs: usize = tx.data.private_logs().map(|log| 1 + log.emitted().map_or(0, <[_]>::len)).sum();
        let fields = (nullifiers + others + logs).max((gas.da_gas / DA_GAS_PER_FIELD) as usize);
        Self {
            gas: BlockCapacity { mana: gas.l2_gas.into(), da_gas: gas.da_gas.into(), fields: 0 },
            is_small: nullifiers <= SMALL_NULLIFIERS && fields <= SMALL_FIELDS && tx.contract_class_logs.is_empty(),
            has_public_calls: matches!(tx.data.end, KernelEnd::Public(_)),
        }
    }
}
