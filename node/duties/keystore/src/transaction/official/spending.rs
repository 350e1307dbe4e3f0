//! Caps what the transactions that one replica signs for official nodes can cost (safety rule R35).
//!
//! A node writes its signer's URL to its log, and that URL gets transactions signed. It does not claim duties. So the large caps
//! apply only while the node has a proposer's duty, and all other transactions of an account share a small daily budget.
//!
//! A checkpoint that carries a slashing round has up to thirty times the usual gas limit, and the node does not try without the
//! round. So one unmined nonce of a proposer may exceed the default cap on one transaction. The daily cap still covers it.
//!
//! The ledger is neither replicated nor stored. Each replica applies the caps by itself, and starts at zero when it restarts.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use alloy_primitives::{Address, B256};
use ollin_planted::{Fault, planted};
use ollin_protocol::amount::{as_ether, as_gwei};
use parking_lot::Mutex;

use super::mining::{LargeNonce, NonceFate, UnsettledNonce};
use super::replacement::ProposerTransaction;
use super::{FeeCeilings, NodeTransaction, TransactionContext, gas};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// The maximum number of nonces that one account may use in a day, which bounds the ledger. It is one for each L1 block.
const MAX_DAILY_NONCES: usize = 7200;
/// The number of nonces from which only a proposer gets a new one, so that other transactions cannot use them all up.
const MAX_DAILY_NONCES_WITHOUT_DUTY: usize = MAX_DAILY_NONCES / 2;
/// The divisor that gives the part of a daily cap by which the cancellation of a signed transaction may exceed it. A node whose
/// cancellation is refused cannot free its nonce.
const CANCELLATION_RESERVE_DIVISOR: u128 = 10;
/// The maximum number of hashes that are kept for one nonce. A node signs at most eight transactions.
const MAX_HASHES: usize = 16;

/// The costs of the transactions that this process has signed for official nodes in the last 24 hours.
#[derive(Debug)]
pub struct SpendingLedger {
    limits: SpendingLimits,
    /// Each account's charges by nonce. The lock is held from the check to the entry, so that concurrent calls cannot share the
    /// same room.
    accounts: Mutex<BTreeMap<Address, BTreeMap<u64, NonceCharge>>>,
}

/// The caps on each account. Fees count at the most that a transaction can pay. Only one above [`TransactionCap`] counts at its real
/// fee once it is mined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpendingLimits {
    pub transaction: TransactionCap,
    pub daily_fees_wei: u128,
    /// The part of the daily fees that is open to transactions without a proposer's duty.
    pub daily_fees_without_duty_wei: u128,
    pub daily_funding_wei: u128,
}

/// The cap on the fee of one transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionCap {
    /// The default, which one unmined nonce of an account may exceed during a proposer's duty.
    Default { wei: u128 },
    /// The operator's own cap, which nothing may exceed.
    Hard { wei: u128 },
}

/// The amounts that leave an account.
#[derive(Clone, Copy, Debug, Default)]
struct Cost {
    fee_wei: u128,
    /// The same as `fee_wei` for a transaction without a proposer's duty, and otherwise zero.
    fee_without_duty_wei: u128,
    value_wei: u128,
}

#[derive(Clone, Debug)]
struct NonceCharge {
    /// The highest amounts among the transactions of this nonce. L1 mines only one of them.
    cost: Cost,
    /// The transaction of this nonce that a proposer first offered.
    proposer_transaction: Option<ProposerTransaction>,
    /// The start of the 24 hours for which the charge counts.
    charged_at: Instant,
    /// The hashes of the first transactions of this nonce, if a proposer has offered one.
    hashes: Vec<B256>,
    /// The state on L1, if a transaction of this nonce has exceeded the cap on one transaction.
    large: Option<LargeNonce>,
}

/// The cap that a transaction would exceed.
#[derive(Debug, thiserror::Error)]
pub enum SpendingRefusal {
    #[error(
        "{what} of {account} could reach {} ETH, and {setting} is {}: raise that setting, or replace the node's secret if the node \
         did not send this",
        as_ether(*wei), as_ether(*limit_wei)
    )]
    Amount { account: Address, what: &'static str, setting: &'static str, wei: u128, limit_wei: u128 },
    #[error(
        "{account} has used {count} nonces in 24 hours, far more than a node needs: replace the node's secret, and restart the \
         replicas"
    )]
    Nonces { account: Address, count: usize },
    #[error(
        "the nonce of {account} is {nonce}, and its transaction count on L1 allows at most {highest}: wait until its earlier \
         transactions are mined, or replace the node's secret if the node did not send this"
    )]
    FutureNonce { account: Address, nonce: u64, highest: u64 },
    #[error(
        "the tip of {account} is {} gwei, and L1's fees allow {} gwei without a proposer's duty: lower the node's \
         L1_MINIMUM_PRIORITY_FEE_PER_GAS_GWEI if it is set, or replace the node's secret if the node did not send this",
        as_gwei(*tip_wei), as_gwei(*limit_wei)
    )]
    Tip { account: Address, tip_wei: u128, limit_wei: u128 },
    #[error(
        "the fee of {account} could reach {} ETH. Only one unmined nonce may exceed {} ETH, and L1 has not shown nonce {unmined} \
         as mined: wait for that, or set OLLIN_MAX_TRANSACTION_FEE_ETH higher",
        as_ether(*wei), as_ether(*limit_wei)
    )]
    SecondLargeFee { account: Address, wei: u128, limit_wei: u128, unmined: u64 },
}

