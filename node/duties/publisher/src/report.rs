//! Reports why a claimed bundle did not reach L1, for the recorder of missed duties.

use ollin_protocol::units::Slot;

/// A report that a slot's bundle was claimed but is not on L1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishReport {
    pub slot: Slot,
    pub cause: PublishMissCause,
    /// A description of the problem for the operator, with the values involved.
    pub detail: String,
}

/// The reason why a claimed bundle did not reach L1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishMissCause {
    /// The transaction was sent, but no L1 block in the slot included it.
    NotMined,
    /// L1 did not respond.
    L1Down,
    /// L1's fees were above the configured caps.
    FeesAboveCap,
    /// The transaction failed in simulation, was mined without effect, or could not be sent.
    Failed,
    /// No quorum responded, or this replica is no longer the leader.
    NoQuorum,
    /// The signing log refused the request.
    Refused,
    SignerFailed,
    /// The slot ended before the transaction could be sent.
    Late,
}

impl PublishMissCause {
    /// Checks whether the cause may lie with one replica's endpoints, keys or settings. Even the prices and the balance come from
    /// that replica's endpoints.
    pub(crate) const fn may_be_local(self) -> bool {
        match self {
            Self::NotMined | Self::L1Down | Self::FeesAboveCap | Self::Failed | Self::SignerFailed => true,
            Self::NoQuorum | Self::Refused | Self::Late => false,
        }
    }
}

/// The latest known reason why a slot's bundle is not on L1 yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct LatestMissCause(Option<(PublishMissCause, String)>);

impl LatestMissCause {
    /// Records the current reason, and returns true if it has changed. A new reason replaces the previous reason, except that
    /// `Late` never does, because the earlier problem is what caused the delay.
    pub(crate) fn note(&mut self, miss_cause: PublishMissCause, detail: String) -> bool {
        if miss_cause == PublishMissCause::Late && self.0.is_some() {
            return false;
        }
        let noted = Some((miss_cause, detail));
        let news = self.0 != noted;
        self.0 = noted;
        news
    }

    pub(crate) fn may_be_local(&self) -> bool {
        self.0.as_ref().is_some_and(|(cause, _)| cause.may_be_local())
    }

    /// Returns the reason for the final report of a missed slot. The default is that no attempt was mined.
    pub(crate) fn into_cause(self) -> (PublishMissCause, String) {
        self.0.unwrap_or_else(|| (PublishMissCause::NotMined, "no attempt was mined in the slot".to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lateness_does_not_overwrite_an_earlier_publish_miss_cause() {
        let late = || (PublishMissCause::Late, "the slot is over".to_owned());
        let sent = || (PublishMissCause::NotMined, "attempt 0 was sent".to_owned());
        let told = |noted: &[(PublishMissCause, String)]| {
            let mut obstacle = LatestMissCause::default();
            for (miss_cause, detail) in noted {
                obstacle.note(*miss_cause, detail.clone());
            }
            obstacle.into_cause()
        };
        assert_eq!(told(&[sent(), late()]), sent());
        assert_eq!(told(&[late()]), late(), "nothing else is known");
        assert_eq!(told(&[late(), sent()]), sent());
        let fees = (PublishMissCause::FeesAboveCap, "dear".to_owned());
        assert_eq!(told(&[sent(), fees.clone(), late()]), fees, "its bump was too dear");
    }

    #[test]
    fn a_repeated_miss_cause_counts_as_new_only_if_its_detail_changes() {
        let mut obstacle = LatestMissCause::default();
        assert!(obstacle.note(PublishMissCause::L1Down, "timeout".to_owned()));
        assert!(!obstacle.note(PublishMissCause::L1Down, "timeout".to_owned()));
        assert!(obstacle.note(PublishMissCause::L1Down, "refused".to_owned()));
    }
}
