//! This replica's pool: index and store, kept in step with each other and with the chain.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use ollin_archiver::{ArchiverHandle, Latest, Proposed};
use ollin_execution::{Block, Conditions, Invalid, Reasons, Runtime, ValidatorLimits, check_provable};
use ollin_l1::L1;
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::fee_juice_balance_slot;
use ollin_protocol::header::GasFees;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_protocol::units::Slot;
use ollin_world_state::{Tree, View};
use parking_lot::{Mutex, RwLock, RwLockUpgradableReadGuard};

use crate::entry::Entry;
use crate::error::{PoolError, Refusal};
use crate::form::{BadBody, CheckedTx, Form};
use crate::index::{Change, Index, PoolConfig, PoolSummary, Source, Standing};
use crate::store::Store;

/// The pool. What reads bodies or changes it blocks; the rest is answered from memory.
#[derive(Debug)]
pub struct Pool {
    /// Wallets, replicas, the sequencer and the chain all change it. One at a time decides and writes to the disk while others read on;
    /// readers wait only while the result is applied.
    pub(crate) index: RwLock<Index>,
    /// The hash of the tip and the slot that it was last brought in line with. Taken under `index`.
    followed: Mutex<Option<(Fr, Slot)>>,
    store: Store,
    config: PoolConfig,
    runtime: Arc<Runtime>,
    pub(crate) form: Form,
    pub(crate) archiver: ArchiverHandle,
    pub(crate) l1: L1,
}

/// What the pool has made of a valid transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Taken {
    New,
    Known,
}

pub(crate) type Writer<'a> = RwLockUpgradableReadGuard<'a, Index>;

/// The chain that the next block will stand on.
struct Present {
    state: View,
    proposed: Proposed,
    slot: Slot,
    conditions: Conditions,
}

impl Pool {
    /// Opens the pool in `directory`, or creates it.
    ///
    /// # Errors
    /// [`PoolError::Store`].
    pub fn open(directory: &Path, l1: L1, archiver: ArchiverHandle, config: PoolConfig) -> Result<Self, PoolError> {
        let form = Form { chain_id: l1.constants().chain_id, rollup_version: l1.constants().rollup_version };
        let (store, entries) = Store::open(directory, form)?;
        let mut index = Index::default();
        for entry in entries {
            let hash = entry.hash;
            index.apply(Change::Pending(entry));
            if let Some(block) = archiver.block_of(hash)? {
                index.apply(Change::Mined(hash, block));
            }
        }
        // Their slots are not stored. One that is still needed is listed again by its block, or else fetched again.
        for entry in store.held()? {
            if !index.holds(entry.hash) {
                index.apply(Change::Held(entry, Slot::default()));
            }
        }
        let runtime = Runtime::new(archiver.clone(), config.allow_list.clone());
        Ok(Self { index: RwLock::new(index), followed: Mutex::default(), store, config, runtime, form, archiver, l1 })
    }

    /// What transactions are judged by here, and are to be executed with.
    pub fn runtime(&self) -> Arc<Runtime> {
        Arc::clone(&self.runtime)
    }

    /// Returns the operator's limits for blocks.
    pub const fn limits(&self) -> ValidatorLimits {
        self.config.limits
    }

    /// Checks the hash and the form of a peer's transaction.
    ///
    /// # Errors
    /// [`BadBody`].
    pub fn check_body(&self, tx: Tx) -> Result<CheckedTx, BadBody> {
        self.form.check_claimed(tx)
    }

    /// Offers a peer's transaction to the pool, and tells whether it is newly taken.
    ///
    /// # Errors
    /// [`PoolError`] if it could not be judged.
    pub fn admit(&self, tx: &CheckedTx) -> Result<bool, PoolError> {
        let taken = self.add(tx, Source::Replica)?;
        Ok(taken.inspect_err(|refusal| tracing::debug!(hash = %tx.hash, %refusal, "a peer's transaction is not taken"))
            == Ok(Taken::New))
    }

