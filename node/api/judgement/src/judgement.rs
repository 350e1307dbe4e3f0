//! The verdict on a cluster, with its reasons and its ability to sign.

#[cfg(test)]
mod agreement_tests;
#[cfg(test)]
mod tests;

use ollin_schema::view::{ClusterHealth, ClusterStatus, HealthVerdict, Outage, SigningAbility};

use crate::facts::Facts;
use crate::problem::Problem;

/// All that one status says of its cluster. It rests only on fields that are public, so the verdict is the same for every reader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judgement {
    pub problems: Vec<Problem>,
    pub outages: Vec<Outage>,
    /// The reason why the cluster cannot sign.
    obstacle: Option<String>,
}

impl Judgement {
    pub fn of(status: &ClusterStatus) -> Self {
        Self::with_outages(status, Facts::of(status).outages())
    }

    /// Judges a status with the `outages` that a look at all hosts has shown.
    pub fn with_outages(status: &ClusterStatus, outages: Vec<Outage>) -> Self {
        let facts = Facts::of(status);
        let lost_quorum = outages.iter().any(|outage| outage.stops_signing).then_some("there is no quorum");
        let stated =
            (!status.signing.can_sign).then(|| status.signing.reason.as_deref().unwrap_or("the replica gives no reason"));
        let obstacle = facts.certain_obstacle().or(lost_quorum).or(stated);
        Self { problems: facts.problems(&outages, obstacle), outages, obstacle: obstacle.map(str::to_owned) }
    }

    /// Returns the problems that no other one explains.
    pub fn causes(&self) -> impl Iterator<Item = &Problem> {
        self.problems.iter().filter(|problem| !problem.is_consequence)
    }

    pub fn health(&self) -> ClusterHealth {
        let reasons = Vec::from_iter(self.causes().map(|problem| problem.message.clone()));
        let verdict = match reasons[..] {
            _ if self.outages.iter().any(|outage| outage.stops_signing) => HealthVerdict::NoQuorum,
            [] => HealthVerdict::Healthy,
            _ => HealthVerdict::Degraded,
        };
        ClusterHealth { verdict, reasons }
    }

    /// Sets all fields of `status` that follow from the others.
    pub fn write_to(self, status: &mut ClusterStatus) {
        let facts = Facts::of(status);
        let states = Vec::from_iter(status.members.iter().map(|member| facts.state_of(member, &self.outages)));
        let health = self.health();
        status.spare_hosts = facts.spare_hosts().map(|spare| if health.verdict == HealthVerdict::NoQuorum { 0 } else { spare });
        for (member, state) in status.members.iter_mut().zip(states) {
            (member.state, member.reason) = state;
        }
        let codes = status.warnings.iter().chain(&status.advice).map(|warning| &warning.code);
        status.remedies = codes.filter_map(|code| Some((code.to_string(), code.remedy()?))).collect();
        status.health = health;
        status.signing = SigningAbility { can_sign: self.obstacle.is_none(), reason: self.obstacle };
        status.diagnosis = self.outages;
    }
}
