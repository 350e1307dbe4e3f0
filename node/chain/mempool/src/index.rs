//! The in-memory index of the pool, with the rules for admitting, replacing and evicting transactions. It does no IO and reads no
//! clock.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/mem_pools/tx_pool_v2`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use alloy_primitives::U256;
use ollin_execution::{AllowList, MAX_TRANSACTIONS, MinimumCost, ValidatorLimits};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::{BlockNumber, Slot};

use crate::entry::TxMetadata;
use crate::error::PoolRefusal;
use crate::pending::{FeeTotals, PendingTxs};

/// The highest allowed value of [`PoolConfig::max_pending`].
pub const MAX_PENDING: usize = 16_384;
/// The maximum number of mined transactions whose bodies are kept while finality is delayed. Official nodes request the bodies of
/// two unproven epochs (4,608 on mainnet), and accuse the committee of withholding data if any is missing.
const MAX_MINED: usize = 8_192;
/// The percentage of a full pool that is reserved for small transactions without public calls, whatever fees other transactions
/// offer. A transaction with public calls can fail without paying, so it could otherwise offer a high priority fee and fill the
/// pool for free.
const RESERVED_PLAIN_PERCENT: usize = 25;
/// The maximum number of dropped transactions for which the reason is remembered.
const MAX_DROPPED: usize = 4_096;

/// The pool's settings. All replicas should use the same values, or their pools will contain different transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PoolConfig {
    pub is_open: bool,
    pub max_pending: usize,
    /// The minimum time that a transaction waits before it goes into a block, so that other nodes have received it by then.
    pub min_age: Duration,
    /// The percentage by which a wallet must raise the priority fee to replace a pending transaction.
    pub price_bump_percent: u64,
    /// True if the transactions of a checkpoint that L1 removes are dropped. Otherwise they become pending again.
    pub drops_after_reorg: bool,
    /// The public functions that a transaction may call in its setup phase.
    pub allow_list: AllowList,
    /// The operator's limits on gas and transactions per block, from the `VALIDATOR_MAX_*` settings.
    pub limits: ValidatorLimits,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolSummary {
    pub pending: usize,
    /// The total size of the pending transactions, in bytes.
    pub bytes: usize,
    /// The arrival time of the oldest pending transaction, in milliseconds since the Unix epoch.
    pub oldest_received_ms: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PoolStatus {
    /// The pool has the transaction's body. The transaction is pending, held for a block, or mined but not yet final.
    Held,
    /// The pool dropped the transaction for the given reason. Only recently dropped transactions are remembered.
    Dropped(String),
    /// The pool has no record of the transaction.
    Unknown,
}

/// A summary of a pending transaction, which lets a proposer select it without loading its body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxCandidate {
    pub hash: TxHash,
    pub payer: Fr,
    /// The minimum cost of the transaction in a block, which is the cost of its private part.
    pub cost: MinimumCost,
    /// The transaction's arrival time, in milliseconds since the Unix epoch.
    pub received_ms: u64,
}

/// The origin of a transaction, which determines the rule for replacing a conflicting transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TxSource {
    /// The transaction came from a wallet. To replace another transaction, it must raise the priority fee by
    /// `price_bump_percent`.
    Wallet,
    /// The transaction came from another replica or a peer. It replaces a conflicting transaction whenever its priority is
    /// higher, without a minimum fee increase. Otherwise two replicas that hold conflicting transactions could each keep their
    /// own forever.
    Replica,
}

/// A change to the status of one transaction in the pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PoolChange {
    /// The transaction becomes pending, for the first time or after its block was removed.
    Pending(TxMetadata),
    /// The transaction is kept for a block of this slot, without having passed admission.
    Held(TxMetadata, Slot),
    Mined(TxHash, BlockNumber),
    Dropped(TxHash, String),
    /// The transaction was mined or held, and is deleted because it is no longer needed.
    Settled(TxHash),
}

