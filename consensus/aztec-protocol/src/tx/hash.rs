//! Defines the hash that identifies a transaction.

use serde::{Deserialize, Serialize};

use crate::field::Fr;

/// The identifier of a transaction, which is a hash of the public inputs of its proof.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/tx/tx_hash.ts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
#[serde(transparent)]
pub struct TxHash(Fr);

impl TxHash {
    /// Wraps a field element as a transaction hash, without verifying it.
    pub const fn new(hash: Fr) -> Self {
        Self(hash)
    }

    /// Returns the hash as a field element, as transaction effects and blobs store it.
    pub const fn get(&self) -> Fr {
        self.0
    }
}
