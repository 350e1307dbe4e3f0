//! Records what became of this process's L1 transactions, for the leader policy and the status. This module does no IO.

use std::collections::BTreeMap;

use alloy::primitives::{Address, B256};
use ollin_consensus::Term;
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

/// The results of this process's publishing. They are not replicated, and nothing that is signed depends on them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SendRecord {
    pub accounts: BTreeMap<Address, AccountRecord>,
    /// The latest failure, with the term in which this replica led then.
    failure: Option<(Term, LandingFailure)>,
}

/// The last results of one publisher account. Replicas send it to each other, so its fields never change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountRecord {
    pub last_sent: Option<SentAttempt>,
    pub last_refusal: Option<EndpointRefusal>,
}

/// An attempt that was handed to the L1 endpoints, whatever they answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentAttempt {
    pub nonce: u64,
    /// The attempt's position among those at its nonce.
    pub number: u32,
    pub hash: B256,
}

/// An attempt that none of a replica's L1 endpoints took.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointRefusal {
    pub slot: Slot,
    pub nonce: u64,
    /// The Unix time of the refusal, in milliseconds.
    pub at_ms: u64,
    /// The endpoint's message, or the reason why none answered. The L1 client has removed the secrets of the URLs.
    pub message: String,
}

/// A slot whose transaction a leader did not get onto L1, where another replica might have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LandingFailure {
    pub slot: Slot,
    pub kind: LandingFailureKind,
}

/// The way in which a transaction failed to land. A later variant points more clearly at the leader's own endpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, thiserror::Error)]
pub enum LandingFailureKind {
    #[error("its checkpoint did not reach L1 within the slot")]
    Missed,
    #[error("its L1 endpoints did not take its transaction")]
    Refused,
}

impl SendRecord {
    /// Returns the latest failure of the leader of `term`. An earlier term's failure says nothing about the endpoints of today.
    pub fn failure_in(&self, term: Term) -> Option<LandingFailure> {
        self.failure.filter(|(of, _)| *of == term).map(|(_, failure)| failure)
    }

    /// Records a failure. The end of a slot does not replace the refusal that explains it.
    pub(crate) fn note_failure(&mut self, term: Term, failure: LandingFailure) {
        let is_known = self.failure_in(term).is_some_and(|known| known.slot == failure.slot && known.kind >= failure.kind);
        if !is_known {
            self.failure = Some((term, failure));
        }
    }

    /// Withdraws a refusal in `slot`, because an endpoint has taken the slot's transaction after all.
    pub(crate) fn note_taken(&mut self, slot: Slot) {
        self.failure.take_if(|(_, failure)| *failure == LandingFailure { slot, kind: LandingFailureKind::Refused });
    }
}

#[cfg(test)]
mod tests {
    use super::LandingFailureKind::{Missed, Refused};
    use super::*;

    const TERM: Term = Term::new(4);

    fn failure(slot: u64, kind: LandingFailureKind) -> LandingFailure {
        LandingFailure { slot: Slot::new(slot), kind }
    }

    #[test]
    fn a_refusal_outlasts_its_slot_but_not_its_term() {
        let mut record = SendRecord::default();
        record.note_failure(TERM, failure(9, Refused));
        record.note_failure(TERM, failure(9, Missed));
        assert_eq!(record.failure_in(TERM), Some(failure(9, Refused)));
        assert_eq!(record.failure_in(Term::new(5)), None);
        record.note_failure(TERM, failure(10, Missed));
        assert_eq!(record.failure_in(TERM), Some(failure(10, Missed)));
    }

    #[test]
    fn a_transaction_that_is_taken_ends_a_refusal_but_does_not_excuse_a_missed_slot() {
        let mut record = SendRecord::default();
        record.note_failure(TERM, failure(9, Refused));
        record.note_taken(Slot::new(9));
        assert_eq!(record.failure_in(TERM), None);
        record.note_failure(TERM, failure(9, Missed));
        record.note_taken(Slot::new(10));
        assert_eq!(record.failure_in(TERM), Some(failure(9, Missed)), "an endpoint that drops transactions takes them all");
    }
}
