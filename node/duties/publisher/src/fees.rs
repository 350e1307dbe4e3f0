//! Computes the fees of L1 attempts. Each attempt offers at least twice the fees of every earlier attempt at its nonce, so that
//! the newest replaces the others in any transaction pool.

use alloy::primitives::U256;
use ollin_consensus::Fees;
use ollin_planted::{Fault, planted};
use ollin_protocol::amount::as_gwei;

/// The current gas prices at the L1 head, in wei per gas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct L1GasPrices {
    /// The base fee of the head block.
    pub base_fee_wei: u128,
    /// The base fee for blob gas.
    pub blob_base_fee_wei: u128,
    /// The priority fee needed for inclusion in the next few blocks.
    pub priority_fee_wei: u128,
}

/// The factor by which an attempt's priority fee may exceed the market price. Above it, a cancellation is sent at that nonce
/// instead of the bundle. The cancellation uses a twentieth of the gas, and the bundle can then use the next nonce at market
/// price.
const EXCESSIVE_TIP_FACTOR: u128 = 8;

impl L1GasPrices {
    /// Checks whether the priority fee in `fees`, which doubles with each attempt at a nonce, exceeds `EXCESSIVE_TIP_FACTOR`
    /// times the current gas price.
    pub fn is_far_below(&self, fees: &Fees) -> bool {
        let asked = self.base_fee_wei.saturating_add(self.priority_fee_wei);
        fees.max_priority_fee_per_gas > asked.saturating_mul(EXCESSIVE_TIP_FACTOR)
    }
}

/// The operator's limits on L1 fees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FeeCaps {
    /// The maximum fee per gas in wei, set by `L1_GAS_PRICE_MAX`. The default is 2,000 gwei.
    pub max_fee_wei: u128,
    /// The maximum fee per blob gas in wei, set by `L1_BLOB_FEE_PER_GAS_MAX`. The default is 3,000 gwei.
    pub max_blob_fee_wei: u128,
    /// The maximum of gas limit times gas price in wei, set by `OLLIN_L1_TX_FEE_CAP`. Geth, Reth, Besu and Erigon reject more
    /// than one ether by default.
    pub transaction_wei: u128,
    /// The priority fee in wei that is assumed whenever the market asks for less, set by `L1_MINIMUM_PRIORITY_FEE_PER_GAS_GWEI`.
    pub min_priority_fee_wei: u128,
}

/// The share of the fee caps that a transaction without a checkpoint may use, as a divisor.
const VOTES_SHARE_DIVISOR: u128 = 4;

impl FeeCaps {
    /// Returns the caps for a transaction without a checkpoint. They are low enough that the next checkpoint can always replace
    /// the transaction, or its cancellation, by doubling the fees.
    pub fn for_votes(&self) -> Self {
        Self {
            max_fee_wei: self.max_fee_wei / VOTES_SHARE_DIVISOR,
            max_blob_fee_wei: self.max_blob_fee_wei / VOTES_SHARE_DIVISOR,
            transaction_wei: self.transaction_wei / VOTES_SHARE_DIVISOR,
            ..*self
        }
    }

    /// Returns the caps for a cancellation, with the per-gas limits doubled. A cancellation must pay twice the fees of a bundle
    /// that may already be at the cap. It still costs less, because it uses a fraction of the gas.
    pub fn for_cancellation(&self) -> Self {
        Self {
            max_fee_wei: self.max_fee_wei.saturating_mul(2),
            max_blob_fee_wei: self.max_blob_fee_wei.saturating_mul(2),
            ..*self
        }
    }
}

impl FeeCaps {
    /// Returns the caps lowered to what an account with `balance` can pay. The blob fee is capped at the highest price possible
    /// in the next block, and the remaining balance caps the gas price.
    pub fn affordable_with(&self, balance: U256, market: &L1GasPrices, gas: u64, gas_per_blob: u64, blobs: usize) -> Self {
        let max_blob_fee_wei = self.max_blob_fee_wei.min(market.blob_base_fee_wei.saturating_mul(9).div_ceil(8).max(1));
        let of_blobs = U256::from(gas_per_blob) * U256::from(blobs) * U256::from(max_blob_fee_wei);
        let left = balance.saturating_sub(of_blobs) / U256::from(gas.max(1));
        Self { max_fee_wei: self.max_fee_wei.min(left.saturating_to()), max_blob_fee_wei, ..*self }
    }
}

impl Default for FeeCaps {
    fn default() -> Self {
        Self { max_fee_wei: 2_000 * GWEI, max_blob_fee_wei: 3_000 * GWEI, transaction_wei: GWEI * GWEI, min_priority_fee_wei: 0 }
    }
}