impl SpendingLedger {
    pub fn new(limits: SpendingLimits) -> Self {
        Self { limits, accounts: Mutex::default() }
    }

    /// Returns the nodes' fee ceilings that suit this ledger's cap.
    pub fn ceilings(&self) -> FeeCeilings {
        FeeCeilings::for_cap(self.limits.transaction)
    }

    /// Returns the nonces of `account` whose fate on L1 must be read before another of its transactions is judged.
    pub fn unsettled_nonces(&self, account: Address) -> Vec<UnsettledNonce> {
        let accounts = self.accounts.lock();
        let charges = accounts.get(&account).into_iter().flatten();
        let unsettled = charges.filter(|(_, charge)| charge.large.is_some_and(|large| !large.is_settled));
        unsettled.map(|(nonce, charge)| UnsettledNonce { nonce: *nonce, transactions: charge.hashes.clone() }).collect()
    }

    /// Records what L1 has shown of one of the [`Self::unsettled_nonces`].
    pub fn record_fate(&self, account: Address, nonce: u64, fate: NonceFate, now: Instant) {
        let mut accounts = self.accounts.lock();
        let Some(charge) = accounts.get_mut(&account).and_then(|charges| charges.get_mut(&nonce)) else { return };
        if charge.is_large_and_unmined() && fate != NonceFate::Unmined {
            charge.charged_at = now;
        }
        charge.large.iter_mut().for_each(|large| large.record(fate, now));
    }

    /// Records the hash of a transaction that was charged and signed, so that its receipt can be found.
    pub(super) fn record_hash(&self, transaction: &NodeTransaction, hash: B256) {
        let mut accounts = self.accounts.lock();
        if let Some(charge) = accounts.get_mut(&transaction.from).and_then(|charges| charges.get_mut(&transaction.nonce))
            && charge.proposer_transaction.is_some()
            && charge.hashes.len() < MAX_HASHES
            && !charge.hashes.contains(&hash)
        {
            charge.hashes.push(hash);
        }
    }

