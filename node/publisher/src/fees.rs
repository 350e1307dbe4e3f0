//! Fees of attempts at one nonce: each at least twice every earlier recorded one, so that the newest wins in any pool.

use alloy::primitives::U256;
use ollin_consensus::Fees;
use ollin_planted::{Fault, planted};

/// What L1 asks for at its head, wei per gas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Market {
    /// Base fee of the head.
    pub base_fee_wei: u128,
    /// Base fee for blobs.
    pub blob_base_fee_wei: u128,
    /// Tip that gets a transaction into the next blocks.
    pub priority_fee_wei: u128,
}

/// A tip that alone is so many times all that L1 asks for a unit of gas is spent on a cancellation and not on a bundle: it uses a twentieth
/// of the gas, and the bundle after it pays what L1 asks for.
const DEAR: u128 = 8;

impl Market {
    /// Whether earlier attempts have doubled the tip beyond all proportion.
    pub fn is_far_below(&self, fees: &Fees) -> bool {
        let asked = self.base_fee_wei.saturating_add(self.priority_fee_wei);
        fees.max_priority_fee_per_gas > asked.saturating_mul(DEAR)
    }
}

/// The most an operator pays, wei per gas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FeeCaps {
    /// `L1_GAS_PRICE_MAX`, 2,000 gwei by default.
    pub max_fee_wei: u128,
    /// `L1_BLOB_FEE_PER_GAS_MAX`, 3,000 gwei by default.
    pub max_blob_fee_wei: u128,
    /// `OLLIN_L1_TX_FEE_CAP`: gas limit times price, in wei. Geth, Reth, Besu and Erigon refuse more than one ether by default.
    pub transaction_wei: u128,
}

impl FeeCaps {
    /// The caps of a cancellation. It must pay twice what no bundle may pay any more; at a fraction of a bundle's gas it still costs less.
    pub fn of_cancellation(&self) -> Self {
        Self {
            max_fee_wei: self.max_fee_wei.saturating_mul(2),
            max_blob_fee_wei: self.max_blob_fee_wei.saturating_mul(2),
            ..*self
        }
    }
}

impl FeeCaps {
    /// The caps that leave an account able to pay: for blobs the price of the next block at most, and for gas what is left then.
    pub fn within(&self, balance: U256, market: &Market, gas: u64, gas_per_blob: u64, blobs: usize) -> Self {
        let max_blob_fee_wei = self.max_blob_fee_wei.min(market.blob_base_fee_wei.saturating_mul(9).div_ceil(8).max(1));
        let of_blobs = U256::from(gas_per_blob) * U256::from(blobs) * U256::from(max_blob_fee_wei);
        let left = balance.saturating_sub(of_blobs) / U256::from(gas.max(1));
        Self { max_fee_wei: self.max_fee_wei.min(left.saturating_to()), max_blob_fee_wei, ..*self }
    }
}

impl Default for FeeCaps {
    fn default() -> Self {
        Self { max_fee_wei: 2_000 * GWEI, max_blob_fee_wei: 3_000 * GWEI, transaction_wei: GWEI * GWEI }
    }
}

/// The next attempt would cost more than the operator allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a unit of {what} costs the next attempt {} gwei, {setting} allows {}", gwei(*needed_wei), gwei(*cap_wei))]
pub struct AboveCap {
    /// Which of the two caps.
    pub what: &'static str,
    /// What sets it.
    pub setting: &'static str,
    /// What rule R20 or the market asks for.
    pub needed_wei: u128,
    /// The configured cap.
    pub cap_wei: u128,
}

const GWEI: u128 = 1_000_000_000;

/// As operators set it: without zeros at the end.
fn gwei(wei: u128) -> String {
    let decimals = format!("{:09}", wei % GWEI);
    let decimals = decimals.trim_end_matches('0');
    let point = if decimals.is_empty() { "" } else { "." };
    format!("{}{point}{decimals}", wei / GWEI)
}

/// [`next_fees`] for a transaction of so much gas. What no client takes must not be recorded: the attempt after it would have to pay twice as much.
///
/// # Errors
/// [`AboveCap`].
pub fn next_fees_for(gas_limit: u64, market: &Market, earlier: &[Fees], caps: &FeeCaps) -> Result<Fees, AboveCap> {
    next_fees(market, earlier, caps)?;
    let max_fee_wei = caps.max_fee_wei.min(caps.transaction_wei / u128::from(gas_limit.max(1)));
    next_fees(market, earlier, &FeeCaps { max_fee_wei, ..*caps })
        .map_err(|above| AboveCap { setting: "OLLIN_L1_TX_FEE_CAP", ..above })
}

