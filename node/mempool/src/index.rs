//! Which transactions the pool holds, and who makes room for whom. No IO and no clock.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/mem_pools/tx_pool_v2`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use alloy_primitives::U256;
use ollin_execution::{AllowList, MAX_TRANSACTIONS, ValidatorLimits};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::{BlockNumber, Slot};

use crate::entry::Entry;
use crate::error::Refusal;

/// The most that [`PoolConfig::max_pending`] can be.
pub const MAX_PENDING: usize = 16_384;
/// Mined transactions whose bodies are kept, where finality does not come. Official nodes ask for those of two unproven epochs, which
/// are 4,608 on mainnet, and charge the committee with withholding if any is missing.
const MAX_MINED: usize = 8_192;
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
    /// It has the body: pending, held for a block, or mined and not final.
    Held,
    /// It had it, and dropped it for this reason.
    Dropped(String),
    /// Nothing.
    Unknown,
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
    /// It is kept for a block of this slot, without having passed admission.
    Held(Entry, Slot),
    Mined(TxHash, BlockNumber),
    Dropped(TxHash, String),
    /// Mined or held, and not needed any more.
    Settled(TxHash),
}

/// The entries of a pool.
#[derive(Debug, Default)]
pub(crate) struct Index {
    pending: BTreeMap<TxHash, Entry>,
    mined: BTreeMap<TxHash, (BlockNumber, Entry)>,
    /// Fetched for a block of that slot, which L1 does not hold yet. These count against no limit of the pool.
    held: BTreeMap<TxHash, (Slot, Entry)>,
    /// Named in a draft or in a proposal of that slot.
    protected: BTreeMap<TxHash, Slot>,
    dropped: VecDeque<(TxHash, String)>,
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
        let (spent, offered): (BTreeSet<&Fr>, _) = (new.nullifiers.iter().collect(), new.priority_fee);
        let mut out = BTreeMap::new();
        for rival in self.pending.values().filter(|old| old.nullifiers.iter().any(|nullifier| spent.contains(nullifier))) {
            if self.is_protected(rival.hash) {
                return Err(Refusal::Drafted(rival.hash));
            }
            config.outbids(&new, rival, source).map_err(|required| Refusal::Conflict { rival: rival.hash, required, offered })?;
            out.insert(rival.hash, format!("Replaced by tx {}", new.hash));
        }
        let of_payer = self.pending.values().filter(|old| old.payer == new.payer && !out.contains_key(&old.hash));
        for (hash, refusal) in self.uncovered(of_payer.chain([&new]).collect(), balance) {
            if hash == new.hash {
                return Err(refusal);
            }
            out.insert(hash, refusal.to_string());
        }
        let waiting = self.pending.values().filter(|old| !out.contains_key(&old.hash) && !self.is_protected(old.hash));
        if waiting.clone().count() >= config.max_pending
            && let Some(worst) = waiting.min_by_key(|old| old.priority())
        {
            config.outbids(&new, worst, source).map_err(|required| Refusal::Full { required, offered })?;
            out.insert(worst.hash, "The pool is full of txs with a higher priority fee".to_owned());
        }
        Ok(out.into_iter().map(|(hash, reason)| Change::Dropped(hash, reason)).chain([Change::Pending(new)]).collect())
    }

    /// Those of one payer that `balance` does not cover, when the better ones are paid first.
    pub(crate) fn uncovered(&self, mut entries: Vec<&Entry>, balance: Fr) -> Vec<(TxHash, Refusal)> {
        entries.sort_by_cached_key(|entry| Reverse((self.is_protected(entry.hash), entry.priority())));
        let mut left: U256 = balance.to_u256();
        let mut uncovered = Vec::new();
        for entry in entries {
            let (available, required) = (left.saturating_add(entry.claimed.to_u256()), entry.fee_limit.to_u256());
            if required <= available || self.is_protected(entry.hash) {
                left = available.saturating_sub(required);
            } else {
                uncovered.push((entry.hash, Refusal::Balance { payer: entry.payer, left: available, required }));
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
                self.remove(entry.hash);
                self.pending.insert(entry.hash, entry);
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
        self.protected.retain(|_, drafted| *drafted >= slot);
    }

    pub(crate) fn is_protected(&self, hash: TxHash) -> bool {
        self.protected.contains_key(&hash)
    }

    pub(crate) fn is_pending(&self, hash: TxHash) -> bool {
        self.pending.contains_key(&hash)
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

    pub(crate) fn pending(&self) -> impl Iterator<Item = &Entry> {
        self.pending.values()
    }

    pub(crate) fn mined(&self) -> impl Iterator<Item = &Entry> {
        self.mined.values().map(|(_, entry)| entry)
    }

    /// Those that wait and are `wanted`, the best first.
    pub(crate) fn best(&self, wanted: impl Fn(&Entry) -> bool) -> Vec<TxHash> {
        let mut best: Vec<_> = self.pending().filter(|entry| wanted(entry)).map(Entry::priority).collect();
        best.sort_unstable();
        best.into_iter().rev().map(|(_, hash)| hash).collect()
    }

    pub(crate) fn summary(&self) -> PoolSummary {
        PoolSummary {
            pending: self.pending.len(),
            bytes: self.pending().map(|entry| entry.bytes).sum(),
            oldest_received_ms: self.pending().map(|entry| entry.received_ms).min(),
        }
    }

    fn remove(&mut self, hash: TxHash) -> Option<Entry> {
        self.pending.remove(&hash).or_else(|| Some(self.mined.remove(&hash)?.1)).or_else(|| Some(self.held.remove(&hash)?.1))
    }
}

#[cfg(test)]
mod tests;
