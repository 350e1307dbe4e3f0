//! Lists all that needs the operator's attention, and marks what only follows from something else.

use std::collections::BTreeMap;

use ollin_schema::view::{KeyDifference, Outage, OutageCause, ReadinessEffect, WarningCause, WarningCode};
use ollin_text::comma_separated;

use crate::facts::Facts;

/// The reason why a cluster does not sign once all of its attesters are released.
pub const NO_ATTESTER: &str = "the cluster has no attester that may sign";

/// A fault of the cluster or of this replica that needs the operator's attention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub kind: ProblemKind,
    /// The problem and its remedy, for people to read.
    pub message: String,
    /// True if another problem explains this one.
    pub is_consequence: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProblemKind {
    Outage(Outage),
    NotCreated,
    /// Members take part, but could not perform a slot's duties.
    Unable,
    NoAttester,
    /// The cluster cannot sign, for a reason that no other problem names.
    CannotSign,
    Warning(WarningCode),
}

impl Facts<'_> {
    /// Returns the problems, causes first. `obstacle` is the reason why the cluster cannot sign.
    pub(crate) fn problems(self, outages: &[Outage], obstacle: Option<&str>) -> Vec<Problem> {
        let cause = |kind, message| Problem { kind, message, is_consequence: false };
        // Each warning `unreachable` names a member that is cut off, with a better remedy.
        let has_warning = |outage: &Outage| {
            outage.cause == OutageCause::CutOff && outage.replicas.iter().all(|id| self.status.unreachable_members.contains(id))
        };
        let mut problems = Vec::from_iter(outages.iter().map(|outage| Problem {
            kind: ProblemKind::Outage(outage.clone()),
            message: outage.message.clone(),
            is_consequence: has_warning(outage) && !outage.stops_signing,
        }));
        let has_quorum = !outages.iter().any(|outage| outage.stops_signing);
        if has_quorum && self.awaits_creation() {
            problems = vec![cause(ProblemKind::NotCreated, not_created_message(self.status.replica.signs_only).to_owned())];
        } else if has_quorum {
            problems.extend(self.unable_lines(outages).into_iter().map(|line| cause(ProblemKind::Unable, line)));
            let remedy = "add one with `ollin attester add`, or retire the cluster";
            problems.extend(
                self.status.lacks_attesters().then(|| cause(ProblemKind::NoAttester, format!("{NO_ATTESTER}: {remedy}"))),
            );
        }
        problems.extend(self.status.warnings.iter().map(|warning| Problem {
            kind: ProblemKind::Warning(warning.code.clone()),
            message: warning.to_string(),
            is_consequence: self.is_consequence(&warning.code, outages),
        }));
        let has_cause = problems.iter().any(|problem| !problem.is_consequence);
        if let Some(obstacle) = obstacle.filter(|_| has_quorum && !(has_cause && self.names_obstacle())) {
            problems.insert(0, cause(ProblemKind::CannotSign, format!("the cluster cannot sign: {obstacle}")));
        }
        problems
    }

    /// Checks whether the reason why the cluster cannot sign is a problem of its own.
    fn names_obstacle(self) -> bool {
        self.status.halted.is_some()
            || self.awaits_creation()
            || self.status.lacks_attesters()
            || self.obstacle_among_warnings().is_some()
            || (!self.serves_nodes() && self.unable_members().any(|member| Some(member.id) == self.status.leader))
    }

    fn is_consequence(self, code: &WarningCode, outages: &[Outage]) -> bool {
        let status = self.status;
        let warns = |code: &WarningCode| self.warning(code).is_some();
        let is_l1_down = warns(&WarningCode::L1Endpoint) && !status.l1.endpoints.iter().any(|endpoint| endpoint.healthy);
        let is_only_missing_here = |key: &KeyDifference| key.missing_at == [status.replica.id];
        code.meaning().explained_by.iter().any(|cause| match cause {
            WarningCause::Outage => !outages.is_empty(),
            WarningCause::OutOfService => self.awaits_creation() || status.halted.is_some() || self.quorum_loss().is_some(),
            WarningCause::Warning(other) => warns(other),
            WarningCause::L1Down => is_l1_down,
            WarningCause::OldL1Head => is_l1_down && status.warnings.iter().filter(|warning| warning.code == *code).count() == 1,
            WarningCause::OwnKeyFault => {
                [WarningCode::Signer, WarningCode::KeyRemoved, WarningCode::HardwareModule].iter().any(warns)
                    && status.keys.iter().flat_map(|keys| &keys.differences).all(is_only_missing_here)
            }
            // A busy replica leaves these warnings out of its status.
            WarningCause::BusyHost | WarningCause::BusyHostAtL1 => false,
        })
    }

    /// Returns one line for each set of problems that keeps full members from working.
    fn unable_lines(self, outages: &[Outage]) -> Vec<String> {
        let status = self.status;
        // A halted replica's knowledge of the others is outdated, and the warning `no_successor` names the followers already.
        let skips_followers = status.halted.is_some() || self.warning(&WarningCode::NoSuccessor).is_some();
        let explains_own_fault =
            |code: &WarningCode| code.meaning().readiness == ReadinessEffect::Unready && !self.is_consequence(code, outages);
        let skips_itself = status.warnings.iter().any(|warning| explains_own_fault(&warning.code));
        let unexplained = self.unable_members().filter(|member| member.id != status.replica.id || !skips_itself);
        let mut by_problems = BTreeMap::<_, Vec<_>>::new();
        for member in unexplained.filter(|member| Some(member.id) == status.leader || !skips_followers) {
            by_problems.entry(member.reasons.join("; ")).or_default().push(member.id);
        }
        let line = |(problems, ids): (String, Vec<_>)| {
            let (subject, hosts) = match ids[..] {
                [id] if Some(id) == status.leader => ("the leader".to_owned(), "its host"),
                [id] => (format!("replica {id}"), "its host"),
                _ => (format!("replicas {}", comma_separated(&ids)), "their hosts"),
            };
            format!("{subject} cannot work a slot: {problems}. Run `ollin doctor` on {hosts}")
        };
        by_problems.into_iter().map(line).collect()
    }
}

/// Names the command that creates the cluster, for a replica that only signs for official nodes or for one that builds blocks.
pub const fn not_created_message(signs_only: bool) -> &'static str {
    if signs_only {
        "the cluster is not created yet: run `ollin cluster migrate` in its folder, which moves the official nodes to it. \
         Without a folder, add --from-postgres, or run `ollin cluster create --drop-in ADDRESS` for keys that sign nowhere else"
    } else {
        "the cluster is not created yet: run `ollin cluster create` once, on one replica"
    }
}
