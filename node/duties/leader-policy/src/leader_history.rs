//! Records which replica led at which time, as observed by this replica. This module does no IO, so the caller supplies each
//! observation and its time.

use std::collections::BTreeMap;

use ollin_protocol::units::{ReplicaId, Slot};
use ollin_schema::view::{LeaderChange, RECENT_SLOTS};

/// The leaders of the most recent slots, and the last change of leader.
#[derive(Debug, Default)]
pub struct LeaderHistory {
    last_seen: Option<(ReplicaId, u64)>,
    last_change: Option<LeaderChange>,
    by_slot: BTreeMap<Slot, Vec<ReplicaId>>,
}

impl LeaderHistory {
    /// Records that `leader` was leading at `now_ms`, during `slot`. An observation without a leader, as during an election, is
    /// ignored.
    pub fn note(&mut self, now_ms: u64, slot: Option<Slot>, leader: Option<ReplicaId>, term: u64) {
        let Some(leader) = leader else { return };
        if let Some((before, seen_ms)) = self.last_seen.filter(|(before, _)| *before != leader) {
            let gap_ms = now_ms.saturating_sub(seen_ms);
            self.last_change = Some(LeaderChange { from: before, to: leader, term, at_ms: now_ms, gap_ms });
        }
        self.last_seen = Some((leader, now_ms));
        if let Some(slot) = slot {
            let leaders = self.by_slot.entry(slot).or_default();
            if leaders.last() != Some(&leader) {
                leaders.push(leader);
            }
            // Keep the current slot, plus the recent slots that the status output shows.
            while self.by_slot.len() > RECENT_SLOTS.saturating_add(1) {
                self.by_slot.pop_first();
            }
        }
    }

    /// Returns the most recent change from one leader to a different replica.
    pub const fn last_change(&self) -> Option<LeaderChange> {
        self.last_change
    }

    /// Returns the replicas that led during `slot`, in order.
    pub fn of_slot(&self, slot: Slot) -> Vec<ReplicaId> {
        self.by_slot.get(&slot).cloned().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn replica(id: u64) -> ReplicaId {
        ReplicaId::new(id)
    }

    const SLOT: Option<Slot> = Some(Slot::new(7));

    #[test]
    fn the_failover_gap_is_measured_from_the_last_observation_of_the_old_leader() {
        let mut seen = LeaderHistory::default();
        seen.note(1_000, SLOT, Some(replica(1)), 4);
        seen.note(1_250, SLOT, Some(replica(1)), 4);
        assert_eq!(seen.last_change(), None, "the first leader that is seen is no change");
        seen.note(1_500, SLOT, None, 5);
        seen.note(1_750, SLOT, Some(replica(3)), 6);
        let change = LeaderChange { from: replica(1), to: replica(3), term: 6, at_ms: 1_750, gap_ms: 500 };
        assert_eq!(seen.last_change(), Some(change));
        assert_eq!(seen.of_slot(Slot::new(7)), [replica(1), replica(3)]);
    }

    #[test]
    fn reelection_of_the_same_leader_is_not_recorded_as_a_failover() {
        let mut seen = LeaderHistory::default();
        for (term, leader) in [(4, Some(replica(2))), (5, None), (5, Some(replica(2)))] {
            seen.note(1_000, SLOT, leader, term);
        }
        assert_eq!(seen.last_change(), None);
        assert_eq!(seen.of_slot(Slot::new(7)), [replica(2)]);
    }

    #[test]
    fn leader_history_keeps_only_recent_slots() {
        let mut seen = LeaderHistory::default();
        for slot in 0..100 {
            seen.note(slot, Some(Slot::new(slot)), Some(replica(1)), 1);
        }
        assert_eq!(seen.by_slot.len(), RECENT_SLOTS + 1);
        assert_eq!(seen.of_slot(Slot::new(99)), [replica(1)]);
        assert!(seen.of_slot(Slot::new(0)).is_empty());
    }
}
