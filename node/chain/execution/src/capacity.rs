//! The capacity of blocks and checkpoints, measured in mana, DA gas and blob fields.
//!
//! Source: npm @aztec/validator-client 4.1.2, `src/checkpoint_builder.ts`; npm @aztec/sequencer-client 4.1.2,
//! `src/client/sequencer-client.ts`.

use ollin_protocol::blob::{FIELDS_PER_BLOB, MAX_BLOBS, TxEffect};

use crate::private::{DA_GAS_PER_FIELD, blob_fields};
use crate::validation::MAX_GAS;

/// The maximum number of transactions in a block, regardless of the rollup's mana limit. The limit exists because re-executing a
/// block keeps all its transactions in memory.
pub const MAX_TRANSACTIONS: usize = 1024;

/// The number of blob fields available for transactions in a checkpoint's first block. Seven fields are reserved for the end of
/// the block and one for the end of the checkpoint.
const MAX_FIELDS: usize = MAX_BLOBS * FIELDS_PER_BLOB - 8;
/// The number of blob fields that mark the end of each block after a checkpoint's first.
const BLOCK_END_FIELDS: usize = 6;

/// An amount of mana, DA gas and blob fields. It describes either a limit for transactions or what they have used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BlockCapacity {
    /// The L2 gas that transactions are billed for, which includes their whole teardown gas limit. Official nodes limit the gas
    /// actually used, which is lower. Ollin limits the billed gas, because that goes into the header and is what L1 limits.
    pub(crate) mana: u128,
    /// The data availability (DA) gas. A transaction counts with the gas that it actually uses, not with its limit.
    pub(crate) da_gas: u128,
    pub(crate) fields: usize,
}

impl BlockCapacity {
    /// Returns the capacity of a whole checkpoint.
    pub fn of_checkpoint(mana_limit: u128) -> Self {
        Self { mana: mana_limit, da_gas: MAX_GAS.da_gas.into(), fields: MAX_FIELDS }
    }

    pub const UNLIMITED: Self = Self { mana: u128::MAX, da_gas: u128::MAX, fields: usize::MAX };

    /// Returns a capacity that limits only blob fields.
    pub const fn of_fields(fields: usize) -> Self {
        Self { fields, ..Self::UNLIMITED }
    }

    /// Returns the capacity that remains after a block with these effects and this mana. It uses only data that is in the blobs,
    /// so the block need not be executed.
    #[must_use]
    pub fn after(self, effects: &[TxEffect], mana: u64) -> Self {
        let fields = effects.iter().map(|effect| blob_fields(effect).unwrap_or(MAX_FIELDS)).sum::<usize>();
        Self {
            mana: self.mana.saturating_sub(mana.into()),
            da_gas: self.da_gas.saturating_sub(fields as u128 * u128::from(DA_GAS_PER_FIELD)),
            fields: self.fields.saturating_sub(fields + BLOCK_END_FIELDS),
        }
    }

    /// Returns one block's share of this capacity, when its gas is split evenly over `blocks` blocks. The share is scaled by
    /// `percent`, but never exceeds the whole capacity. The limit on blob fields is not split.
    #[must_use]
    pub fn share(self, blocks: u64, percent: u64) -> Self {
        let part = |whole: u128| whole.saturating_mul(percent.into()).div_ceil(u128::from(blocks.max(1)) * 100).min(whole);
        Self { mana: part(self.mana), da_gas: part(self.da_gas), fields: self.fields }
    }

    /// Returns this capacity with its mana and its DA gas replaced by those that are given.
    #[must_use]
    pub fn with_gas(self, mana: Option<u64>, da_gas: Option<u64>) -> Self {
        Self { mana: mana.map_or(self.mana, u128::from), da_gas: da_gas.map_or(self.da_gas, u128::from), ..self }
    }

    /// Returns `percent` percent of the gas and of the blob fields.
    #[must_use]
    pub fn percent(self, percent: u8) -> Self {
        Self { fields: self.fields.saturating_mul(percent.into()) / 100, ..self.share(1, percent.into()) }
    }

    /// Adds two capacities, separately for mana, DA gas and blob fields.
    #[must_use]
    pub fn plus(self, more: Self) -> Self {
        Self {
            mana: self.mana.saturating_add(more.mana),
            da_gas: self.da_gas.saturating_add(more.da_gas),
            fields: self.fields.saturating_add(more.fields),
        }
    }

    /// Returns the larger of two capacities, separately for mana, DA gas and blob fields.
    #[must_use]
    pub fn max(self, other: Self) -> Self {
        Self { mana: self.mana.max(other.mana), da_gas: self.da_gas.max(other.da_gas), fields: self.fields.max(other.fields) }
    }

    /// Returns the smaller of two capacities, separately for mana, DA gas and blob fields.
    #[must_use]
    pub fn min(self, other: Self) -> Self {
        Self { mana: self.mana.min(other.mana), da_gas: self.da_gas.min(other.da_gas), fields: self.fields.min(other.fields) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocks_share_of_mainnet_checkpoint_capacity_matches_the_official_node() {
        let whole = BlockCapacity::of_checkpoint(150_000_000);
        assert_eq!(whole.share(4, 120), BlockCapacity { mana: 45_000_000, da_gas: 235_930, fields: MAX_FIELDS });
        assert_eq!(whole.share(1, 120), whole);
    }
}
