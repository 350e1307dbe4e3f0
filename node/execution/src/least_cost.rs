//! The room that a transaction takes in a block before any of its public calls has run.

use ollin_protocol::tx::{KernelEnd, Tx};

use crate::private::{DA_GAS_PER_FIELD, spent_gas};
use crate::room::Room;

/// Limits of a small transaction. A private transfer has two or three nullifiers, and takes about 45 blob fields.
const SMALL_NULLIFIERS: usize = 8;
const SMALL_FIELDS: usize = 128;

/// The cost of a transaction's private part. A pool keeps it, so that a proposer need not read a body that cannot fit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeastCost {
    /// The gas that the transaction uses at least.
    pub(crate) gas: Room,
    /// Whether its private effects cost about as much to hash and to publish as a transfer's.
    pub is_small: bool,
    /// Whether it has public calls. Without them the cost is exact, and a valid transaction cannot fail.
    pub has_public_calls: bool,
}

impl LeastCost {
    /// Tells whether it is small and has no public calls, as a private transfer is. Such a transaction always pays for what it takes.
    pub const fn is_plain(&self) -> bool {
        self.is_small && !self.has_public_calls
    }

    /// Reads the cost from a transaction, without hashing anything.
    pub fn of(tx: &Tx) -> Self {
        let halves = match &tx.data.end {
            KernelEnd::Rollup(end) => vec![&**end],
            KernelEnd::Public(part) => vec![&part.non_revertible.side_effects, &part.revertible.side_effects],
        };
        // Without proofs the kernels' count of gas may be too low or too high, so the effects are counted too.
        let gas = spent_gas(tx).unwrap_or_default();
        let nullifiers = tx.data.nullifiers().count();
        let others: usize = halves.iter().map(|half| half.note_hashes().count() + half.l2_to_l1_messages().count()).sum();
        let logs: usize = tx.data.private_logs().map(|log| 1 + log.emitted().map_or(0, <[_]>::len)).sum();
        let fields = (nullifiers + others + logs).max((gas.da_gas / DA_GAS_PER_FIELD) as usize);
        Self {
            gas: Room { mana: gas.l2_gas.into(), da_gas: gas.da_gas.into(), fields: 0 },
            is_small: nullifiers <= SMALL_NULLIFIERS && fields <= SMALL_FIELDS && tx.contract_class_logs.is_empty(),
            has_public_calls: matches!(tx.data.end, KernelEnd::Public(_)),
        }
    }
}
