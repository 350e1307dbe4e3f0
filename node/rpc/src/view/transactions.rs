//! Pool, world state and the last block, as one replica has them.

use alloy_primitives::B256;
use ollin_protocol::units::{BlockNumber, ReplicaId, Slot};
use serde::{Deserialize, Serialize};

/// What a full replica knows of transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionsSection {
    /// Whether proofs are verified. On the `local` network they are not.
    pub proofs_checked: bool,
    /// What waits for a block.
    pub pool: PoolSection,
    /// The five trees. While L1 is being read this is how far that has come; `null` if they cannot be read.
    pub state: Option<StateSection>,
    /// The newest block on L1.
    pub last_block: Option<LastBlock>,
    /// The newest block with transactions that this process has built or repeated.
    pub last_executed: Option<LastExecuted>,
}

/// The pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolSection {
    /// Transactions.
    pub pending: usize,
    /// Their bytes.
    pub bytes: usize,
    /// How long the oldest has waited.
    pub oldest_ms: Option<u64>,
}

/// Height and roots of the world state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateSection {
    /// The last block in it.
    pub block: BlockNumber,
    /// Of block hashes.
    pub archive: B256,
    /// Of note hashes.
    pub note_hashes: B256,
    /// Of nullifiers.
    pub nullifiers: B256,
    /// Of public data.
    pub public_data: B256,
    /// Of messages from L1.
    pub messages: B256,
}

/// A block on L1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastBlock {
    /// Its number.
    pub number: BlockNumber,
    /// Its slot.
    pub slot: Slot,
    /// Its transactions.
    pub transactions: usize,
    /// What they were billed for.
    pub mana: u64,
}

/// A block that was executed here.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastExecuted {
    /// Its number.
    pub number: BlockNumber,
    /// Its slot.
    pub slot: Slot,
    /// Its transactions.
    pub transactions: usize,
    /// Spent on them.
    pub execution_us: u64,
    /// Spent on the trees.
    pub hashing_us: u64,
    /// Who came to the same before it was claimed; known where it was built.
    pub rehearsed_by: Option<ReplicaId>,
}
