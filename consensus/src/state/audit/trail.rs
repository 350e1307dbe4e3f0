//! The part of the audit trail that the replicated state keeps, which is the head of the hash chain and the latest records.

use std::collections::VecDeque;

use alloy_primitives::Address;
use ollin_guard::{Guard, GuardCommand, GuardReply};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::RollupEvent;
use super::event::{self, AuditEvent, AuditRecord, GuardSummary};
use crate::primitives::checksummed;

/// The maximum number of audit records kept in the replicated state. It covers a few hours on a busy cluster.
pub const MAX_RECORDS: usize = 1_024;
/// The maximum total number of duties in the kept audit records. It keeps snapshots small when each record lists hundreds of
/// attesters.
pub const MAX_DUTIES: u64 = 16_384;

/// The end of an audit trail, identified by its record count and the hash of its last record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[display("{count} records, {}", hex::encode(hash))]
pub struct AuditHead {
    /// The number of records so far, which is also the number of the next record.
    pub count: u64,
    /// The hash of the last record, or all zeros if there is no record yet.
    #[serde(with = "hex_or_bytes")]
    pub hash: [u8; 32],
}

/// The audit trail in the replicated state, which keeps only the latest records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditTrail {
    base: AuditHead,
    records: VecDeque<AuditRecord>,
    /// The total number of duties that the kept audit records list. The oldest records are dropped when it exceeds `MAX_DUTIES`.
    duties: u64,
    head: AuditHead,
}

/// A run of consecutive audit records, with the head of the trail before the first of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditPage {
    /// The record count and hash of the audit trail before the first record of this page.
    pub base: AuditHead,
    pub records: Vec<AuditRecord>,
}

impl AuditHead {
    /// Returns the head after appending `record`, which must be the next record in the trail.
    pub fn after(&self, record: &AuditRecord) -> Self {
        let hash = Sha256::new().chain_update(self.hash).chain_update(checksummed::to_bytes(record)).finalize().into();
        Self { count: self.count.saturating_add(1), hash }
    }
}

impl AuditTrail {
    /// Applies a command to the first rollup's guard and appends an audit record for each change.
    pub(crate) fn apply(&mut self, guard: &mut Guard, command: &GuardCommand, log_index: u64) -> GuardReply {
        let before = GuardSummary::of(guard, command);
        let reply = guard.apply(command);
        for event in event::events(command, &reply, &before, guard) {
            self.push(event, log_index);
        }
        reply
    }

    /// Applies a command to the guard of the later rollup `rollup`, and appends an audit record for each change.
    pub(crate) fn apply_on_rollup(
        &mut self,
        rollup: Address,
        guard: &mut Guard,
        command: &GuardCommand,
        log_index: u64,
    ) -> GuardReply {
        let before = GuardSummary::of(guard, command);
        let reply = guard.apply(command);
        for event in event::events(command, &reply, &before, guard).into_iter().filter_map(RollupEvent::of) {
            self.push(AuditEvent::OnRollup { rollup, event }, log_index);
        }
        reply
    }

    pub(crate) fn push(&mut self, event: AuditEvent, log_index: u64) {
        let record = AuditRecord { number: self.head.count, log_index, event };
        self.head = self.head.after(&record);
        self.duties += record.duties();
        self.records.push_back(record);
        while self.records.len() > MAX_RECORDS || self.duties > MAX_DUTIES {
            let Some(oldest) = self.records.pop_front() else { return };
            self.duties -= oldest.duties();
            self.base = self.base.after(&oldest);
        }
    }

    /// Returns the head of the audit trail. It is equal on all replicas that have applied the same log entries.
    pub fn head(&self) -> AuditHead {
        self.head
    }

    /// Returns the records from `number` onwards. The page starts later if the oldest of them are no longer kept.
    pub fn page(&self, number: u64) -> AuditPage {
        let mut base = self.base;
        let mut records = Vec::new();
        for record in &self.records {
            if record.number < number {
                base = base.after(record);
            } else {
                records.push(record.clone());
            }
        }
        AuditPage { base, records }
    }

    /// Returns the records after `head`, or `None` if `head` is not in the kept part of this trail. The cost is proportional to
    /// the number of records returned.
    pub fn since(&self, head: &AuditHead) -> Option<AuditPage> {
        let missing = usize::try_from(self.head.count.checked_sub(head.count)?).ok()?;
        let known = self.records.len().checked_sub(missing)?;
        let records: Vec<AuditRecord> = self.records.range(known..).cloned().collect();
        let is_ours = records.iter().fold(*head, |head, record| head.after(record)) == self.head;
        is_ours.then_some(AuditPage { base: *head, records })
    }

    /// Checks whether some sequence of commands could have produced this audit trail. It is used to validate a decoded snapshot.
    pub(crate) fn is_consistent(&self) -> bool {
        let mut head = self.base;
        for record in &self.records {
            if record.number != head.count {
                return false;
            }
            head = head.after(record);
        }
        head == self.head
            && self.records.len() <= MAX_RECORDS
            && self.records.iter().map(AuditRecord::duties).sum::<u64>() == self.duties
            && self.duties <= MAX_DUTIES
    }
}

impl AuditRecord {
    fn duties(&self) -> u64 {
        match &self.event {
            AuditEvent::Duties { attesters, .. }
            | AuditEvent::Bound { attesters, .. }
            | AuditEvent::AddedBatch { attesters, .. }
            | AuditEvent::ReleasedBatch { attesters, .. }
            | AuditEvent::OnRollup { event: RollupEvent::Duties { attesters, .. }, .. } => {
                u64::try_from(attesters.len()).unwrap_or(u64::MAX)
            }
            AuditEvent::Imported { .. }
            | AuditEvent::Opened { .. }
            | AuditEvent::Floor { .. }
            | AuditEvent::Watermark { .. }
            | AuditEvent::Closed { .. }
            | AuditEvent::Added { .. }
            | AuditEvent::Released { .. }
            | AuditEvent::Frozen { .. }
            | AuditEvent::Unfrozen { .. }
            | AuditEvent::ProposalsStopped { .. }
            | AuditEvent::ProposalsResumed { .. }
            | AuditEvent::OnRollup { .. } => 0,
        }
    }
}

/// Serde functions that encode a hash as hexadecimal text in JSON and as raw bytes in the replicated state.
mod hex_or_bytes {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(hash: &[u8; 32], serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() { hex::encode(hash).serialize(serializer) } else { hash.serialize(serializer) }
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<[u8; 32], D::Error> {
        if !deserializer.is_human_readable() {
            return <[u8; 32]>::deserialize(deserializer);
        }
        let text = String::deserialize(deserializer)?;
        let mut hash = [0; 32];
        hex::decode_to_slice(&text, &mut hash).map_err(|error| D::Error::custom(format!("hash {text:?}: {error}")))?;
        Ok(hash)
    }
}
