//! Executes the transactions of a block, one at a time.
//!
//! Source: npm @aztec/simulator 4.1.2, `src/public/public_processor/public_processor.ts`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use ollin_protocol::blob::TxEffect;
use ollin_protocol::chain::BlockContent;
use ollin_protocol::tx::Tx;
use ollin_protocol::units::BlockNumber;
use ollin_world_state::{BlockSealError, Fork, PublishedContracts, SealedBlock, StateReadError};

use crate::capacity::{BlockCapacity, MAX_TRANSACTIONS};
use crate::invalid::InvalidReasons;
use crate::minimum_cost::MinimumCost;
use crate::mode::{ExecutionMode, Payment};
use crate::phase::{ExecutedTx, execute};
use crate::private::{PrivateEffects, blob_fields};
use crate::runtime::ExecutionRuntime;
use crate::skip_reason::{ExecutionFailure, SkipReason};
use crate::state::{BlockConditions, ExecutionState};
use crate::validation::validate;

/// A block under construction.
#[derive(Debug)]
pub struct BlockExecution {
    state: ExecutionState,
    effects: Vec<TxEffect>,
    capacity: BlockCapacity,
    used: BlockCapacity,
    /// An estimate of the number of Poseidon2 permutations that sealing the block will take.
    pending_hashes: usize,
}

impl BlockExecution {
    /// Starts an empty block on `fork`, with the capacity of a whole checkpoint. The fork must already contain the checkpoint's
    /// L1-to-L2 messages, because public calls read them.
    pub fn new(fork: Fork, conditions: BlockConditions, runtime: Arc<ExecutionRuntime>) -> Self {
        let state = ExecutionState { fork, published: Arc::default(), new_instances: BTreeSet::new(), conditions, runtime };
        Self {
            state,
            effects: Vec::new(),
            capacity: BlockCapacity::of_checkpoint(conditions.mana_limit),
            used: BlockCapacity::default(),
            pending_hashes: 0,
        }
    }

    /// Makes available the contracts published by earlier blocks that are not yet on disk.
    #[must_use]
    pub fn with_published(mut self, published: Arc<PublishedContracts>) -> Self {
        self.state.published = published;
        self
    }

    /// Lowers the block's capacity to at most `room`. Transactions already in the block count towards the new limit.
    pub fn limit_capacity(&mut self, room: BlockCapacity) {
        self.capacity = self.capacity.min(room);
    }

    pub const fn capacity(&self) -> BlockCapacity {
        self.capacity
    }

    /// Returns the gas and blob fields that the block's transactions have used so far.
    pub const fn used(&self) -> BlockCapacity {
        self.used
    }

    /// Checks whether a transaction with this minimum cost could still fit into the block. The block's total usage must stay
    /// within both its own capacity and `share`, a further limit that the caller sets.
    pub fn may_fit(&self, cost: MinimumCost, share: BlockCapacity) -> bool {
        self.used_with(cost.gas, share).is_ok()
    }

    pub const fn number(&self) -> BlockNumber {
        self.state.conditions.block
    }

    /// Validates a transaction against the block's current state without executing it, and returns all reasons why it cannot be
    /// added next.
    ///
    /// # Errors
    /// [`StateReadError`] if the state cannot be read. The transaction may still be valid.
    pub fn validate(&self, tx: &Tx) -> Result<InvalidReasons, StateReadError> {
        validate(tx, &self.state)
    }

    /// Executes a transaction on the block's current state without adding it. Validation and the capacity check are skipped.
    ///
    /// # Errors
    /// [`SkipReason`].
    pub fn simulate(&self, tx: &Tx) -> Result<ExecutedTx, SkipReason> {
        execute(&self.state, tx, PrivateEffects::of(tx)?, ExecutionMode::Repeat(None))
    }

    /// Simulates a transaction for a wallet. Unlike [`Self::simulate`], it collects debug logs and checks the non-revertible
    /// nullifiers for duplicates.
    ///
    /// # Errors
    /// [`SkipReason`].
    pub fn preview(&self, tx: &Tx, payment: Payment) -> Result<ExecutedTx, SkipReason> {
        let (private, mut seen) = (PrivateEffects::of(tx)?, BTreeSet::new());
        for &nullifier in &private.non_revertible.effect.nullifiers {
            if !seen.insert(nullifier) || self.state.fork.has_nullifier(nullifier)? {
                return Err(ExecutionFailure::Duplicate(nullifier).into());
            }
        }
        execute(&self.state, tx, private, ExecutionMode::Preview(payment))
    }

