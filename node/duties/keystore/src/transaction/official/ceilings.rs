//! Derives the official nodes' ceilings for L1 fees from the replicas' cap on one transaction.
//!
//! A node of 6.2 builds nothing while a price is above its ceiling. So a ceiling must stop only a checkpoint that is dear, and a
//! checkpoint that it lets through must not be refused.
//!
//! Source: aztec-labs-eng/aztec-node v6.2.0, `ethereum/src/l1_tx_utils/readonly_l1_tx_utils.ts` and
//! `sequencer-client/src/publisher/gas_constants.ts`.

#[cfg(test)]
mod tests;

use alloy::eips::eip4844::DATA_GAS_PER_BLOB;
use serde::{Deserialize, Serialize};

use super::TransactionCap;

/// The gas limit of the most expensive plain checkpoint, which is the first of an epoch.
const CHECKPOINT_GAS: u128 = 1_750_000;
/// The blob gas of a full checkpoint.
const CHECKPOINT_BLOB_GAS: u128 = 6 * DATA_GAS_PER_BLOB as u128;

/// A limit on the price that a node offers to L1. Each node has two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FeeCeiling {
    Gas,
    BlobGas,
}

/// The two ceilings of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeeCeilings {
    pub gas_wei: u128,
    pub blob_gas_wei: u128,
}

impl FeeCeiling {
    pub const ALL: [Self; 2] = [Self::Gas, Self::BlobGas];

    /// Returns the node's variable that sets this ceiling.
    pub const fn variable(self) -> &'static str {
        match self {
            Self::Gas => "L1_GAS_PRICE_MAX",
            Self::BlobGas => "L1_BLOB_FEE_PER_GAS_MAX",
        }
    }
}

impl FeeCeilings {
    /// The ceilings of a node that sets none.
    pub const OF_OFFICIAL_NODE: Self = Self { gas_wei: 2_000_000_000_000, blob_gas_wei: 3_000_000_000_000 };

    pub fn from_fn(wei_of: impl Fn(FeeCeiling) -> u128) -> Self {
        Self { gas_wei: wei_of(FeeCeiling::Gas), blob_gas_wei: wei_of(FeeCeiling::BlobGas) }
    }

    /// Returns the ceilings that suit `cap`, rounded down to two digits.
    ///
    /// Either price may take the largest plain checkpoint to four fifths of the default cap, which a proposer may exceed if both
    /// are high. Under a hard cap, blobs get only the last fifth.
    pub fn for_cap(cap: TransactionCap) -> Self {
        let fifth = cap.wei() / 5;
        Self::from_fn(|ceiling| {
            let exact = match (ceiling, cap) {
                (FeeCeiling::Gas, _) => 4 * fifth / CHECKPOINT_GAS,
                (FeeCeiling::BlobGas, TransactionCap::Default { .. }) => 4 * fifth / CHECKPOINT_BLOB_GAS,
                (FeeCeiling::BlobGas, TransactionCap::Hard { .. }) => fifth / CHECKPOINT_BLOB_GAS,
            };
            // A node reads a ceiling of zero as no ceiling.
            let wei = exact.max(1);
            wei - wei % 10_u128.pow(wei.ilog10().saturating_sub(1))
        })
    }

    pub const fn wei(self, ceiling: FeeCeiling) -> u128 {
        match ceiling {
            FeeCeiling::Gas => self.gas_wei,
            FeeCeiling::BlobGas => self.blob_gas_wei,
        }
    }
}
