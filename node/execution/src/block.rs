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
use ollin_world_state::{Fork, Published, ReadError, SealError, Sealed};

use crate::invalid::Reasons;
use crate::least_cost::LeastCost;
use crate::left::{Failure, Left};
use crate::phase::{Executed, execute};
use crate::private::{Private, blob_fields};
use crate::purpose::{Payment, Purpose};
use crate::room::{MAX_TRANSACTIONS, Room};
use crate::runtime::Runtime;
use crate::state::{Conditions, State};
use crate::validation::validate;

/// A block under construction.
#[derive(Debug)]
pub struct Block {
    state: State,
    effects: Vec<TxEffect>,
    room: Room,
    taken: Room,
    /// An estimate of the number of Poseidon2 permutations that sealing the block will take.
    hashes_ahead: usize,
}

impl Block {
    /// Starts an empty block on `fork`, with the capacity of a whole checkpoint. The fork must already contain the checkpoint's
    /// L1-to-L2 messages, because public calls read them.
    pub fn new(fork: Fork, conditions: Conditions, runtime: Arc<Runtime>) -> Self {
        let state = State { fork, published: Arc::default(), new_instances: BTreeSet::new(), conditions, runtime };
        Self {
            state,
            effects: Vec::new(),
            room: Room::of_checkpoint(conditions.mana_limit),
            taken: Room::default(),
            hashes_ahead: 0,
        }
    }

    /// Makes available the contracts published by earlier blocks that are not yet on disk.
    #[must_use]
    pub fn knowing(mut self, published: Arc<Published>) -> Self {
        self.state.published = published;
        self
    }

    /// Lowers the block's capacity to at most `room`. Transactions already in the block count towards the new limit.
    pub fn confine(&mut self, room: Room) {
        self.room = self.room.min(room);
    }

    /// Returns the maximum gas and blob fields that the block may use.
    pub const fn room(&self) -> Room {
        self.room
    }

    /// Returns the gas and blob fields that the block's transactions have used so far.
    pub const fn taken(&self) -> Room {
        self.taken
    }

    /// Checks whether a transaction with this minimum cost could still fit, given both the block's capacity and the additional
    /// limit `share`.
    pub fn may_fit(&self, cost: LeastCost, share: Room) -> bool {
        self.taken_with(cost.gas, share).is_ok()
    }

    /// Returns the block's number.
    pub const fn number(&self) -> BlockNumber {
        self.state.conditions.block
    }

    /// Validates a transaction against the block's current state without executing it, and returns all reasons why it cannot be
    /// added next.
    ///
    /// # Errors
    /// [`ReadError`] if the state cannot be read. The transaction may still be valid.
    pub fn validate(&self, tx: &Tx) -> Result<Reasons, ReadError> {
        validate(tx, &self.state)
    }

    /// Executes a transaction on the block's current state without adding it. Validation and the capacity check are skipped.
    ///
    /// # Errors
    /// [`Left`].
    pub fn simulate(&self, tx: &Tx) -> Result<Executed, Left> {
        execute(&self.state, tx, Private::of(tx)?, Purpose::Repeat(None))
    }

    /// Simulates a transaction for a wallet. Unlike [`Self::simulate`], it collects debug logs and checks the non-revertible
    /// nullifiers for duplicates.
    ///
    /// # Errors
    /// [`Left`].
    pub fn preview(&self, tx: &Tx, payment: Payment) -> Result<Executed, Left> {
        let (private, mut seen) = (Private::of(tx)?, BTreeSet::new());
        for &nullifier in &private.non_revertible.effect.nullifiers {
            if !seen.insert(nullifier) || self.state.fork.has_nullifier(nullifier)? {
                return Err(Failure::Duplicate(nullifier).into());
            }
        }
        execute(&self.state, tx, private, Purpose::Preview(payment))
    }

