//! The steps in which a release talks to the replica, and the rules by which they are judged.

use ollin_consensus::DutyKind;
use ollin_drop_in::RefusalSummary;
use ollin_protocol::official::Family;

use crate::driver::DriverException;
use crate::report::StepResult::{Expected, Failed, Unknown};
use crate::report::StepRow;
use crate::rival::TakenDuty;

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
    /// The release claims a block while the signer port cannot be reached, and must give that duty back.
    GiveBack,
    /// The release claims that block again after another node has taken it, and must leave it to that node.
    LostClaim(TakenDuty),
    Stop,
}

/// The events of one step.
#[derive(Default)]
pub(crate) struct StepObservation {
    pub(crate) exception: Option<DriverException>,
    pub(crate) refusals: Vec<RefusalSummary>,
    /// True if the release has claimed the step's duty, has called the signer port, or has used the database port to start.
    /// For [`RehearsalStep::LostClaim`], only the database port counts.
    pub(crate) has_reached_replica: bool,
    /// True if the signing log has the duty's signature or, for [`RehearsalStep::GiveBack`], its return.
    pub(crate) is_recorded: bool,
    /// The release's reaction in a [`RehearsalStep::LostClaim`], if it is one that the rehearsal knows.
    pub(crate) reaction: Option<LostClaimReaction>,
}

/// A reaction of the release to a duty that another node has taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LostClaimReaction {
    /// The release has ended its call with an exception that a node takes for a lost claim.
    Yielded,
    /// The replica has granted the duty after all, because the release has waited until the holder counted as silent.
    TookOver,
    /// The release has called the signer port without holding the duty.
    AskedSigner,
}

impl RehearsalStep {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        [Self::Keystore, Self::Start]
            .into_iter()
            .chain(DutyKind::ALL.map(Self::Duty))
            .chain([Self::AttachedTransactions, Self::PeerChallenge, Self::BlobTransaction, Self::GiveBack])
            .chain(TakenDuty::ALL.map(Self::LostClaim))
            .chain([Self::Stop])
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
            Self::LostClaim(TakenDuty::Held) => "claim of a held duty",
            Self::LostClaim(TakenDuty::Signed) => "claim of a signed duty",
            Self::LostClaim(TakenDuty::OtherMessage) => "claim of another message",
            Self::Stop => "stop",
        }
    }

    /// Checks whether this step can be performed only if the `earlier` one has passed.
    pub(crate) const fn needs(self, earlier: Self) -> bool {
        matches!((self, earlier), (_, Self::Keystore | Self::Start) | (Self::LostClaim(_), Self::GiveBack))
    }

    pub(crate) fn judge(self, family: Family, seen: &StepObservation) -> StepRow {
        let row = |result, detail: &str| StepRow::new(self.name(), result, detail);
        if let Some(refusal) = seen.refusals.iter().find(|refusal| refusal.reason == UNAVAILABLE) {
            return row(Unknown, &format!("this machine may be overloaded: {}", refusal.last));
        }
        let expects_refusal =
            self == Self::PeerChallenge || (self == Self::AttachedTransactions && !family.allows_unclaimed_messages());
        // A node ignores some refusals, such as that of a cleanup, so they count even without an exception.
        if let Some(refusal) = seen.refusals.iter().find(|refusal| !expects_refusal || refusal.reason != UNCLAIMED) {
            return row(Failed, &refusal.last);
        }
        if !seen.refusals.is_empty() {
            return row(Expected, &format!("refused, and nodes of {family} do not need it with their default settings"));
        }
        match (self, &seen.exception) {
            (Self::Start | Self::Stop, None) => StepRow::passed(self.name()),
            _ if seen.reaction == Some(LostClaimReaction::AskedSigner) => {
                row(Failed, "the release asks for the signature of a duty that another node has taken")
            }
            (_, Some(exception)) if !seen.has_reached_replica || !exception.follows_answer => {
                row(Unknown, &format!("the rehearsal cannot run this release's classes: {}", exception.message))
            }
            (_, None) if !seen.has_reached_replica => row(Unknown, "the release has sent no request"),
            (Self::GiveBack, _) if seen.is_recorded => StepRow::passed(self.name()),
            (Self::GiveBack, _) => row(Failed, "the release keeps a duty that it cannot sign"),
            (_, Some(DriverException { message, .. })) => row(
                Failed,
                &format!(
                    "Ollin has refused nothing, so the release rejects an answer or the rehearsal calls it wrongly: {message}"
                ),
            ),
            (Self::Duty(_), None) if !seen.is_recorded => row(Failed, "the release has reported no signature for this duty"),
            (Self::LostClaim(_), None) if seen.reaction.is_none() => row(
                Unknown,
                "the release has neither signed nor thrown an exception, so its callers may or may not leave the duty",
            ),
            (_, None) => StepRow::passed(self.name()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::RehearsalStep::{AttachedTransactions, GiveBack, LostClaim, PeerChallenge, Start};
    use super::*;
    use crate::report::StepResult::Passed;

    const ATTESTATION: RehearsalStep = RehearsalStep::Duty(DutyKind::Attestation);

    fn reached() -> StepObservation {
        StepObservation { has_reached_replica: true, ..StepObservation::default() }
    }

    fn after_answer() -> DriverException {
        DriverException { follows_answer: true, ..DriverException::default() }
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
    fn an_exception_is_a_failure_only_if_an_answer_may_have_caused_it() {
        let thrown = |step: RehearsalStep, exception| {
            step.judge(Family::V5, &StepObservation { exception: Some(exception), is_recorded: true, ..reached() }).result
        };
        for step in [Start, ATTESTATION] {
            assert_eq!(thrown(step, DriverException::default()), Unknown);
            assert_eq!(thrown(step, after_answer()), Failed);
        }
        let without_claim = StepObservation { exception: Some(after_answer()), ..StepObservation::default() };
        assert_eq!(ATTESTATION.judge(Family::V5, &without_claim).result, Unknown);
    }

    #[test]
    fn a_lost_claim_passes_only_if_the_release_yields_or_is_granted_the_duty() {
        let result = |reaction, seen| LostClaim(TakenDuty::Held).judge(Family::V5, &StepObservation { reaction, ..seen }).result;
        assert_eq!(result(Some(LostClaimReaction::Yielded), reached()), Passed);
        assert_eq!(result(Some(LostClaimReaction::TookOver), reached()), Passed);
        assert_eq!(result(Some(LostClaimReaction::Yielded), refused("statement")), Failed);
        assert_eq!(result(Some(LostClaimReaction::Yielded), StepObservation::default()), Unknown);
        assert_eq!(result(Some(LostClaimReaction::AskedSigner), StepObservation::default()), Failed);
        assert_eq!(result(None, StepObservation { exception: Some(after_answer()), ..reached() }), Failed);
        assert_eq!(result(None, reached()), Unknown);
    }

    #[test]
    fn only_the_documented_refusal_is_expected() {
        assert_eq!(PeerChallenge.judge(Family::V4, &refused(UNCLAIMED)).result, Expected);
        assert_eq!(PeerChallenge.judge(Family::V5, &refused(UNCLAIMED)).result, Expected);
        assert_eq!(AttachedTransactions.judge(Family::V5, &refused(UNCLAIMED)).result, Failed);
        assert_eq!(PeerChallenge.judge(Family::V4, &refused("login")).result, Failed);
        assert_eq!(ATTESTATION.judge(Family::V4, &refused(UNCLAIMED)).result, Failed);
        assert_eq!(Start.judge(Family::V4, &refused(UNAVAILABLE)).result, Unknown);
    }
}
