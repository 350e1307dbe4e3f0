//! The checkpoints of the first rollup on the simulated L1, and the search in them for another signer of a key (safety rule R37).
//!
//! Every slot has a checkpoint in its second L1 block, and the checkpoint has the slot's number. The real record of recent signers
//! and the real check of completeness give the verdict.

use std::time::Duration;

use alloy_primitives::{Address, B256, U256};
use ollin_doppelganger::{CheckpointSigners, SignerRecord, Uncertainty, explains_tip};
use ollin_l1::{CheckpointProposed, PendingTip, TipChange};
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber, Slot};

use super::endpoints::EndpointView;
use super::rollup::{SCHEDULE, START};

/// The number of slots that are searched. They reach back before the start of the run.
const SEARCHED_SLOTS: u64 = 32;

/// Checks whether an endpoint shows `key` to be idle at the verified Unix time `now`. Another signer has used the key in every slot
/// since the time `in_use_since` of the run, if that is given.
pub(super) fn is_idle(key: Address, in_use_since: Option<Duration>, view: EndpointView, now: u64) -> bool {
    let before = last_slot_until(START.as_secs()).saturating_sub(2 * SEARCHED_SLOTS);
    let mut record = SignerRecord::new(SCHEDULE);
    let mut changes = Vec::new();
    for slot in (before.get() + 1..=last_slot_until(view.logs_until).get()).map(Slot::new) {
        let has_key = in_use_since.is_some_and(|since| first_checkpoint_time(since) <= block_time(slot));
        // The simulation has no signatures, so the committee stands for the signers.
        record.add(proposal(slot), slot, CheckpointSigners::Hidden { committee: Some(Vec::from_iter(has_key.then_some(key))) });
        changes.push(TipChange::Proposed(proposal(slot)));
    }
    if explains_tip(Some(tip(before)), &changes, tip(last_slot_until(view.head))) {
        record.cover(block_time(before)..view.head);
    } else {
        record.fail(Uncertainty::MissingLogs);
    }
    record.recent_use(&[key].into(), SEARCHED_SLOTS, Some(now)).uncertain.is_empty()
}

/// Returns the Unix time of the first L1 block that shows a signer which has started at the time `since` of the run.
pub(in crate::simulation) fn first_checkpoint_time(since: Duration) -> u64 {
    block_time(last_slot_until((START + since).as_secs()).saturating_add(1))
}

fn block_time(slot: Slot) -> u64 {
    SCHEDULE.slot_start(slot) + SCHEDULE.ethereum_slot_duration
}

/// Returns the last slot whose checkpoint is on L1 at the Unix time `time`.
fn last_slot_until(time: u64) -> Slot {
    SCHEDULE.slot_at(time - SCHEDULE.ethereum_slot_duration).unwrap_or_default()
}

fn tip(slot: Slot) -> PendingTip {
    PendingTip { checkpoint: CheckpointNumber::new(slot.get()), archive: U256::from(slot.get()).into() }
}

fn proposal(slot: Slot) -> CheckpointProposed {
    let PendingTip { checkpoint, archive } = tip(slot);
    CheckpointProposed {
        checkpoint,
        archive,
        versioned_blob_hashes: Vec::new(),
        payload_digest: archive,
        attestations_hash: B256::ZERO,
        l1_block: L1BlockNumber::new(block_time(slot)),
        l1_block_hash: archive,
        transaction: archive,
    }
}
