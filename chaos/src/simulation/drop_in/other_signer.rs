//! The checkpoints of the first rollup on the simulated L1, and the search in them for another signer of a key (safety rule R37).
//!
//! Every slot has a checkpoint in its second L1 block, and the checkpoint has the slot's number. The real record of recent signers
//! and the real check of completeness give the verdict.

use std::time::Duration;

use alloy_primitives::{Address, B256, U256};
use ollin_doppelganger::{CheckpointSigners, SignerRecord, Uncertainty, explains_tip};
use ollin_l1::{CheckpointProposed, PendingTip, TipChange};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber, Slot};

use super::endpoints::EndpointView;
use super::rollup::START;

/// The number of slots that are searched. They reach back before the start of the run.
const SEARCHED_SLOTS: u64 = 32;

/// Checks whether an endpoint shows `key` to be idle at the verified Unix time `now`. Another signer has used the key in every slot
/// since the time `in_use_since` of the run, if that is given.
pub(super) fn is_idle(key: Address, in_use_since: Option<Duration>, view: EndpointView, now: u64) -> bool {
    let schedule = view.schedule;
    let before = last_slot_until(schedule, START.as_secs()).saturating_sub(2 * SEARCHED_SLOTS);
    let mut record = SignerRecord::new(schedule);
    let mut changes = Vec::new();
    for slot in (before.get() + 1..=last_slot_until(schedule, view.logs_until).get()).map(Slot::new) {
        let has_key = in_use_since.is_some_and(|since| first_checkpoint_time(schedule, since) <= block_time(schedule, slot));
        // The simulation has no signatures, so the committee stands for the signers.
        record.add(
            proposal(schedule, slot),
            slot,
            CheckpointSigners::Hidden { committee: Some(Vec::from_iter(has_key.then_some(key))) },
        );
        changes.push(TipChange::Proposed(proposal(schedule, slot)));
    }
    if explains_tip(Some(tip(before)), &changes, tip(last_slot_until(schedule, view.head))) {
        record.cover(block_time(schedule, before)..view.head);
    } else {
        record.fail(Uncertainty::MissingLogs);
    }
    record.recent_use(&[key].into(), SEARCHED_SLOTS, Some(now)).uncertain.is_empty()
}

/// Returns the Unix time of the first L1 block that shows a signer which has started at the time `since` of the run.
pub(in crate::simulation) fn first_checkpoint_time(schedule: Schedule, since: Duration) -> u64 {
    block_time(schedule, last_slot_until(schedule, (START + since).as_secs()).saturating_add(1))
}

fn block_time(schedule: Schedule, slot: Slot) -> u64 {
    schedule.slot_start(slot) + schedule.ethereum_slot_duration
}

/// Returns the last slot whose checkpoint is on L1 at the Unix time `time`.
fn last_slot_until(schedule: Schedule, time: u64) -> Slot {
    schedule.slot_at(time - schedule.ethereum_slot_duration).unwrap_or_default()
}

fn tip(slot: Slot) -> PendingTip {
    PendingTip { checkpoint: CheckpointNumber::new(slot.get()), archive: U256::from(slot.get()).into() }
}

fn proposal(schedule: Schedule, slot: Slot) -> CheckpointProposed {
    let PendingTip { checkpoint, archive } = tip(slot);
    CheckpointProposed {
        checkpoint,
        archive,
        versioned_blob_hashes: Vec::new(),
        payload_digest: archive,
        attestations_hash: B256::ZERO,
        l1_block: L1BlockNumber::new(block_time(schedule, slot)),
        l1_block_hash: archive,
        transaction: archive,
    }
}
