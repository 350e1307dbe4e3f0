//! Formats the tables about the members.

use ollin_judgement::Facts;
use ollin_schema::view::{ClusterStatus, MemberStatus};

use super::builder::StatusTextBuilder;
use super::details::milliseconds;

/// Appends the table of members. It has only what every replica knows, so it is the same at all that reach each other.
pub(super) fn table(text: &mut StatusTextBuilder, status: &ClusterStatus) {
    let rows = Vec::from_iter(status.members.iter().map(|member| row(member, status)));
    text.table("members", &["id", "role", "state", "release", "host", "reason"], &rows);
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
    let (state, reason) = Facts::of(status).state_of(member, &status.diagnosis);
    let is_out = ["down", "halted", "waiting"].contains(&state.as_str());
    let state = if is_out && state != "waiting" { state.to_uppercase() } else { state };
    let release = member.version.as_deref().filter(|_| !is_out).unwrap_or("-");
    let host = member.address.as_deref().and_then(|address| address.rsplit_once(':')).map_or("", |(host, _)| host);
    [&id, role, &state, release, host, &reason].map(str::to_owned).into()
}
