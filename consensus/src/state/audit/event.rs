//! Audit records, and how they are derived from the commands that the guard applies.

use alloy_primitives::Address;
use ollin_guard::{Claim, Duty, DutyKind, ForeignSignature, Guard, GuardCommand, GuardReply, Sighting, Verdict};
use ollin_protocol::units::{SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use super::RollupEvent;

/// One record in the audit trail's hash chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// The record's position in the audit trail, counted from 0.
    pub number: u64,
    /// The index of the Raft log entry that caused the change.
    pub log_index: u64,
    pub event: AuditEvent,
}

/// A change to the guard's state. A command that changes nothing produces no event.
///
/// The position of a variant is part of the record's hash, so append new variants and never reorder them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum AuditEvent {
    /// The cluster was bound to its L1 chain, its rollup and its first attesters.
    Bound { chain_id: u64, rollup: Address, attesters: Vec<Address> },
    /// An interchange file was imported, with the duties that the keys' previous signer had signed.
    Imported {
        duties: u64,
        /// The last slot in which the previous signer may have signed.
        stop_line: Slot,
    },
    /// The cluster's set-up finished, and the guard began to grant claims.
    Opened {
        /// The cluster's initial floor. No new duty can be bound at or below this slot.
        floor: Slot,
    },
    /// Duties of the same slot and kind were bound to a signing root.
    Duties {
        slot: Slot,
        kind: DutyKind,
        /// The attesters whose duties were newly bound.
        attesters: Vec<Address>,
        /// The only root that may be signed for these duties.
        root: SigningRoot,
    },
    /// The floor was raised.
    Floor { slot: Slot },
    /// The watermark was raised, and the guard removed its records at or below it.
    Watermark { slot: Slot },
    /// Slots were closed to all grants, because a replica may have lost claims for them.
    Closed {
        /// The new closed slot. Nothing is granted at or below it.
        slot: Slot,
    },
    /// An attester was added to the cluster.
    Added {
        attester: Address,
        /// The attester's own floor. None of its duties can be bound at or below this slot.
        floor: Slot,
    },
    /// An attester was released, so that its key can be used outside this cluster.
    Released {
        attester: Address,
        /// The last slot in which the attester may be granted duties.
        last_slot: Slot,
    },
    /// An attester was frozen because its key signed something outside this cluster.
    Frozen {
        /// The duty that was signed outside this cluster.
        duty: Duty,
        root: SigningRoot,
        /// The place where the foreign signature was seen, on L1 or in gossip.
        seen: Sighting,
    },
    /// An operator unfroze an attester.
    Unfrozen {
        attester: Address,
        /// The slot at or below which the attester gets no more grants.
        floor: Slot,
        /// The operator's stated reason for unfreezing the attester.
        reason: String,
    },
    /// Several attesters were added with the same floor.
    AddedBatch { attesters: Vec<Address>, floor: Slot },
    /// Several attesters were released after the same slot.
    ReleasedBatch { attesters: Vec<Address>, last_slot: Slot },
    /// The guard of a later rollup has changed. The events above belong to the first rollup.
    OnRollup { rollup: Address, event: RollupEvent },
    /// An attester's proposals were stopped on all rollups, because its key attested outside this cluster on `rollup`.
    ProposalsStopped { rollup: Address, duty: Duty, root: SigningRoot, seen: Sighting },
    /// An operator let an attester propose again.
    ProposalsResumed { attester: Address, reason: String },
}

/// Returns the audit events for a command that the guard has just applied. `before` summarizes the guard's state before the
/// command, and `after` is the guard now.
pub(super) fn events(command: &GuardCommand, reply: &GuardReply, before: &GuardSummary, after: &Guard) -> Vec<AuditEvent> {
    let mut events = match (command, reply) {
        (_, GuardReply::Rejected(_)) => return Vec::new(),
        (GuardCommand::Claim(claims), GuardReply::Verdicts(verdicts)) => claim_events(claims, verdicts),
        (command, GuardReply::Verdicts(_) | GuardReply::Done) => admin_event(command, before, after).into_iter().collect(),
    };
    let raised = |before: Option<Slot>, after: Option<Slot>| after.filter(|_| after > before);
    // The first floor gets no event of its own, because the `Imported` or `Opened` event already covers it.
    if before.open {
        events.extend(raised(before.floor, after.floor()).map(|slot| AuditEvent::Floor { slot }));
        events.extend(raised(before.watermark, after.watermark()).map(|slot| AuditEvent::Watermark { slot }));
        events.extend(raised(before.closed, after.closed()).map(|slot| AuditEvent::Closed { slot }));
    }
    events
}

/// The parts of the guard's state that are saved before a command is applied, in order to detect what the command changed.
pub(super) struct GuardSummary {
    open: bool,
    floor: Option<Slot>,
    watermark: Option<Slot>,
    closed: Option<Slot>,
    /// The attesters that the command releases, without those that are already released.
    unreleased: Vec<Address>,
    /// The slot of the latest foreign signature of the attester named in the command, if that attester is frozen.
    frozen: Option<Slot>,
}

