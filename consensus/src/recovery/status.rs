//! Tracks a replica's recovery status, and the open demands to close slots because a replica may have lost data.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::primitives::incarnation::Incarnation;

/// The recovery status of a process, which shows whether it can be trusted to still hold its votes and log entries. Every frame
/// carries the sender's status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecoveryStatus {
    /// The process has started and does not yet know whether it lost data. It neither votes nor acknowledges entries.
    Recovering,
    /// The process is active in Raft, but the cluster may have lost entries. The slots that have begun must be closed before any
    /// new grant.
    Doubtful,
    /// The process holds every vote and entry that it acknowledged, or the slots that a loss could affect have been closed.
    Whole,
}

/// The open demands to close the slots that have begun, each identified by the doubtful process that made it. A demand stays open
/// until a `Close` entry that names it is applied.
///
/// Every frame carries the sender's demands, and the receiver adopts them before Raft sees the frame. Any replica that counts a
/// doubtful vote or acknowledgement, or follows a doubtful leader, therefore becomes doubtful too.
#[derive(Clone, Debug, Default)]
pub(crate) struct CloseDemands {
    ledger: Arc<Mutex<DemandSets>>,
    /// The latest slot that this process or any peer knows to have begun. The leader takes it into account when closing slots,
    /// because a machine that was suspended may have an outdated clock and L1 head.
    begun: Arc<AtomicU64>,
    /// The highest horizon of this process. It counts as begun too, until a quorum contradicts this host's clock.
    highest_horizon: Arc<AtomicU64>,
}

#[derive(Debug, Default)]
struct DemandSets {
    open: BTreeSet<Incarnation>,
    /// The demands to close slots that an applied closing has already satisfied. They are remembered so that they are not adopted
    /// again from a replica that has stopped applying entries and keeps sending them.
    settled: VecDeque<Incarnation>,
}

impl CloseDemands {
    /// Adds the demands that are not already settled. Returns true if any of them was new.
    pub(crate) fn adopt(&self, demands: &[Incarnation]) -> bool {
        let DemandSets { open, settled } = &mut *self.ledger.lock();
        let before = open.len();
        open.extend(demands.iter().filter(|demand| !settled.contains(demand)));
        open.len() != before
    }

    /// Raises the latest slot known to have begun to `slot`, so that the next closing covers it. An earlier slot changes nothing.
    pub(crate) fn record_begun_slot(&self, slot: Slot) {
        self.begun.fetch_max(slot.get(), Ordering::Relaxed);
    }

    pub(crate) fn record_horizon(&self, slot: Slot) {
        self.highest_horizon.fetch_max(slot.get(), Ordering::Relaxed);
    }

    /// Forgets the slots that have begun only by this replica's own clock.
    pub(crate) fn forget_horizons(&self) {
        self.highest_horizon.store(0, Ordering::Relaxed);
    }

    /// Returns the latest slot known to have begun. It is sent in frames and used when closing slots.
    pub(crate) fn begun(&self) -> Slot {
        Slot::new(self.begun.load(Ordering::Relaxed).max(self.highest_horizon.load(Ordering::Relaxed)))
    }

    /// Removes the `settled` demands. Returns true if any of them was still open.
    pub(crate) fn settle(&self, settled: &VecDeque<Incarnation>) -> bool {
        let mut ledger = self.ledger.lock();
        if ledger.settled != *settled {
            ledger.settled.clone_from(settled);
        }
        let before = ledger.open.len();
        ledger.open.retain(|demand| !settled.contains(demand));
        ledger.open.len() != before
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.ledger.lock().open.is_empty()
    }

    /// Returns the demands to close slots that this process knows of, leaving out those that `settled` lists as already
    /// satisfied.
    pub(crate) fn open(&self, settled: &VecDeque<Incarnation>) -> Vec<Incarnation> {
        let ledger = self.ledger.lock();
        let open = ledger.open.iter().filter(|demand| !settled.contains(demand) && !planted(Fault::DemandsForgotten));
        open.copied().collect()
    }

    /// Returns all demands to close slots that are still open, to be sent to another replica in a frame.
    pub(crate) fn all(&self) -> Vec<Incarnation> {
        self.ledger.lock().open.iter().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::primitives::incarnation::tests::incarnation;

    #[test]
    fn a_confirmed_slot_stays_begun_when_the_horizons_are_forgotten() {
        let demands = CloseDemands::default();
        demands.record_begun_slot(Slot::new(10));
        demands.record_horizon(Slot::new(15));
        assert_eq!(demands.begun(), Slot::new(15));
        demands.forget_horizons();
        assert_eq!(demands.begun(), Slot::new(10));
    }

    #[test]
    fn a_demand_to_close_slots_stays_open_until_it_is_settled_for_the_same_process() {
        let demands = CloseDemands::default();
        assert!(demands.is_empty());
        assert!(demands.adopt(&[incarnation(3, 31)]) && !demands.adopt(&[incarnation(3, 31)]));
        assert!(!demands.settle(&VecDeque::from([incarnation(3, 30)])), "an earlier process was settled, this one was not");
        assert_eq!(demands.open(&VecDeque::from([incarnation(3, 30)])), [incarnation(3, 31)]);
        assert_eq!(demands.all(), [incarnation(3, 31)]);
        let settled = VecDeque::from([incarnation(3, 31)]);
        assert_eq!(demands.open(&settled), []);
        assert!(demands.settle(&settled) && demands.is_empty());
        assert!(
            !demands.adopt(&[incarnation(3, 31)]) && demands.is_empty(),
            "whoever does not know that it is settled may go on naming it"
        );
    }
}
