//! Fetches the running replica's status, and checks what it reports about itself and the other members.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use ollin_client::{AdminClient, AdminKey};
use ollin_judgement::{Facts, Judgement, Problem, ProblemKind};
use ollin_l1::RollupStatus;
use ollin_protocol::units::ReplicaId;
use ollin_schema::CommandRefused;
use ollin_schema::view::{CatchUpStep, ClusterStatus, DoctorVerdict};

use crate::check_code::CheckCode;
use crate::port;
use crate::report::CheckResult;
use crate::settings::DoctorSettings;

/// Fetches the status from a public port. Returns `None` unless the replica with this `id` responds there.
pub(crate) async fn fetch_status(address: SocketAddr, id: ReplicaId) -> Option<ClusterStatus> {
    status_of(&AdminClient::at_address(address).ok()?, id).await
}

/// Fetches the status from the admin port if the admin key is given, and else from the public port. Adds a line if the replica does
/// not answer, or if the key is of no use.
pub(crate) async fn fetch_status_with_details(settings: &DoctorSettings, lines: &mut Vec<CheckResult>) -> Option<ClusterStatus> {
    let address = port::local(settings.public);
    let public = match async { AdminClient::at_address(address)?.status().await }.await {
        Ok(status) if status.replica.id == settings.replica => status,
        other => {
            let old = other.err().and_then(|error| error.downcast::<CommandRefused>().ok());
            let silent = || CheckCode::NotRunning.with_message(format!("it does not answer at {address}"));
            lines.push(old.map_or_else(silent, |refusal| CheckCode::VersionsDiffer.with_message(refusal)));
            return None;
        }
    };
    let Some(key_file) = settings.admin_key_file.clone().or_else(AdminKey::file_from_variable) else { return Some(public) };
    let address = port::local(settings.admin);
    let fault = match AdminKey::read(&key_file).and_then(|key| Ok(AdminClient::at_address(address)?.with_key(key))) {
        Ok(client) => {
            if let Some(full) = status_of(&client, settings.replica).await {
                return Some(full);
            }
            format!("the admin port at {address} does not answer, or refuses the key")
        }
        Err(error) => format!("{error:#}"),
    };
    lines.push(CheckCode::AdminKeyUnusable.with_message(fault));
    Some(public)
}

async fn status_of(client: &AdminClient, id: ReplicaId) -> Option<ClusterStatus> {
    client.status().await.ok().filter(|status| status.replica.id == id)
}

/// Reports the leader, the status's problems apart from its outages, the progress of the sync and the versions. `tips` holds the
/// rollup's tips on L1, read before the status was fetched.
pub(crate) fn examine(status: &ClusterStatus, tips: Option<RollupStatus>) -> Vec<CheckResult> {
    let mut lines = Vec::from_iter(leader(status));
    lines.extend(Judgement::of(status).causes().filter_map(problem));
    let advice = status.official_nodes.iter().flat_map(|nodes| &nodes.advice);
    lines.extend(advice.map(|advice| CheckCode::SaferSetup.with_message(&advice.message)));
    lines.extend(tips.map(|tips| check_sync(status, &tips)));
    lines.push(versions(status));
    lines
}

/// Returns the line about the leader, unless a problem takes its place.
fn leader(status: &ClusterStatus) -> Option<CheckResult> {
    let facts = Facts::of(status);
    let leader = status.leader.filter(|_| facts.is_in_quorum() && !facts.awaits_creation())?;
    let state = if status.members.iter().any(|member| member.id == leader && facts.is_silent(member)) {
        format!("leader {leader} does not answer, but enough voters do to elect another")
    } else {
        format!("replica {leader} leads")
    };
    let pace = status.leadership.timers.slow_pace().map(|pace| format!("; its pace is {pace}")).unwrap_or_default();
    Some(CheckResult::ok("replica", format!("it runs, and {state}{pace}")))
}