impl GuardSummary {
    /// Captures the parts of the guard's state that `command` can change. Reads only the attesters named in the command, because
    /// this runs before every command and a cluster may have hundreds of attesters.
    pub(super) fn of(guard: &Guard, command: &GuardCommand) -> Self {
        let (mut unreleased, mut reported) = (Vec::new(), None);
        match command {
            GuardCommand::ReleaseAttester { attester, .. } => unreleased.push(*attester),
            GuardCommand::ReleaseAttesters { attesters, .. } => unreleased.extend(attesters),
            GuardCommand::Foreign { duty, .. } | GuardCommand::Freeze(ForeignSignature { duty, .. }) => {
                reported = guard.attester(&duty.attester)
            }
            GuardCommand::Bind(_)
            | GuardCommand::Import { .. }
            | GuardCommand::Open { .. }
            | GuardCommand::Claim(_)
            | GuardCommand::RaiseFloor { .. }
            | GuardCommand::RaiseWatermark { .. }
            | GuardCommand::DropPayloads { .. }
            | GuardCommand::AddAttester { .. }
            | GuardCommand::AddAttesters { .. }
            | GuardCommand::Close { .. }
            | GuardCommand::Unfreeze { .. } => {}
        }
        unreleased.retain(|attester| guard.attester(attester).is_some_and(|state| state.released.is_none()));
        Self {
            open: guard.phase() == ollin_guard::SetupPhase::Open,
            floor: guard.floor(),
            watermark: guard.watermark(),
            closed: guard.closed(),
            unreleased,
            frozen: reported.and_then(|state| Some(state.frozen?.duty.slot)),
        }
    }
}

fn admin_event(command: &GuardCommand, before: &GuardSummary, after: &Guard) -> Option<AuditEvent> {
    let now = GuardSummary::of(after, command);
    match command {
        GuardCommand::Bind(binding) => Some(AuditEvent::Bound {
            chain_id: binding.chain_id,
            rollup: binding.rollup,
            attesters: binding.attesters.keys().copied().collect(),
        }),
        GuardCommand::Import { records, stop_line } => {
            Some(AuditEvent::Imported { duties: u64::try_from(records.len()).unwrap_or(u64::MAX), stop_line: *stop_line })
        }
        GuardCommand::Open { floor } => Some(AuditEvent::Opened { floor: after.floor().unwrap_or(*floor) }),
        GuardCommand::AddAttester { attester, usage: _, floor } => Some(AuditEvent::Added { attester: *attester, floor: *floor }),
        &GuardCommand::AddAttesters { ref attesters, usage: _, floor } => match attesters.len() {
            0 | 1 => attesters.first().map(|&attester| AuditEvent::Added { attester, floor }),
            _ => Some(AuditEvent::AddedBatch { attesters: attesters.iter().copied().collect(), floor }),
        },
        &(GuardCommand::ReleaseAttester { last_slot, .. } | GuardCommand::ReleaseAttesters { last_slot, .. }) => {
            match before.unreleased[..] {
                [] => None,
                [attester] => Some(AuditEvent::Released { attester, last_slot }),
                _ => Some(AuditEvent::ReleasedBatch { attesters: before.unreleased.clone(), last_slot }),
            }
        }
        GuardCommand::Foreign { duty, root, seen } | GuardCommand::Freeze(ForeignSignature { duty, root, seen }) => {
            (now.frozen > before.frozen).then_some(AuditEvent::Frozen { duty: *duty, root: *root, seen: *seen })
        }
        GuardCommand::Unfreeze { attester, floor, reason, last_seen: _ } => {
            let line = after.attester(attester).and_then(|state| state.thawed);
            Some(AuditEvent::Unfrozen { attester: *attester, floor: line.unwrap_or(*floor), reason: reason.clone() })
        }
        GuardCommand::Claim(_)
        | GuardCommand::RaiseFloor { .. }
        | GuardCommand::RaiseWatermark { .. }
        | GuardCommand::DropPayloads { .. }
        | GuardCommand::Close { .. } => None,
    }
}

/// Returns one event for each claim that bound at least one new duty.
fn claim_events(claims: &[Claim], verdicts: &[Verdict]) -> Vec<AuditEvent> {
    let mut verdicts = verdicts.iter();
    let mut events = Vec::new();
    for claim in claims {
        let mut attesters = Vec::new();
        for (duty, verdict) in claim.duties.iter().zip(verdicts.by_ref()) {
            if *verdict == (Verdict::Granted { newly_bound: true }) {
                attesters.push(duty.attester);
            }
        }
        if let (Some(first), false) = (claim.duties.first(), attesters.is_empty()) {
            events.push(AuditEvent::Duties { slot: first.slot, kind: first.kind, attesters, root: claim.root });
        }
    }
    events
}