    /// Counts a transaction that is about to be signed. A transaction that is refused does not count. `rollups` are the rollups
    /// that the cluster serves.
    pub(super) fn charge(
        &self,
        transaction: &NodeTransaction,
        context: &TransactionContext,
        rollups: &[Address],
        now: Instant,
    ) -> Result<(), SpendingRefusal> {
        let NodeTransaction { from: account, nonce, value_wei, gas_limit, .. } = *transaction;
        let fee_wei = transaction.highest_fee_wei(gas_limit);
        let limit_wei = self.limits.transaction.wei();
        let is_large = fee_wei > limit_wei;
        let may_be_large = context.has_proposer_duty && matches!(self.limits.transaction, TransactionCap::Default { .. });
        if is_large && !may_be_large {
            let (what, setting) = ("the fee for this transaction", "OLLIN_MAX_TRANSACTION_FEE_ETH");
            return Err(SpendingRefusal::Amount { account, what, setting, wei: fee_wei, limit_wei });
        }
        context.check_nonce(transaction)?;

        let mut accounts = self.accounts.lock();
        let charges = accounts.entry(account).or_default();
        // A signed transaction does not expire. If its charge did, a thief could collect a large fee every day.
        charges.retain(|_, charge| now.saturating_duration_since(charge.charged_at) < DAY || charge.is_large_and_unmined());
        let earlier = charges.get(&nonce);
        let count = if context.has_proposer_duty { MAX_DAILY_NONCES } else { MAX_DAILY_NONCES_WITHOUT_DUTY };
        if earlier.is_none() && charges.len() >= count {
            return Err(SpendingRefusal::Nonces { account, count });
        }
        let proposed = earlier.and_then(|earlier| earlier.proposer_transaction);
        let is_replacement = proposed.is_some_and(|proposed| proposed.is_replaced_by(transaction, now));
        let is_for_duty = context.has_proposer_duty || is_replacement;
        let cost = if is_for_duty {
            Cost { fee_wei, fee_without_duty_wei: 0, value_wei }
        } else {
            context.check_tip(transaction)?;
            let fee_wei = transaction.highest_fee_wei(gas::most_gas_used(transaction, rollups));
            Cost { fee_wei, fee_without_duty_wei: fee_wei, value_wei }
        };

        let cost = earlier.map_or(cost, |earlier| earlier.cost.combine(cost, u128::max));
        let others = charges.iter().filter(|(other, _)| **other != nonce && !planted(Fault::DailyLimitIgnored));
        let mut total = others.fold(cost, |total, (_, charge)| total.combine(charge.counted_cost(), u128::saturating_add));
        if is_for_duty {
            // Other transactions may have used up their budget, which must not cost a checkpoint.
            total.fee_without_duty_wei = 0;
        }
        self.check_daily(transaction, total, earlier)?;
        if is_large
            && let Some((&unmined, _)) = charges.iter().find(|(other, charge)| **other != nonce && charge.is_large_and_unmined())
        {
            return Err(SpendingRefusal::SecondLargeFee { account, wei: fee_wei, limit_wei, unmined });
        }
        // A replacement is not recorded as the proposer's transaction, because it could then be raised by the same factors again.
        let is_new_offer = context.has_proposer_duty && !is_replacement;
        let proposer_transaction = if is_new_offer { Some(ProposerTransaction::of(transaction, now)) } else { proposed };
        // A caller without a duty must not keep a proposer's fees in the ledger, until they fill the daily cap.
        let kept = earlier.filter(|_| proposed.is_some() && !context.has_proposer_duty);
        let charged_at = kept.map_or(now, |earlier| earlier.charged_at);
        let hashes = earlier.map(|earlier| earlier.hashes.clone()).unwrap_or_default();
        let large = if is_large { Some(LargeNonce::unmined(now)) } else { earlier.and_then(|earlier| earlier.large) };
        charges.insert(nonce, NonceCharge { cost, proposer_transaction, charged_at, hashes, large });
        if total.fee_wei > self.limits.daily_fees_wei / 2 {
            let fees_eth = as_ether(total.fee_wei);
            tracing::warn!(%account, fees_eth, "an account has used over half of OLLIN_MAX_DAILY_FEES_ETH: raise it before a checkpoint is refused");
        }
        Ok(())
    }

    /// Checks an account's `total` for 24 hours, which includes `transaction`. `earlier` is the charge that its nonce has so far.
    fn check_daily(
        &self,
        transaction: &NodeTransaction,
        total: Cost,
        earlier: Option<&NonceCharge>,
    ) -> Result<(), SpendingRefusal> {
        let (account, frees_nonce) = (transaction.from, earlier.is_some() && transaction.is_cancellation());
        let check = |what, wei: u128, setting, limit_wei: u128| {
            let reserve_wei = if frees_nonce { limit_wei / CANCELLATION_RESERVE_DIVISOR } else { 0 };
            let is_allowed = wei <= limit_wei.saturating_add(reserve_wei);
            if is_allowed { Ok(()) } else { Err(SpendingRefusal::Amount { account, what, setting, wei, limit_wei }) }
        };
        check("the daily fees", total.fee_wei, "OLLIN_MAX_DAILY_FEES_ETH", self.limits.daily_fees_wei)?;
        check("the daily payments", total.value_wei, "OLLIN_MAX_DAILY_FUNDING_ETH", self.limits.daily_funding_wei)?;
        check(
            "without a proposer's duty of the login in the signer's URL, the daily fees",
            total.fee_without_duty_wei,
            "OLLIN_MAX_DAILY_FEES_WITHOUT_DUTY_ETH",
            self.limits.daily_fees_without_duty_wei,
        )
    }
}

impl TransactionCap {
    pub const fn wei(self) -> u128 {
        let (Self::Default { wei } | Self::Hard { wei }) = self;
        wei
    }
}

impl NonceCharge {
    fn is_large_and_unmined(&self) -> bool {
        self.large.is_some_and(|large| large.fate == NonceFate::Unmined)
    }

    fn counted_cost(&self) -> Cost {
        match self.large.map(|large| large.fate) {
            Some(NonceFate::Mined { fee_wei }) => Cost { fee_wei, ..self.cost },
            Some(NonceFate::Unmined | NonceFate::MinedAtUnknownFee) | None => self.cost,
        }
    }
}

impl Cost {
    fn combine(self, other: Self, with: fn(u128, u128) -> u128) -> Self {
        Self {
            fee_wei: with(self.fee_wei, other.fee_wei),
            fee_without_duty_wei: with(self.fee_without_duty_wei, other.fee_without_duty_wei),
            value_wei: with(self.value_wei, other.value_wei),
        }
    }
}

#[cfg(test)]
mod large_fee_tests;
#[cfg(test)]
pub(super) mod tests;
