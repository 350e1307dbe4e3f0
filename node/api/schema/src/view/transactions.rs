//! The section of the cluster status about one replica's transaction pool, world state and latest block.

use alloy_primitives::B256;
use ollin_protocol::units::{BlockNumber, ReplicaId, Slot};
use serde::{Deserialize, Serialize};

/// The status of a full replica's transaction pool, world state and block execution.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionsSection {
    /// True if transaction proofs are verified. `PROVER_REAL_PROOFS` turns that on.
    pub proofs_checked: bool,
    /// The verifier's results, or `null` if proofs are not verified.
    pub proofs: Option<ProofsSection>,
    /// The transactions that are waiting for a block.
    pub pool: PoolSection,
    /// The latest block and the roots of the five world state trees, or `null` if they cannot be read. During a sync from L1,
    /// this shows the progress.
    pub state: Option<StateSection>,
    /// The latest L2 block that has been published on L1.
    pub last_block: Option<LastBlock>,
    /// The latest block with transactions that this process has built or re-executed.
    pub last_executed: Option<LastExecuted>,
}

/// The results of verifying proofs since this process started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProofsSection {
    /// The number of valid proofs.
    pub accepted: u64,
    /// The number of invalid proofs.
    pub refused: u64,
    /// The number of proofs that got no verdict, because the verifier failed or its queue was full.
    pub unanswered: u64,
    /// True if the verifier's last self-test passed.
    pub verifier_works: bool,
}

/// A summary of the transaction pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolSection {
    pub pending: usize,
    /// The total size of the pending transactions, in bytes.
    pub bytes: usize,
    /// The time for which the oldest pending transaction has waited, in milliseconds.
    pub oldest_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateSection {
    /// The latest block applied to the world state.
    pub block: BlockNumber,
    /// The root of the archive tree, which holds the block hashes.
    pub archive: B256,
    pub note_hashes: B256,
    pub nullifiers: B256,
    pub public_data: B256,
    /// The root of the L1-to-L2 message tree.
    pub messages: B256,
}

/// A summary of an L2 block that has been published on L1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastBlock {
    pub number: BlockNumber,
    pub slot: Slot,
    pub transactions: usize,
    /// The total mana (Aztec's L2 gas) that the block's transactions were billed for.
    pub mana: u64,
}

/// A summary of a block that this replica executed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastExecuted {
    pub number: BlockNumber,
    pub slot: Slot,
    pub transactions: usize,
    /// The time spent executing the transactions, in microseconds.
    pub execution_us: u64,
    /// The time spent hashing the state trees, in microseconds.
    pub hashing_us: u64,
    /// The other replica that rehearsed the block, that is, executed it with the same result before it was claimed. This is set
    /// only on the replica that built the block.
    pub rehearsed_by: Option<ReplicaId>,
}
