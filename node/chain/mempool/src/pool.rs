//! This replica's local transaction pool. It keeps the in-memory index and the on-disk store consistent with each other and with
//! the chain.

use std::path::Path;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use ollin_archiver::{ArchiverHandle, LatestState, ProposedBlocks};
use ollin_execution::{
    BlockConditions, BlockExecution, ExecutionRuntime, InvalidReason, InvalidReasons, MinimumCost, ValidatorLimits,
    check_provable,
};
use ollin_l1::L1;
use ollin_protocol::genesis::fee_juice_balance_slot;
use ollin_protocol::header::GasFees;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_protocol::units::{BlockNumber, Slot};
use ollin_verifier::Verifier;
use ollin_world_state::StateView;
use parking_lot::{Mutex, RwLock, RwLockUpgradableReadGuard};

use crate::entry::TxMetadata;
use crate::error::{PoolError, PoolRefusal};
use crate::follow::FollowedChain;
use crate::index::{Index, PoolChange, PoolConfig, PoolStatus, PoolSummary, TxCandidate, TxSource};
use crate::proof::VerifiedTx;
use crate::stateless::{BadBody, CheckedTx, StatelessValidator};
use crate::store::{PoolStore, Proofs};

/// This replica's local transaction pool. Methods that read transaction bodies or change the pool block on disk IO. All other
/// methods use only memory.
#[derive(Debug)]
pub struct Pool {
    /// The in-memory index, which wallets, other replicas, the sequencer and chain updates all change. A writer holds the
    /// upgradable read lock while it decides and writes to disk, so readers wait only while the result is applied.
    pub(crate) index: RwLock<Index>,
    /// The chain position at which the pool was last updated. Always lock `index` before this mutex.
    pub(crate) followed: Mutex<Option<FollowedChain>>,
    /// The newest block on L1 that the archive held when the pool was opened.
    pub(crate) opened_at: BlockNumber,
    store: PoolStore,
    pub(crate) config: PoolConfig,
    runtime: Arc<ExecutionRuntime>,
    verifier: Option<Verifier>,
    pub(crate) form: StatelessValidator,
    pub(crate) archiver: ArchiverHandle,
    pub(crate) l1: L1,
}

/// The result of offering a valid transaction to the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddOutcome {
    New,
    Known,
}

pub(crate) type IndexWriter<'a> = RwLockUpgradableReadGuard<'a, Index>;

/// A snapshot of the chain state, the slot and the block parameters for the next block.
pub(crate) struct NextBlockContext {
    pub(crate) state: StateView,
    pub(crate) proposed: ProposedBlocks,
    pub(crate) slot: Slot,
    pub(crate) conditions: BlockConditions,
}

impl Pool {
    /// Opens the pool in `directory`, or creates it. With a `verifier`, the pool stores only transactions with valid proofs.
    ///
    /// # Errors
    /// [`PoolError::Store`].
    pub fn open(
        directory: &Path,
        l1: L1,
        archiver: ArchiverHandle,
        config: PoolConfig,
        verifier: Option<Verifier>,
    ) -> Result<Self, PoolError> {
        let form = StatelessValidator { chain_id: l1.constants().chain_id, rollup_version: l1.constants().rollup_version };
        let (store, entries) =
            PoolStore::open(directory, form, if verifier.is_some() { Proofs::Verified } else { Proofs::Unverified })?;
        let (mut index, opened_at) = (Index::default(), archiver.state().tip()?.block());
        for mut entry in entries {
            let (hash, block) = (entry.hash, archiver.block_of(entry.hash)?);
            if block.is_none()
                && let Some(tx) = store.body(hash).and_then(|bytes| Tx::from_bytes(&bytes).ok())
            {
                entry.cost = MinimumCost::of(&tx);
            }
            index.apply(PoolChange::Pending(entry));
            if let Some(block) = block {
                index.apply(PoolChange::Mined(hash, block));
            }
        }
        // The slots of held transactions are not stored, so a default slot is used. A transaction that is still needed will be
        // listed by its block again, or fetched again.
        for entry in store.held()? {
            if !index.holds(entry.hash) {
                index.apply(PoolChange::Held(entry, Slot::default()));
            }
        }
        let runtime = ExecutionRuntime::new(archiver.clone(), config.allow_list.clone());
        Ok(Self {
            index: RwLock::new(index),
            followed: Mutex::default(),
            opened_at,
            store,
            config,
            runtime,
            verifier,
            form,
            archiver,
            l1,
        })
    }

    /// Returns the execution runtime with which the pool validates transactions. Blocks must be executed with the same runtime.
    pub fn runtime(&self) -> Arc<ExecutionRuntime> {
        Arc::clone(&self.runtime)
    }

    /// Returns the verifier of proofs, or `None` if proofs are not verified on this network.
    pub const fn verifier(&self) -> Option<&Verifier> {
        self.verifier.as_ref()
    }

    /// Checks whether the operator's settings permit transactions.
    pub const fn is_open(&self) -> bool {
        self.config.is_open
    }

