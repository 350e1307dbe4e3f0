//! The fitness of all members at one moment, and the choice of a successor for a transfer that an operator requests.

use ollin_protocol::units::ReplicaId;
use ollin_schema::RefusalCode;

use crate::fitness::{Assessment, FitnessClass, HandOverRules, SuccessorCandidate};
use crate::reports::MemberHealth;
use crate::request::{LeaderChangeResponse, refuse};
use crate::timers::millis;

/// The current fitness classes of this replica and all other members.
pub struct ClusterFitness {
    /// This replica's debounced class, and the rating of its current report.
    pub own: (FitnessClass, Assessment),
    /// True if this replica is healthy enough to finish the work that it has started. Being drained or stopping does not count
    /// against this.
    pub(crate) works: bool,
    /// True if this replica is in drop-in mode, and has no problem but a minor one with L1.
    pub(crate) signs_despite_l1: bool,
    /// The other members, each with its debounced class and the rating of its latest report.
    pub(crate) others: Vec<(MemberHealth, FitnessClass, Option<Assessment>)>,
}

impl ClusterFitness {
    /// Returns the other voters that have sent a report.
    pub(crate) fn candidates(&self) -> Vec<SuccessorCandidate> {
        let voters = self.others.iter().filter(|(peer, _, assessment)| peer.voter && assessment.is_some());
        let age = |peer: &MemberHealth| peer.report.as_ref().map_or(u64::MAX, |(_, age)| millis(*age));
        voters
            .map(|(peer, class, _)| SuccessorCandidate { id: peer.id, class: *class, age_ms: age(peer), lag: peer.lag })
            .collect()
    }

    /// Chooses the successor for a transfer that names none. `best` is the signing log's choice, which is a voter even if no
    /// voter can lead.
    ///
    /// A successor that is unable or drained would hand leadership straight back to a leader that can lead. Such a transfer is
    /// refused, because whoever repeats it would cause two elections each time.
    pub(crate) fn successor(&self, best: ReplicaId, rules: &HandOverRules) -> Result<ReplicaId, LeaderChangeResponse> {
        let Some(problems) = self.why_unfit(best).filter(|_| self.own.0 >= FitnessClass::Degraded) else { return Ok(best) };
        let mut others = self.others.iter().map(|(peer, _, _)| peer.id);
        others.find(|id| self.refusal(*id, rules).is_none()).ok_or_else(|| {
            let message = format!("no other voter can lead, so repair one first. The best of them is replica {best}: {problems}");
            refuse(RefusalCode::Unfit, message)
        })
    }

    /// Returns a refusal if replica `to` cannot take over leadership, or `None` if it can.
    pub(crate) fn refusal(&self, to: ReplicaId, rules: &HandOverRules) -> Option<LeaderChangeResponse> {
        let refuse = |code: RefusalCode, message: String| Some(refuse(code, message));
        let Some((peer, _, _)) = self.others.iter().find(|(peer, _, _)| peer.id == to) else {
            return refuse(RefusalCode::UnknownReplica, format!("there is no replica {to}: `ollin status` names them"));
        };
        if !peer.voter {
            return refuse(RefusalCode::NotAVoter, format!("replica {to} does not vote: promote it first"));
        }
        if peer.witness {
            return refuse(
                RefusalCode::Witness,
                format!("replica {to} is a witness: it holds no keys and may not lead. Name another one"),
            );
        }
        if peer.report.as_ref().is_none_or(|(_, age)| millis(*age) > rules.max_report_age_ms) {
            return refuse(RefusalCode::Unreachable, format!("replica {to} does not answer: start it, or name another one"));
        }
        if peer.lag.is_none_or(|lag| lag > rules.lag_max) {
            let lag = peer.lag.map_or("an unknown number of".to_owned(), |lag| lag.to_string());
            return refuse(RefusalCode::Behind, format!("replica {to} lacks {lag} entries: wait until it has caught up"));
        }
        refuse(RefusalCode::Unfit, format!("replica {to} cannot lead: {}", self.why_unfit(to)?))
    }

    /// Returns the problems of a member whose latest report shows that it is unable or drained.
    fn why_unfit(&self, id: ReplicaId) -> Option<String> {
        let (_, _, assessment) = self.others.iter().find(|(peer, _, _)| peer.id == id)?;
        assessment.as_ref().filter(|assessment| assessment.class < FitnessClass::Degraded).map(|unfit| reasons(unfit).join("; "))
    }
}

pub(crate) fn reasons(assessment: &Assessment) -> Vec<String> {
    assessment.reasons.iter().map(ToString::to_string).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::fitness::FitnessClass::{Degraded, Draining, Fit, Unable};
    use crate::fitness::HealthReport;

    /// Returns the successor that a leader of class `own` chooses, or the code of its refusal. Replicas 2 and 3 have the classes
    /// in `others`, and the signing log prefers replica 2.
    fn choice(own: FitnessClass, others: [FitnessClass; 2]) -> Result<u64, String> {
        let rated = |class| Assessment { class, reasons: Vec::new() };
        let member = |(id, class)| {
            let report = Some((HealthReport::default(), Duration::ZERO));
            let health =
                MemberHealth { id: ReplicaId::new(id), voter: true, witness: false, report, lag: Some(0), round_trip: None };
            (health, class, Some(rated(class)))
        };
        let fitness = ClusterFitness {
            own: (own, rated(own)),
            works: true,
            signs_despite_l1: false,
            others: (2..).zip(others).map(member).collect(),
        };
        match fitness.successor(ReplicaId::new(2), &HandOverRules::for_slots(72_000)) {
            Ok(id) => Ok(id.get()),
            Err(LeaderChangeResponse::Refused(refusal)) => Err(refusal.code.to_string()),
            Err(LeaderChangeResponse::Done { message, .. }) => Err(message),
        }
    }

    #[test]
    fn leadership_transfer_picks_the_fittest_replica_and_refuses_unable_or_draining_ones() {
        assert_eq!(choice(Fit, [Degraded, Fit]), Ok(2));
        assert_eq!(choice(Fit, [Unable, Degraded]), Ok(3));
        for others in [[Unable, Unable], [Draining, Unable], [Draining, Draining]] {
            assert_eq!(choice(Fit, others), Err("unfit".to_owned()));
            assert_eq!(choice(Degraded, others), Err("unfit".to_owned()));
        }
    }

    #[test]
    fn an_unable_or_draining_leader_may_transfer_leadership_to_an_unfit_replica() {
        assert_eq!(choice(Unable, [Unable, Unable]), Ok(2));
        assert_eq!(choice(Draining, [Draining, Unable]), Ok(2));
    }
}
