//! The pending transactions, indexed so that admitting one or following a block does not look at all the others.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::U256;
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::fee_juice_balance_slot;
use ollin_protocol::tx::TxHash;

use crate::entry::{Entry, Priority};

/// The entries that wait for a block.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    entries: BTreeMap<TxHash, Entry>,
    by_priority: BTreeSet<Priority>,
    /// The priorities of those that are not [plain](ollin_execution::LeastCost::is_plain).
    not_plain: BTreeSet<Priority>,
    /// A nullifier has several transactions only while one of them is in a draft.
    by_nullifier: BTreeSet<(Fr, TxHash)>,
    payers: BTreeMap<Fr, Payer>,
    /// The payers, by the slot of their balance in the public data tree.
    by_balance_slot: BTreeMap<Fr, Fr>,
}

#[derive(Debug)]
struct Payer {
    balance_slot: Fr,
    transactions: BTreeSet<Priority>,
    totals: Totals,
}

/// The fee juice that some transactions can cost at most, and that they bring from L1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) fee_limits: U256,
    pub(crate) claims: U256,
}

impl Totals {
    /// Caps both amounts far above every real one, so that no sum of them overflows.
    pub(crate) fn of(entry: &Entry) -> Self {
        let [fee_limits, claims] = [entry.fee_limit, entry.claimed].map(|amount| amount.to_u256().min(U256::MAX >> 64));
        Self { fee_limits, claims }
    }

    pub(crate) fn plus(self, entry: &Entry) -> Self {
        let more = Self::of(entry);
        Self { fee_limits: self.fee_limits.saturating_add(more.fee_limits), claims: self.claims.saturating_add(more.claims) }
    }

    pub(crate) fn minus(self, entry: &Entry) -> Self {
        let less = Self::of(entry);
        Self { fee_limits: self.fee_limits.saturating_sub(less.fee_limits), claims: self.claims.saturating_sub(less.claims) }
    }
}

impl Pending {
    /// Adds an entry whose hash is not there.
    pub(crate) fn insert(&mut self, entry: Entry) {
        self.by_priority.insert(entry.priority());
        self.not_plain.extend((!entry.cost.is_plain()).then(|| entry.priority()));
        self.by_nullifier.extend(entry.nullifiers.iter().map(|nullifier| (*nullifier, entry.hash)));
        let payer = self.payers.entry(entry.payer).or_insert_with(|| Payer {
            balance_slot: fee_juice_balance_slot(entry.payer),
            transactions: BTreeSet::new(),
            totals: Totals::default(),
        });
        payer.transactions.insert(entry.priority());
        payer.totals = payer.totals.plus(&entry);
        self.by_balance_slot.insert(payer.balance_slot, entry.payer);
        self.entries.insert(entry.hash, entry);
    }

    pub(crate) fn remove(&mut self, hash: TxHash) -> Option<Entry> {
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

    pub(crate) fn get(&self, hash: TxHash) -> Option<&Entry> {
        self.entries.get(&hash)
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns all entries, in no useful order.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    pub(crate) fn worst_first(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.by_priority.iter().filter_map(|(_, hash)| self.get(*hash))
    }

    pub(crate) fn plain_count(&self) -> usize {
        self.len() - self.not_plain.len()
    }

    /// Returns the entries that are large or have public calls, the worst first.
    pub(crate) fn not_plain(&self) -> impl Iterator<Item = &Entry> {
        self.not_plain.iter().filter_map(|(_, hash)| self.get(*hash))
    }

    /// Returns the entries that emit a nullifier.
    pub(crate) fn spending(&self, nullifier: Fr) -> impl Iterator<Item = &Entry> {
        let from = self.by_nullifier.range((nullifier, TxHash::default())..);
        from.take_while(move |(spent, _)| *spent == nullifier).filter_map(|(_, hash)| self.get(*hash))
    }

    /// Returns the entries of one payer, the worst first.
    pub(crate) fn of_payer(&self, payer: Fr) -> impl Iterator<Item = &Entry> {
        self.payers.get(&payer).into_iter().flat_map(|payer| &payer.transactions).filter_map(|(_, hash)| self.get(*hash))
    }

    pub(crate) fn totals(&self, payer: Fr) -> Totals {
        self.payers.get(&payer).map(|payer| payer.totals).unwrap_or_default()
    }

    /// Returns the payers, by the slot of their balance.
    pub(crate) const fn balance_slots(&self) -> &BTreeMap<Fr, Fr> {
        &self.by_balance_slot
    }
}