    /// What waits.
    pub fn summary(&self) -> PoolSummary {
        self.index.read().summary()
    }

    /// What is known of a hash.
    pub fn standing(&self, hash: TxHash) -> Standing {
        self.index.read().standing(hash)
    }

    /// Whether this replica is up with the chain: else a transaction that it does not know may well be mined.
    pub fn is_current(&self) -> bool {
        let (view, slot_s) = (self.archiver.view().borrow().clone(), self.l1.schedule().slot_duration);
        view.fault.is_none() && view.synced_at.is_some_and(|head| head.timestamp.saturating_add(2 * slot_s) >= now_ms() / 1000)
    }

    /// All that wait, the best first.
    pub fn pending(&self) -> Vec<TxHash> {
        self.index.read().best(|_| true)
    }

    /// Those that have waited long enough for a block and pay its price of L2 gas, the best first.
    pub fn eligible(&self, fee_per_l2_gas: u128) -> Vec<TxHash> {
        let now = now_ms();
        // Either way: a clock that was set back must not hold them up.
        let has_waited = |entry: &Entry| u128::from(now.abs_diff(entry.received_ms)) >= self.config.min_age.as_millis();
        self.index.read().best(|entry| entry.max_fee >= fee_per_l2_gas && has_waited(entry))
    }

    /// A body. One that is damaged on disk is dropped, so that the other replicas are asked for it.
    pub fn body(&self, hash: TxHash) -> Option<Tx> {
        let read = || Tx::from_bytes(&self.bytes(hash)?).ok();
        self.holds(hash).then(read)?.or_else(|| {
            let mut index = self.index.upgradable_read();
            // It may only have been on its way out.
            let again = read();
            if again.is_none() && index.holds(hash) {
                tracing::warn!(%hash, "the body of a transaction is damaged on disk");
                index.with_upgraded(|index| index.apply(Change::Dropped(hash, "Its body is damaged on disk".to_owned())));
            }
            again
        })
    }

    /// Holds the transactions of a draft until its slot is over, whatever else comes. They must have been executed.
    ///
    /// # Errors
    /// [`PoolError::Store`].
    pub fn protect(&self, slot: Slot, transactions: &[Tx]) -> Result<(), PoolError> {
        let mut index = self.index.upgradable_read();
        index.with_upgraded(|index| transactions.iter().for_each(|tx| index.protect(tx.hash, slot)));
        let new: Vec<&Tx> = transactions.iter().filter(|tx| !index.holds(tx.hash)).collect();
        self.change(&mut index, new.iter().map(|tx| Change::Pending(Entry::of(tx, now_ms()))).collect(), &new)
    }

    /// Brings the pool in line with the chain: what was mined, what came back, what can no longer be mined.
    ///
    /// # Errors
    /// [`PoolError`]; the next call does what is left.
    pub fn follow(&self) -> Result<(), PoolError> {
        let slot = self.follow_admitted()?;
        self.follow_held(slot)
    }

    /// Follows the chain with the pending and the mined transactions, and returns the slot that is open on L1.
    fn follow_admitted(&self) -> Result<Slot, PoolError> {
        let (mut index, mut followed) = (self.index.upgradable_read(), self.followed.lock());
        let present = self.present(GasFees::default())?;
        let now = (present.state.leaf_node(Tree::Archive, present.state.block().get())?, present.slot);
        if *followed == Some(now) {
            return Ok(present.slot);
        }
        let is_extension = match followed.take() {
            Some((tip, _)) => present.state.find(Tree::Archive, tip)?.is_some(),
            None => false,
        };
        let mut changes = Vec::new();
        for entry in index.pending().chain(index.mined().filter(|_| !is_extension)) {
            let back = || (!index.is_pending(entry.hash)).then(|| self.back_from_block(entry));
            changes.extend(self.fate(entry, &present)?.or_else(back));
        }
        self.change(&mut index, changes, &[])?;
        index.with_upgraded(|index| index.begin_slot(present.slot));
        let finalized = self.archiver.view().borrow().tips.finalized.block;
        let changes = [unpayable(&index, &present.state)?, index.settled(finalized)].concat();
        self.change(&mut index, changes, &[])?;
        *followed = Some(now);
        Ok(present.slot)
    }