/// Fees of the next attempt at a nonce, given all earlier recorded ones there (none: the first attempt).
///
/// A first attempt stands two doublings of L1's base fee (about six full blocks), as far as the cap allows; tips are raised by a fifth as
/// the official node does. Source of the percentages: npm @aztec/ethereum 4.1.2, `src/l1_tx_utils/config.ts`.
///
/// # Errors
/// [`AboveCap`]: nothing may be recorded then.
pub fn next_fees(market: &Market, earlier: &[Fees], caps: &FeeCaps) -> Result<Fees, AboveCap> {
    // A tip gives way to the cap, as the official node's does.
    let tip = (market.priority_fee_wei.saturating_mul(6) / 5).min(caps.max_fee_wei.saturating_sub(market.base_fee_wei));
    let highest = |of: fn(&Fees) -> u128| {
        earlier.iter().map(of).max().unwrap_or(0).saturating_mul(if planted(Fault::FeesNotDoubled) { 1 } else { 2 })
    };
    let max_priority_fee_per_gas = tip.max(1).max(highest(|fees| fees.max_priority_fee_per_gas));
    // What the market asks for now must be payable; only what is added in case it rises gives way to the cap.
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

    const MARKET: Market = Market { base_fee_wei: 100, blob_base_fee_wei: 3, priority_fee_wei: 10 };

    #[test]
    fn nothing_is_offered_that_clients_refuse_as_too_dear() {
        let at = |gwei| next_fees_for(10_000_000, &Market { base_fee_wei: gwei * GWEI, ..MARKET }, &[], &FeeCaps::default());
        assert_eq!(at(80).unwrap().max_fee_per_gas, 100 * GWEI);
        assert!(at(101).unwrap_err().to_string().ends_with("OLLIN_L1_TX_FEE_CAP allows 100"));
        assert_eq!(at(2_001).unwrap_err().setting, "L1_GAS_PRICE_MAX");
    }

    #[test]
    fn a_first_attempt_follows_the_market() {
        let fees = next_fees(&MARKET, &[], &FeeCaps::default()).unwrap();
        assert_eq!(fees, Fees { max_priority_fee_per_gas: 12, max_fee_per_gas: 212, max_fee_per_blob_gas: 6 });
    }

    #[test]
    fn each_fee_is_twice_every_earlier_one_sent_or_not() {
        let earlier = [
            Fees { max_priority_fee_per_gas: 50, max_fee_per_gas: 400, max_fee_per_blob_gas: 6 },
            Fees { max_priority_fee_per_gas: 20, max_fee_per_gas: 900, max_fee_per_blob_gas: 40 },
        ];
        let fees = next_fees(&MARKET, &earlier, &FeeCaps::default()).unwrap();
        assert_eq!(fees, Fees { max_priority_fee_per_gas: 100, max_fee_per_gas: 1800, max_fee_per_blob_gas: 80 });
    }

    #[test]
    fn a_market_that_rose_fourfold_is_met_by_one_bump() {
        let first = next_fees(&MARKET, &[], &FeeCaps::default()).unwrap();
        let risen = Market { base_fee_wei: 400, ..MARKET };
        assert!(first.max_fee_per_gas < 400);
        assert!(next_fees(&risen, &[first], &FeeCaps::default()).unwrap().max_fee_per_gas >= 800);
    }

    #[test]
    fn a_tip_that_lost_slots_have_doubled_out_of_proportion_is_told() {
        let mut fees = vec![next_fees(&MARKET, &[], &FeeCaps::default()).unwrap()];
        while !MARKET.is_far_below(fees.last().unwrap()) {
            fees.push(next_fees(&MARKET, &fees, &FeeCaps::default()).unwrap());
        }
        let tips: Vec<_> = fees.iter().map(|fees| fees.max_priority_fee_per_gas).collect();
        assert_eq!(tips, [12, 24, 48, 96, 192, 384, 768, 1536], "L1 asks for 110");
    }

    #[test]
    fn a_price_below_the_cap_is_paid_though_twice_the_price_is_above_it() {
        let dear = Market { base_fee_wei: 1_500 * GWEI, blob_base_fee_wei: 1_600 * GWEI, priority_fee_wei: 10 };
        let fees = next_fees(&dear, &[], &FeeCaps::default()).unwrap();
        assert_eq!((fees.max_fee_per_gas, fees.max_fee_per_blob_gas), (2_000 * GWEI, 3_000 * GWEI));
        let dearer = Market { blob_base_fee_wei: 3_001 * GWEI, ..MARKET };
        assert_eq!(next_fees(&dearer, &[], &FeeCaps::default()).unwrap_err().needed_wei, 3_001 * GWEI);
    }

    #[test]
    fn an_account_that_can_pay_todays_price_need_not_hold_what_is_added_in_case_it_rises() {
        let (gas, gas_per_blob) = (1_000, 100);
        let cost = |fees: Fees| fees.max_fee_per_gas * 1_000 + fees.max_fee_per_blob_gas * 100;
        let needed = cost(next_fees(&MARKET, &[], &FeeCaps::default()).unwrap());
        let affordable = |balance| FeeCaps::default().within(U256::from(balance), &MARKET, gas, gas_per_blob, 1);
        let fees = next_fees(&MARKET, &[], &affordable(needed / 2 + 10_000)).unwrap();
        assert!((112..212).contains(&fees.max_fee_per_gas) && cost(fees) <= needed / 2 + 10_000, "{fees:?}");
        let least = next_fees(&MARKET, &[], &affordable(102_000)).unwrap();
        assert_eq!((least.max_fee_per_gas, least.max_priority_fee_per_gas), (101, 1), "the tip gives way");
        assert!(next_fees(&MARKET, &[], &affordable(101_000)).is_err(), "101 a unit is the least");
    }

    #[test]
    fn twice_an_earlier_fee_above_the_cap_is_refused_and_never_clipped() {
        let earlier = [Fees { max_priority_fee_per_gas: 1, max_fee_per_gas: 1_500 * GWEI, max_fee_per_blob_gas: 1 }];
        let refused = next_fees(&MARKET, &earlier, &FeeCaps::default()).unwrap_err();
        assert_eq!((refused.needed_wei, refused.cap_wei), (3_000 * GWEI, 2_000 * GWEI));
        assert_eq!(refused.to_string(), "a unit of gas costs the next attempt 3000 gwei, L1_GAS_PRICE_MAX allows 2000");
        assert_eq!((gwei(1), gwei(1_500_000_000)), ("0.000000001".to_owned(), "1.5".to_owned()));
    }
}
