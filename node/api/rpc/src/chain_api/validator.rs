//! The JSON-RPC methods for validator statistics over recent epochs, computed from the committees and checkpoints on L1.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use ollin_mempool::PoolError;
use ollin_protocol::attestations::CommitteeEntry;
use ollin_protocol::units::{CheckpointNumber, Slot};
use serde_json::{Value, json};

use super::ChainApi;
use crate::call::{IntegerParam, MethodError, MethodResult, Params, object, result};
use crate::committee::CommitteesByEpoch;
use crate::validator_stats::{CommitteeActivity, SlotParticipation, ValidatorStatsSummary};

/// The number of epochs that the statistics cover. This is the official default of `SENTINEL_HISTORY_LENGTH_IN_EPOCHS`.
const WINDOW_EPOCHS: u64 = 24;

/// The range of slots that the statistics cover, with their committees and the latest checkpoint on L1.
struct StatsWindow {
    first: Slot,
    last: Slot,
    length: u64,
    committees: CommitteesByEpoch,
    tip: CheckpointNumber,
}

impl ChainApi {
    pub(super) async fn get_validators_stats(&self) -> MethodResult {
        let (this, window) = (self.clone(), self.window().await?);
        self.workers.run_long(move || this.stats_of_all(&window)).await?
    }

    pub(super) async fn get_validator_stats(&self, params: Params) -> MethodResult {
        let (this, window) = (self.clone(), self.window().await?);
        self.workers.run_long(move || this.stats_of_one(&window, &params)).await?
    }

    /// Returns the range of slots for the statistics. As on the official node, it ends two slots before the slot of the latest L1
    /// block.
    async fn window(&self) -> Result<StatsWindow, MethodError> {
        let (view, schedule) = (self.archiver.view().borrow().clone(), self.l1.schedule());
        let (head, length) = (view.synced_at.ok_or(PoolError::NotSynced)?, schedule.epoch_duration.saturating_mul(WINDOW_EPOCHS));
        let last = schedule.slot_at(head.timestamp).unwrap_or_default().saturating_sub(2);
        let first = last.saturating_add(1).saturating_sub(length);
        let committees = self.committees.of(&self.l1, head.hash, schedule.epoch_of(first)..=schedule.epoch_of(last)).await?;
        Ok(StatsWindow { first, last, length, committees, tip: view.tips.checkpointed.checkpoint })
    }

    fn stats_of_all(&self, window: &StatsWindow) -> MethodResult {
        let (activity, schedule) = (self.activity(window)?, self.l1.schedule());
        let stats =
            activity.0.iter().map(|(address, history)| (address, ValidatorStatsSummary::of(*address, history, &schedule)));
        let [first, last, length] = window.json_members();
        object([("stats", result(stats.collect::<BTreeMap<_, _>>())), first, last, length])
    }

    fn stats_of_one(&self, window: &StatsWindow, params: &Params) -> MethodResult {
        let slot = |position, default: Slot| {
            params.get::<Option<IntegerParam>>(position).map(|slot| slot.map_or(default.get(), |slot| slot.0))
        };
        let (address, from, to) = (params.get::<Address>(0)?, slot(1, window.first)?, slot(2, window.last)?);
        let Some(mut history) = self.activity(window)?.0.remove(&address) else { return Ok(None) };
        let (asked, most) = (to.saturating_sub(from), window.length);
        if asked > most {
            let words = format!("Slot range ({asked}) exceeds history length ({most}). Requested range: {from} to {to}.");
            return Err(MethodError::Refused(words));
        }
        let (proven, [first, last, length]) = (self.proven_performance(window, &history), window.json_members());
        history.retain(|turn| (from..=to).contains(&turn.slot.get()));
        let validator = result(ValidatorStatsSummary::of(address, &history, &self.l1.schedule()));
        object([("validator", validator), ("allTimeProvenPerformance", proven), first, last, length])
    }

    /// Returns a validator's missed and total duties for each proven epoch that starts within `window`, the range of slots that
    /// the statistics cover.
    fn proven_performance(&self, window: &StatsWindow, history: &[SlotParticipation]) -> MethodResult {
        let schedule = self.l1.schedule();
        let proven = self.archiver.checkpoint(self.tips().proven.checkpoint.number)?.map(|last| schedule.epoch_of(last.slot()));
        let epochs =
            history.chunk_by(|one, other| schedule.epoch_of(one.slot) == schedule.epoch_of(other.slot)).filter_map(|turns| {
                let (epoch, missed) =
                    (schedule.epoch_of(turns.first()?.slot), turns.iter().filter(|turn| turn.is_missed()).count());
                let counts = epoch <= proven? && schedule.epoch_start(epoch) >= window.first;
                counts.then(|| json!({ "epoch": epoch, "missed": missed, "total": turns.len() }))
            });
        result(epochs.collect::<Value>())
    }

    fn activity(&self, window: &StatsWindow) -> Result<CommitteeActivity, MethodError> {
        let (attestations, schedule, mut activity) =
            (self.attestations_in(window)?, self.l1.schedule(), CommitteeActivity::default());
        for slot in (window.first.get()..=window.last.get()).map(Slot::new) {
            if let Some(Some(epoch)) = window.committees.get(&schedule.epoch_of(slot))
                && let Some(proposer) = epoch.proposer(slot)
            {
                activity.add(slot, proposer, &epoch.committee, attestations.get(&slot).map(Vec::as_slice));
            }
        }
        Ok(activity)
    }

    fn attestations_in(&self, window: &StatsWindow) -> Result<BTreeMap<Slot, Vec<CommitteeEntry>>, MethodError> {
        let mut by_slot = BTreeMap::new();
        for number in (1..=window.tip.get()).rev() {
            // A missing checkpoint has just been unwound by a reorg or a prune.
            let checkpoint = self.archiver.checkpoint(CheckpointNumber::new(number))?.ok_or(MethodError::Unavailable)?;
            if checkpoint.slot() < window.first {
                break;
            }
            by_slot.insert(checkpoint.slot(), self.committee_entries(&checkpoint));
        }
        Ok(by_slot)
    }
}

impl StatsWindow {
    /// Returns the JSON fields `initialSlot`, `lastProcessedSlot` and `slotWindow`, which state the range of slots that a
    /// validator statistics response covers.
    fn json_members(&self) -> [(&'static str, MethodResult); 3] {
        [("initialSlot", result(self.first)), ("lastProcessedSlot", result(self.last)), ("slotWindow", result(self.length))]
    }
}
