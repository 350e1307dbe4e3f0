//! The record of who has attested on one rollup in recent slots, and the verdict on a key's recent use (safety rule R37). This
//! module does no IO.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use alloy_primitives::{Address, B256};
use ollin_l1::{CheckpointProposed, excessive_lag_slots};
use ollin_planted::{Fault, planted};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber, Slot};

use crate::other_signer::UnprovenAttestation;
use crate::recent_use::{ObservedAttestation, RecentUse, Uncertainty};

/// The number of slots for which an attestation shows that its key is in use, which is four mainnet epochs.
pub const RECENT_SLOTS: u64 = 128;

/// The signers of every checkpoint that was proposed in recent slots. A checkpoint stays in the record after a prune, an
/// invalidation or a reorg has removed it, because its signatures were still made.
#[derive(Debug)]
pub struct SignerRecord {
    schedule: Schedule,
    checkpoints: BTreeMap<CheckpointKey, RecordedCheckpoint>,
    /// The address that gets the reward for each slot's checkpoint.
    pub(crate) coinbases: BTreeMap<Slot, Address>,
    /// The number of times that a checkpoint was added.
    additions: u64,
    /// The Unix times of the L1 blocks whose proposals are known to be all in the record.
    covered: Range<u64>,
    /// The reason why the latest attempt to extend the record has failed, if it has.
    obstacle: Option<Uncertainty>,
}

/// The identity of a proposal: its L1 block, its transaction, its payload and its attestations. Checkpoint numbers are reused.
type CheckpointKey = (L1BlockNumber, B256, B256, B256);

#[derive(Clone, Debug)]
pub(crate) struct RecordedCheckpoint {
    pub(crate) event: CheckpointProposed,
    pub(crate) slot: Slot,
    pub(crate) signers: CheckpointSigners,
    /// The value of [`SignerRecord::additions`] after this checkpoint was added.
    pub(crate) addition: u64,
}

#[derive(Clone, Debug)]
pub enum CheckpointSigners {
    Known(Vec<UnprovenAttestation>),
    /// A contract has assembled the call, so the attestations are not in the transaction. Any proposer can do that, which must not
    /// block the keys that were not on its committee. `None` means that the committee could not be read either.
    Hidden {
        committee: Option<Vec<Address>>,
    },
}

impl SignerRecord {
    pub const fn new(schedule: Schedule) -> Self {
        Self { schedule, checkpoints: BTreeMap::new(), coinbases: BTreeMap::new(), additions: 0, covered: 0..0, obstacle: None }
    }

    pub fn add(&mut self, event: CheckpointProposed, slot: Slot, signers: CheckpointSigners) {
        self.additions += 1;
        self.checkpoints.insert(key(&event), RecordedCheckpoint { event, slot, signers, addition: self.additions });
    }

    pub(crate) fn contains(&self, event: &CheckpointProposed) -> bool {
        self.checkpoints.contains_key(&key(event))
    }

    /// Returns the checkpoints of the chain that ends with `tip`, newest first. A proposal replaces all earlier ones from its number on.
    pub(crate) fn chain_up_to(&self, tip: CheckpointNumber) -> impl Iterator<Item = &RecordedCheckpoint> {
        let mut child = tip.get().saturating_add(1);
        self.checkpoints.values().rev().filter(move |one| {
            let is_ancestor = one.event.checkpoint.get() < child;
            child = child.min(one.event.checkpoint.get());
            is_ancestor
        })
    }

    pub(crate) fn checkpoints(&self) -> impl Iterator<Item = &RecordedCheckpoint> {
        self.checkpoints.values()
    }

    /// Checks whether a checkpoint was proposed in `slot`. Returns `None` unless the record covers that slot completely.
    pub(crate) fn has_proposal_in(&self, slot: Slot) -> Option<bool> {
        let is_covered = self.covered.start <= self.schedule.slot_start(slot) && self.covered.end >= self.schedule.slot_end(slot);
        is_covered.then(|| self.checkpoints().any(|checkpoint| checkpoint.slot == slot))
    }

    pub(crate) const fn additions(&self) -> u64 {
        self.additions
    }

    pub(crate) const fn covered(&self) -> &Range<u64> {
        &self.covered
    }

    /// Records that no proposal is missing between these Unix times.
    pub const fn cover(&mut self, times: Range<u64>) {
        (self.covered, self.obstacle) = (times, None);
    }

    pub const fn fail(&mut self, obstacle: Uncertainty) {
        self.obstacle = Some(obstacle);
    }

    /// Removes the checkpoints of the slots that began before the Unix time `time`.
    pub(crate) fn forget_before(&mut self, time: u64) {
        self.checkpoints.retain(|_, checkpoint| self.schedule.slot_start(checkpoint.slot) >= time);
        self.coinbases.retain(|slot, _| self.schedule.slot_start(*slot) >= time);
        self.covered.start = self.covered.start.max(time);
    }

    /// Returns the reason why the record may lack a checkpoint of the last `slots` slots, or `None` if it is complete and recent.
    /// `now` is the verified Unix time.
    pub(crate) fn uncertainty(&self, slots: u64, now: u64) -> Option<Uncertainty> {
        if self.obstacle.is_some() {
            return self.obstacle;
        }
        if self.covered.is_empty() || self.covered.start > self.schedule.slot_start(first_slot(&self.schedule, slots, now)) {
            return Some(Uncertainty::NotReadYet);
        }
        lag(&self.schedule, self.covered.end, now)
    }

