//! What the pool's rules need to know of a transaction. Its body, a thousand times larger, stays on disk.

use ollin_execution::{LeastCost, claimed_fee_juice};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{Expiry, Tx, TxHash};
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

/// The priority fee and the hash of a transaction.
pub(crate) type Priority = (u128, TxHash);

/// One transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) hash: TxHash,
    pub(crate) priority_fee: u128,
    /// The most that it pays for a unit of L2 gas.
    pub(crate) max_fee: u128,
    pub(crate) payer: Fr,
    /// The most that it can cost.
    pub(crate) fee_limit: Fr,
    pub(crate) nullifiers: Vec<Fr>,
    /// Hash of the block whose state it has read.
    pub(crate) anchor: Fr,
    pub(crate) anchor_slot: Slot,
    pub(crate) expiry: Expiry,
    pub(crate) bytes: usize,
    /// When it came here, in milliseconds since the Unix epoch.
    pub(crate) received_ms: u64,
    /// The fee juice that it brings its payer from L1. Stored behind the rest, where records without it end.
    #[serde(skip)]
    pub(crate) claimed: Fr,
    /// Not stored: it is read from the body at a start.
    #[serde(skip)]
    pub(crate) cost: LeastCost,
}

impl Entry {
    pub(crate) fn of(tx: &Tx, received_ms: u64) -> Self {
        let settings = &tx.data.constants.gas_settings;
        Self {
            hash: tx.hash,
            priority_fee: settings.max_priority_fees_per_gas.fee_per_l2_gas.min(settings.max_fees_per_gas.fee_per_l2_gas),
            max_fee: settings.max_fees_per_gas.fee_per_l2_gas,
            payer: tx.data.fee_payer,
            fee_limit: settings.fee_limit(),
            nullifiers: tx.data.nullifiers().collect(),
            anchor: tx.data.constants.anchor.hash(),
            anchor_slot: tx.data.constants.anchor.global_variables.slot,
            expiry: tx.data.expiry,
            bytes: tx.size(),
            received_ms,
            claimed: claimed_fee_juice(tx),
            cost: LeastCost::of(tx),
        }
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        postcard::to_stdvec(&(self, self.claimed)).expect("numbers can be written")
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (entry, rest) = postcard::take_from_bytes(bytes).ok()?;
        Some(if rest.is_empty() { entry } else { Self { claimed: Fr::try_from_slice(rest).ok()?, ..entry } })
    }

    /// The greater comes first. The hash makes the order the same on every replica.
    pub(crate) const fn priority(&self) -> Priority {
        (self.priority_fee, self.hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_read_with_its_claim_and_without() {
        let entry = Entry { received_ms: 5, claimed: Fr::from_u64(7), ..Entry::default() };
        let bytes = entry.to_bytes();
        assert_eq!(Entry::from_bytes(&bytes).as_ref(), Some(&entry));
        assert_eq!(Entry::from_bytes(&bytes[..bytes.len() - 1]), None);
        assert_eq!(Entry::from_bytes(&bytes[..bytes.len() - 32]), Some(Entry { claimed: Fr::ZERO, ..entry }));
    }
}
