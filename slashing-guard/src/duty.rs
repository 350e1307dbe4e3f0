//! What an attester may sign at most once.

use std::fmt;

use alloy_primitives::Address;
use ollin_protocol::duty_kind::DutyKind;
use ollin_protocol::units::{BlockIndex, Slot};
use serde::{Deserialize, Serialize};

/// One thing that one attester may sign at most once on the rollup that the cluster is bound to.
///
/// Ordered by slot first, so that all duties of a slot lie together and old ones leave as a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Duty {
    /// The proposing window it belongs to.
    pub slot: Slot,
    /// What is signed in it.
    pub kind: DutyKind,
    /// The address whose key signs.
    pub attester: Address,
}

impl Duty {
    /// The smallest duty of `slot` in the order of duties; no attester has this address.
    pub(crate) fn first_of(slot: Slot) -> Self {
        Self { slot, kind: DutyKind::BlockProposal { index: BlockIndex::new(0) }, attester: Address::ZERO }
    }
}

impl fmt::Display for Duty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} in slot {}", self.kind, self.attester, self.slot)
    }
}