/// The in-memory state of the pool: its pending, mined, held and recently dropped transactions.
#[derive(Debug, Default)]
pub(crate) struct Index {
    pending: PendingTxs,
    mined: BTreeMap<TxHash, (BlockNumber, TxMetadata)>,
    /// The transactions fetched for a block that is not yet on L1, each with the block's slot. They do not count towards the
    /// limit on pending transactions.
    held: BTreeMap<TxHash, (Slot, TxMetadata)>,
    /// The transactions that must not be evicted because a draft or proposal lists them, each with the slot of that block.
    protected: BTreeMap<TxHash, Slot>,
    dropped: VecDeque<(TxHash, String)>,
    /// The fee payers whose pending transactions have changed, so that their balance may no longer cover all of them. The next
    /// update of the pool checks these payers.
    payers_to_check: BTreeSet<Fr>,
}

impl Default for PoolConfig {
    /// Returns the official node's default settings.
    fn default() -> Self {
        Self {
            is_open: true,
            max_pending: 1_000,
            min_age: Duration::from_secs(2),
            price_bump_percent: 10,
            drops_after_reorg: false,
            allow_list: AllowList::default(),
            limits: ValidatorLimits::default(),
        }
    }
}

impl PoolConfig {
    /// Checks whether `new` pays enough to replace `old`. The error holds the priority fee that would be enough.
    fn outbids(&self, new: &TxMetadata, old: &TxMetadata, source: TxSource) -> Result<(), u128> {
        let bump = old.priority_fee.saturating_mul(self.price_bump_percent.into()) / 100;
        let required = old.priority_fee.saturating_add(bump.max(1));
        let is_enough = source == TxSource::Replica || new.priority_fee >= required;
        if is_enough && new.priority() > old.priority() { Ok(()) } else { Err(required) }
    }
}

impl Index {
    /// Computes the changes that admit a valid transaction, including any evictions. `balance` is the balance of its fee payer.
    pub(crate) fn admit(
        &self,
        new: TxMetadata,
        source: TxSource,
        balance: Fr,
        config: &PoolConfig,
    ) -> Result<Vec<PoolChange>, PoolRefusal> {
        let (offered, mut out) = (new.priority_fee, BTreeMap::new());
        for rival in new.nullifiers.iter().flat_map(|nullifier| self.pending.spending(*nullifier)) {
            if self.is_protected(rival.hash) {
                return Err(PoolRefusal::Drafted(rival.hash));
            }
            config.outbids(&new, rival, source).map_err(|required| PoolRefusal::Conflict {
                rival: rival.hash,
                required,
                offered,
            })?;
            out.insert(rival.hash, format!("Replaced by tx {}", new.hash));
        }
        for (hash, refusal) in self.uncovered_with(&new, &out, balance) {
            if hash == new.hash {
                return Err(refusal);
            }
            out.insert(hash, refusal.to_string());
        }
        out.extend(self.choose_eviction(&new, source, &out, config)?);
        Ok(out.into_iter().map(|(hash, reason)| PoolChange::Dropped(hash, reason)).chain([PoolChange::Pending(new)]).collect())
    }

    /// Picks the transaction to evict so that `new` fits, and returns it with the reason. `leaving` holds the transactions that
    /// `new` already displaces, and nothing is picked if they free enough space. Fails if `new` pays too little for an eviction.
    fn choose_eviction(
        &self,
        new: &TxMetadata,
        source: TxSource,
        leaving: &BTreeMap<TxHash, String>,
        config: &PoolConfig,
    ) -> Result<Option<(TxHash, String)>, PoolRefusal> {
        let staying = self.pending.len().saturating_sub(leaving.len());
        let drafted = || self.protected.keys().filter(|hash| self.is_pending(**hash)).count();
        if staying < config.max_pending || staying.saturating_sub(drafted()) < config.max_pending {
            return Ok(None);
        }
        let may_go = |old: &&TxMetadata| !leaving.contains_key(&old.hash) && !self.is_protected(old.hash);
        let (plain, reserved) = (self.pending.plain_count(), config.max_pending * RESERVED_PLAIN_PERCENT / 100);
        let worst = match self.pending.not_plain().find(may_go) {
            Some(old) if new.cost.is_plain() && plain < reserved => {
                return Ok(Some((old.hash, "The pool is full, and keeps a part of its room for small private txs".to_owned())));
            }
            Some(old) if !new.cost.is_plain() && plain <= reserved => Some(old),
            Some(_) | None => self.pending.worst_first().find(may_go),
        };
        let Some(worst) = worst else { return Ok(None) };
        config.outbids(new, worst, source).map_err(|required| PoolRefusal::Full { required, offered: new.priority_fee })?;
        Ok(Some((worst.hash, "The pool is full of txs with a higher priority fee".to_owned())))
    }

