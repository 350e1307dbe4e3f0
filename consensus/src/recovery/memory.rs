//! How far a replica's memory can be relied on, and who demands a closing.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::incarnation::Incarnation;

/// How far a process's memory can be relied on. In every frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Memory {
    /// It was started and does not know yet what it has forgotten: it neither votes nor acknowledges.
    Recovering,
    /// It takes part, but the cluster as a whole may have forgotten something: a closing is demanded.
    Doubtful,
    /// It remembers whatever it has promised, or what it forgot was closed.
    Whole,
}

/// The demands for a closing that this process has heard and no applied closing has settled: the
/// processes that doubt. They travel in every frame, and are adopted before Raft sees it: whoever counts on a doubtful vote or
/// acknowledgement, or follows a doubtful leader, carries the doubt on.
#[derive(Clone, Debug, Default)]
pub(crate) struct Demands {
    ledger: Arc<Mutex<Ledger>>,
    /// The latest slot that any process here or beyond the frames knows to have begun. Whoever closes goes by it too: a machine that stood
    /// still may have a clock and an L1 head of the past.
    begun: Arc<AtomicU64>,
}

#[derive(Debug, Default)]
struct Ledger {
    open: BTreeSet<Incarnation>,
    /// What the state says is settled. A replica that applies nothing any more goes on naming it.
    settled: VecDeque<Incarnation>,
}

impl Demands {
    /// Whether any of them was new, and is not settled.
    pub(crate) fn adopt(&self, demands: &[Incarnation]) -> bool {
        let Ledger { open, settled } = &mut *self.ledger.lock();
        let before = open.len();
        open.extend(demands.iter().filter(|demand| !settled.contains(demand)));
        open.len() != before
    }

    /// A slot has begun.
    pub(crate) fn saw(&self, slot: Slot) {
        self.begun.fetch_max(slot.get(), Ordering::Relaxed);
    }

    /// The latest slot that has begun, for a frame and for a closing.
    pub(crate) fn begun(&self) -> Slot {
        Slot::new(self.begun.load(Ordering::Relaxed))
    }

    /// Forgets what is settled. Whether that was any.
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

    /// The demands that no closing has settled.
    pub(crate) fn open(&self, settled: &VecDeque<Incarnation>) -> Vec<Incarnation> {
        let ledger = self.ledger.lock();
        let open = ledger.open.iter().filter(|demand| !settled.contains(demand) && !planted(Fault::DemandsForgotten));
        open.copied().collect()
    }

    /// All that are known, for a frame.
    pub(crate) fn all(&self) -> Vec<Incarnation> {
        self.ledger.lock().open.iter().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::incarnation::tests::incarnation;

    #[test]
    fn a_demand_is_open_until_a_closing_names_its_very_process() {
        let demands = Demands::default();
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
