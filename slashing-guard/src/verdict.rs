//! The guard's verdicts on a claim, and its reasons for refusing a duty.

use alloy_primitives::Address;
use ollin_units::{SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use crate::{Duty, Usage};

/// The guard's decision for one duty of a claim.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// The duty is bound to the requested root.
    Granted {
        /// True if this claim bound the duty, and false if it was already bound to the same root.
        newly_bound: bool,
    },
    /// The requested root was not granted, and the duty's state is unchanged.
    Refused(Refusal),
}

/// The reason that the guard refused the requested root for a duty. Retrying the claim is pointless, except after
/// [`Refusal::Sealed`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The duty is already bound to a different root. The caller must continue with the bound payload and must never sign the
    /// requested root.
    #[error("{duty} is bound to {bound}, requested {requested}")]
    Conflict {
        duty: Duty,
        /// The root that the duty is already bound to.
        bound: SigningRoot,
        requested: SigningRoot,
        /// The payload of the bound root. It is `None` if the duty was imported or the payload has been deleted.
        payload: Option<Vec<u8>>,
    },
    /// The duty is unbound and its slot is at or below the floor, where nothing new may be bound.
    #[error("{duty} is not above the floor {floor}")]
    BelowFloor {
        duty: Duty,
        /// The cluster's or the attester's floor, whichever is higher.
        floor: Slot,
    },
    /// The duty's slot is at or below the watermark. The records of those slots were deleted, so a conflict could not be
    /// detected.
    #[error("{duty} is not above the watermark {watermark}")]
    BelowWatermark { duty: Duty, watermark: Slot },
    /// The cluster does not sign for this attester.
    #[error("attester {attester} is not bound to this cluster")]
    Unbound { attester: Address },
    /// The claim's mode (native or drop-in) differs from the attester's mode.
    #[error("attester {attester} is bound as {bound}, the claim is {requested}: an attester is never both")]
    OtherUsage {
        attester: Address,
        /// The mode that the attester was added with.
        bound: Usage,
        requested: Usage,
    },
    /// The attester is frozen, because its key has signed outside this cluster.
    #[error("attester {attester} is frozen: its key has signed elsewhere")]
    Frozen { attester: Address },
    /// The attester was released, and the duty is later than its last permitted slot.
    #[error("attester {attester} was released after slot {last_slot}")]
    Released {
        attester: Address,
        /// The last slot in which the attester may be granted duties.
        last_slot: Slot,
    },
    /// The cluster's setup is not complete, because `Open` has not been applied yet.
    #[error("the signing log is sealed: it was not opened yet")]
    Sealed,
    /// The slot was closed because the log may have lost claims for it. Even duties that are already bound there are refused.
    #[error("{duty} is not above slot {closed}, closed because a replica may have lost claims")]
    Closed {
        duty: Duty,
        /// The slot up to which the cluster grants nothing.
        closed: Slot,
    },
    /// The attester has been unfrozen, but its key may have signed outside this cluster in the duty's slot. Even duties that are
    /// already bound there are refused.
    #[error("{duty} is not above slot {thawed}, up to which the attester was frozen")]
    Thawed {
        duty: Duty,
        /// The highest slot in which the unfrozen attester is still granted nothing.
        thawed: Slot,
    },
}
