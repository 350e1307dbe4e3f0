//! Caches the committees of the epochs around the current slot. They are fetched in advance, so that validating a message need
//! not wait for L1.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_clock::slot_to_build;
use ollin_l1::{EpochCommittee, L1, L1Error, L1Head};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{Epoch, Slot};
use tokio::sync::watch;

use crate::gossip::GossipParts;

/// The maximum interval between checks for a committee that needs fetching. A check makes no L1 request unless a fetch is needed.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotCommittee {
    /// The committee members, in the rollup's order. The list is empty if the rollup has no committee.
    pub committee: Arc<[Address]>,
    /// The committee member that proposes in this slot, or `None` if the rollup has no committee.
    pub proposer: Option<Address>,
    /// True if the rollup's escape hatch is open for the slot's epoch. Nobody attests while it is open.
    pub is_hatch_open: bool,
}

/// A cache of the committees fetched from L1, by epoch.
#[derive(Default)]
pub(crate) struct NearbyCommittees(watch::Sender<BTreeMap<Epoch, CachedEpoch>>);

struct CachedEpoch {
    duties: EpochCommittee,
    committee: Arc<[Address]>,
    is_hatch_open: bool,
    /// The hash of the L1 head at the time of the fetch, if the epoch had not yet begun on L1. Such a result is provisional and
    /// is fetched again at the next head.
    provisional_at: Option<B256>,
}

impl NearbyCommittees {
    pub(crate) fn known(&self, schedule: &Schedule, slot: Slot) -> Option<SlotCommittee> {
        let epochs = self.0.borrow();
        let CachedEpoch { duties, committee, is_hatch_open, .. } = epochs.get(&schedule.epoch_of(slot))?;
        Some(SlotCommittee { committee: Arc::clone(committee), proposer: duties.proposer(slot), is_hatch_open: *is_hatch_open })
    }

    pub(crate) async fn wait_for(&self, schedule: &Schedule, slot: Slot) -> SlotCommittee {
        let mut epochs = self.0.subscribe();
        loop {
            if let Some(turn) = self.known(schedule, slot) {
                return turn;
            }
            epochs.changed().await.expect("the sender is borrowed here");
        }
    }

    /// Keeps the cache filled with the epochs of the slot being built and of the slots before and after it. Never returns.
    pub(crate) async fn keep_updated(&self, GossipParts { l1, archiver, .. }: &GossipParts) {
        let (schedule, mut view) = (l1.schedule(), archiver.view());
        loop {
            let head = view.borrow_and_update().l1_head;
            if let Some((head, slot)) = head.zip(slot_to_build(&schedule)) {
                let [first, last] = [slot.saturating_sub(1), slot.saturating_add(1)].map(|slot| schedule.epoch_of(slot));
                for epoch in (first.get()..=last.get()).map(Epoch::new) {
                    if let Err(error) = self.refresh(l1, &head, epoch).await {
                        tracing::debug!(%epoch, %error, "cannot fetch the committee yet");
                    }
                }
                self.0.send_modify(|epochs| epochs.retain(|epoch, _| (first..=last).contains(epoch)));
            }
            drop(tokio::time::timeout(CHECK_INTERVAL, view.changed()).await);
        }
    }

    async fn refresh(&self, l1: &L1, head: &L1Head, epoch: Epoch) -> Result<(), L1Error> {
        if self.0.borrow().get(&epoch).is_some_and(|reading| reading.provisional_at.is_none_or(|hash| hash == head.hash)) {
            return Ok(());
        }
        let (duties, is_hatch_open) = tokio::try_join!(l1.past_epoch(epoch), l1.escape_hatch_open(head.hash, epoch))?;
        let schedule = l1.schedule();
        let provisional_at = (head.timestamp < schedule.slot_start(schedule.epoch_start(epoch))).then_some(head.hash);
        let reading = CachedEpoch { committee: duties.committee.as_slice().into(), duties, is_hatch_open, provisional_at };
        self.0.send_modify(|epochs| drop(epochs.insert(epoch, reading)));
        Ok(())
    }
}
