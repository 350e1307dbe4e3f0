//! This replica's pool: index and store, kept in step with each other and with the chain.

use std::path::Path;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use ollin_archiver::{ArchiverHandle, Latest, Proposed};
use ollin_execution::{Block, Conditions, Invalid, LeastCost, Reasons, Runtime, ValidatorLimits, check_provable};
use ollin_l1::L1;
use ollin_protocol::genesis::fee_juice_balance_slot;
use ollin_protocol::header::GasFees;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_protocol::units::Slot;
use ollin_world_state::View;
use parking_lot::{Mutex, RwLock, RwLockUpgradableReadGuard};

use crate::entry::Entry;
use crate::error::{PoolError, Refusal};
use crate::follow::Followed;
use crate::form::{BadBody, CheckedTx, Form};
use crate::index::{Candidate, Change, Index, PoolConfig, PoolSummary, Source, Standing};
use crate::store::Store;

/// The pool. What reads bodies or changes it blocks; the rest is answered from memory.
#[derive(Debug)]
pub struct Pool {
    /// Wallets, replicas, the sequencer and the chain all change it. One at a time decides and writes to the disk while others read on;
    /// readers wait only while the result is applied.
    pub(crate) index: RwLock<Index>,
    /// The chain that the pool was last brought in line with. Lock `index` first.
    pub(crate) followed: Mutex<Option<Followed>>,
    store: Store,
    config: PoolConfig,
    runtime: Arc<Runtime>,
    pub(crate) form: Form,
    pub(crate) archiver: ArchiverHandle,
    pub(crate) l1: L1,
}

/// The result of offering a valid transaction to the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Taken {
    New,
    Known,
}

pub(crate) type Writer<'a> = RwLockUpgradableReadGuard<'a, Index>;

/// The chain that the next block will stand on.
pub(crate) struct Present {
    pub(crate) state: View,
    pub(crate) proposed: Proposed,
    pub(crate) slot: Slot,
    pub(crate) conditions: Conditions,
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
        for mut entry in entries {
            let (hash, block) = (entry.hash, archiver.block_of(entry.hash)?);
            if block.is_none()
                && let Some(tx) = store.body(hash).and_then(|bytes| Tx::from_bytes(&bytes).ok())
            {
                entry.cost = LeastCost::of(&tx);
            }
            index.apply(Change::Pending(entry));
            if let Some(block) = block {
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
        self.index.read().best()
    }

    /// Returns up to `limit` transactions that have waited long enough for a block and pay its price of L2 gas, the best first.
    pub fn eligible(&self, fee_per_l2_gas: u128, limit: usize) -> Vec<Candidate> {
        let now = now_ms();
        // Either way: a clock that was set back must not hold them up.
        let has_waited = |entry: &Entry| u128::from(now.abs_diff(entry.received_ms)) >= self.config.min_age.as_millis();
        self.index.read().candidates(|entry| entry.max_fee >= fee_per_l2_gas && has_waited(entry)).take(limit).collect()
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
        if let Some(followed) = self.followed.lock().as_mut() {
            new.iter().for_each(|tx| followed.note_pending(tx.hash, None));
        }
        self.change(&mut index, new.iter().map(|tx| Change::Pending(Entry::of(tx, now_ms()))).collect(), &new)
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
            Ok(changes) => {
                if let Some(followed) = self.followed.lock().as_mut() {
                    followed.note_pending(tx.hash, Some(&present.state));
                }
                self.change(&mut index, changes, &[tx]).map(|()| Ok(Taken::New))
            }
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

    /// By L1's time and not by the clock, so that all replicas judge alike.
    pub(crate) fn present(&self, gas_fees: GasFees) -> Result<Present, PoolError> {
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

pub(crate) fn now_ms() -> u64 {
    u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}
