//! Formats the tables about the members.

use ollin_schema::view::{ClusterStatus, FitnessName, MemberCondition, MemberStatus};

use super::builder::StatusTextBuilder;
use super::details::milliseconds;

/// Appends the table of members. It has only what every replica knows, so it is the same at all that reach each other.
pub(super) fn table(text: &mut StatusTextBuilder, status: &ClusterStatus) {
    let rows = Vec::from_iter(status.members.iter().map(|member| row(member, status)));
    text.table("members", &["id", "role", "state", "release", "reason"], &rows);
}

/// Appends this replica's own measurements of each member.
pub(super) fn connections(text: &mut StatusTextBuilder, status: &ClusterStatus) {
    let row = |member: &MemberStatus| {
        let fitness = status.leadership.replicas.iter().find(|fitness| fitness.id == member.id);
        // A leader that has never reached a member counts it as lacking the whole log.
        let lag = member.lag.filter(|_| member.reachable != Some(false));
        vec![
            member.id.to_string(),
            member.raft_id.to_string(),
            member.address.clone().unwrap_or_default(),
            fitness.and_then(|fitness| fitness.round_trip_us).map(milliseconds).unwrap_or_default(),
            lag.map(|lag| lag.to_string()).unwrap_or_default(),
        ]
    };
    let rows = Vec::from_iter(status.members.iter().map(row));
    text.table("connections", &["id", "Raft id", "address", "round trip", "entries behind"], &rows);
}

fn row(member: &MemberStatus, status: &ClusterStatus) -> Vec<String> {
    let id = member.id.to_string();
    let role = match (member.voter, status.leader == Some(member.id)) {
        (_, true) => "leader",
        (true, false) => "follower",
        (false, false) => "learner",
    };
    let absence = match status.condition_of(member) {
        MemberCondition::Running => None,
        MemberCondition::Waiting => Some(("waiting", "it waits for the other voters after a reboot".to_owned())),
        MemberCondition::Halted { reason } => Some(("HALTED", reason)),
        MemberCondition::EmptyData => Some(("HALTED", "its data directory has no signing log".to_owned())),
        MemberCondition::CutOff
        | MemberCondition::PortClosed
        | MemberCondition::Stopped
        | MemberCondition::Failing
        | MemberCondition::Silent => Some(("DOWN", "it does not answer".to_owned())),
    };
    if let Some((state, reason)) = absence {
        return [&id, role, state, "-", &reason].map(str::to_owned).into();
    }
    let lowered = status.lowered_fitness(member);
    let class = lowered.and_then(|fitness| fitness.class).unwrap_or(FitnessName::Fit);
    let state = if member.witness { "witness" } else { class.as_str() };
    let reason = lowered.map(|fitness| fitness.reasons.join("; ")).unwrap_or_default();
    [&id, role, state, member.version.as_deref().unwrap_or("-"), &reason].map(str::to_owned).into()
}