    /// Returns what the record shows of the use of `keys` in the `slots` slots before the verified Unix time `now`. A key is idle
    /// if the result does not name it.
    pub fn recent_use(&self, keys: &BTreeSet<Address>, slots: u64, now: Option<u64>) -> RecentUse {
        let mut found = RecentUse::default();
        let since = first_slot(&self.schedule, slots, now.unwrap_or(self.covered.end));
        for RecordedCheckpoint { event, slot, signers, .. } in self.checkpoints.values().rev().filter(|one| one.slot >= since) {
            match signers {
                CheckpointSigners::Known(attestations) => {
                    let of_keys = attestations.iter().map(|one| one.evidence).filter(|one| keys.contains(&one.duty.attester));
                    found.attestations.extend(of_keys.map(|one| ObservedAttestation {
                        attester: one.duty.attester,
                        slot: *slot,
                        root: one.root,
                        l1_block: event.l1_block,
                        transaction: event.transaction,
                    }));
                }
                CheckpointSigners::Hidden { committee } => {
                    let members = keys.iter().filter(|key| committee.as_ref().is_none_or(|committee| committee.contains(key)));
                    found.doubt(members, Uncertainty::HiddenAttestations { slot: *slot });
                }
            }
        }
        if let Some(reason) = now.map_or(Some(Uncertainty::NoVerifiedTime), |now| self.uncertainty(slots, now)) {
            found.doubt(keys, reason);
        }
        found
    }
}

/// Returns the first of the `slots` slots before the Unix time `now`.
pub(crate) fn first_slot(schedule: &Schedule, slots: u64, now: u64) -> Slot {
    schedule.slot_at(now).unwrap_or_default().saturating_sub(slots)
}

/// Returns the lag of an L1 block with the Unix time `block_time`, if the block is too old to show who signs `now`.
pub(crate) fn lag(schedule: &Schedule, block_time: u64, now: u64) -> Option<Uncertainty> {
    let slots = excessive_lag_slots(schedule, block_time, now)?;
    (!planted(Fault::IdleByOldRecord)).then_some(Uncertainty::Lagging { slots })
}

const fn key(event: &CheckpointProposed) -> CheckpointKey {
    (event.l1_block, event.transaction, event.payload_digest, event.attestations_hash)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const SCHEDULE: Schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
    const KEYS: [Address; 2] = [Address::repeat_byte(1), Address::repeat_byte(2)];
    const NOW: u64 = 1_000 * 72;

    pub(crate) fn proposal(checkpoint: u64, archive: u8) -> CheckpointProposed {
        CheckpointProposed {
            checkpoint: CheckpointNumber::new(checkpoint),
            archive: B256::repeat_byte(archive),
            versioned_blob_hashes: Vec::new(),
            payload_digest: B256::ZERO,
            attestations_hash: B256::ZERO,
            l1_block: L1BlockNumber::new(checkpoint),
            l1_block_hash: B256::ZERO,
            transaction: B256::ZERO,
        }
    }

    fn reasons(record: &SignerRecord, now: Option<u64>) -> [Option<Uncertainty>; 2] {
        let found = record.recent_use(&KEYS.into(), RECENT_SLOTS, now);
        KEYS.map(|key| found.uncertain.get(&key).copied())
    }

    #[test]
    fn a_key_is_idle_only_if_the_record_covers_the_slots_up_to_the_verified_time() {
        let mut record = SignerRecord::new(SCHEDULE);
        assert_eq!(reasons(&record, Some(NOW)), [Some(Uncertainty::NotReadYet); 2]);
        record.cover(NOW - 127 * 72..NOW);
        assert_eq!(reasons(&record, Some(NOW)), [Some(Uncertainty::NotReadYet); 2], "the oldest slot is missing");
        record.cover(NOW - 128 * 72..NOW);
        assert_eq!([NOW, NOW + 156].map(|now| reasons(&record, Some(now))), [[None; 2]; 2]);
        assert_eq!(
            reasons(&record, Some(NOW + 157)),
            [Some(Uncertainty::Lagging { slots: 2 }); 2],
            "an old record shows idle keys"
        );
        assert_eq!(reasons(&record, None), [Some(Uncertainty::NoVerifiedTime); 2]);
        record.fail(Uncertainty::MissingLogs);
        assert_eq!(reasons(&record, Some(NOW)), [Some(Uncertainty::MissingLogs); 2]);
    }

    #[test]
    fn hidden_attestations_make_only_their_committee_uncertain_and_only_for_128_slots() {
        let (mut record, slot) = (SignerRecord::new(SCHEDULE), Slot::new(872));
        let hidden = Some(Uncertainty::HiddenAttestations { slot });
        record.cover(1..NOW);
        record.add(proposal(1, 1), slot, CheckpointSigners::Hidden { committee: None });
        assert_eq!(reasons(&record, Some(NOW)), [hidden; 2]);
        record.add(proposal(1, 1), slot, CheckpointSigners::Hidden { committee: Some(vec![KEYS[0]]) });
        assert_eq!([NOW, NOW + 72].map(|now| reasons(&record, Some(now))), [[hidden, None], [None; 2]]);
        record.forget_before(873 * 72);
        assert_eq!(record.checkpoints().count(), 0);
    }
}
