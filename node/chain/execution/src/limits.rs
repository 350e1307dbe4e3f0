//! The limits that an operator may set for blocks, beyond those of the protocol.
//!
//! Source: npm @aztec/validator-client 4.1.2, `src/config.ts`; npm @aztec/stdlib 4.1.2, `src/checkpoint/validate.ts`.

use ollin_protocol::tx::Gas;

use crate::capacity::BlockCapacity;

/// The limits set by the official `VALIDATOR_MAX_*` settings. A transaction or block that exceeds them is not admitted, built or
/// attested.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ValidatorLimits {
    pub l2_gas_per_block: Option<u64>,
    pub da_gas_per_block: Option<u64>,
    pub txs_per_block: Option<usize>,
    pub txs_per_checkpoint: Option<usize>,
}

impl ValidatorLimits {
    /// Returns the per-block gas limits as a block capacity, with no limit on blob fields.
    pub fn block_capacity(&self) -> BlockCapacity {
        let [mana, da_gas] = [self.l2_gas_per_block, self.da_gas_per_block].map(|limit| limit.map_or(u128::MAX, u128::from));
        BlockCapacity { mana, da_gas, fields: usize::MAX }
    }

    /// Checks whether a transaction with these gas limits fits into a block.
    pub fn admit(&self, gas_limits: Gas) -> bool {
        let room = self.block_capacity();
        u128::from(gas_limits.l2_gas) <= room.mana && u128::from(gas_limits.da_gas) <= room.da_gas
    }
}
