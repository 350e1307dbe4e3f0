//! How much a block may hold.
//!
//! Source: npm @aztec/validator-client 4.1.2, `src/checkpoint_builder.ts`; npm @aztec/sequencer-client 4.1.2,
//! `src/client/sequencer-client.ts`.

use ollin_protocol::blob::{FIELDS_PER_BLOB, MAX_BLOBS, TxEffect};

use crate::private::{DA_GAS_PER_FIELD, blob_fields};
use crate::validation::MAX_GAS;

/// The most transactions of a block, whatever the rollup's mana allows: whoever repeats it holds all their bodies in memory.
pub const MAX_TRANSACTIONS: usize = 1024;

/// Blob fields for the transactions of a first block: all but the seven of its end and the one of the checkpoint's.
const MAX_FIELDS: usize = MAX_BLOBS * FIELDS_PER_BLOB - 8;
/// Blob fields at the end of every later block.
const BLOCK_END_FIELDS: usize = 6;

/// What transactions take of a checkpoint, or what is left for them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Room {
    /// Billed L2 gas. Official nodes bound the used one, which is less; but this goes into the header, and L1 bounds it.
    pub(crate) mana: u128,
    /// Used data gas.
    pub(crate) da_gas: u128,
    pub(crate) fields: usize,
}

impl Room {
    /// A whole checkpoint.
    pub fn of_checkpoint(mana_limit: u128) -> Self {
        Self { mana: mana_limit, da_gas: MAX_GAS.da_gas.into(), fields: MAX_FIELDS }
    }

    /// No limit at all.
    pub const UNLIMITED: Self = Self { mana: u128::MAX, da_gas: u128::MAX, fields: usize::MAX };

    /// Returns a limit on blob fields alone.
    pub const fn of_fields(fields: usize) -> Self {
        Self { fields, ..Self::UNLIMITED }
    }

    /// What a block leaves for the next one. It follows from what the blobs hold, so that it needs no execution.
    #[must_use]
    pub fn after(self, effects: &[TxEffect], mana: u64) -> Self {
        let fields = effects.iter().map(|effect| blob_fields(effect).unwrap_or(MAX_FIELDS)).sum::<usize>();
        Self {
            mana: self.mana.saturating_sub(mana.into()),
            da_gas: self.da_gas.saturating_sub(fields as u128 * u128::from(DA_GAS_PER_FIELD)),
            fields: self.fields.saturating_sub(fields + BLOCK_END_FIELDS),
        }
    }

    /// So many percent of the gas of one of `blocks` equal parts. Blob fields are not shared out.
    #[must_use]
    pub fn share(self, blocks: u64, percent: u64) -> Self {
        let part = |whole: u128| whole.saturating_mul(percent.into()).div_ceil(u128::from(blocks.max(1)) * 100).min(whole);
        Self { mana: part(self.mana), da_gas: part(self.da_gas), fields: self.fields }
    }

    /// Returns a part of the gas and of the blob fields.
    #[must_use]
    pub fn percent(self, percent: u8) -> Self {
        Self { fields: self.fields.saturating_mul(percent.into()) / 100, ..self.share(1, percent.into()) }
    }

    /// Returns the sum in each dimension.
    #[must_use]
    pub fn plus(self, more: Self) -> Self {
        Self {
            mana: self.mana.saturating_add(more.mana),
            da_gas: self.da_gas.saturating_add(more.da_gas),
            fields: self.fields.saturating_add(more.fields),
        }
    }

    /// Returns the larger value in each dimension.
    #[must_use]
    pub fn max(self, other: Self) -> Self {
        Self { mana: self.mana.max(other.mana), da_gas: self.da_gas.max(other.da_gas), fields: self.fields.max(other.fields) }
    }

    /// Returns the smaller value in each dimension.
    #[must_use]
    pub fn min(self, other: Self) -> Self {
        Self { mana: self.mana.min(other.mana), da_gas: self.da_gas.min(other.da_gas), fields: self.fields.min(other.fields) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_of_mainnet_has_the_official_share() {
        let whole = Room::of_checkpoint(150_000_000);
        assert_eq!(whole.share(4, 120), Room { mana: 45_000_000, da_gas: 235_930, fields: MAX_FIELDS });
        assert_eq!(whole.share(1, 120), whole);
    }
}