    /// Decides on a transaction whose block is gone. One that was only fetched for a stranger's block has not passed admission.
    fn back_from_block(&self, entry: &Entry) -> Change {
        match self.bytes(entry.hash).and_then(|bytes| check_provable(&Tx::from_bytes(&bytes).ok()?).err()) {
            Some(reason) => Change::Dropped(entry.hash, reason.to_string()),
            None => Change::Pending(entry.clone()),
        }
    }

    /// Tells whether a transaction waits for a block.
    pub fn is_pending(&self, hash: TxHash) -> bool {
        self.index.read().is_pending(hash)
    }

    /// Tells whether the pool has a transaction's body.
    pub fn holds(&self, hash: TxHash) -> bool {
        self.index.read().holds(hash)
    }

    /// Returns the official bytes of a transaction.
    pub fn bytes(&self, hash: TxHash) -> Option<Vec<u8>> {
        self.store.body(hash)
    }

    /// All official validators.
    pub(crate) fn check(&self, tx: &Tx, gas_fees: GasFees) -> Result<Reasons, PoolError> {
        Ok(self.form.check(tx).and(self.validate(tx, &self.present(gas_fees)?)?))
    }

    /// Takes a wallet's transaction.
    pub(crate) fn submit(&self, tx: &Tx, gas_fees: GasFees) -> Result<Result<Taken, Refusal>, PoolError> {
        let reasons = self.check(tx, gas_fees)?;
        if reasons.is_empty() {
            return self.add(tx, Source::Wallet);
        }
        // A wallet that lost the answer sends it again, and may find its own nullifiers spent.
        let is_known = self.holds(tx.hash) || self.archiver.block_of(tx.hash)?.is_some();
        Ok(if is_known && self.form.check(tx).is_empty() { Ok(Taken::Known) } else { Err(Refusal::Invalid(reasons)) })
    }

    /// Takes a transaction of the right form. The price of gas is not looked at: it may fall.
    pub(crate) fn add(&self, tx: &Tx, source: Source) -> Result<Result<Taken, Refusal>, PoolError> {
        if let Err(reason) = check_provable(tx) {
            return Ok(Err(Refusal::Invalid(reason.into())));
        }
        let mut index = self.index.upgradable_read();
        if index.has_admitted(tx.hash) {
            return Ok(Ok(Taken::Known));
        }
        // Under the lock: a block that `follow` has seen is seen here.
        let present = self.present(GasFees::default())?;
        let reasons = self.validate(tx, &present)?;
        if !reasons.is_empty() {
            return Ok(Err(Refusal::Invalid(reasons)));
        }
        let balance = present.state.public_data(fee_juice_balance_slot(tx.data.fee_payer))?;
        match index.admit(Entry::of(tx, now_ms()), source, balance, &self.config) {
            Ok(changes) => self.change(&mut index, changes, &[tx]).map(|()| Ok(Taken::New)),
            Err(refusal) => Ok(Err(refusal)),
        }
    }

    /// Drops what failed in a block.
    pub(crate) fn fail(&self, failed: Vec<(TxHash, String)>) -> Result<(), PoolError> {
        let mut index = self.index.upgradable_read();
        let waiting = failed.into_iter().filter(|(hash, _)| index.is_pending(*hash) && !index.is_protected(*hash));
        let changes = waiting.map(|(hash, reason)| Change::Dropped(hash, reason)).collect();
        self.change(&mut index, changes, &[])
    }