    pub const fn limits(&self) -> ValidatorLimits {
        self.config.limits
    }

    /// Verifies the hash of a peer's transaction and runs the stateless checks on it.
    ///
    /// # Errors
    /// [`BadBody`].
    pub fn check_body(&self, tx: Tx) -> Result<CheckedTx, BadBody> {
        self.form.check_claimed(tx)
    }

    /// Checks whether a peer's transaction is new and valid on the current state. This is much cheaper than verifying its proof.
    ///
    /// # Errors
    /// [`PoolError`] if the transaction could not be validated.
    pub fn is_worth_verifying(&self, tx: &CheckedTx) -> Result<bool, PoolError> {
        let is_new = !self.index.read().has_admitted(tx.hash);
        Ok(is_new && check_provable(tx).is_ok() && self.validate(tx, &self.next_block_context(GasFees::default())?)?.is_empty())
    }

    /// Offers a peer's transaction to the pool. Returns true if it was added, and false if it was refused or already known.
    ///
    /// # Errors
    /// [`PoolError`] if the transaction could not be validated.
    pub fn admit(&self, tx: &VerifiedTx) -> Result<bool, PoolError> {
        let taken = self.add(tx, TxSource::Replica)?;
        Ok(taken.inspect_err(|refusal| tracing::debug!(hash = %tx.hash, %refusal, "refused a transaction from a peer"))
            == Ok(AddOutcome::New))
    }

    pub fn summary(&self) -> PoolSummary {
        self.index.read().summary()
    }

    pub fn status(&self, hash: TxHash) -> PoolStatus {
        self.index.read().status(hash)
    }

    /// Checks whether this replica's archiver is healthy and at most two slots behind the wall clock. If not, a transaction
    /// unknown to this replica may already be mined.
    pub(crate) fn is_current(&self) -> bool {
        let (view, slot_s) = (self.archiver.view().borrow().clone(), self.l1.schedule().slot_duration);
        view.fault.is_none() && view.synced_at.is_some_and(|head| head.timestamp.saturating_add(2 * slot_s) >= now_ms() / 1000)
    }

    /// Returns the hashes of all pending transactions, highest priority first.
    pub fn pending(&self) -> Vec<TxHash> {
        self.index.read().best()
    }

    /// Returns up to `limit` pending transactions for a block, highest priority first. Each has waited at least `min_age` and can
    /// pay `fee_per_l2_gas`.
    pub fn eligible(&self, fee_per_l2_gas: u128, limit: usize) -> Vec<TxCandidate> {
        let now = now_ms();
        // The absolute difference is used so that setting the clock back does not delay transactions.
        let has_waited = |entry: &TxMetadata| u128::from(now.abs_diff(entry.received_ms)) >= self.config.min_age.as_millis();
        self.index.read().candidates(|entry| entry.max_fee >= fee_per_l2_gas && has_waited(entry)).take(limit).collect()
    }

    /// Reads a transaction from disk. A corrupt transaction is dropped from the pool, so that it is fetched again from the other
    /// replicas.
    pub fn body(&self, hash: TxHash) -> Option<Tx> {
        let read = || Tx::from_bytes(&self.bytes(hash)?).ok();
        self.holds(hash).then(read)?.or_else(|| {
            let mut index = self.index.upgradable_read();
            // The read is repeated under the lock, because the first read may have raced with the transaction's removal.
            let again = read();
            if again.is_none() && index.holds(hash) {
                tracing::warn!(%hash, "the body of a transaction is damaged on disk");
                index.with_upgraded(|index| index.apply(PoolChange::Dropped(hash, "Its body is damaged on disk".to_owned())));
            }
            again
        })
    }

    /// Protects the transactions of a draft from eviction until its slot is over, and adds those that the pool lacks. They skip
    /// validation, so the caller must have executed them.
    ///
    /// # Errors
    /// [`PoolError::Store`].
    pub fn protect(&self, slot: Slot, transactions: &[VerifiedTx]) -> Result<(), PoolError> {
        let mut index = self.index.upgradable_read();
        index.with_upgraded(|index| transactions.iter().for_each(|tx| index.protect(tx.hash, slot)));
        let new: Vec<_> = transactions.iter().filter(|tx| !index.holds(tx.hash)).collect();
        if let Some(followed) = self.followed.lock().as_mut() {
            new.iter().for_each(|tx| followed.note_pending(tx.hash, None));
        }
        self.apply_changes(&mut index, new.iter().map(|tx| PoolChange::Pending(TxMetadata::of(tx, now_ms()))).collect(), &new)
    }

    pub fn is_pending(&self, hash: TxHash) -> bool {
        self.index.read().is_pending(hash)
    }

    /// Checks whether the pool has a transaction's body.
    pub fn holds(&self, hash: TxHash) -> bool {
        self.index.read().holds(hash)
    }

    /// Returns a stored transaction in the official binary encoding.
    pub fn bytes(&self, hash: TxHash) -> Option<Vec<u8>> {
        self.store.body(hash)
    }

