//! Tracks which process is active under each Raft id, and which processes it replaced (safety rule R8).
//!
//! While a process is suspended, a copy of its machine may run under the same Raft id. Nothing on the suspended process's own
//! disk shows this, so the other replicas must detect it. A recovering process announces itself to them before it becomes active.
//! Each of them records the process in its anchor and reports it in later roll calls.

use std::collections::{BTreeMap, VecDeque};

use ollin_planted::{Fault, planted};
use serde::{Deserialize, Serialize};

use super::{Promise, Said};
use crate::incarnation::RaftId;

/// The maximum number of replaced processes remembered for each Raft id.
const GONE: usize = 64;

/// The boot nonces of the process that is active under a Raft id and of its predecessors, newest last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Succession {
    boot: u64,
    gone: VecDeque<u64>,
}

/// The boot history of each member, by Raft id.
pub type Successions = BTreeMap<RaftId, Succession>;

/// The local record of the process that is active under a Raft id, with its predecessors and its durable state.
#[derive(Debug)]
pub(super) struct Heard {
    succession: Succession,
    /// The durable state that the process last reported, or `None` if the process is known only from other processes' reports.
    promise: Option<Promise>,
}

/// The result of checking a frame's sender against the process known under its Raft id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Noted {
    /// The sender is accepted, and the frame may be processed.
    Heard,
    /// The sender has been replaced. A copy of its machine ran under the same Raft id while it was suspended, and the sender does
    /// not know what that copy voted for or acknowledged.
    Superseded,
}

impl Succession {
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
        let surplus = self.gone.len().saturating_sub(GONE);
        self.gone.drain(..surplus);
    }

    /// Merges in the history that another replica has seen. The current process changes only if `seen` shows that it was
    /// replaced. If neither history orders the two current processes, the local one stays current.
    fn learn(&mut self, seen: &Self) {
        if seen.boot != self.boot && seen.gone.contains(&self.boot) && !self.gone.contains(&seen.boot) {
            self.pass_to(seen.boot);
        }
        for boot in seen.gone.iter().rev().take(GONE).filter(|boot| **boot != self.boot) {
            if !self.gone.contains(boot) {
                self.gone.push_front(*boot);
            }
        }
        self.forget_oldest();
    }
}

impl Heard {
    pub(super) fn first(said: &Said<'_>) -> Self {
        Self { succession: Succession::new(said.boot), promise: Some(*said.promise) }
    }

    /// Creates a record from a history that was reported by another replica or left by this replica's previous process.
    pub(super) fn of(seen: &Succession) -> Self {
        let mut heard = Self { succession: Succession::new(seen.boot), promise: None };
        heard.learn(seen);
        heard
    }

    pub(super) fn boot(&self) -> u64 {
        self.succession.boot
    }

    pub(super) fn promise(&self) -> Option<Promise> {
        self.promise
    }

    pub(super) fn succession(&self) -> &Succession {
        &self.succession
    }

    pub(super) fn is_gone(&self, boot: u64) -> bool {
        self.succession.gone.contains(&boot)
    }

    pub(super) fn hear(&mut self, said: &Said<'_>) -> Noted {
        if self.boot() == said.boot {
            // Frames can arrive out of order. A running process never loses durable state, so keep the more advanced of the two
            // reports.
            self.promise = self.promise.filter(|promised| said.promise.forgets(promised)).or(Some(*said.promise));
            return Noted::Heard;
        }
        if self.has_passed(said) && !planted(Fault::PausedProcessServed) {
            return Noted::Superseded;
        }
        self.succession.pass_to(said.boot);
        self.promise = Some(*said.promise);
        Noted::Heard
    }

    /// Checks whether the sender is an outdated process. It is outdated if it is listed as replaced, or if it lacks durable state
    /// that the current process has reported.
    fn has_passed(&self, said: &Said<'_>) -> bool {
        self.is_gone(said.boot) || self.promise.is_some_and(|promised| said.promise.forgets(&promised))
    }

    pub(super) fn learn(&mut self, seen: &Succession) {
        self.succession.learn(seen);
    }
}

#[cfg(test)]
impl Succession {
    /// Creates a history with `boot` as the current process and no known predecessors.
    pub(super) fn of(boot: u64) -> Self {
        Self::new(boot)
    }
}

#[cfg(test)]
mod tests {
    use ollin_protocol::units::Slot;

    use super::*;
    use crate::recovery::promise::tests::promise;

    fn succession(boot: u64, gone: impl IntoIterator<Item = u64>) -> Succession {
        Succession { boot, gone: gone.into_iter().collect() }
    }

    #[test]
    fn what_another_replica_has_seen_later_counts_and_what_it_has_seen_earlier_does_not() {
        let learnt = |mut own: Succession, seen: Succession| {
            own.learn(&seen);
            own
        };
        assert_eq!(learnt(succession(1, []), succession(2, [1])), succession(2, [1]));
        assert_eq!(learnt(succession(1, [7]), succession(3, [1, 2])), succession(3, [2, 7, 1]), "it passed by way of another");
        assert_eq!(learnt(succession(2, [1]), succession(1, [])), succession(2, [1]));
        assert_eq!(learnt(succession(3, [1]), succession(2, [1])), succession(3, [1]), "nobody knows which came first");
        assert_eq!(learnt(succession(2, [1]), succession(2, [1])), succession(2, [1]));
        let both_ways = learnt(succession(1, [2]), succession(2, [1]));
        assert_eq!(both_ways, succession(1, [2]), "what was seen here counts");
    }

    #[test]
    fn an_older_frame_that_comes_later_takes_nothing_back() {
        let (less, more) = (promise(3, 1, Some((3, 10))), promise(3, 1, Some((3, 12))));
        let said =
            |promise| Said { raft_id: RaftId::new(2), boot: 7, takes_part: true, demands: &[], begun: Slot::default(), promise };
        let mut heard = Heard::first(&said(&less));
        for promise in [&more, &less] {
            heard.hear(&said(promise));
            assert_eq!(heard.promise(), Some(more));
        }
        let cut = promise(4, 1, Some((3, 9)));
        heard.hear(&said(&cut));
        assert_eq!(heard.promise(), Some(cut), "a later term may have cut the log");
    }

    #[test]
    fn those_that_are_gone_are_remembered_up_to_a_bound() {
        let mut long = succession(0, []);
        (1..=100).for_each(|boot| long.pass_to(boot));
        assert_eq!((long.boot, long.gone.len(), long.gone.back()), (100, GONE, Some(&99)));
        let mut other = succession(200, (300..360).collect::<Vec<_>>());
        other.learn(&long);
        assert_eq!((other.boot, other.gone.len(), other.gone.back()), (200, GONE, Some(&359)), "the own ones are newer");
    }
}
