//! Which transactions the pool holds, and who makes room for whom. No IO and no clock.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/mem_pools/tx_pool_v2`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use alloy_primitives::U256;
use ollin_execution::{AllowList, LeastCost, MAX_TRANSACTIONS, ValidatorLimits};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::{BlockNumber, Slot};

use crate::entry::Entry;
use crate::error::Refusal;
use crate::pending::{Pending, Totals};

/// The most that [`PoolConfig::max_pending`] can be.
pub const MAX_PENDING: usize = 16_384;
/// Mined transactions whose bodies are kept, where finality does not come. Official nodes ask for those of two unproven epochs, which
/// are 4,608 on mainnet, and charge the committee with withholding if any is missing.
const MAX_MINED: usize = 8_192;
/// The part of a full pool that small transactions without public calls may keep, whatever others offer. A transaction that fails never
/// pays the priority fee that it offers, so it could otherwise fill the pool for free.
const PLAIN_PERCENT: usize = 25;
/// Dropped transactions whose reasons are remembered.
const MAX_DROPPED: usize = 4_096;

/// The pool's settings. Replicas should agree on them, or they keep different transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PoolConfig {
    /// Whether transactions are taken at all.
    pub is_open: bool,
    /// How many may wait.
    pub max_pending: usize,
    /// How long one waits before a block takes it: by then the others have it too.
    pub min_age: Duration,
    /// By how many percent a wallet must outbid a transaction to replace it.
    pub price_bump_percent: u64,
    /// The functions that may run in setup.
    pub allow_list: AllowList,
    /// The operator's limits for blocks.
    pub limits: ValidatorLimits,
}

/// What waits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolSummary {
    /// Transactions.
    pub pending: usize,
    /// Their bytes.
    pub bytes: usize,
    /// When the oldest came, in milliseconds since the Unix epoch.
    pub oldest_received_ms: Option<u64>,
}

/// What the pool knows of a hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The pool has the body: pending, held for a block, or mined and not final.
    Held,
    /// It had it, and dropped it for this reason.
    Dropped(String),
    /// Nothing.
    Unknown,
}

/// A pending transaction, with what a proposer needs to know before it reads the body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The transaction's hash.
    pub hash: TxHash,
    /// The account that pays its fee.
    pub payer: Fr,
    /// The cost of its private part.
    pub cost: LeastCost,
    /// The time of its arrival, in milliseconds since the Unix epoch.
    pub received_ms: u64,
}

/// Who brings a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// It must outbid by the price bump.
    Wallet,
    /// Priority alone decides: else two replicas that took rivals would each keep their own for ever.
    Replica,
}

/// What happens to one transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// It waits, for the first time or again.
    Pending(Entry),
    /// The transaction is kept for a block of this slot, without having passed admission.
    Held(Entry, Slot),
    Mined(TxHash, BlockNumber),
    Dropped(TxHash, String),
    /// Mined or held, and not needed any more.
    Settled(TxHash),
}

/// The entries of a pool.
#[derive(Debug, Default)]
pub(crate) struct Index {
    pending: Pending,
    mined: BTreeMap<TxHash, (BlockNumber, Entry)>,
    /// Fetched for a block of that slot, which L1 does not hold yet. These count against no limit of the pool.
    held: BTreeMap<TxHash, (Slot, Entry)>,
    /// Named in a draft or in a proposal of that slot.
    protected: BTreeMap<TxHash, Slot>,
    dropped: VecDeque<(TxHash, String)>,
    /// Payers whose balance may have ceased to cover their transactions, although it has not changed.
    payers_to_check: BTreeSet<Fr>,
}

impl Default for PoolConfig {
    /// The official defaults.
    fn default() -> Self {
        Self {
            is_open: true,
            max_pending: 1_000,
            min_age: Duration::from_secs(2),
            price_bump_percent: 10,
            allow_list: AllowList::default(),
            limits: ValidatorLimits::default(),
        }
    }
}

impl PoolConfig {
    /// `Err` has the priority fee that it would take.
    fn outbids(&self, new: &Entry, old: &Entry, source: Source) -> Result<(), u128> {
        let bump = old.priority_fee.saturating_mul(self.price_bump_percent.into()) / 100;
        let required = old.priority_fee.saturating_add(bump.max(1));
        let is_enough = source == Source::Replica || new.priority_fee >= required;
        if is_enough && new.priority() > old.priority() { Ok(()) } else { Err(required) }
    }
}

