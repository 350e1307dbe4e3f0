//! The guard's state for each attester, and the evidence that freezes an attester.

use alloy_primitives::B256;
use ollin_units::{L1BlockNumber, SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use crate::{Duty, Usage};

/// The guard's state for one attester. It is never deleted, so that a released attester cannot be added again as if it were new.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttesterState {
    /// The attester's mode (native or drop-in), which never changes.
    pub usage: Usage,
    /// The attester's own floor, which applies in addition to the cluster's floor. It is set when the attester is added after
    /// setup or is unfrozen, and is `None` otherwise.
    pub floor: Option<Slot>,
    /// The last slot in which the attester may be granted duties, or `None` if it has not been released.
    pub released: Option<Slot>,
    /// The latest evidence that the attester's key has signed outside this cluster. While this is set, the attester is granted
    /// nothing. An operator clears it with `Unfreeze`.
    pub frozen: Option<ForeignSignature>,
    /// The last slot in which the key may have signed outside this cluster, set when an operator unfreezes the attester. The
    /// attester is granted nothing at or below this slot, not even duties that are already bound.
    pub thawed: Option<Slot>,
}

/// A report that one of this cluster's attester keys made a signature outside the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignSignature {
    /// The duty that was signed outside this cluster.
    pub duty: Duty,
    /// The root that was signed outside this cluster.
    pub root: SigningRoot,
    /// The place where the signature was observed.
    pub seen: Sighting,
}

/// The place where a signature from outside this cluster was observed.
///
/// The position of a variant is part of the log's and the snapshot's format: append, never reorder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
pub enum Sighting {
    /// The signature was in a checkpoint on L1.
    #[display("L1 block {block}, transaction {transaction}")]
    L1 {
        /// The L1 block that contained the transaction at the time it was read.
        block: L1BlockNumber,
        /// The hash of the L1 transaction that published the checkpoint with the foreign signature.
        transaction: B256,
    },
    /// The signature was in a message on the p2p network. The log accepts this variant from rules version 3 onwards.
    #[display("heard by gossip")]
    Gossip,
}

impl ForeignSignature {
    /// Returns the same evidence for the guard of another rollup, where its time falls into `slot`.
    pub const fn in_slot(self, slot: Slot) -> Self {
        Self { duty: Duty { slot, ..self.duty }, ..self }
    }
}
