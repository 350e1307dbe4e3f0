//! A replica's role, which determines whether it performs the attesters' duties, and the state machine that changes the role.

use ollin_planted::{Fault, planted};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Term(u64);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LogIndex(u64);

/// The role of this replica. Only an `Active` replica performs the attesters' duties.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// This replica is not the leader, or is a leader without a responding quorum.
    #[default]
    Standby,
    /// This replica was elected, but is still applying earlier claims. Signing now could equivocate.
    CatchingUp {
        term: Term,
        /// The index of the entry that must be applied before this replica becomes active.
        barrier: LogIndex,
    },
    /// This replica is the leader, a quorum has responded within the lease, and an entry of the current term is applied.
    Active { term: Term },
}

/// An observation of Raft's state that is fed to [`Role::step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RoleEvent {
    /// This replica is the leader of `term`, and a quorum has responded within the lease. `barrier` is the last index in its log.
    Elected { term: Term, barrier: LogIndex },
    /// The entry at `index`, written in `term`, is applied.
    Applied { term: Term, index: LogIndex },
    /// This replica is not the leader, has had no response from a quorum within the lease, or has halted.
    Deposed,
}

/// The action that a change of role requires from the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RoleAction {
    /// The replica must start performing the attesters' duties in this term.
    StartDuties(Term),
    /// The replica must stop performing the attesters' duties.
    StopDuties,
}

impl Role {
    /// Updates the role for one event, and returns the action that the caller must perform, if any. Reads no clock and does no
    /// IO.
    pub(crate) fn step(&mut self, event: RoleEvent) -> Option<RoleAction> {
        let was_active = matches!(self, Self::Active { .. });
        match (*self, event) {
            // Applying an entry of the leader's own term proves that all earlier committed entries are applied. The barrier also
            // covers the entries that were in its log when it was elected.
            (Self::CatchingUp { term, barrier }, RoleEvent::Applied { term: applied, index })
                if index >= barrier && applied == term || planted(Fault::ActsBeforeBarrier) =>
            {
                *self = Self::Active { term };
                return Some(RoleAction::StartDuties(term));
            }
            (_, RoleEvent::Applied { .. }) => return None,
            (Self::CatchingUp { term, .. } | Self::Active { term }, RoleEvent::Elected { term: same, .. }) if term == same => {
                return None;
            }
            (_, RoleEvent::Elected { term, barrier }) => *self = Self::CatchingUp { term, barrier },
            (_, RoleEvent::Deposed) => *self = Self::Standby,
        }
        was_active.then_some(RoleAction::StopDuties)
    }

    /// Returns the term in which this replica is the active leader, or `None` if it is not active.
    pub fn active_term(&self) -> Option<Term> {
        match self {
            Self::Active { term } => Some(*term),
            Self::Standby | Self::CatchingUp { .. } => None,
        }
    }
}

macro_rules! number {
    ($name:ident) => {
        impl $name {
            pub const fn new(number: u64) -> Self {
                Self(number)
            }

            pub const fn get(self) -> u64 {
                self.0
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number!(Term);
number!(LogIndex);

#[cfg(test)]
mod tests {
    use super::*;

    const TERM: Term = Term::new(3);
    const BARRIER: LogIndex = LogIndex::new(10);
    const ELECTED: RoleEvent = RoleEvent::Elected { term: TERM, barrier: BARRIER };

    fn applied(term: u64, index: u64) -> RoleEvent {
        RoleEvent::Applied { term: Term::new(term), index: LogIndex::new(index) }
    }

    #[test]
    fn a_leader_starts_duties_only_after_applying_the_barrier_entry_of_its_own_term() {
        let mut role = Role::default();
        assert_eq!(role.step(ELECTED), None);
        assert_eq!(role.step(applied(2, 10)), None, "an entry of an earlier term proves nothing");
        assert_eq!(role.step(applied(3, 9)), None, "the barrier is not reached");
        assert_eq!(role.step(applied(3, 10)), Some(RoleAction::StartDuties(TERM)));
        assert_eq!(role, Role::Active { term: TERM });
    }

    #[test]
    fn a_repeated_election_event_for_the_same_term_leaves_the_leader_active() {
        let mut role = Role::Active { term: TERM };
        assert_eq!(role.step(RoleEvent::Elected { term: TERM, barrier: LogIndex::new(99) }), None);
        assert_eq!(role, Role::Active { term: TERM });
    }

    #[test]
    fn losing_leadership_or_lease_stops_duties_once() {
        let mut role = Role::Active { term: TERM };
        assert_eq!(role.step(RoleEvent::Deposed), Some(RoleAction::StopDuties));
        assert_eq!(role.step(RoleEvent::Deposed), None);
        assert_eq!(role, Role::Standby);
    }

    #[test]
    fn a_leader_reelected_in_a_later_term_stops_duties_and_catches_up_again() {
        let mut role = Role::Active { term: TERM };
        assert_eq!(
            role.step(RoleEvent::Elected { term: Term::new(4), barrier: LogIndex::new(12) }),
            Some(RoleAction::StopDuties)
        );
        assert_eq!(role, Role::CatchingUp { term: Term::new(4), barrier: LogIndex::new(12) });
    }
}
