//! A short digest of a replica's applied state, for comparing replicas in the simulation.

use sha2::{Digest, Sha256};

use crate::state::ReplicatedState;

/// A digest of a replica's state after it applied an entry. Replicas that applied the same history have equal digests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateDigest {
    /// The index of the last applied entry.
    pub index: u64,
    /// The hash chain over all log entries up to `index` (safety rule R2).
    pub chain: [u8; 32],
    /// The SHA-256 hash of the encoded state.
    pub state: [u8; 32],
}

impl StateDigest {
    pub(crate) fn of(state: &ReplicatedState) -> Option<Self> {
        let applied = state.applied()?;
        let hash = Sha256::new_with_prefix(state.encode()).finalize().into();
        Some(Self { index: applied.index, chain: *applied.chain.as_bytes(), state: hash })
    }
}