/// An error reporting that the next attempt would cost more than the operator's fee cap allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a unit of {what} costs the next attempt {} gwei, {setting} allows {}", as_gwei(*needed_wei), as_gwei(*cap_wei))]
pub struct AboveCap {
    /// The resource whose price is too high, either "gas" or "blob gas".
    pub what: &'static str,
    /// The name of the setting that defines the cap.
    pub setting: &'static str,
    /// The price per unit of gas that the next attempt must offer, in wei. It follows from the market price, or from doubling the
    /// previous attempt's fee (rule R20).
    pub needed_wei: u128,
    /// The highest price per unit of gas that the operator's settings allow, in wei.
    pub cap_wei: u128,
}

const GWEI: u128 = 1_000_000_000;

/// Computes [`next_fees`], and also applies the cap on the total fee of a transaction with `gas_limit`.
///
/// An attempt that L1 clients would reject must not be recorded, because the next attempt would have to pay twice as much.
///
/// # Errors
/// [`AboveCap`] if the required fees exceed a cap.
pub fn next_fees_for(gas_limit: u64, market: &L1GasPrices, earlier: &[Fees], caps: &FeeCaps) -> Result<Fees, AboveCap> {
    next_fees(market, earlier, caps)?;
    let max_fee_wei = caps.max_fee_wei.min(caps.transaction_wei / u128::from(gas_limit.max(1)));
    next_fees(market, earlier, &FeeCaps { max_fee_wei, ..*caps })
        .map_err(|above| AboveCap { setting: "OLLIN_L1_TX_FEE_CAP", ..above })
}

