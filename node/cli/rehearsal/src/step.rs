//! The steps in which a release talks to the replica, and the rules by which they are judged.

use ollin_consensus::DutyKind;
use ollin_drop_in::RefusalSummary;
use ollin_protocol::official::Family;

use crate::report::StepResult::{Expected, Failed, Unknown};
use crate::report::StepRow;

/// The ports' code for the refusal of a message that no claim backs.
const UNCLAIMED: &str = "no_duty";
/// The ports' code for a replica that cannot serve, which says nothing about the release.
const UNAVAILABLE: &str = "unavailable";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RehearsalStep {
    Keystore,
    Start,
    Duty(DutyKind),
    AttachedTransactions,
    PeerChallenge,
    BlobTransaction,
    /// The release claims an attestation while the signer port cannot be reached, and must give that duty back.
    GiveBack,
    Stop,
}

/// The events of one step.
#[derive(Default)]
pub(crate) struct StepObservation {
    /// The message of the exception with which the release's call has ended.
    pub(crate) error: Option<String>,
    pub(crate) refusals: Vec<RefusalSummary>,
    /// True if the release has claimed the step's duty, has called the signer port, or has used the database port to start.
    pub(crate) has_reached_replica: bool,
    /// True if the signing log has the duty's signature or, for [`RehearsalStep::GiveBack`], its return.
    pub(crate) is_recorded: bool,
}

impl RehearsalStep {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let last = [Self::AttachedTransactions, Self::PeerChallenge, Self::BlobTransaction, Self::GiveBack, Self::Stop];
        [Self::Keystore, Self::Start].into_iter().chain(DutyKind::ALL.map(Self::Duty)).chain(last)
    }

    /// Returns the name of the step's row. A step that signs a message has the name of the node's `DutyType`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Keystore => "keystore and accounts",
            Self::Start => "start",
            Self::Duty(kind) => kind.official_name(),
            Self::AttachedTransactions => "TXS",
            Self::PeerChallenge => "AUTH_REQUEST",
            Self::BlobTransaction => "blob transaction",
            Self::GiveBack => "give-back",
            Self::Stop => "stop",
        }
    }

    pub(crate) const fn is_needed_by_later_steps(self) -> bool {
        matches!(self, Self::Keystore | Self::Start)
    }

    pub(crate) fn judge(self, family: Family, seen: &StepObservation) -> StepRow {
        let row = |result, detail: &str| StepRow::new(self.name(), result, detail);
        if let Some(refusal) = seen.refusals.iter().find(|refusal| refusal.reason == UNAVAILABLE) {
            return row(Unknown, &format!("this machine may be overloaded: {}", refusal.last));
        }
        let expects_refusal =
            matches!(self, Self::AttachedTransactions | Self::PeerChallenge) && !family.allows_unclaimed_messages();
        // A node ignores some refusals, such as that of a cleanup, so they count even without an exception.
        if let Some(refusal) = seen.refusals.iter().find(|refusal| !expects_refusal || refusal.reason != UNCLAIMED) {
            return row(Failed, &refusal.last);
        }
        if !seen.refusals.is_empty() {
            return row(
                Expected,
                &format!("refused for all nodes of {family}, which do not need it with their default settings"),
            );
        }
        match (self, &seen.error) {
            (Self::Start | Self::Stop, None) => StepRow::passed(self.name()),
            (_, error) if !seen.has_reached_replica => {
                row(Unknown, error.as_deref().unwrap_or("the release has sent no request"))
            }
            (Self::GiveBack, _) if seen.is_recorded => StepRow::passed(self.name()),
            (Self::GiveBack, _) => row(Failed, "the release keeps a duty that it cannot sign"),
            (_, Some(error)) => row(Failed, error),
            (Self::Duty(_), None) if !seen.is_recorded => row(Failed, "the release has reported no signature for this duty"),
            (_, None) => StepRow::passed(self.name()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::RehearsalStep::{GiveBack, PeerChallenge, Start};
    use super::*;
    use crate::report::StepResult::Passed;

    const ATTESTATION: RehearsalStep = RehearsalStep::Duty(DutyKind::Attestation);

    fn reached() -> StepObservation {
        StepObservation { has_reached_replica: true, ..StepObservation::default() }
    }

    fn refused(reason: &'static str) -> StepObservation {
        StepObservation {
            refusals: vec![RefusalSummary { reason, count: 1, last: String::new(), ago: Duration::ZERO }],
            ..reached()
        }
    }

    #[test]
    fn a_duty_passes_only_by_the_signing_log() {
        for step in [ATTESTATION, GiveBack] {
            assert_eq!(step.judge(Family::V5, &StepObservation::default()).result, Unknown);
            assert_eq!(step.judge(Family::V5, &reached()).result, Failed);
            assert_eq!(step.judge(Family::V5, &StepObservation { is_recorded: true, ..reached() }).result, Passed);
        }
    }

    #[test]
    fn an_exception_is_a_failure_only_after_a_request() {
        let thrown = |seen| ATTESTATION.judge(Family::V5, &StepObservation { error: Some("error".into()), ..seen }).result;
        assert_eq!(thrown(StepObservation::default()), Unknown);
        assert_eq!(thrown(StepObservation { is_recorded: true, ..reached() }), Failed);
    }

    #[test]
    fn only_the_documented_refusal_is_expected() {
        assert_eq!(PeerChallenge.judge(Family::V4, &refused(UNCLAIMED)).result, Expected);
        assert_eq!(PeerChallenge.judge(Family::V5, &refused(UNCLAIMED)).result, Failed);
        assert_eq!(PeerChallenge.judge(Family::V4, &refused("login")).result, Failed);
        assert_eq!(ATTESTATION.judge(Family::V4, &refused(UNCLAIMED)).result, Failed);
        assert_eq!(Start.judge(Family::V4, &refused(UNAVAILABLE)).result, Unknown);
    }
}
