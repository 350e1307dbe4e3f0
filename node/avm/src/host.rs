//! What the machine asks of the transaction around it.

use std::sync::Arc;

use ollin_protocol::blob::PublicLog;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::L2ToL1Message;

use crate::halt::Halt;
use crate::program::Program;

/// The state as the transaction has left it so far. Siloing and the transaction's limits are the host's.
pub trait Host {
    /// What ends the whole transaction, and no contract can catch.
    type Error;
    /// A moment to come back to.
    type Mark;

    /// The present moment.
    fn mark(&self) -> Self::Mark;
    /// Takes back the side effects since then.
    fn undo(&mut self, to: Self::Mark);
    /// Asked every few hundred instructions whether to go on.
    fn proceed(&self) -> Result<(), Self::Error>;

    /// The code to run for a call.
    fn program(&mut self, contract: Fr) -> Result<Arc<Program>, Trap<Self::Error>>;
    /// The contract at an address.
    fn instance(&self, address: Fr) -> Result<Option<Instance>, Self::Error>;
    /// A slot of any contract.
    fn storage(&self, contract: Fr, slot: Fr) -> Result<Fr, Self::Error>;
    /// A leaf of the note hash tree; zero if it is unset.
    fn note_hash(&self, index: u64) -> Result<Fr, Self::Error>;
    /// A leaf of the tree of messages from L1; zero if it is unset.
    fn message(&self, index: u64) -> Result<Fr, Self::Error>;
    /// Whether a siloed nullifier was emitted.
    fn has_nullifier(&self, nullifier: Fr) -> Result<bool, Self::Error>;

    /// Writes a slot, and says whether this is the transaction's first write to it.
    fn store(&mut self, contract: Fr, slot: Fr, value: Fr) -> Result<bool, Halt>;
    /// Emits a note hash that is not siloed yet.
    fn emit_note_hash(&mut self, contract: Fr, note_hash: Fr) -> Result<(), Halt>;
    /// Emits a nullifier that is not siloed yet.
    fn emit_nullifier(&mut self, contract: Fr, nullifier: Fr) -> Result<(), Trap<Self::Error>>;
    /// Emits a log.
    fn emit_log(&mut self, log: PublicLog) -> Result<(), Halt>;
    /// Sends a message to L1.
    fn send_message(&mut self, message: L2ToL1Message) -> Result<(), Trap<Self::Error>>;
}

/// What one contract can learn of another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Instance {
    /// Who may initialise it.
    pub deployer: Fr,
    /// Its class at the block's time.
    pub class_id: Fr,
    /// Hash of its constructor's selector and arguments.
    pub initialization_hash: Fr,
}

/// Why an instruction does not complete.
#[derive(Debug)]
pub enum Trap<E> {
    /// The call ends, and its caller goes on.
    Halt(Halt),
    /// The transaction ends.
    Host(E),
}

impl<E> From<Halt> for Trap<E> {
    fn from(halt: Halt) -> Self {
        Self::Halt(halt)
    }
}
