//! The [`Duty`] type, which identifies a message that an attester may sign at most once.

use alloy_primitives::Address;
use ollin_units::DutyKind;
use ollin_units::{BlockIndex, Slot};
use serde::{Deserialize, Serialize};

/// The identity of a message that an attester may sign at most once on the cluster's rollup.
///
/// Duties are ordered by slot first. In a sorted map, the duties of a slot are therefore adjacent and the oldest form a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
#[display("{kind} of {attester} in slot {slot}")]
pub struct Duty {
    pub slot: Slot,
    /// The kind of message that is signed, such as a block proposal or an attestation.
    pub kind: DutyKind,
    /// The address of the attester that has this duty.
    pub attester: Address,
}

impl Duty {
    /// Returns the duty that sorts first in `slot`, for use as a range bound. Its attester is the zero address, which no real
    /// attester has.
    pub(crate) fn first_of(slot: Slot) -> Self {
        Self { slot, kind: DutyKind::BlockProposal { index: BlockIndex::new(0) }, attester: Address::ZERO }
    }
}