    /// Adds a transaction to a block that this replica is building. The transaction is added only if the block then stays within
    /// the additional limit `share`, and its public calls finish before `deadline`. Gas counts as actually used, because wallets'
    /// default gas limits are far higher.
    ///
    /// Unlike [`Self::add`], it rejects a transaction that broadcasts a single function, or that uses a contract whose class no
    /// prover would accept.
    ///
    /// # Errors
    /// [`Left`].
    pub fn offer(&mut self, tx: &Tx, share: Room, deadline: Option<Instant>) -> Result<(), Left> {
        let private = self.admit(tx)?;
        private.check_provable()?;
        self.taken_with(Room { fields: private.fields, ..LeastCost::of(tx).gas }, share)?;
        self.push(execute(&self.state, tx, private, Purpose::Build(deadline))?, share)
    }

    /// Adds a transaction to a block that is being re-executed. The transaction must already have passed stateless validation.
    ///
    /// # Errors
    /// [`Left`].
    pub fn add(&mut self, tx: &Tx) -> Result<(), Left> {
        self.add_before(tx, None)
    }

    /// Adds a transaction like [`Self::add`], but fails with [`Left::NoTime`] once `deadline` has passed.
    ///
    /// # Errors
    /// [`Left`].
    pub fn add_before(&mut self, tx: &Tx, deadline: Option<Instant>) -> Result<(), Left> {
        let purpose = Purpose::Repeat(deadline);
        if purpose.is_overdue() {
            return Err(Left::NoTime);
        }
        self.push(execute(&self.state, tx, self.admit(tx)?, purpose)?, Room::UNLIMITED)
    }

    /// Returns an estimate of the Poseidon2 permutations needed to seal the block. All tree hashing is deferred until then.
    pub const fn hashes_ahead(&self) -> usize {
        self.hashes_ahead
    }

    /// Finishes the block by hashing the state trees, and returns the block's content and the resulting state.
    ///
    /// # Errors
    /// [`SealError`].
    pub fn seal(self) -> Result<(BlockContent, Sealed), SealError> {
        let (sealed, mana) = (self.state.fork.seal()?, u64::try_from(self.taken.mana).unwrap_or(u64::MAX));
        Ok((BlockContent { state: sealed.state().partial, effects: self.effects, mana }, sealed))
    }

    fn admit(&self, tx: &Tx) -> Result<Private, Left> {
        let reasons = self.validate(tx)?;
        if reasons.is_empty() { Ok(Private::of(tx)?) } else { Err(Left::Invalid(reasons)) }
    }

    fn push(&mut self, executed: Executed, share: Room) -> Result<(), Left> {
        let Executed { effect, billed_gas, total_gas, published, .. } = executed;
        let fields = blob_fields(&effect)?;
        let taken = self.taken_with(Room { mana: billed_gas.l2_gas.into(), da_gas: total_gas.da_gas.into(), fields }, share)?;
        self.state.fork.apply(&effect)?;
        if !published.is_empty() {
            self.state.new_instances.extend(published.instances.keys());
            Arc::make_mut(&mut self.state.published).extend(published);
        }
        // Each nullifier or storage write rehashes the Merkle path of an existing leaf. About 16 levels of that path are not
        // shared with any other changed leaf.
        let paths = effect.nullifiers.len() + effect.public_data_writes.len();
        self.hashes_ahead += 14 + 2 * effect.note_hashes.len() + 18 * paths + fields;
        self.effects.push(effect);
        self.taken = taken;
        Ok(())
    }

    /// Returns the block's usage after adding a transaction that uses `more`. Fails if that would exceed the block's capacity,
    /// `share` or the transaction limit.
    fn taken_with(&self, more: Room, share: Room) -> Result<Room, Left> {
        let taken = self.taken.plus(more);
        let fits = self.effects.len() < MAX_TRANSACTIONS && taken.min(self.room).min(share) == taken;
        if fits { Ok(taken) } else { Err(Left::NoRoom) }
    }
}
