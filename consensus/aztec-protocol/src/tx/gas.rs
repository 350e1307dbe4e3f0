//! Defines gas amounts, a transaction's gas limits, and the calculation of fees.

use alloy_primitives::U256;
use serde::{Deserialize, Serialize};

use super::TxError;
use super::wire::TxEncoding;
use crate::bytes::ByteReader;
use crate::field::Fr;
use crate::header::GasFees;

/// An amount of gas in Aztec's two dimensions, data availability and L2 execution.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/gas/gas.ts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gas {
    /// The data availability gas. Each field element that the transaction adds to a blob costs 32.
    pub da_gas: u32,
    /// The L2 execution gas, also called mana.
    pub l2_gas: u32,
}

/// The gas limits and maximum gas prices that a transaction's sender has set.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/gas/gas_settings.ts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GasSettings {
    /// The gas limits for the whole transaction.
    pub gas_limits: Gas,
    /// The part of the transaction's gas limits that is reserved for the teardown call. If the transaction has such a call, this
    /// gas is billed in full.
    pub teardown_gas_limits: Gas,
    /// The maximum price per unit of gas, including the priority fee.
    pub max_fees_per_gas: GasFees,
    /// The maximum priority fee per unit of gas, which is paid in addition to the block's gas price.
    pub max_priority_fees_per_gas: GasFees,
}

/// An error from pricing a transaction whose maximum gas price is below the block's gas price.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the sender pays at most {} per data gas and {} per L2 gas, but the block requires {} and {}",
    max.fee_per_da_gas, max.fee_per_l2_gas, asked.fee_per_da_gas, asked.fee_per_l2_gas
)]
pub struct FeeTooLow {
    /// The maximum gas prices that the sender set.
    pub max: GasFees,
    /// The gas prices that the block requires.
    pub asked: GasFees,
}

impl Gas {
    /// Checks whether this gas exceeds `limit` in either dimension.
    pub const fn exceeds(&self, limit: &Self) -> bool {
        self.da_gas > limit.da_gas || self.l2_gas > limit.l2_gas
    }

    /// Returns the total cost of this gas at the prices `fees`.
    pub fn fee(&self, fees: &GasFees) -> Fr {
        let fee =
            U256::from(fees.fee_per_da_gas) * U256::from(self.da_gas) + U256::from(fees.fee_per_l2_gas) * U256::from(self.l2_gas);
        Fr::from_u256(fee).expect("two products of 128 and 32 bits are below the modulus")
    }
}

impl GasSettings {
    /// Returns the gas prices that the transaction pays in a block with the prices `block`. Each is the block's price plus the
    /// priority fee, capped at the sender's maximum.
    ///
    /// # Errors
    /// [`FeeTooLow`] if the sender's maximum is below the block's price.
    ///
    /// Source: npm @aztec/stdlib 4.1.2, `src/fees/transaction_fee.ts`.
    pub fn effective_fees(&self, block: &GasFees) -> Result<GasFees, FeeTooLow> {
        let (max, priority) = (&self.max_fees_per_gas, &self.max_priority_fees_per_gas);
        let effective = |max: u128, priority: u128, asked: u128| Some(asked + priority.min(max.checked_sub(asked)?));
        let fee_per_da_gas = effective(max.fee_per_da_gas, priority.fee_per_da_gas, block.fee_per_da_gas);
        let fee_per_l2_gas = effective(max.fee_per_l2_gas, priority.fee_per_l2_gas, block.fee_per_l2_gas);
        match (fee_per_da_gas, fee_per_l2_gas) {
            (Some(fee_per_da_gas), Some(fee_per_l2_gas)) => Ok(GasFees { fee_per_da_gas, fee_per_l2_gas }),
            _ => Err(FeeTooLow { max: *max, asked: *block }),
        }
    }

    /// Returns the highest fee that the transaction can be charged.
    pub fn fee_limit(&self) -> Fr {
        self.gas_limits.fee(&self.max_fees_per_gas)
    }
}

impl TxEncoding for Gas {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        Ok(Self { da_gas: reader.u32()?, l2_gas: reader.u32()? })
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        self.da_gas.write(bytes);
        self.l2_gas.write(bytes);
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        self.da_gas.push_fields(fields);
        self.l2_gas.push_fields(fields);
    }
}

impl TxEncoding for GasSettings {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        Ok(Self {
            gas_limits: Gas::read(reader)?,
            teardown_gas_limits: Gas::read(reader)?,
            max_fees_per_gas: GasFees::read(reader)?,
            max_priority_fees_per_gas: GasFees::read(reader)?,
        })
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        self.gas_limits.write(bytes);
        self.teardown_gas_limits.write(bytes);
        TxEncoding::write(&self.max_fees_per_gas, bytes);
        TxEncoding::write(&self.max_priority_fees_per_gas, bytes);
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        self.gas_limits.push_fields(fields);
        self.teardown_gas_limits.push_fields(fields);
        self.max_fees_per_gas.push_fields(fields);
        self.max_priority_fees_per_gas.push_fields(fields);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn fees(fee_per_da_gas: u128, fee_per_l2_gas: u128) -> GasFees {
        GasFees { fee_per_da_gas, fee_per_l2_gas }
    }

    #[test]
    fn the_priority_fee_is_capped_by_the_max_fee_per_gas() {
        let settings =
            GasSettings { max_fees_per_gas: fees(10, 100), max_priority_fees_per_gas: fees(3, 30), ..GasSettings::default() };
        assert_eq!(settings.effective_fees(&fees(0, 0)).unwrap(), fees(3, 30));
        assert_eq!(settings.effective_fees(&fees(9, 90)).unwrap(), fees(10, 100));
        assert_eq!(settings.effective_fees(&fees(10, 100)).unwrap(), fees(10, 100));
        assert!(settings.effective_fees(&fees(11, 0)).is_err());
        assert!(settings.effective_fees(&fees(0, 101)).is_err());
    }

    #[test]
    fn the_largest_possible_fee_fits_in_a_field_element() {
        let gas = Gas { da_gas: u32::MAX, l2_gas: u32::MAX };
        let fee = gas.fee(&fees(u128::MAX, u128::MAX)).to_u256();
        assert_eq!(fee, U256::from(u128::MAX) * U256::from(u32::MAX) * U256::from(2));
    }
}