impl Index {
    /// What it takes to admit a valid transaction whose payer owns `balance`.
    pub(crate) fn admit(&self, new: Entry, source: Source, balance: Fr, config: &PoolConfig) -> Result<Vec<Change>, Refusal> {
        let (offered, mut out) = (new.priority_fee, BTreeMap::new());
        for rival in new.nullifiers.iter().flat_map(|nullifier| self.pending.spending(*nullifier)) {
            if self.is_protected(rival.hash) {
                return Err(Refusal::Drafted(rival.hash));
            }
            config.outbids(&new, rival, source).map_err(|required| Refusal::Conflict { rival: rival.hash, required, offered })?;
            out.insert(rival.hash, format!("Replaced by tx {}", new.hash));
        }
        for (hash, refusal) in self.uncovered_with(&new, &out, balance) {
            if hash == new.hash {
                return Err(refusal);
            }
            out.insert(hash, refusal.to_string());
        }
        out.extend(self.make_room(&new, source, &out, config)?);
        Ok(out.into_iter().map(|(hash, reason)| Change::Dropped(hash, reason)).chain([Change::Pending(new)]).collect())
    }

    /// Returns the transaction that has to go, with the reason, if the pool is full although `leaving` go.
    fn make_room(
        &self,
        new: &Entry,
        source: Source,
        leaving: &BTreeMap<TxHash, String>,
        config: &PoolConfig,
    ) -> Result<Option<(TxHash, String)>, Refusal> {
        let staying = self.pending.len().saturating_sub(leaving.len());
        let drafted = || self.protected.keys().filter(|hash| self.is_pending(**hash)).count();
        if staying < config.max_pending || staying.saturating_sub(drafted()) < config.max_pending {
            return Ok(None);
        }
        let may_go = |old: &&Entry| !leaving.contains_key(&old.hash) && !self.is_protected(old.hash);
        let (plain, reserved) = (self.pending.plain_count(), config.max_pending * PLAIN_PERCENT / 100);
        let worst = match self.pending.not_plain().find(may_go) {
            Some(old) if new.cost.is_plain() && plain < reserved => {
                return Ok(Some((old.hash, "The pool is full, and keeps a part of its room for small private txs".to_owned())));
            }
            Some(old) if !new.cost.is_plain() && plain <= reserved => Some(old),
            Some(_) | None => self.pending.worst_first().find(may_go),
        };
        let Some(worst) = worst else { return Ok(None) };
        config.outbids(new, worst, source).map_err(|required| Refusal::Full { required, offered: new.priority_fee })?;
        Ok(Some((worst.hash, "The pool is full of txs with a higher priority fee".to_owned())))
    }

    /// Returns the transactions of a payer that `balance` does not cover, when the better ones are paid first.
    pub(crate) fn uncovered(&self, payer: Fr, balance: Fr) -> Vec<(TxHash, Refusal)> {
        self.uncovered_among(self.pending.of_payer(payer), self.pending.totals(payer), balance)
    }

    /// Does the same as [`Self::uncovered`] for the payer of `new`, as if `new` had come and `leaving` had gone.
    fn uncovered_with(&self, new: &Entry, leaving: &BTreeMap<TxHash, String>, balance: Fr) -> Vec<(TxHash, Refusal)> {
        let left = leaving.keys().filter_map(|hash| self.pending.get(*hash)).filter(|old| old.payer == new.payer);
        let totals = left.fold(self.pending.totals(new.payer), Totals::minus).plus(new);
        let staying = || self.pending.of_payer(new.payer).filter(|old| !leaving.contains_key(&old.hash));
        let is_worse = |old: &&Entry| old.priority() < new.priority();
        self.uncovered_among(staying().take_while(is_worse).chain([new]).chain(staying().skip_while(is_worse)), totals, balance)
    }

