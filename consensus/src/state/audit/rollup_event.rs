//! The audit events of the rollups that were added to an open cluster.

use std::num::NonZeroU64;

use alloy_primitives::Address;
use ollin_guard::DutyKind;
use ollin_protocol::units::{SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use super::AuditEvent;

/// A change to a later rollup's guard, with the meaning of the [`AuditEvent`] of the same name and in that rollup's own slots.
///
/// A change to attesters does not list them again, because the first rollup's record with the same log index does. The position
/// of a variant is part of the record's hash, so append new variants and never reorder them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum RollupEvent {
    Opened { genesis_time: u64, slot_duration: NonZeroU64, floor: Slot },
    Duties { slot: Slot, kind: DutyKind, attesters: Vec<Address>, root: SigningRoot },
    Floor { slot: Slot },
    Watermark { slot: Slot },
    Closed { slot: Slot },
    Added { floor: Slot },
    Released { last_slot: Slot },
    Frozen { slot: Slot },
    Unfrozen { floor: Slot },
}

impl RollupEvent {
    /// Converts an event of a later rollup's guard. Returns `None` for the events that such a guard never has.
    pub(super) fn of(event: AuditEvent) -> Option<Self> {
        Some(match event {
            AuditEvent::Duties { slot, kind, attesters, root } => Self::Duties { slot, kind, attesters, root },
            AuditEvent::Floor { slot } => Self::Floor { slot },
            AuditEvent::Watermark { slot } => Self::Watermark { slot },
            AuditEvent::Closed { slot } => Self::Closed { slot },
            AuditEvent::Added { floor, .. } | AuditEvent::AddedBatch { floor, .. } => Self::Added { floor },
            AuditEvent::Released { last_slot, .. } | AuditEvent::ReleasedBatch { last_slot, .. } => Self::Released { last_slot },
            AuditEvent::Frozen { duty, .. } => Self::Frozen { slot: duty.slot },
            AuditEvent::Unfrozen { floor, .. } => Self::Unfrozen { floor },
            AuditEvent::Bound { .. }
            | AuditEvent::Imported { .. }
            | AuditEvent::Opened { .. }
            | AuditEvent::OnRollup { .. }
            | AuditEvent::ProposalsStopped { .. }
            | AuditEvent::ProposalsResumed { .. } => {
                return None;
            }
        })
    }
}
