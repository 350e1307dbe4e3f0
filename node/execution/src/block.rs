//! A block, one transaction after the other.
//!
//! Source: npm @aztec/simulator 4.1.2, `src/public/public_processor/public_processor.ts`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use ollin_protocol::blob::TxEffect;
use ollin_protocol::chain::BlockContent;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{Gas, Tx};
use ollin_protocol::units::BlockNumber;
use ollin_world_state::{Fork, Published, ReadError, SealError, Sealed};

use crate::invalid::Reasons;
use crate::left::{Failure, Left};
use crate::phase::{Executed, execute};
use crate::private::{Private, blob_fields, check_provable};
use crate::purpose::{Payment, Purpose};
use crate::room::{MAX_TRANSACTIONS, Room};
use crate::runtime::Runtime;
use crate::state::{Conditions, State};
use crate::validation::validate;

/// Bytes of code that one permutation takes into a class id.
const CODE_BYTES_PER_HASH: usize = 3 * 31;

/// A block under construction.
#[derive(Debug)]
pub struct Block {
    state: State,
    effects: Vec<TxEffect>,
    room: Room,
    taken: Room,
    /// The classes whose code was run, with its length.
    classes: BTreeMap<Fr, usize>,
}

impl Block {
    /// Begins the block in `fork`, which must have the checkpoint's messages from L1: public calls read them. It may take a whole
    /// checkpoint.
    pub fn new(fork: Fork, conditions: Conditions, runtime: Arc<Runtime>) -> Self {
        let (room, state) =
            (Room::of_checkpoint(conditions.mana_limit), State { fork, published: Arc::default(), conditions, runtime });
        Self { state, effects: Vec::new(), room, taken: Room::default(), classes: BTreeMap::new() }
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
        execute(&self.state, tx, Private::of(tx)?, Purpose::Block(None))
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

    /// Adds a transaction as a proposer does: only if there is room for all the gas that it allows itself, and if its public calls end
    /// before the deadline. It refuses a function broadcast, which [`Self::add`] executes.
    ///
    /// # Errors
    /// [`Left`].
    pub fn offer(&mut self, tx: &Tx, deadline: Option<Instant>) -> Result<(), Left> {
        let allowed = tx.data.constants.gas_settings.gas_limits;
        self.taken_with(allowed, 0)?;
        let private = self.admit(tx)?;
        check_provable(tx)?;
        self.taken_with(allowed, private.fields)?;
        self.push(execute(&self.state, tx, private, Purpose::Block(deadline))?)
    }

    /// Adds a transaction as whoever repeats the block does: by the gas that it has used. Its form must have been checked.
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
        let purpose = Purpose::Block(deadline);
        if purpose.is_overdue() {
            return Err(Left::NoTime);
        }
        self.push(execute(&self.state, tx, self.admit(tx)?, purpose)?)
    }

    /// Roughly how many permutations the block costs that a proposer's clock has not seen: nothing is hashed before it is sealed, and
    /// whoever repeats it may have to check code that was cached here.
    pub fn hashes_ahead(&self) -> usize {
        // A nullifier or a slot changes the path of an old leaf, of which some 16 levels are shared with no other.
        let paths = |effect: &TxEffect| effect.nullifiers.len() + effect.public_data_writes.len();
        let in_trees = self.effects.iter().map(|effect| 14 + 2 * effect.note_hashes.len() + 18 * paths(effect));
        in_trees.sum::<usize>() + self.taken.fields + self.classes.values().sum::<usize>() / CODE_BYTES_PER_HASH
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

    fn push(&mut self, executed: Executed) -> Result<(), Left> {
        let gas = Gas { da_gas: executed.total_gas.da_gas, l2_gas: executed.billed_gas.l2_gas };
        let taken = self.taken_with(gas, blob_fields(&executed.effect)?)?;
        self.state.fork.apply(&executed.effect)?;
        if !executed.published.is_empty() {
            Arc::make_mut(&mut self.state.published).extend(executed.published);
        }
        self.classes.extend(executed.classes);
        self.effects.push(executed.effect);
        self.taken = taken;
        Ok(())
    }

    /// What the block takes with one more transaction, if it has room for that.
    fn taken_with(&self, gas: Gas, fields: usize) -> Result<Room, Left> {
        let taken = self.taken.plus(Room { mana: gas.l2_gas.into(), da_gas: gas.da_gas.into(), fields });
        let fits = self.effects.len() < MAX_TRANSACTIONS && taken.min(self.room) == taken;
        if fits { Ok(taken) } else { Err(Left::NoRoom) }
    }
}
