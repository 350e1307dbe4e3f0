//! Caps what the transactions that one replica signs for official nodes can cost (safety rule R35).
//!
//! The ledger is neither replicated nor stored. Each replica applies the caps by itself, and starts at zero when it restarts.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use alloy_primitives::utils::format_ether;
use ollin_planted::{Fault, planted};
use parking_lot::Mutex;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// The maximum number of nonces that one account may use in a day, which bounds the ledger. It is one for each L1 block.
const MAX_DAILY_NONCES: usize = 7200;

/// The costs of the transactions that this process has signed for official nodes in the last 24 hours.
#[derive(Debug)]
pub struct SpendingLedger {
    limits: SpendingLimits,
    /// Each account's charges by nonce. The lock is held from the check to the entry, so that concurrent calls cannot share the
    /// same room.
    accounts: Mutex<BTreeMap<Address, BTreeMap<u64, NonceCharge>>>,
}

/// The caps on each account. Fees count at the most that a transaction can pay, not at what it pays when it is mined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpendingLimits {
    pub transaction_fee_wei: u128,
    pub daily_fees_wei: u128,
    pub daily_funding_wei: u128,
}

/// The amounts that leave an account.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cost {
    pub(super) fee_wei: u128,
    pub(super) value_wei: u128,
}

#[derive(Debug)]
struct NonceCharge {
    /// The highest fee and value among the transactions of this nonce. L1 mines only one of them.
    cost: Cost,
    last_signed: Instant,
}

/// The cap that a transaction would exceed.
#[derive(Debug, thiserror::Error)]
pub enum SpendingRefusal {
    #[error(
        "{what} of {account} could reach {} ETH, and {setting} is {}: raise that setting, or replace the node's secret if the node \
         did not send this",
        ether(*wei), ether(*limit_wei)
    )]
    Amount { account: Address, what: &'static str, setting: &'static str, wei: u128, limit_wei: u128 },
    #[error(
        "{0} has used {MAX_DAILY_NONCES} nonces in 24 hours, far more than a node needs: replace the node's secret, and restart the replicas"
    )]
    Nonces(Address),
}

impl SpendingLedger {
    pub fn new(limits: SpendingLimits) -> Self {
        Self { limits, accounts: Mutex::default() }
    }

    /// Counts a transaction that is about to be signed. A transaction that is refused does not count.
    pub(super) fn charge(&self, account: Address, nonce: u64, cost: Cost, now: Instant) -> Result<(), SpendingRefusal> {
        let check = |what, wei, setting, limit_wei| {
            if wei <= limit_wei { Ok(()) } else { Err(SpendingRefusal::Amount { account, what, setting, wei, limit_wei }) }
        };
        check("the fee for this transaction", cost.fee_wei, "OLLIN_MAX_TRANSACTION_FEE_ETH", self.limits.transaction_fee_wei)?;
        let mut accounts = self.accounts.lock();
        let charges = accounts.entry(account).or_default();
        charges.retain(|_, charge| now.saturating_duration_since(charge.last_signed) < DAY);
        if charges.len() >= MAX_DAILY_NONCES && !charges.contains_key(&nonce) {
            return Err(SpendingRefusal::Nonces(account));
        }
        let cost = charges.get(&nonce).map_or(cost, |earlier| earlier.cost.combine(cost, u128::max));
        let others = charges.iter().filter(|(other, _)| **other != nonce && !planted(Fault::DailyLimitIgnored));
        let total = others.fold(cost, |total, (_, charge)| total.combine(charge.cost, u128::saturating_add));
        check("the daily fees", total.fee_wei, "OLLIN_MAX_DAILY_FEES_ETH", self.limits.daily_fees_wei)?;
        check("the daily payments", total.value_wei, "OLLIN_MAX_DAILY_FUNDING_ETH", self.limits.daily_funding_wei)?;
        charges.insert(nonce, NonceCharge { cost, last_signed: now });
        if total.fee_wei > self.limits.daily_fees_wei / 2 {
            let fees_eth = ether(total.fee_wei);
            tracing::warn!(%account, fees_eth, "an account has used over half of OLLIN_MAX_DAILY_FEES_ETH: raise it before a checkpoint is refused");
        }
        Ok(())
    }
}

impl Cost {
    fn combine(self, other: Self, with: fn(u128, u128) -> u128) -> Self {
        Self { fee_wei: with(self.fee_wei, other.fee_wei), value_wei: with(self.value_wei, other.value_wei) }
    }
}

fn ether(wei: u128) -> String {
    format_ether(wei).trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ETH: u128 = 1_000_000_000_000_000_000;
    const LIMITS: SpendingLimits =
        SpendingLimits { transaction_fee_wei: 10 * ETH, daily_fees_wei: 10 * ETH, daily_funding_wei: ETH };

    #[test]
    fn a_nonce_counts_once_at_its_highest_fee_for_24_hours() {
        let (ledger, start) = (SpendingLedger::new(LIMITS), Instant::now());
        let charge = |nonce, fee_wei, after| ledger.charge(Address::ZERO, nonce, Cost { fee_wei, value_wei: 0 }, start + after);
        for fee_wei in [5 * ETH, 10 * ETH, 10 * ETH, 1] {
            charge(0, fee_wei, Duration::ZERO).unwrap();
        }
        let said = charge(1, ETH / 2, DAY - Duration::from_secs(1)).unwrap_err().to_string();
        assert!(said.contains("could reach 10.5 ETH, and OLLIN_MAX_DAILY_FEES_ETH is 10:"), "{said}");
        charge(1, 10 * ETH, DAY).unwrap();
    }

    #[test]
    fn transactions_without_a_fee_cannot_grow_the_ledger_without_bound() {
        let (ledger, now, cost) = (SpendingLedger::new(LIMITS), Instant::now(), Cost::default());
        let charges = (1..).take(MAX_DAILY_NONCES).map(|nonce| (nonce, NonceCharge { cost, last_signed: now }));
        ledger.accounts.lock().insert(Address::ZERO, charges.collect());
        assert!(matches!(ledger.charge(Address::ZERO, 0, cost, now), Err(SpendingRefusal::Nonces(_))));
        ledger.charge(Address::ZERO, 1, cost, now).unwrap();
        ledger.charge(Address::repeat_byte(1), 0, cost, now).unwrap();
    }
}