    /// Looks only at the worst entries, until the balance covers all the rest. Drafted transactions are always paid first.
    fn uncovered_among<'a>(
        &self,
        worst_first: impl Iterator<Item = &'a Entry>,
        mut totals: Totals,
        balance: Fr,
    ) -> Vec<(TxHash, Refusal)> {
        let (balance, mut doubtful): (U256, _) = (balance.to_u256(), Vec::new());
        for entry in worst_first.filter(|entry| !self.is_protected(entry.hash)) {
            if totals.fee_limits <= balance {
                break;
            }
            totals = totals.minus(entry);
            doubtful.push(entry);
        }
        let (mut left, mut uncovered) = (balance.saturating_add(totals.claims).saturating_sub(totals.fee_limits), Vec::new());
        for entry in doubtful.into_iter().rev() {
            let Totals { fee_limits: required, claims } = Totals::of(entry);
            let available = left.saturating_add(claims);
            match available.checked_sub(required) {
                Some(rest) => left = rest,
                None => uncovered.push((entry.hash, Refusal::Balance { payer: entry.payer, left: available, required })),
            }
        }
        uncovered
    }

    /// The mined ones that are final, or the oldest of too many.
    pub(crate) fn settled(&self, finalized: BlockNumber) -> Vec<Change> {
        let mut mined: Vec<_> = self.mined.iter().map(|(hash, (block, _))| (*block, *hash)).collect();
        mined.sort_unstable();
        let count = mined.partition_point(|(block, _)| *block <= finalized).max(mined.len().saturating_sub(MAX_MINED));
        mined.into_iter().take(count).map(|(_, hash)| Change::Settled(hash)).collect()
    }

    pub(crate) fn apply(&mut self, change: Change) {
        match change {
            Change::Pending(entry) => {
                // One that comes back from a lost block was not admitted against the present balance.
                if self.remove(entry.hash).is_some() {
                    self.payers_to_check.insert(entry.payer);
                }
                self.pending.insert(entry);
            }
            Change::Held(entry, slot) => drop(self.held.insert(entry.hash, (slot, entry))),
            Change::Mined(hash, block) => {
                if let Some(entry) = self.remove(hash) {
                    self.mined.insert(hash, (block, entry));
                }
            }
            Change::Dropped(hash, reason) => {
                self.remove(hash);
                self.dropped.truncate(MAX_DROPPED - 1);
                self.dropped.push_front((hash, reason));
            }
            Change::Settled(hash) => drop(self.remove(hash)),
        }
    }

    pub(crate) fn protect(&mut self, hash: TxHash, slot: Slot) {
        let until = self.protected.entry(hash).or_insert(slot);
        *until = slot.max(*until);
        if let Some((until, _)) = self.held.get_mut(&hash) {
            *until = slot.max(*until);
        }
    }

    /// Returns how many further transactions may be held for `slot`.
    pub(crate) fn room_to_hold(&self, slot: Slot) -> usize {
        MAX_TRANSACTIONS.saturating_sub(self.held().filter(|(_, until)| *until == slot).count())
    }

    /// Returns the held transactions, each with its slot.
    pub(crate) fn held(&self) -> impl Iterator<Item = (TxHash, Slot)> {
        self.held.iter().map(|(hash, (slot, _))| (*hash, *slot))
    }

    /// Drafts of earlier slots can no longer land.
    pub(crate) fn begin_slot(&mut self, slot: Slot) {
        let released = self.protected.extract_if(.., |_, drafted| *drafted < slot);
        self.payers_to_check.extend(released.filter_map(|(hash, _)| Some(self.pending.get(hash)?.payer)));
    }

    /// Returns the payers whose transactions have changed since the last call in a way that their balance may not cover.
    pub(crate) fn take_payers_to_check(&mut self) -> BTreeSet<Fr> {
        std::mem::take(&mut self.payers_to_check)
    }

    pub(crate) fn is_protected(&self, hash: TxHash) -> bool {
        self.protected.contains_key(&hash)
    }

    pub(crate) fn is_pending(&self, hash: TxHash) -> bool {
        self.pending.get(hash).is_some()
    }

    /// Tells whether the transaction has passed admission, or is on the chain.
    pub(crate) fn has_admitted(&self, hash: TxHash) -> bool {
        self.is_pending(hash) || self.mined.contains_key(&hash)
    }

    pub(crate) fn holds(&self, hash: TxHash) -> bool {
        self.has_admitted(hash) || self.held.contains_key(&hash)
    }

    pub(crate) fn standing(&self, hash: TxHash) -> Standing {
        if self.holds(hash) {
            return Standing::Held;
        }
        let dropped = self.dropped.iter().find(|(dropped, _)| *dropped == hash);
        dropped.map_or(Standing::Unknown, |(_, reason)| Standing::Dropped(reason.clone()))
    }

    pub(crate) const fn pending(&self) -> &Pending {
        &self.pending
    }

    /// Returns the transactions that were mined in blocks after `block`.
    pub(crate) fn mined_after(&self, block: BlockNumber) -> impl Iterator<Item = &Entry> {
        self.mined.values().filter(move |(mined_in, _)| *mined_in > block).map(|(_, entry)| entry)
    }

    /// Returns the hashes of the pending transactions, the best first.
    pub(crate) fn best(&self) -> Vec<TxHash> {
        self.pending.worst_first().rev().map(|entry| entry.hash).collect()
    }

    /// Returns the pending transactions that are `wanted`, the best first.
    pub(crate) fn candidates(&self, wanted: impl Fn(&Entry) -> bool) -> impl Iterator<Item = Candidate> {
        self.pending.worst_first().rev().filter(move |entry| wanted(entry)).map(|entry| Candidate {
            hash: entry.hash,
            payer: entry.payer,
            cost: entry.cost,
            received_ms: entry.received_ms,
        })
    }

    pub(crate) fn summary(&self) -> PoolSummary {
        PoolSummary {
            pending: self.pending.len(),
            bytes: self.pending.all().map(|entry| entry.bytes).sum(),
            oldest_received_ms: self.pending.all().map(|entry| entry.received_ms).min(),
        }
    }

    fn remove(&mut self, hash: TxHash) -> Option<Entry> {
        let pending = self.pending.remove(hash);
        // Its claim from L1 may have paid for others.
        self.payers_to_check.extend(pending.iter().filter(|entry| !entry.claimed.is_zero()).map(|entry| entry.payer));
        pending.or_else(|| Some(self.mined.remove(&hash)?.1)).or_else(|| Some(self.held.remove(&hash)?.1))
    }
}

#[cfg(test)]
mod tests;
