//! Distinct types for slots, epochs, block numbers, indices, replica ids and signing roots, so that they cannot be mixed up.
//!
//! The guard and `ollin-protocol` share them. A claim uses them like this:
//!
//! 1. The claim names its duty by an attester, a [`Slot`] and a [`DutyKind`]. A block proposal also has a [`BlockIndex`].
//! 2. `ollin-protocol` computes the [`SigningRoot`] of the payload.
//! 3. The guard compares that root with the one that is bound to the duty. It never computes a hash, so it needs only this crate.

use std::fmt;

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};

mod duty_kind;
mod duty_name;

pub use duty_kind::DutyKind;
pub use duty_name::DutyName;

/// Declares a `u64` newtype with checked arithmetic and deliberately no `From<u64>`.
macro_rules! number {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(u64);

        impl $name {
            pub const fn new(number: u64) -> Self {
                Self(number)
            }

            pub const fn get(self) -> u64 {
                self.0
            }

            /// Returns the next number, or `None` at `u64::MAX`.
            pub fn next(self) -> Option<Self> {
                self.0.checked_add(1).map(Self)
            }

            /// Returns the previous number, or `None` at zero.
            pub fn previous(self) -> Option<Self> {
                self.0.checked_sub(1).map(Self)
            }

            pub fn saturating_add(self, count: u64) -> Self {
                Self(self.0.saturating_add(count))
            }

            pub fn saturating_sub(self, count: u64) -> Self {
                Self(self.0.saturating_sub(count))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number!(
    /// The number of an L2 slot, the period in which one proposer may propose a checkpoint. Slots are counted from the rollup's
    /// genesis, and their length always comes from `Rollup.getSlotDuration()`.
    Slot
);
number!(
    /// The number of an epoch, which is a sequence of `Rollup.getEpochDuration()` slots that share one committee.
    Epoch
);
number!(
    /// Height of an L2 block; genesis is 0.
    BlockNumber
);
number!(
    /// The number of a checkpoint, the group of blocks that is published to L1. There is at most one checkpoint per slot, and
    /// genesis is 0.
    CheckpointNumber
);
number!(
    /// Position of a block in its checkpoint, from 0.
    BlockIndex
);
number!(L1BlockNumber);
number!(
    /// The number that the operator assigned to a replica in `cluster.json`. It is separate from the replica's Raft id.
    ReplicaId
);

/// The 32 bytes that ECDSA signs for a duty. They are the EIP-191 hash of the official message hash, or the EIP-712 digest of a
/// vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
#[serde(transparent)]
pub struct SigningRoot(B256);

impl SigningRoot {
    /// Wraps a digest as a signing root. Call this only with a digest that was computed from a payload, or when decoding a stored
    /// root.
    pub const fn new(digest: B256) -> Self {
        Self(digest)
    }

    pub const fn get(&self) -> &B256 {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_slot_has_no_successor_and_the_first_no_predecessor() {
        assert_eq!(Slot::new(u64::MAX).next(), None);
        assert_eq!(Slot::new(0).previous(), None);
        assert_eq!(Slot::new(6).next(), Some(Slot::new(7)));
    }
}