    /// Adds a transaction to a block that this replica is building. The transaction is added only if its public calls finish
    /// before `deadline`, and the block's total usage then stays within `share`. The gas actually used is counted instead of the
    /// gas limit, because wallets' default limits are far higher than their usage.
    ///
    /// Unlike [`Self::add`], it rejects a transaction that publishes (broadcasts) a single function of a contract class, or that
    /// uses a contract whose class no prover would accept.
    ///
    /// # Errors
    /// [`SkipReason`].
    pub fn offer(&mut self, tx: &Tx, share: BlockCapacity, deadline: Option<Instant>) -> Result<(), SkipReason> {
        let private = self.admit(tx)?;
        private.check_provable()?;
        self.used_with(BlockCapacity { fields: private.fields, ..MinimumCost::of(tx).gas }, share)?;
        self.push(execute(&self.state, tx, private, ExecutionMode::Build(deadline))?, share)
    }

    /// Adds a transaction to a block that is being re-executed. The transaction must already have passed stateless validation.
    ///
    /// # Errors
    /// [`SkipReason`].
    pub fn add(&mut self, tx: &Tx) -> Result<(), SkipReason> {
        self.add_before(tx, None)
    }

    /// Adds a transaction like [`Self::add`], but fails with [`SkipReason::NoTime`] once `deadline` has passed.
    ///
    /// # Errors
    /// [`SkipReason`].
    pub fn add_before(&mut self, tx: &Tx, deadline: Option<Instant>) -> Result<(), SkipReason> {
        let purpose = ExecutionMode::Repeat(deadline);
        if purpose.is_overdue() {
            return Err(SkipReason::NoTime);
        }
        self.push(execute(&self.state, tx, self.admit(tx)?, purpose)?, BlockCapacity::UNLIMITED)
    }

    /// Returns an estimate of the Poseidon2 permutations needed to seal the block. All tree hashing is deferred until then.
    pub const fn pending_hashes(&self) -> usize {
        self.pending_hashes
    }

    /// Finishes the block by hashing the state trees, and returns the block's content and the resulting state.
    ///
    /// # Errors
    /// [`BlockSealError`].
    pub fn seal(self) -> Result<(BlockContent, SealedBlock), BlockSealError> {
        let (sealed, mana) = (self.state.fork.seal()?, u64::try_from(self.used.mana).unwrap_or(u64::MAX));
        Ok((BlockContent { state: sealed.state().partial, effects: self.effects, mana }, sealed))
    }

    fn admit(&self, tx: &Tx) -> Result<PrivateEffects, SkipReason> {
        let reasons = self.validate(tx)?;
        if reasons.is_empty() { Ok(PrivateEffects::of(tx)?) } else { Err(SkipReason::Invalid(reasons)) }
    }

    fn push(&mut self, executed: ExecutedTx, share: BlockCapacity) -> Result<(), SkipReason> {
        let ExecutedTx { effect, billed_gas, total_gas, published, .. } = executed;
        let fields = blob_fields(&effect)?;
        let taken =
            self.used_with(BlockCapacity { mana: billed_gas.l2_gas.into(), da_gas: total_gas.da_gas.into(), fields }, share)?;
        self.state.fork.apply(&effect)?;
        if !published.is_empty() {
            self.state.new_instances.extend(published.instances.keys());
            Arc::make_mut(&mut self.state.published).extend(published);
        }
        // Each nullifier or storage write rehashes the Merkle path of an existing leaf. About 16 levels of that path are not
        // shared with any other changed leaf.
        let paths = effect.nullifiers.len() + effect.public_data_writes.len();
        self.pending_hashes += 14 + 2 * effect.note_hashes.len() + 18 * paths + fields;
        self.effects.push(effect);
        self.used = taken;
        Ok(())
    }

    /// Returns the block's total usage after adding a transaction that uses `more`. Fails if the total would exceed the block's
    /// capacity or the caller's limit `share`, or if the block already has `MAX_TRANSACTIONS`.
    fn used_with(&self, more: BlockCapacity, share: BlockCapacity) -> Result<BlockCapacity, SkipReason> {
        let taken = self.used.plus(more);
        let fits = self.effects.len() < MAX_TRANSACTIONS && taken.min(self.capacity).min(share) == taken;
        if fits { Ok(taken) } else { Err(SkipReason::NoRoom) }
    }
}
