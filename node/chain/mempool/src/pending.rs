//! Indexes the pending transactions, so that admitting a transaction or processing a block does not require scanning them all.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::U256;
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::fee_juice_balance_slot;
use ollin_protocol::tx::TxHash;

use crate::entry::{Priority, TxMetadata};

/// The transactions that wait for a block, indexed by hash, priority, nullifier and fee payer.
#[derive(Debug, Default)]
pub(crate) struct PendingTxs {
    entries: BTreeMap<TxHash, TxMetadata>,
    by_priority: BTreeSet<Priority>,
    /// The sort keys of the pending transactions that are large or have public calls, and so are not
    /// [plain](ollin_execution::MinimumCost::is_plain). Part of a full pool is reserved for plain transactions.
    not_plain: BTreeSet<Priority>,
    /// The index from nullifier to transaction. Several transactions can share a nullifier only while one of them is in a draft.
    by_nullifier: BTreeSet<(Fr, TxHash)>,
    payers: BTreeMap<Fr, Payer>,
    /// The fee payers' addresses, keyed by the storage slot of their balance in the public data tree.
    by_balance_slot: BTreeMap<Fr, Fr>,
}

#[derive(Debug)]
struct Payer {
    balance_slot: Fr,
    transactions: BTreeSet<Priority>,
    totals: FeeTotals,
}

/// Two sums of fee juice over a set of transactions: their maximum fees, and the amounts that they claim from L1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FeeTotals {
    pub(crate) fee_limits: U256,
    pub(crate) claims: U256,
}

impl FeeTotals {
    /// Returns the maximum fee of one transaction and the fee juice that it claims from L1. Both amounts are capped far above any
    /// real value, so that sums cannot overflow.
    pub(crate) fn of(entry: &TxMetadata) -> Self {
        let [fee_limits, claims] = [entry.fee_limit, entry.claimed].map(|amount| amount.to_u256().min(U256::MAX >> 64));
        Self { fee_limits, claims }
    }

    pub(crate) fn plus(self, entry: &TxMetadata) -> Self {
        let more = Self::of(entry);
        Self { fee_limits: self.fee_limits.saturating_add(more.fee_limits), claims: self.claims.saturating_add(more.claims) }
    }

    pub(crate) fn minus(self, entry: &TxMetadata) -> Self {
        let less = Self::of(entry);
        Self { fee_limits: self.fee_limits.saturating_sub(less.fee_limits), claims: self.claims.saturating_sub(less.claims) }
    }
}

impl PendingTxs {
    /// Adds an entry. No entry with the same hash may be present.
    pub(crate) fn insert(&mut self, entry: TxMetadata) {
        self.by_priority.insert(entry.priority());
        self.not_plain.extend((!entry.cost.is_plain()).then(|| entry.priority()));
        self.by_nullifier.extend(entry.nullifiers.iter().map(|nullifier| (*nullifier, entry.hash)));
        let payer = self.payers.entry(entry.payer).or_insert_with(|| Payer {
            balance_slot: fee_juice_balance_slot(entry.payer),
            transactions: BTreeSet::new(),
            totals: FeeTotals::default(),
        });
        payer.transactions.insert(entry.priority());
        payer.totals = payer.totals.plus(&entry);
        self.by_balance_slot.insert(payer.balance_slot, entry.payer);
        self.entries.insert(entry.hash, entry);
    }

    pub(crate) fn remove(&mut self, hash: TxHash) -> Option<TxMetadata> {
        let entry = self.entries.remove(&hash)?;
        self.by_priority.remove(&entry.priority());
        self.not_plain.remove(&entry.priority());
        for nullifier in &entry.nullifiers {
            self.by_nullifier.remove(&(*nullifier, hash));
        }
        let payer = self.payers.get_mut(&entry.payer).expect("the payer came with the entry");
        payer.transactions.remove(&entry.priority());
        payer.totals = payer.totals.minus(&entry);
        if payer.transactions.is_empty() {
            self.by_balance_slot.remove(&payer.balance_slot);
            self.payers.remove(&entry.payer);
        }
        Some(entry)
    }

    pub(crate) fn get(&self, hash: TxHash) -> Option<&TxMetadata> {
        self.entries.get(&hash)
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &TxMetadata> {
        self.entries.values()
    }

    pub(crate) fn worst_first(&self) -> impl DoubleEndedIterator<Item = &TxMetadata> {
        self.by_priority.iter().filter_map(|(_, hash)| self.get(*hash))
    }

    pub(crate) fn plain_count(&self) -> usize {
        self.len() - self.not_plain.len()
    }

    /// Returns the entries that are large or have public calls, lowest priority first.
    pub(crate) fn not_plain(&self) -> impl Iterator<Item = &TxMetadata> {
        self.not_plain.iter().filter_map(|(_, hash)| self.get(*hash))
    }

    /// Returns the entries that emit the given nullifier.
    pub(crate) fn spending(&self, nullifier: Fr) -> impl Iterator<Item = &TxMetadata> {
        let from = self.by_nullifier.range((nullifier, TxHash::default())..);
        from.take_while(move |(spent, _)| *spent == nullifier).filter_map(|(_, hash)| self.get(*hash))
    }

    /// Returns the entries of one fee payer, lowest priority first.
    pub(crate) fn of_payer(&self, payer: Fr) -> impl Iterator<Item = &TxMetadata> {
        self.payers.get(&payer).into_iter().flat_map(|payer| &payer.transactions).filter_map(|(_, hash)| self.get(*hash))
    }

    pub(crate) fn totals(&self, payer: Fr) -> FeeTotals {
        self.payers.get(&payer).map(|payer| payer.totals).unwrap_or_default()
    }

    /// Returns the fee payers' addresses, keyed by the storage slot of their balance.
    pub(crate) const fn balance_slots(&self) -> &BTreeMap<Fr, Fr> {
        &self.by_balance_slot
    }
}
