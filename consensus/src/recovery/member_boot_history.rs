//! Tracks which process is active under each Raft id, and which processes it replaced (safety rule R8).
//!
//! While a process is suspended, a copy of its machine may run under the same Raft id. Nothing on the suspended process's own
//! disk shows this, so the other replicas must detect it. A recovering process announces itself to them before it becomes active.
//! Each of them records the process in its anchor and reports it in later roll calls.

use std::collections::{BTreeMap, VecDeque};

use ollin_planted::{Fault, planted};
use serde::{Deserialize, Serialize};

use super::{DurableState, SenderReport};
use crate::primitives::incarnation::RaftId;

/// The maximum number of replaced processes remembered for each Raft id.
const MAX_REPLACED_PROCESSES: usize = 64;

/// The boot nonces of the process that is active under a Raft id and of its predecessors, newest last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberBootHistory {
    boot: u64,
    gone: VecDeque<u64>,
}

/// The boot nonces of the current and replaced processes of each member, as exchanged in roll calls and kept in the anchor.
pub type MemberBootHistories = BTreeMap<RaftId, MemberBootHistory>;

/// The local record of the process that is active under a Raft id, with its predecessors and its durable state.
#[derive(Debug)]
pub(super) struct KnownProcess {
    boot_history: MemberBootHistory,
    /// The durable state that the process last reported, or `None` if the process is known only from other processes' reports.
    durable_state: Option<DurableState>,
}

/// The result of checking a frame's sender against the process known under its Raft id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SenderCheck {
    /// The sender is not known to have been replaced by another process, so its frame may be processed.
    Accepted,
    /// The sender has been replaced. A copy of its machine ran under the same Raft id while it was suspended, and the sender does
    /// not know what that copy voted for or acknowledged.
    Superseded,
}

impl MemberBootHistory {
    fn new(boot: u64) -> Self {
        Self { boot, gone: VecDeque::new() }
    }

    /// Returns the boot nonce of the current process.
    pub(super) fn boot(&self) -> u64 {
        self.boot
    }

    fn pass_to(&mut self, boot: u64) {
        self.gone.push_back(std::mem::replace(&mut self.boot, boot));
        self.forget_oldest();
    }

    fn forget_oldest(&mut self) {
        let surplus = self.gone.len().saturating_sub(MAX_REPLACED_PROCESSES);
        self.gone.drain(..surplus);
    }

    /// Merges in `seen`, another replica's history of the same Raft id. The current process changes only if `seen` lists it as
    /// replaced. If the two histories name different current processes and do not show which came later, the local choice stands.
    fn learn(&mut self, seen: &Self) {
        if seen.boot != self.boot && seen.gone.contains(&self.boot) && !self.gone.contains(&seen.boot) {
            self.pass_to(seen.boot);
        }
        for boot in seen.gone.iter().rev().take(MAX_REPLACED_PROCESSES).filter(|boot| **boot != self.boot) {
            if !self.gone.contains(boot) {
                self.gone.push_front(*boot);
            }
        }
        self.forget_oldest();
    }
}

impl KnownProcess {
    pub(super) fn first(said: &SenderReport<'_>) -> Self {
        Self { boot_history: MemberBootHistory::new(said.boot), durable_state: Some(*said.durable_state) }
    }

    /// Creates a record from a history that was reported by another replica or left by this replica's previous process.
    pub(super) fn of(seen: &MemberBootHistory) -> Self {
        let mut heard = Self { boot_history: MemberBootHistory::new(seen.boot), durable_state: None };
        heard.learn(seen);
        heard
    }

    pub(super) fn boot(&self) -> u64 {
        self.boot_history.boot
    }

    pub(super) fn durable_state(&self) -> Option<DurableState> {
        self.durable_state
    }

    pub(super) fn boot_history(&self) -> &MemberBootHistory {
        &self.boot_history
    }

    pub(super) fn is_gone(&self, boot: u64) -> bool {
        self.boot_history.gone.contains(&boot)
    }

