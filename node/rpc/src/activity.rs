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
pub(crate) struct Activity(pub(crate) BTreeMap<Address, Vec<Turn>>);

/// A slot in which a committee member had to propose or attest, with the outcome.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Turn {
    pub(crate) slot: Slot,
    status: Status,
}

/// The outcome of a committee member's duty in one slot. The official node has two more statuses, which can be distinguished from
/// `BlocksMissed` only by watching gossip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Status {
    CheckpointMined,
    BlocksMissed,
    AttestationSent,
    AttestationMissed,
}

/// One committee member's history and the statistics computed from it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Stats<'a> {
    address: Address,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_proposal: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_attestation: Option<Value>,
    total_slots: usize,
    missed_proposals: Missed,
    missed_attestations: Missed,
    history: &'a [Turn],
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Missed {
    current_streak: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<f64>,
    count: u32,
    total: u32,
}

impl Activity {
    /// Records the outcome of the next slot. `attestations` is `None` if the slot has no checkpoint, in which case only the
    /// proposer has missed a duty.
    pub(crate) fn add(&mut self, slot: Slot, proposer: Address, committee: &[Address], attestations: Option<&[CommitteeEntry]>) {
        let mut note = |member, status| self.0.entry(member).or_default().push(Turn { slot, status });
        note(proposer, if attestations.is_some() { Status::CheckpointMined } else { Status::BlocksMissed });
        for (member, entry) in committee.iter().zip(attestations.unwrap_or_default()).filter(|(member, _)| **member != proposer) {
            note(
                *member,
                if matches!(entry, CommitteeEntry::Signed(_)) { Status::AttestationSent } else { Status::AttestationMissed },
            );
        }
    }
}

impl Turn {
    pub(crate) const fn is_missed(&self) -> bool {
        matches!(self.status, Status::BlocksMissed | Status::AttestationMissed)
    }
}

impl<'a> Stats<'a> {
    pub(crate) fn of(address: Address, history: &'a [Turn], schedule: &Schedule) -> Self {
        let last = |status| moment(history.iter().rfind(|turn| turn.status == status)?.slot, schedule);
        Self {
            address,
            last_proposal: last(Status::CheckpointMined),
            last_attestation: last(Status::AttestationSent),
            total_slots: history.len(),
            missed_proposals: Missed::among(history, [Status::CheckpointMined, Status::BlocksMissed]),
            missed_attestations: Missed::among(history, [Status::AttestationSent, Status::AttestationMissed]),
            history,
        }
    }
}

impl Missed {
    fn among(history: &[Turn], statuses: [Status; 2]) -> Self {
        history.iter().filter(|turn| statuses.contains(&turn.status)).fold(Self::default(), |before, turn| {
            let (count, total) = (before.count + u32::from(turn.is_missed()), before.total + 1);
            let current_streak = if turn.is_missed() { before.current_streak + 1 } else { 0 };
            Self { current_streak, rate: Some(f64::from(count) / f64::from(total)), count, total }
        })
    }
}

fn moment(slot: Slot, schedule: &Schedule) -> Option<Value> {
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
    fn an_attestation_is_due_only_for_the_checkpoint_of_another_proposer() {
        let (committee @ [other, own], mut activity) = ([1, 0xab].map(Address::repeat_byte), Activity::default());
        let signed = CommitteeEntry::Signed(Signature::new(B256::repeat_byte(1), B256::repeat_byte(1), 27).unwrap());
        let (with, without) = ([signed; 2], [signed, CommitteeEntry::Unsigned(own)]);
        let slots = [(own, None), (other, Some(&with[..])), (other, Some(&without[..])), (other, None), (own, Some(&with[..]))];
        for (slot, (proposer, attestations)) in (0..).zip(slots) {
            activity.add(Slot::new(slot), proposer, &committee, attestations);
        }
        let schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
        let stats = json!(Stats::of(own, &activity.0[&own], &schedule));
        assert_eq!(stats["missedProposals"], json!({ "currentStreak": 0, "rate": 0.5, "count": 1, "total": 2 }));
        assert_eq!(stats["missedAttestations"], json!({ "currentStreak": 1, "rate": 0.5, "count": 1, "total": 2 }));
        assert_eq!(stats["lastAttestation"], json!({ "timestamp": "72", "slot": 1, "date": "1970-01-01T00:01:12.000Z" }));
        assert_eq!(stats["history"][2], json!({ "slot": 2, "status": "attestation-missed" }));
    }
}
