//! The per-transaction metadata that the pool's rules use. The transaction's body is about a thousand times larger and stays on
//! disk.

use ollin_execution::{MinimumCost, claimed_fee_juice};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{Expiry, Tx, TxHash};
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

/// The sort key of a transaction in the pool: its priority fee, then its hash.
pub(crate) type Priority = (u128, TxHash);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TxMetadata {
    pub(crate) hash: TxHash,
    pub(crate) priority_fee: u128,
    /// The maximum fee that the transaction pays per unit of L2 gas.
    pub(crate) max_fee: u128,
    pub(crate) payer: Fr,
    /// The maximum total fee that the transaction can cost its payer.
    pub(crate) fee_limit: Fr,
    pub(crate) nullifiers: Vec<Fr>,
    /// The hash of the anchor block, whose state the transaction's private functions read.
    pub(crate) anchor: Fr,
    pub(crate) anchor_slot: Slot,
    pub(crate) expiry: Expiry,
    pub(crate) bytes: usize,
    /// The time at which this replica received the transaction, in milliseconds since the Unix epoch.
    pub(crate) received_ms: u64,
    /// The fee juice that the transaction claims from L1 for its payer. Serde skips this field, and `to_bytes` appends it to the
    /// record separately, so that records without it can still be read.
    #[serde(skip)]
    pub(crate) claimed: Fr,
    /// The transaction's minimum cost in a block. It is not stored, but recomputed from the body at startup.
    #[serde(skip)]
    pub(crate) cost: MinimumCost,
}

impl TxMetadata {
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
            cost: MinimumCost::of(tx),
        }
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        postcard::to_vec(&(self, self.claimed)).expect("numbers can be written")
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (entry, rest) = postcard::take_from_bytes(bytes).ok()?;
        Some(if rest.is_empty() { entry } else { Self { claimed: Fr::try_from_slice(rest).ok()?, ..entry } })
    }

    /// Returns the transaction's sort key, where a greater key means higher priority. The hash breaks ties, so that every replica
    /// has the same order.
    pub(crate) const fn priority(&self) -> Priority {
        (self.priority_fee, self.hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tx_metadata_decodes_with_or_without_the_claimed_fee_juice_field() {
        let entry = TxMetadata { received_ms: 5, claimed: Fr::from_u64(7), ..TxMetadata::default() };
        let bytes = entry.to_bytes();
        assert_eq!(TxMetadata::from_bytes(&bytes).as_ref(), Some(&entry));
        assert_eq!(TxMetadata::from_bytes(&bytes[..bytes.len() - 1]), None);
        assert_eq!(TxMetadata::from_bytes(&bytes[..bytes.len() - 32]), Some(TxMetadata { claimed: Fr::ZERO, ..entry }));
    }
}
