//! The guard's storage for bound duties, their signing roots and their payloads.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_units::{SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use crate::{Duty, DutyKind, limit};

/// The signing root of each bound duty, and the payloads of those roots.
///
/// Duties with the same slot, kind and root share one payload. The first payload stored is never replaced. A later claim of the
/// same root may differ in bytes that the root does not cover, and a new leader must find the bytes that were actually sent.
///
/// A payload is stored only when a duty is newly bound. Granting a duty again therefore does not restore a deleted payload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Register {
    records: BTreeMap<Duty, SigningRoot>,
    payloads: BTreeMap<PayloadKey, Vec<u8>>,
}

/// The signing root and payload that a duty is bound to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BoundRoot<'a> {
    /// The only root that may ever be signed for the duty.
    pub root: SigningRoot,
    /// The payload from which the root was computed. It is `None` if the duty was imported or the payload has been deleted.
    pub payload: Option<&'a [u8]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct PayloadKey {
    slot: Slot,
    kind: DutyKind,
    root: SigningRoot,
}

impl Register {
    pub(crate) const fn new() -> Self {
        Self { records: BTreeMap::new(), payloads: BTreeMap::new() }
    }

    pub(crate) fn bound(&self, duty: &Duty) -> Option<BoundRoot<'_>> {
        self.records.get(duty).map(|root| self.with_payload(duty, root))
    }

    pub(crate) fn bound_in_slot(&self, slot: Slot) -> impl Iterator<Item = (&Duty, BoundRoot<'_>)> {
        self.records
            .range(Duty::first_of(slot)..)
            .take_while(move |(duty, _)| duty.slot == slot)
            .map(|(duty, root)| (duty, self.with_payload(duty, root)))
    }

    pub(crate) fn count_in_slot(&self, slot: Slot) -> usize {
        self.records.range(Duty::first_of(slot)..).take_while(|(duty, _)| duty.slot == slot).count()
    }

    /// Binds `duty` to `root`, and returns true if the duty was unbound before. The caller must ensure that it is not bound to a
    /// different root.
    pub(crate) fn bind(&mut self, duty: &Duty, root: &SigningRoot, payload: &[u8]) -> bool {
        if self.records.contains_key(duty) {
            return false;
        }
        self.records.insert(*duty, *root);
        self.payloads.entry(PayloadKey::new(duty, root)).or_insert_with(|| payload.to_vec());
        true
    }

    /// Replaces all bound duties with `records`, which come from an import and therefore have no payloads.
    pub(crate) fn import(&mut self, records: BTreeMap<Duty, SigningRoot>) {
        self.records = records;
    }

    /// Deletes all records and payloads at or below `slot`.
    pub(crate) fn forget(&mut self, slot: Slot) {
        self.records.retain(|duty, _| duty.slot > slot);
        self.drop_payloads(slot);
    }

    /// Deletes the payloads at or below `slot`, and keeps their roots.
    pub(crate) fn drop_payloads(&mut self, slot: Slot) {
        self.payloads.retain(|key, _| key.slot > slot);
    }

    pub(crate) fn lowest_slot(&self) -> Option<Slot> {
        self.records.first_key_value().map(|(duty, _)| duty.slot)
    }

    pub(crate) fn highest_slot(&self) -> Option<Slot> {
        self.records.last_key_value().map(|(duty, _)| duty.slot)
    }

    pub(crate) fn highest_slot_of(&self, attester: &Address) -> Option<Slot> {
        self.duties().rev().find(|duty| duty.attester == *attester).map(|duty| duty.slot)
    }

    pub(crate) fn latest_duty_of(&self, attesters: &BTreeSet<Address>) -> Option<&Duty> {
        self.duties().rev().find(|duty| attesters.contains(&duty.attester))
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = (&Duty, &SigningRoot)> {
        self.records.iter()
    }

    pub(crate) fn duties(&self) -> impl DoubleEndedIterator<Item = &Duty> {
        self.records.keys()
    }

    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Checks whether every payload belongs to a bound duty, is not empty, and is within the size limit.
    pub(crate) fn payloads_are_sound(&self) -> bool {
        let keys: BTreeSet<_> = self.records.iter().map(|(duty, root)| PayloadKey::new(duty, root)).collect();
        let fits = |payload: &[u8]| !payload.is_empty() && payload.len() <= limit::MAX_PAYLOAD_BYTES;
        self.payloads.iter().all(|(key, payload)| keys.contains(key) && fits(payload))
    }

    fn with_payload(&self, duty: &Duty, root: &SigningRoot) -> BoundRoot<'_> {
        BoundRoot { root: *root, payload: self.payloads.get(&PayloadKey::new(duty, root)).map(Vec::as_slice) }
    }
}

impl PayloadKey {
    fn new(duty: &Duty, root: &SigningRoot) -> Self {
        Self { slot: duty.slot, kind: duty.kind, root: *root }
    }
}