fn problem(Problem { kind, message, .. }: &Problem) -> Option<CheckResult> {
    let diagnosis = match kind {
        ProblemKind::Outage(_) => return None,
        ProblemKind::NotCreated => return Some(CheckCode::NotCreated.with_message("it runs, and the cluster is not created")),
        ProblemKind::CannotSign => CheckCode::Hindered,
        ProblemKind::Unable | ProblemKind::NoAttester => CheckCode::ReplicaWarns,
        ProblemKind::Warning(code) => match code.meaning().doctor {
            DoctorVerdict::DoctorWarns => CheckCode::ReplicaWarns,
            DoctorVerdict::DoctorFails => CheckCode::Hindered,
            DoctorVerdict::DoctorHasOwnCheck => return None,
        },
    };
    let without_referral = message.rsplit_once(". ").filter(|(_, last)| last.contains("`ollin doctor`"));
    Some(diagnosis.with_message(without_referral.map_or(message.as_str(), |(problem, _)| problem)))
}

fn check_sync(status: &ClusterStatus, l1: &RollupStatus) -> CheckResult {
    // The tips change only at the end of a long sync.
    let reading = status.catch_up.filter(|progress| progress.step == CatchUpStep::Syncing).map(|progress| progress.done);
    let own = reading.unwrap_or(status.l2_tips.checkpointed.checkpoint.number.get());
    let proven = status.l2_tips.proven.checkpoint.number;
    let message = format!("it has checkpoint {own} ({proven} proven), L1 has {} ({} proven)", l1.pending, l1.proven);
    // Allow a lag of one checkpoint, because the newest checkpoint may have reached L1 only a moment ago.
    if own < l1.pending.get().saturating_sub(1) {
        CheckCode::NotSynced.with_message(message)
    } else {
        CheckResult::ok("replica", message)
    }
}

fn versions(status: &ClusterStatus) -> CheckResult {
    const PROGRAM: &str = env!("CARGO_PKG_VERSION");
    let others = status.members.iter().filter(|member| member.id != status.replica.id);
    let mut all = vec![(status.replica.id, Some(status.version.as_str()))];
    all.extend(others.map(|member| (member.id, member.version.as_deref())));
    let each = all.iter().map(|(id, version)| format!(", replica {id} {}", version.unwrap_or("not known")));
    let message = format!("this program {PROGRAM}{}", each.collect::<String>());
    let versions: BTreeSet<_> = all.iter().map(|(_, version)| *version).collect();
    if versions.iter().flatten().any(|version| *version != PROGRAM) {
        CheckCode::VersionsDiffer.with_message(message)
    } else if versions.contains(&None) {
        CheckCode::VersionsUntold.with_message(message)
    } else {
        CheckResult::ok("versions", message)
    }
}

#[cfg(test)]
mod tests {
    use ollin_judgement::sample::well;
    use ollin_schema::view::SigningAbility;

    use super::*;

    #[test]
    fn a_silent_leader_is_named_while_the_other_voters_can_elect_another() {
        let line = |silent: &[usize]| {
            let mut status = well();
            status.leader = Some(ReplicaId::new(2));
            silent.iter().for_each(|index| status.members[*index].reachable = Some(false));
            leader(&status).map(|line| line.message)
        };
        assert_eq!(line(&[2]).unwrap(), "it runs, and replica 2 leads");
        assert_eq!(line(&[1]).unwrap(), "it runs, and leader 2 does not answer, but enough voters do to elect another");
        assert_eq!(line(&[1, 2]), None);
    }

    #[test]
    fn the_doctor_fails_with_the_reason_for_which_the_status_says_that_the_cluster_cannot_sign() {
        let signing = SigningAbility { can_sign: false, reason: Some("1 attester has no live node".to_owned()) };
        let lines = examine(&ClusterStatus { signing, ..well() }, None);
        assert!(
            lines.iter().any(|line| line.code == Some(CheckCode::Hindered) && line.message.ends_with("no live node")),
            "{lines:?}"
        );
    }
}