    /// Returns the payer's pending transactions that `balance` does not cover when they are paid in order of priority.
    pub(crate) fn uncovered(&self, payer: Fr, balance: Fr) -> Vec<(TxHash, PoolRefusal)> {
        self.uncovered_among(self.pending.of_payer(payer), self.pending.totals(payer), balance)
    }

    /// Returns the pending transactions of `new`'s fee payer that `balance` would not cover, if `new` were added and the
    /// transactions in `leaving` were removed.
    fn uncovered_with(&self, new: &TxMetadata, leaving: &BTreeMap<TxHash, String>, balance: Fr) -> Vec<(TxHash, PoolRefusal)> {
        let left = leaving.keys().filter_map(|hash| self.pending.get(*hash)).filter(|old| old.payer == new.payer);
        let totals = left.fold(self.pending.totals(new.payer), FeeTotals::minus).plus(new);
        let staying = || self.pending.of_payer(new.payer).filter(|old| !leaving.contains_key(&old.hash));
        let is_worse = |old: &&TxMetadata| old.priority() < new.priority();
        self.uncovered_among(staying().take_while(is_worse).chain([new]).chain(staying().skip_while(is_worse)), totals, balance)
    }

    /// Returns the transactions of one fee payer that its `balance` does not cover. They are picked from the lowest priority
    /// upwards, until the balance covers the rest. Transactions in a draft are always paid first.
    fn uncovered_among<'a>(
        &self,
        worst_first: impl Iterator<Item = &'a TxMetadata>,
        mut totals: FeeTotals,
        balance: Fr,
    ) -> Vec<(TxHash, PoolRefusal)> {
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
            let FeeTotals { fee_limits: required, claims } = FeeTotals::of(entry);
            let available = left.saturating_add(claims);
            match available.checked_sub(required) {
                Some(rest) => left = rest,
                None => uncovered.push((entry.hash, PoolRefusal::Balance { payer: entry.payer, left: available, required })),
            }
        }
        uncovered
    }

    /// Returns changes that delete mined transactions whose block is final. If more than `MAX_MINED` would remain, the oldest are
    /// deleted too.
    pub(crate) fn settled(&self, finalized: BlockNumber) -> Vec<PoolChange> {
        let mut mined: Vec<_> = self.mined.iter().map(|(hash, (block, _))| (*block, *hash)).collect();
        mined.sort_unstable();
        let count = mined.partition_point(|(block, _)| *block <= finalized).max(mined.len().saturating_sub(MAX_MINED));
        mined.into_iter().take(count).map(|(_, hash)| PoolChange::Settled(hash)).collect()
    }

    pub(crate) fn apply(&mut self, change: PoolChange) {
        match change {
            PoolChange::Pending(entry) => {
                // A transaction that returns from a removed block has not been checked against its payer's current balance.
                if self.remove(entry.hash).is_some() {
                    self.payers_to_check.insert(entry.payer);
                }
                self.pending.insert(entry);
            }
            PoolChange::Held(entry, slot) => drop(self.held.insert(entry.hash, (slot, entry))),
            PoolChange::Mined(hash, block) => {
                if let Some(entry) = self.remove(hash) {
                    self.mined.insert(hash, (block, entry));
                }
            }
            PoolChange::Dropped(hash, reason) => {
                self.remove(hash);
                self.dropped.truncate(MAX_DROPPED - 1);
                self.dropped.push_front((hash, reason));
            }
            PoolChange::Settled(hash) => drop(self.remove(hash)),
        }
    }

    pub(crate) fn protect(&mut self, hash: TxHash, slot: Slot) {
        let until = self.protected.entry(hash).or_insert(slot);
        *until = slot.max(*until);
        if let Some((until, _)) = self.held.get_mut(&hash) {
            *until = slot.max(*until);
        }
    }

    /// Returns how many more transactions may be stored for the proposed blocks of `slot`.
    pub(crate) fn remaining_hold_capacity(&self, slot: Slot) -> usize {
        MAX_TRANSACTIONS.saturating_sub(self.held().filter(|(_, until)| *until == slot).count())
    }

    /// Returns the transactions that are held for proposed blocks, each with its block's slot.
    pub(crate) fn held(&self) -> impl Iterator<Item = (TxHash, Slot)> {
        self.held.iter().map(|(hash, (slot, _))| (*hash, *slot))
    }

    /// Ends the eviction protection for transactions in drafts of slots before `slot`, because those drafts can no longer reach
    /// L1.
    pub(crate) fn begin_slot(&mut self, slot: Slot) {
        let released = self.protected.extract_if(.., |_, drafted| *drafted < slot);
        self.payers_to_check.extend(released.filter_map(|(hash, _)| Some(self.pending.get(hash)?.payer)));
    }

    /// Returns and clears the set of fee payers whose balance must be checked again because their pending transactions changed.
    pub(crate) fn take_payers_to_check(&mut self) -> BTreeSet<Fr> {
        std::mem::take(&mut self.payers_to_check)
    }

    pub(crate) fn is_protected(&self, hash: TxHash) -> bool {
        self.protected.contains_key(&hash)
    }

    pub(crate) fn is_pending(&self, hash: TxHash) -> bool {
        self.pending.get(hash).is_some()
    }

    /// Checks whether the transaction is pending or mined, as opposed to unknown or merely held for a proposed block.
    pub(crate) fn has_admitted(&self, hash: TxHash) -> bool {
        self.is_pending(hash) || self.mined.contains_key(&hash)
    }

    pub(crate) fn holds(&self, hash: TxHash) -> bool {
        self.has_admitted(hash) || self.held.contains_key(&hash)
    }

    pub(crate) fn status(&self, hash: TxHash) -> PoolStatus {
        if self.holds(hash) {
            return PoolStatus::Held;
        }
        let dropped = self.dropped.iter().find(|(dropped, _)| *dropped == hash);
        dropped.map_or(PoolStatus::Unknown, |(_, reason)| PoolStatus::Dropped(reason.clone()))
    }

    pub(crate) const fn pending(&self) -> &PendingTxs {
        &self.pending
    }

    /// Returns the transactions that were mined in blocks after `block`.
    pub(crate) fn mined_after(&self, block: BlockNumber) -> impl Iterator<Item = &(BlockNumber, TxMetadata)> {
        self.mined.values().filter(move |(mined_in, _)| *mined_in > block)
    }

    /// Returns the hashes of the pending transactions, highest priority first.
    pub(crate) fn best(&self) -> Vec<TxHash> {
        self.pending.worst_first().rev().map(|entry| entry.hash).collect()
    }

    /// Returns the pending transactions that match `wanted`, highest priority first.
    pub(crate) fn candidates(&self, wanted: impl Fn(&TxMetadata) -> bool) -> impl Iterator<Item = TxCandidate> {
        self.pending.worst_first().rev().filter(move |entry| wanted(entry)).map(|entry| TxCandidate {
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

    fn remove(&mut self, hash: TxHash) -> Option<TxMetadata> {
        let pending = self.pending.remove(hash);
        // The removed transaction may have claimed fee juice from L1 that paid for the payer's other transactions.
        self.payers_to_check.extend(pending.iter().filter(|entry| !entry.claimed.is_zero()).map(|entry| entry.payer));
        pending.or_else(|| Some(self.mined.remove(&hash)?.1)).or_else(|| Some(self.held.remove(&hash)?.1))
    }
}

#[cfg(test)]
mod tests;
