//! The parsed entries of an outlet record: signatures and L1 transactions that left a replica.

use std::fmt;
use std::sync::Arc;

use alloy_primitives::{Address, B256, FixedBytes};
use ollin_guard::Duty;
use ollin_protocol::units::{ReplicaId, SigningRoot, Slot};

/// A signature or L1 transaction that left a replica, parsed from a `keystore` or `l1` line of its outlet record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Emission {
    /// The replica that wrote the outlet record line, with the time and the line's position in the file.
    pub origin: LineOrigin,
    pub emitted: Emitted,
}

/// A `gossip` line of an outlet record, written just before a replica publishes or forwards one of our signatures.
///
/// Each process, whether leader or follower, writes one such line per duty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GossipLine {
    /// The replica that wrote the line, with the time and the line's position in the outlet record.
    pub origin: LineOrigin,
    pub signature: EmittedSignature,
}

/// The source of an outlet record line: the replica that wrote it, the time, and its position in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LineOrigin {
    /// The file name of the outlet record.
    pub file: Arc<str>,
    /// The line number in the file, starting at 1.
    pub line: usize,
    /// Wall clock of the replica, in milliseconds since 1970.
    pub time_ms: u64,
    pub replica: ReplicaId,
}

/// A signature or transaction that left a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Emitted {
    /// The keystore returned a signature.
    Signature(EmittedSignature),
    /// A signed transaction was sent to L1.
    Transaction(EmittedTransaction),
}

/// A signature over the root of a duty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EmittedSignature {
    /// The duty that was signed, with its chain and rollup.
    pub key: DutyKey,
    pub root: SigningRoot,
    /// The ECDSA signature, encoded as `r ‖ s ‖ v`.
    pub bytes: FixedBytes<65>,
}

/// A duty together with its chain and rollup. At most one signing root may ever be signed for each such key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DutyKey {
    pub chain_id: u64,
    pub rollup: Address,
    pub duty: Duty,
}

/// A signed L1 transaction that a replica sent, as listed in its outlet record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EmittedTransaction {
    /// The attempt in the signing log that this transaction was built from.
    pub attempt: AttemptKey,
    pub rollup: Address,
    /// The slot that the transaction was built for.
    pub slot: Slot,
    pub hash: B256,
    /// The hash that is the same on all replicas. It is that of the unsigned transaction if a hardware module has signed.
    pub content: B256,
    /// The signing root of the bundle that the transaction publishes, or `None` for a cancellation.
    pub root: Option<SigningRoot>,
}

/// The identifier of an attempt to send an L1 transaction: chain, publisher, nonce and attempt number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AttemptKey {
    pub chain_id: u64,
    /// The L1 account that sends and pays for the transaction.
    pub publisher: Address,
    pub nonce: u64,
    /// Number of the attempt at this nonce, from 0.
    pub number: u32,
}

impl LineOrigin {
    /// Checks whether this line was written before `other`.
    ///
    /// Lines of the same file are compared by position. Lines of different files are compared by timestamp, which works because
    /// all replicas of a run share the machine's clock.
    pub fn precedes(&self, other: &Self) -> bool {
        if self.file == other.file { self.line < other.line } else { self.time_ms <= other.time_ms }
    }
}

impl fmt::Display for LineOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "replica {} at {} ms ({}:{})", self.replica, self.time_ms, self.file, self.line)
    }
}

impl fmt::Display for Emitted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Signature(signature) => write!(f, "signature of root {} for {}", signature.root, signature.key),
            Self::Transaction(transaction) => write!(f, "transaction {} as {}", transaction.hash, transaction.attempt),
        }
    }
}

impl fmt::Display for DutyKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (chain {}, rollup {})", self.duty, self.chain_id, self.rollup)
    }
}

impl fmt::Display for AttemptKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "attempt {} at nonce {} of publisher {} (chain {})", self.number, self.nonce, self.publisher, self.chain_id)
    }
}