/// Computes the fees of the next attempt at a nonce. `earlier` holds the fees of all attempts already recorded there, and is
/// empty for the first attempt.
///
/// A first attempt can still pay after L1's base fee doubles (about six full blocks), as far as the cap allows. The priority fee
/// is raised by a fifth, as in the official node. Source of the percentages: npm @aztec/ethereum 4.1.2,
/// `src/l1_tx_utils/config.ts`.
///
/// # Errors
/// [`AboveCap`] if the required fees exceed a cap. No attempt may be recorded then.
pub fn next_fees(market: &L1GasPrices, earlier: &[Fees], caps: &FeeCaps) -> Result<Fees, AboveCap> {
    // Lower the priority fee to fit under the cap, as the official node does.
    let tip = (market.priority_fee_wei.saturating_mul(6) / 5).min(caps.max_fee_wei.saturating_sub(market.base_fee_wei));
    let highest = |of: fn(&Fees) -> u128| {
        earlier.iter().map(of).max().unwrap_or(0).saturating_mul(if planted(Fault::FeesNotDoubled) { 1 } else { 2 })
    };
    let max_priority_fee_per_gas = tip.max(1).max(highest(|fees| fees.max_priority_fee_per_gas));
    // The current market price must always be payable. Only the headroom for a price rise is reduced to fit under the cap.
    let with_room = |now: u128, then: u128, cap: u128| then.min(cap).max(now);
    let at_base_fee_of = |base_fee: u128| base_fee.saturating_add(max_priority_fee_per_gas);
    let (now, then) = (at_base_fee_of(market.base_fee_wei), at_base_fee_of(market.base_fee_wei.saturating_mul(2)));
    let max_fee_per_gas = with_room(now, then, caps.max_fee_wei).max(highest(|fees| fees.max_fee_per_gas));
    let (now, then) = (market.blob_base_fee_wei.max(1), market.blob_base_fee_wei.saturating_mul(2).max(1));
    let max_fee_per_blob_gas = with_room(now, then, caps.max_blob_fee_wei).max(highest(|fees| fees.max_fee_per_blob_gas));
    if max_fee_per_gas > caps.max_fee_wei {
        return Err(AboveCap {
            what: "gas",
            setting: "L1_GAS_PRICE_MAX",
            needed_wei: max_fee_per_gas,
            cap_wei: caps.max_fee_wei,
        });
    }
    if max_fee_per_blob_gas > caps.max_blob_fee_wei {
        return Err(AboveCap {
            what: "blob gas",
            setting: "L1_BLOB_FEE_PER_GAS_MAX",
            needed_wei: max_fee_per_blob_gas,
            cap_wei: caps.max_blob_fee_wei,
        });
    }
    Ok(Fees { max_priority_fee_per_gas, max_fee_per_gas, max_fee_per_blob_gas })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARKET: L1GasPrices = L1GasPrices { base_fee_wei: 100, blob_base_fee_wei: 3, priority_fee_wei: 10 };

    #[test]
    fn gas_fees_are_limited_by_the_total_transaction_fee_cap() {
        let at = |gwei| next_fees_for(10_000_000, &L1GasPrices { base_fee_wei: gwei * GWEI, ..MARKET }, &[], &FeeCaps::default());
        assert_eq!(at(80).unwrap().max_fee_per_gas, 100 * GWEI);
        assert!(at(101).unwrap_err().to_string().ends_with("OLLIN_L1_TX_FEE_CAP allows 100"));
        assert_eq!(at(2_001).unwrap_err().setting, "L1_GAS_PRICE_MAX");
    }

    #[test]
    fn the_fees_of_a_first_attempt_derive_from_current_l1_gas_prices() {
        let fees = next_fees(&MARKET, &[], &FeeCaps::default()).unwrap();
        assert_eq!(fees, Fees { max_priority_fee_per_gas: 12, max_fee_per_gas: 212, max_fee_per_blob_gas: 6 });
    }

    #[test]
    fn replacement_fees_are_double_the_highest_fees_of_earlier_attempts() {
        let earlier = [
            Fees { max_priority_fee_per_gas: 50, max_fee_per_gas: 400, max_fee_per_blob_gas: 6 },
            Fees { max_priority_fee_per_gas: 20, max_fee_per_gas: 900, max_fee_per_blob_gas: 40 },
        ];
        let fees = next_fees(&MARKET, &earlier, &FeeCaps::default()).unwrap();
        assert_eq!(fees, Fees { max_priority_fee_per_gas: 100, max_fee_per_gas: 1800, max_fee_per_blob_gas: 80 });
    }

    #[test]
    fn one_fee_bump_covers_a_fourfold_rise_in_the_base_fee() {
        let first = next_fees(&MARKET, &[], &FeeCaps::default()).unwrap();
        let risen = L1GasPrices { base_fee_wei: 400, ..MARKET };
        assert!(first.max_fee_per_gas < 400);
        assert!(next_fees(&risen, &[first], &FeeCaps::default()).unwrap().max_fee_per_gas >= 800);
    }

    #[test]
    fn a_repeatedly_doubled_priority_fee_is_detected_as_far_above_the_market() {
        let mut fees = vec![next_fees(&MARKET, &[], &FeeCaps::default()).unwrap()];
        while !MARKET.is_far_below(fees.last().unwrap()) {
            fees.push(next_fees(&MARKET, &fees, &FeeCaps::default()).unwrap());
        }
        let tips: Vec<_> = fees.iter().map(|fees| fees.max_priority_fee_per_gas).collect();
        assert_eq!(tips, [12, 24, 48, 96, 192, 384, 768, 1536], "L1 asks for 110");
    }

    #[test]
    fn fee_headroom_is_clipped_to_the_cap_but_a_price_above_the_cap_is_refused() {
        let dear = L1GasPrices { base_fee_wei: 1_500 * GWEI, blob_base_fee_wei: 1_600 * GWEI, priority_fee_wei: 10 };
        let fees = next_fees(&dear, &[], &FeeCaps::default()).unwrap();
        assert_eq!((fees.max_fee_per_gas, fees.max_fee_per_blob_gas), (2_000 * GWEI, 3_000 * GWEI));
        let dearer = L1GasPrices { blob_base_fee_wei: 3_001 * GWEI, ..MARKET };
        assert_eq!(next_fees(&dearer, &[], &FeeCaps::default()).unwrap_err().needed_wei, 3_001 * GWEI);
    }

    #[test]
    fn fee_headroom_shrinks_to_fit_the_publishers_balance() {
        let (gas, gas_per_blob) = (1_000, 100);
        let cost = |fees: Fees| fees.max_fee_per_gas * 1_000 + fees.max_fee_per_blob_gas * 100;
        let needed = cost(next_fees(&MARKET, &[], &FeeCaps::default()).unwrap());
        let affordable = |balance| FeeCaps::default().affordable_with(U256::from(balance), &MARKET, gas, gas_per_blob, 1);
        let fees = next_fees(&MARKET, &[], &affordable(needed / 2 + 10_000)).unwrap();
        assert!((112..212).contains(&fees.max_fee_per_gas) && cost(fees) <= needed / 2 + 10_000, "{fees:?}");
        let least = next_fees(&MARKET, &[], &affordable(102_000)).unwrap();
        assert_eq!((least.max_fee_per_gas, least.max_priority_fee_per_gas), (101, 1), "the tip gives way");
        assert!(next_fees(&MARKET, &[], &affordable(101_000)).is_err(), "101 a unit is the least");
    }

    #[test]
    fn a_replacement_fee_above_the_cap_is_refused_rather_than_clipped() {
        let earlier = [Fees { max_priority_fee_per_gas: 1, max_fee_per_gas: 1_500 * GWEI, max_fee_per_blob_gas: 1 }];
        let refused = next_fees(&MARKET, &earlier, &FeeCaps::default()).unwrap_err();
        assert_eq!((refused.needed_wei, refused.cap_wei), (3_000 * GWEI, 2_000 * GWEI));
        assert_eq!(refused.to_string(), "a unit of gas costs the next attempt 3000 gwei, L1_GAS_PRICE_MAX allows 2000");
    }
}
