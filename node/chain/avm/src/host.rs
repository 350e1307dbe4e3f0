//! Defines the interface through which the AVM reads state and records the side effects of a transaction.

use std::sync::Arc;

use ollin_protocol::blob::PublicLog;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::L2ToL1Message;

use crate::halt::ExceptionalHalt;
use crate::program::AvmProgram;

/// The AVM's access to the state, including the transaction's changes so far. The implementation enforces the per-transaction
/// limits, and silos values (hashes them with the contract's address).
pub trait AvmHost {
    /// An error that aborts the whole transaction. Contracts cannot catch it.
    type Error;
    /// A savepoint to which side effects can be rolled back.
    type Mark;

    /// Returns a savepoint for the current state.
    fn mark(&self) -> Self::Mark;
    /// Rolls back all side effects made since the savepoint `to`.
    fn undo(&mut self, to: Self::Mark);
    /// Checks whether execution may continue. The AVM calls this every few hundred instructions, and aborts on an error.
    fn proceed(&self) -> Result<(), Self::Error>;

    /// Returns the decoded bytecode to run for a call to `contract`.
    fn program(&mut self, contract: Fr) -> Result<Arc<AvmProgram>, Trap<Self::Error>>;
    /// Returns the contract instance at `address`, if there is one.
    fn instance(&self, address: Fr) -> Result<Option<Instance>, Self::Error>;
    /// Reads a public storage slot of any contract.
    fn storage(&self, contract: Fr, slot: Fr) -> Result<Fr, Self::Error>;
    /// Returns the leaf at `index` of the note hash tree, or zero if the leaf is unset.
    fn note_hash(&self, index: u64) -> Result<Fr, Self::Error>;
    /// Returns the leaf at `index` of the L1-to-L2 message tree, or zero if the leaf is unset.
    fn message(&self, index: u64) -> Result<Fr, Self::Error>;
    /// Checks whether a nullifier has been emitted. `nullifier` must already be siloed (hashed with its contract's address).
    fn has_nullifier(&self, nullifier: Fr) -> Result<bool, Self::Error>;

    /// Writes a public storage slot. Returns true if this is the transaction's first write to that slot.
    fn store(&mut self, contract: Fr, slot: Fr, value: Fr) -> Result<bool, ExceptionalHalt>;
    /// Emits a note hash. The host must silo it, that is, hash it with the address `contract`.
    fn emit_note_hash(&mut self, contract: Fr, note_hash: Fr) -> Result<(), ExceptionalHalt>;
    /// Emits a nullifier. The host must silo it, that is, hash it with the address `contract`.
    fn emit_nullifier(&mut self, contract: Fr, nullifier: Fr) -> Result<(), Trap<Self::Error>>;
    fn emit_log(&mut self, log: PublicLog) -> Result<(), ExceptionalHalt>;
    fn send_message(&mut self, message: L2ToL1Message) -> Result<(), Trap<Self::Error>>;
}

/// The fields of a contract instance that other contracts can read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Instance {
    /// The address that is allowed to initialize the contract.
    pub deployer: Fr,
    /// The id of the contract's class at the block's timestamp.
    pub class_id: Fr,
    /// The hash of the constructor's selector and arguments.
    pub initialization_hash: Fr,
}

/// The reason that an instruction did not complete.
#[derive(Debug)]
pub enum Trap<E> {
    /// The current call halts, and its caller continues.
    Halt(ExceptionalHalt),
    /// The host failed, which aborts the whole transaction.
    Host(E),
}

impl<E> From<ExceptionalHalt> for Trap<E> {
    fn from(halt: ExceptionalHalt) -> Self {
        Self::Halt(halt)
    }
}
