//! The only block of a checkpoint, one transaction after the other.
//!
//! Source: npm @aztec/simulator 4.1.2, `src/public/public_processor/public_processor.ts`.

use ollin_protocol::blob::{FIELDS_PER_BLOB, MAX_BLOBS, PublicDataWrite, TxEffect};
use ollin_protocol::chain::BlockContent;
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::fee_juice_balance_slot;
use ollin_protocol::tx::{Gas, Tx};
use ollin_protocol::units::BlockNumber;
use ollin_world_state::{ApplyError, Fork, ReadError, SealError};

use crate::invalid::{Invalid, Reasons};
use crate::private::{private_effect, unprovable};
use crate::validation::{Conditions, MAX_GAS, validate};

/// The most transactions of a block, whatever the rollup's mana allows: whoever repeats it holds all their bodies in memory.
pub const MAX_TRANSACTIONS: usize = 1024;

/// Blob fields for transactions: all but the seven of the block's end and the one of the checkpoint's.
const MAX_FIELDS: usize = MAX_BLOBS * FIELDS_PER_BLOB - 8;

/// A block under construction.
#[derive(Debug)]
pub struct Block {
    fork: Fork,
    conditions: Conditions,
    effects: Vec<TxEffect>,
    mana: u64,
    da_gas: u64,
    fields: usize,
}

/// Why a transaction was left out. The block is as it was.
#[derive(Debug, thiserror::Error)]
pub enum Left {
    /// It may fit another block.
    #[error("the block has no room for it")]
    NoRoom,
    /// It fits no block on this chain, unless it was only [`Reasons::is_skipped`].
    #[error("{0}")]
    Invalid(Reasons),
    /// The state cannot be read.
    #[error(transparent)]
    State(#[from] ReadError),
}

impl Block {
    /// Begins the block in `fork`.
    pub const fn new(fork: Fork, conditions: Conditions) -> Self {
        Self { fork, conditions, effects: Vec::new(), mana: 0, da_gas: 0, fields: 0 }
    }

    /// Its number.
    pub const fn number(&self) -> BlockNumber {
        self.conditions.block
    }

    /// Adds a transaction as a proposer does: only if there is room for all the gas that it allows itself.
    ///
    /// # Errors
    /// [`Left`].
    pub fn offer(&mut self, tx: &Tx) -> Result<(), Left> {
        if self.has_room(tx.data.constants.gas_settings.gas_limits) { self.add(tx) } else { Err(Left::NoRoom) }
    }

    /// Adds a transaction as whoever repeats the block does: by the gas that it has used. Its form must have been checked.
    ///
    /// # Errors
    /// [`Left`].
    pub fn add(&mut self, tx: &Tx) -> Result<(), Left> {
        let reasons = validate(&tx.data, &self.fork, &self.conditions)?;
        if !reasons.is_empty() {
            return Err(Left::Invalid(reasons));
        }
        let effect = self.with_fee(tx, private_effect(tx)?)?;
        let fields = self.fields + effect.to_fields().map_err(unprovable)?.to_fields().len();
        if fields > MAX_FIELDS || !self.has_room(tx.data.gas_used) {
            return Err(Left::NoRoom);
        }
        self.fork.apply(&effect)?;
        self.effects.push(effect);
        self.fields = fields;
        self.mana += u64::from(tx.data.gas_used.l2_gas);
        self.da_gas += u64::from(tx.data.gas_used.da_gas);
        Ok(())
    }

    /// Roughly how many permutations the block will cost from here to its header. Nothing is hashed before it is sealed, so that a
    /// proposer's clock alone does not tell when to stop.
    pub fn hashes_ahead(&self) -> usize {
        // A nullifier changes the path of its low leaf, of which some 16 levels are shared with no other.
        let in_trees = self.effects.iter().map(|effect| 32 + 2 * effect.note_hashes.len() + 18 * effect.nullifiers.len());
        in_trees.sum::<usize>() + self.fields
    }

    /// Hashes the trees.
    ///
    /// # Errors
    /// [`SealError`].
    pub fn seal(self) -> Result<BlockContent, SealError> {
        Ok(BlockContent { state: self.fork.seal()?.state().partial, effects: self.effects, mana: self.mana })
    }

    fn has_room(&self, gas: Gas) -> bool {
        self.effects.len() < MAX_TRANSACTIONS
            && u128::from(self.mana + u64::from(gas.l2_gas)) <= self.conditions.mana_limit
            && self.da_gas + u64::from(gas.da_gas) <= u64::from(MAX_GAS.da_gas)
    }

    fn with_fee(&self, tx: &Tx, effect: TxEffect) -> Result<TxEffect, Left> {
        let prices = tx.data.constants.gas_settings.effective_fees(&self.conditions.gas_fees).map_err(|_| Invalid::FeePerGas)?;
        let (transaction_fee, leaf_slot) = (tx.data.gas_used.fee(&prices), fee_juice_balance_slot(tx.data.fee_payer));
        let rest = self.fork.public_data(leaf_slot)?.to_u256().checked_sub(transaction_fee.to_u256());
        let value = rest.and_then(|rest| Fr::from_u256(rest).ok()).ok_or(Invalid::Balance)?;
        Ok(TxEffect { transaction_fee, public_data_writes: vec![PublicDataWrite { leaf_slot, value }], ..effect })
    }
}

impl From<Invalid> for Left {
    fn from(reason: Invalid) -> Self {
        Self::Invalid(reason.into())
    }
}

impl From<ApplyError> for Left {
    fn from(error: ApplyError) -> Self {
        match error {
            ApplyError::DuplicateNullifier(_) => Invalid::ExistingNullifier.into(),
            ApplyError::TooMany(_) => unprovable(error).into(),
            ApplyError::Read(error) => error.into(),
        }
    }
}