    fn validate(&self, tx: &Tx, present: &Present) -> Result<Reasons, PoolError> {
        let closed = (!self.config.is_open).then_some(Invalid::NotPermitted);
        let block = Block::new(present.state.fork(), present.conditions, self.runtime())
            .knowing(Arc::clone(present.proposed.published()));
        let reasons = block.validate(tx)?.and(closed.into_iter().collect());
        let fits = self.config.limits.admit(tx.data.constants.gas_settings.gas_limits);
        Ok(if reasons.is_empty() && !fits { Invalid::GasLimitTooHigh.into() } else { reasons })
    }

    /// What the chain has made of a transaction; `None` if it can still be mined.
    fn fate(&self, entry: &Entry, present: &Present) -> Result<Option<Change>, PoolError> {
        let dropped = |reason: Invalid| Ok(Some(Change::Dropped(entry.hash, reason.to_string())));
        // By the blocks of `present`: one may have gone since, and the transaction would meet its own nullifiers.
        if let Some(place) = present.proposed.place_of(entry.hash) {
            return Ok(Some(Change::Mined(entry.hash, place.block)));
        }
        if let Some(block) = self.archiver.block_of(entry.hash)? {
            // A block that came meanwhile is the next call's, which then knows whether it is still there.
            return Ok((block <= present.state.block()).then_some(Change::Mined(entry.hash, block)));
        }
        if present.conditions.has_expired(entry.expiry) {
            return dropped(Invalid::Expired);
        }
        // While its slot lasts, a block that a reorg took is published again.
        if present.slot > entry.anchor_slot && present.state.find(Tree::Archive, entry.anchor)?.is_none() {
            return dropped(Invalid::UnknownAnchor);
        }
        for nullifier in &entry.nullifiers {
            if present.state.find(Tree::Nullifier, *nullifier)?.is_some() {
                return dropped(Invalid::ExistingNullifier);
            }
        }
        Ok(None)
    }

    /// By L1's time and not by the clock, so that all replicas judge alike.
    fn present(&self, gas_fees: GasFees) -> Result<Present, PoolError> {
        let head = self.archiver.view().borrow().synced_at.ok_or(PoolError::NotSynced)?;
        let (schedule, Latest { state, proposed }) = (self.l1.schedule(), self.archiver.latest()?);
        let slot = schedule.slot_of_next_block(head.timestamp).unwrap_or_default();
        let (block, timestamp) = (state.block().saturating_add(1), schedule.slot_start(slot));
        Ok(Present {
            state,
            proposed,
            slot,
            conditions: Conditions { block, timestamp, gas_fees, mana_limit: self.l1.constants().mana_limit },
        })
    }

    pub(crate) fn change(&self, index: &mut Writer<'_>, changes: Vec<Change>, bodies: &[&Tx]) -> Result<(), PoolError> {
        self.store.write(&changes, bodies)?;
        for change in &changes {
            if let Change::Dropped(hash, reason) = change {
                metrics::counter!("ollin_pool_dropped_total").increment(1);
                tracing::debug!(%hash, reason, "transaction dropped");
            }
        }
        index.with_upgraded(|index| changes.into_iter().for_each(|change| index.apply(change)));
        Ok(())
    }
}

/// Drops what the payers can no longer pay.
fn unpayable(index: &Index, state: &View) -> Result<Vec<Change>, PoolError> {
    let mut by_payer: BTreeMap<Fr, Vec<&Entry>> = BTreeMap::new();
    for entry in index.pending() {
        by_payer.entry(entry.payer).or_default().push(entry);
    }
    let mut changes = Vec::new();
    for (payer, entries) in by_payer {
        let uncovered = index.uncovered(entries, state.public_data(fee_juice_balance_slot(payer))?);
        changes.extend(uncovered.into_iter().map(|(hash, refusal)| Change::Dropped(hash, refusal.to_string())));
    }
    Ok(changes)
}

pub(crate) fn now_ms() -> u64 {
    u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}
