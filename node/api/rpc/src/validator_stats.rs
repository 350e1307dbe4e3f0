//! Tracks each committee member's proposals and attestations per slot, as far as L1 shows them. The statistics use the format of
//! the official node's validator monitor, the sentinel.
//!
//! Source: npm @aztec/aztec-node 4.1.2, `src/sentinel/sentinel.ts`.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use ollin_protocol::attestations::CommitteeEntry;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;
use serde::Serialize;
use serde_json::{Value, json};
use time::OffsetDateTime;

/// The history of each committee member's duties, oldest first.
#[derive(Debug, Default)]
pub(crate) struct CommitteeActivity(pub(crate) BTreeMap<Address, Vec<SlotParticipation>>);

/// A slot in which a committee member had to propose or attest, with the outcome.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct SlotParticipation {
    pub(crate) slot: Slot,
    status: ParticipationStatus,
}

/// The outcome of a committee member's duty in one slot, as far as L1 shows it. The official node has two more statuses for a
/// proposer without a checkpoint on L1. They require watching gossip, so Ollin reports them as `BlocksMissed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum ParticipationStatus {
    CheckpointMined,
    BlocksMissed,
    AttestationSent,
    AttestationMissed,
}

/// One committee member's history and the statistics computed from it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ValidatorStatsSummary<'a> {
    address: Address,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_proposal: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_attestation: Option<Value>,
    total_slots: usize,
    missed_proposals: MissStats,
    missed_attestations: MissStats,
    history: &'a [SlotParticipation],
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct MissStats {
    current_streak: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<f64>,
    count: u32,
    total: u32,
}

impl CommitteeActivity {
    /// Records the outcome of the next slot. `attestations` is `None` if the slot has no checkpoint, in which case only the
    /// proposer has missed a duty.
    pub(crate) fn add(&mut self, slot: Slot, proposer: Address, committee: &[Address], attestations: Option<&[CommitteeEntry]>) {
        let mut note = |member, status| self.0.entry(member).or_default().push(SlotParticipation { slot, status });
        note(
            proposer,
            if attestations.is_some() { ParticipationStatus::CheckpointMined } else { ParticipationStatus::BlocksMissed },
        );
        for (member, entry) in committee.iter().zip(attestations.unwrap_or_default()).filter(|(member, _)| **member != proposer) {
            note(
                *member,
                if matches!(entry, CommitteeEntry::Signed(_)) {
                    ParticipationStatus::AttestationSent
                } else {
                    ParticipationStatus::AttestationMissed
                },
            );
        }
    }
}

impl SlotParticipation {
    pub(crate) const fn is_missed(&self) -> bool {
        matches!(self.status, ParticipationStatus::BlocksMissed | ParticipationStatus::AttestationMissed)
    }
}

impl<'a> ValidatorStatsSummary<'a> {
    pub(crate) fn of(address: Address, history: &'a [SlotParticipation], schedule: &Schedule) -> Self {
        let last = |status| slot_time_json(history.iter().rfind(|turn| turn.status == status)?.slot, schedule);
        Self {
            address,
            last_proposal: last(ParticipationStatus::CheckpointMined),
            last_attestation: last(ParticipationStatus::AttestationSent),
            total_slots: history.len(),
            missed_proposals: MissStats::among(
                history,
                [ParticipationStatus::CheckpointMined, ParticipationStatus::BlocksMissed],
            ),
            missed_attestations: MissStats::among(
                history,
                [ParticipationStatus::AttestationSent, ParticipationStatus::AttestationMissed],
            ),
            history,
        }
    }
}

impl MissStats {
    fn among(history: &[SlotParticipation], statuses: [ParticipationStatus; 2]) -> Self {
        history.iter().filter(|turn| statuses.contains(&turn.status)).fold(Self::default(), |before, turn| {
            let (count, total) = (before.count + u32::from(turn.is_missed()), before.total + 1);
            let current_streak = if turn.is_missed() { before.current_streak + 1 } else { 0 };
            Self { current_streak, rate: Some(f64::from(count) / f64::from(total)), count, total }
        })
    }
}

fn slot_time_json(slot: Slot, schedule: &Schedule) -> Option<Value> {
    let timestamp = schedule.slot_start(slot);
    let at = OffsetDateTime::from_unix_timestamp(timestamp.try_into().ok()?).ok()?;
    let date = format!("{}T{:02}:{:02}:{:02}.000Z", at.date(), at.hour(), at.minute(), at.second());
    Some(json!({ "timestamp": timestamp.to_string(), "slot": slot, "date": date }))
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;
    use ollin_protocol::signature::Signature;

    use super::*;

    #[test]
    fn validator_stats_count_attestations_only_for_checkpoints_of_other_proposers() {
        let (committee @ [other, own], mut activity) = ([1, 0xab].map(Address::repeat_byte), CommitteeActivity::default());
        let signed = CommitteeEntry::Signed(Signature::new(B256::repeat_byte(1), B256::repeat_byte(1), 27).unwrap());
        let (with, without) = ([signed; 2], [signed, CommitteeEntry::Unsigned(own)]);
        let slots = [(own, None), (other, Some(&with[..])), (other, Some(&without[..])), (other, None), (own, Some(&with[..]))];
        for (slot, (proposer, attestations)) in (0..).zip(slots) {
            activity.add(Slot::new(slot), proposer, &committee, attestations);
        }
        let schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
        let stats = json!(ValidatorStatsSummary::of(own, &activity.0[&own], &schedule));
        assert_eq!(stats["missedProposals"], json!({ "currentStreak": 0, "rate": 0.5, "count": 1, "total": 2 }));
        assert_eq!(stats["missedAttestations"], json!({ "currentStreak": 1, "rate": 0.5, "count": 1, "total": 2 }));
        assert_eq!(stats["lastAttestation"], json!({ "timestamp": "72", "slot": 1, "date": "1970-01-01T00:01:12.000Z" }));
        assert_eq!(stats["history"][2], json!({ "slot": 2, "status": "attestation-missed" }));
    }
}