    /// Runs all of the official node's checks on a transaction, both stateless and stateful.
    pub(crate) fn check(&self, tx: &Tx, gas_fees: GasFees) -> Result<InvalidReasons, PoolError> {
        Ok(self.form.check(tx).and(self.validate(tx, &self.next_block_context(gas_fees)?)?))
    }

    /// Validates a wallet's transaction and adds it to the pool.
    pub(crate) fn submit(&self, tx: &VerifiedTx, gas_fees: GasFees) -> Result<Result<AddOutcome, PoolRefusal>, PoolError> {
        let reasons = self.check(tx, gas_fees)?;
        if reasons.is_empty() {
            return self.add(tx, TxSource::Wallet);
        }
        // A known transaction is accepted even if it fails validation. A wallet that missed the response sends it again, and by
        // then the transaction may be mined and its nullifiers spent.
        let is_known = self.holds(tx.hash) || self.archiver.block_of(tx.hash)?.is_some();
        Ok(if is_known && self.form.check(tx).is_empty() { Ok(AddOutcome::Known) } else { Err(PoolRefusal::Invalid(reasons)) })
    }

    /// Adds a transaction that has passed the stateless checks. Its fee is not compared with the current gas price, because the
    /// price may fall.
    pub(crate) fn add(&self, tx: &VerifiedTx, source: TxSource) -> Result<Result<AddOutcome, PoolRefusal>, PoolError> {
        if let Err(reason) = check_provable(tx) {
            return Ok(Err(PoolRefusal::Invalid(reason.into())));
        }
        let mut index = self.index.upgradable_read();
        if index.has_admitted(tx.hash) {
            return Ok(Ok(AddOutcome::Known));
        }
        // The chain state is read under the index lock, so it includes every block that `follow` has already processed.
        let present = self.next_block_context(GasFees::default())?;
        let reasons = self.validate(tx, &present)?;
        if !reasons.is_empty() {
            return Ok(Err(PoolRefusal::Invalid(reasons)));
        }
        let balance = present.state.public_data(fee_juice_balance_slot(tx.data.fee_payer))?;
        match index.admit(TxMetadata::of(tx, now_ms()), source, balance, &self.config) {
            Ok(changes) => {
                if let Some(followed) = self.followed.lock().as_mut() {
                    followed.note_pending(tx.hash, Some(&present.state));
                }
                self.apply_changes(&mut index, changes, &[tx]).map(|()| Ok(AddOutcome::New))
            }
            Err(refusal) => Ok(Err(refusal)),
        }
    }

    /// Drops pending transactions that failed during block building, except those that a draft or proposal lists.
    pub(crate) fn drop_failed(&self, failed: Vec<(TxHash, String)>) -> Result<(), PoolError> {
        let mut index = self.index.upgradable_read();
        let waiting = failed.into_iter().filter(|(hash, _)| index.is_pending(*hash) && !index.is_protected(*hash));
        let changes = waiting.map(|(hash, reason)| PoolChange::Dropped(hash, reason)).collect();
        self.apply_changes(&mut index, changes, &[])
    }

    fn validate(&self, tx: &Tx, present: &NextBlockContext) -> Result<InvalidReasons, PoolError> {
        let closed = (!self.config.is_open).then_some(InvalidReason::NotPermitted);
        let block = BlockExecution::new(present.state.fork(), present.conditions, self.runtime())
            .with_published(Arc::clone(present.proposed.published()));
        let reasons = block.validate(tx)?.and(closed.into_iter().collect());
        let fits = self.config.limits.admit(tx.data.constants.gas_settings.gas_limits);
        Ok(if reasons.is_empty() && !fits { InvalidReason::GasLimitTooHigh.into() } else { reasons })
    }

    /// Returns the state and parameters for the next block. The slot comes from L1's time rather than the local clock, so that
    /// all replicas validate alike.
    pub(crate) fn next_block_context(&self, gas_fees: GasFees) -> Result<NextBlockContext, PoolError> {
        let head = self.archiver.view().borrow().synced_at.ok_or(PoolError::NotSynced)?;
        let (schedule, LatestState { state, proposed }) = (self.l1.schedule(), self.archiver.latest()?);
        let slot = schedule.slot_of_next_block(head.timestamp).unwrap_or_default();
        let (block, timestamp) = (state.block().saturating_add(1), schedule.slot_start(slot));
        Ok(NextBlockContext {
            state,
            proposed,
            slot,
            conditions: BlockConditions { block, timestamp, gas_fees, mana_limit: self.l1.constants().mana_limit },
        })
    }

    pub(crate) fn apply_changes(
        &self,
        index: &mut IndexWriter<'_>,
        changes: Vec<PoolChange>,
        bodies: &[&VerifiedTx],
    ) -> Result<(), PoolError> {
        self.store.write(&changes, &bodies.iter().map(|&tx| &**tx).collect::<Vec<&Tx>>())?;
        for change in &changes {
            if let PoolChange::Dropped(hash, reason) = change {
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
