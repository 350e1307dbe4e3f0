//! A block, one transaction after the other.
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
    /// Roughly how many permutations sealing the block will take.
    hashes_ahead: usize,
}

impl Block {
    /// Begins the block in `fork`, which must have the checkpoint's messages from L1: public calls read them. It may take a whole
    /// checkpoint.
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

    /// With the contracts of the blocks before it that are not on disk.
    #[must_use]
    pub fn knowing(mut self, published: Arc<Published>) -> Self {
        self.state.published = published;
        self
    }

    /// From now on the block, with what it holds already, keeps to `room` too.
    pub fn confine(&mut self, room: Room) {
        self.room = self.room.min(room);
    }

    /// Returns the most that the block may take.
    pub const fn room(&self) -> Room {
        self.room
    }

    /// Returns what its transactions have taken.
    pub const fn taken(&self) -> Room {
        self.taken
    }

    /// Tells whether a transaction of that cost may still fit, if the block keeps to `share`.
    pub fn may_fit(&self, cost: LeastCost, share: Room) -> bool {
        self.taken_with(cost.gas, share).is_ok()
    }

    /// Its number.
    pub const fn number(&self) -> BlockNumber {
        self.state.conditions.block
    }

    /// What keeps a transaction from being the next one, as far as is known without running it.
    ///
    /// # Errors
    /// [`ReadError`], which says nothing of the transaction.
    pub fn validate(&self, tx: &Tx) -> Result<Reasons, ReadError> {
        validate(tx, &self.state)
    }

    /// What a transaction would do as the next one, without validators and whether or not there is room.
    ///
    /// # Errors
    /// [`Left`].
    pub fn simulate(&self, tx: &Tx) -> Result<Executed, Left> {
        execute(&self.state, tx, Private::of(tx)?, Purpose::Repeat(None))
    }

    /// The same for a wallet: with debug logs, and with a look at the nullifiers that no revert could take back.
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

    /// Adds a transaction as a proposer does: only if the block then keeps to `share` too, and if the public calls end before the
    /// deadline. What counts is the gas that was used, because wallets' default limits are far above it.
    ///
    /// Unlike [`Self::add`], it refuses a function broadcast, and a contract whose class no prover would accept.
    ///
    /// # Errors
    /// [`Left`].
    pub fn offer(&mut self, tx: &Tx, share: Room, deadline: Option<Instant>) -> Result<(), Left> {
        let private = self.admit(tx)?;
        private.check_provable()?;
        self.taken_with(Room { fields: private.fields, ..LeastCost::of(tx).gas }, share)?;
        self.push(execute(&self.state, tx, private, Purpose::Build(deadline))?, share)
    }

    /// Adds a transaction as whoever repeats the block does. Its form must have been checked.
    ///
    /// # Errors
    /// [`Left`].
    pub fn add(&mut self, tx: &Tx) -> Result<(), Left> {
        self.add_before(tx, None)
    }

    /// Does the same as [`Self::add`], and gives up with [`Left::NoTime`] once `deadline` has come.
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

    /// Returns roughly how many permutations the block will still cost. Nothing is hashed before it is sealed.
    pub const fn hashes_ahead(&self) -> usize {
        self.hashes_ahead
    }

    /// Hashes the trees.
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
        // A nullifier or a slot changes the path of an old leaf, of which some 16 levels are shared with no other.
        let paths = effect.nullifiers.len() + effect.public_data_writes.len();
        self.hashes_ahead += 14 + 2 * effect.note_hashes.len() + 18 * paths + fields;
        self.effects.push(effect);
        self.taken = taken;
        Ok(())
    }

    /// Returns what the block takes with one more transaction, if that fits its room and `share`.
    fn taken_with(&self, more: Room, share: Room) -> Result<Room, Left> {
        let taken = self.taken.plus(more);
        let fits = self.effects.len() < MAX_TRANSACTIONS && taken.min(self.room).min(share) == taken;
        if fits { Ok(taken) } else { Err(Left::NoRoom) }
    }
}