    pub(super) fn record(&mut self, said: &SenderReport<'_>) -> SenderCheck {
        if self.boot() == said.boot {
            // Frames can arrive out of order. A running process never loses durable state, so keep the more advanced of the two
            // reports.
            self.durable_state =
                self.durable_state.filter(|promised| said.durable_state.has_lost(promised)).or(Some(*said.durable_state));
            return SenderCheck::Accepted;
        }
        if self.is_outdated(said) && !planted(Fault::PausedProcessServed) {
            return SenderCheck::Superseded;
        }
        self.boot_history.pass_to(said.boot);
        self.durable_state = Some(*said.durable_state);
        SenderCheck::Accepted
    }

    /// Checks whether the sender is an outdated process. It is outdated if it is listed as replaced, or if it lacks durable state
    /// that the current process has reported.
    fn is_outdated(&self, said: &SenderReport<'_>) -> bool {
        self.is_gone(said.boot) || self.durable_state.is_some_and(|promised| said.durable_state.has_lost(&promised))
    }

    pub(super) fn learn(&mut self, seen: &MemberBootHistory) {
        self.boot_history.learn(seen);
    }
}

#[cfg(test)]
impl MemberBootHistory {
    /// Creates a history with `boot` as the current process and no known predecessors.
    pub(super) fn of(boot: u64) -> Self {
        Self::new(boot)
    }
}

#[cfg(test)]
mod tests {
    use ollin_protocol::units::Slot;

    use super::*;
    use crate::recovery::durable_state::tests::durable_state;

    fn boot_history(boot: u64, gone: impl IntoIterator<Item = u64>) -> MemberBootHistory {
        MemberBootHistory { boot, gone: gone.into_iter().collect() }
    }

    #[test]
    fn merging_boot_histories_adopts_a_newer_process_and_ignores_an_older_one() {
        let learnt = |mut own: MemberBootHistory, seen: MemberBootHistory| {
            own.learn(&seen);
            own
        };
        assert_eq!(learnt(boot_history(1, []), boot_history(2, [1])), boot_history(2, [1]));
        assert_eq!(
            learnt(boot_history(1, [7]), boot_history(3, [1, 2])),
            boot_history(3, [2, 7, 1]),
            "it passed by way of another"
        );
        assert_eq!(learnt(boot_history(2, [1]), boot_history(1, [])), boot_history(2, [1]));
        assert_eq!(learnt(boot_history(3, [1]), boot_history(2, [1])), boot_history(3, [1]), "nobody knows which came first");
        assert_eq!(learnt(boot_history(2, [1]), boot_history(2, [1])), boot_history(2, [1]));
        let both_ways = learnt(boot_history(1, [2]), boot_history(2, [1]));
        assert_eq!(both_ways, boot_history(1, [2]), "what was seen here counts");
    }

    #[test]
    fn a_delayed_frame_does_not_roll_back_a_peers_recorded_durable_state() {
        let (less, more) = (durable_state(3, 1, Some((3, 10))), durable_state(3, 1, Some((3, 12))));
        let said = |durable_state| SenderReport {
            raft_id: RaftId::new(2),
            boot: 7,
            takes_part: true,
            demands: &[],
            begun: Slot::default(),
            durable_state,
        };
        let mut heard = KnownProcess::first(&said(&less));
        for durable_state in [&more, &less] {
            heard.record(&said(durable_state));
            assert_eq!(heard.durable_state(), Some(more));
        }
        let cut = durable_state(4, 1, Some((3, 9)));
        heard.record(&said(&cut));
        assert_eq!(heard.durable_state(), Some(cut), "a later term may have cut the log");
    }

    #[test]
    fn a_boot_history_keeps_a_bounded_number_of_replaced_processes() {
        let mut long = boot_history(0, []);
        (1..=100).for_each(|boot| long.pass_to(boot));
        assert_eq!((long.boot, long.gone.len(), long.gone.back()), (100, MAX_REPLACED_PROCESSES, Some(&99)));
        let mut other = boot_history(200, (300..360).collect::<Vec<_>>());
        other.learn(&long);
        assert_eq!(
            (other.boot, other.gone.len(), other.gone.back()),
            (200, MAX_REPLACED_PROCESSES, Some(&359)),
            "the own ones are newer"
        );
    }
}
