//! Fetches the running replica's status, and checks what it reports about itself and the other members.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use ollin_client::{AdminClient, AdminKey};
use ollin_l1::RollupStatus;
use ollin_protocol::units::ReplicaId;
use ollin_schema::view::{
    ClusterPhase, ClusterStatus, DoctorVerdict, MemberStatus, Outage, ReplicaFitness, RollupSummary, StatusWarning, WarningCode,
};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::diagnosis::Diagnosis;
use crate::port;
use crate::report::CheckResult;
use crate::settings::DoctorSettings;

/// The response of `/cluster/status`. It is kept as untyped JSON, because the replica may run a different release than the
/// doctor.
pub(crate) struct RawClusterStatus(Value);

impl RawClusterStatus {
    /// Checks whether `id` may be a member. Returns true for every id if the status lists no members, as is the case before the
    /// cluster is created.
    pub(crate) fn may_have_member(&self, id: ReplicaId) -> bool {
        self.list("/members").is_empty() || self.list("/members").iter().any(|member| member["id"] == id.get())
    }

    /// Returns the rollups that the cluster serves. The list is empty before its creation.
    pub(crate) fn rollups(&self) -> Vec<RollupSummary> {
        self.field("/rollups")
    }

    pub(crate) fn p2p(&self) -> &Value {
        &self.0["p2p"]
    }

    pub(crate) fn outages(&self) -> Vec<Outage> {
        self.quorum_fields().outages()
    }

    /// Returns a status that holds only the fields which decide on the quorum. They are read one by one, so that a value that only
    /// another release knows does not hide the rest.
    fn quorum_fields(&self) -> ClusterStatus {
        let report = |report: &Value| {
            let (id, age_ms) = (ReplicaId::new(report["id"].as_u64()?), report["age_ms"].as_u64());
            Some(ReplicaFitness { id, age_ms, class: None, reasons: Vec::new(), round_trip_us: None })
        };
        let members: Vec<MemberStatus> = self.field("/members");
        // A leader cannot be checked without the members, and must then not be reported as ok.
        let leader = if members.is_empty() { None } else { self.field("/leader") };
        let mut status = ClusterStatus {
            phase: self.field("/phase"),
            halted: self.field("/halted"),
            leader,
            members,
            unreachable_members: self.field("/unreachable_members"),
            warnings: self.list("/warnings").iter().filter_map(|warning| StatusWarning::deserialize(warning).ok()).collect(),
            ..ClusterStatus::default()
        };
        status.replica.id = self.field("/replica/id");
        status.replica.raft_id = self.field("/replica/raft_id");
        status.replica.role = self.field("/replica/role");
        status.replica.duty_state = self.field("/replica/duty_state");
        status.leadership.replicas = self.list("/leadership/replicas").iter().filter_map(report).collect();
        status.leadership.timers = self.field("/leadership/timers");
        status
    }

    fn field<T: DeserializeOwned + Default>(&self, pointer: &str) -> T {
        self.0.pointer(pointer).and_then(|value| T::deserialize(value).ok()).unwrap_or_default()
    }

    fn list(&self, pointer: &str) -> &[Value] {
        self.0.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
    }
}

/// Fetches the status from a public port. Returns `None` unless the replica with this `id` responds there.
pub(crate) async fn fetch_status(address: SocketAddr, id: ReplicaId) -> Option<RawClusterStatus> {
    status_of(&AdminClient::at_address(address).ok()?, id).await
}

/// Fetches the status from the admin port if the admin key is given, and else from the public port. Adds a line if the key is of no use.
pub(crate) async fn fetch_status_with_details(
    settings: &DoctorSettings,
    lines: &mut Vec<CheckResult>,
) -> Option<RawClusterStatus> {
    let public = fetch_status(port::local(settings.public), settings.replica).await?;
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
    lines.push(Diagnosis::AdminKeyUnusable.with_message(fault));
    Some(public)
}

async fn status_of(client: &AdminClient, id: ReplicaId) -> Option<RawClusterStatus> {
    client.untyped_status().await.ok().filter(|status: &Value| status["replica"]["id"] == id.get()).map(RawClusterStatus)
}

/// Checks the replica's status for a leader, warnings, sync progress and version differences. `tips` holds
/// the rollup's tips on L1, read before the status was fetched.
pub(crate) fn examine(status: &RawClusterStatus, tips: Option<RollupStatus>) -> Vec<CheckResult> {
    let quorum = status.quorum_fields();
    let mut lines = Vec::from_iter(check_leadership(&quorum));
    let is_out_of_service = quorum.halted.is_some() || quorum.quorum_loss().is_some();
    // The diagnosis names the wait after a reboot, and the reason why the ports are closed.
    let has_outage = !quorum.outages().is_empty();
    let is_diagnosed = |code: &WarningCode| {
        has_outage && (*code == WarningCode::Recovering || (*code == WarningCode::PortsClosed && is_out_of_service))
    };
    lines.extend(quorum.warnings.iter().filter(|warning| !is_diagnosed(&warning.code)).filter_map(warning));
    let advice = status.list("/official_nodes/advice").iter().filter_map(|advice| advice["message"].as_str());
    lines.extend(advice.map(|message| Diagnosis::SaferSetup.with_message(message)));
    lines.extend(tips.and_then(|tips| check_sync(&status.0, &tips)));
    lines.push(versions(status));
    lines
}

/// Returns the line about the leader, or `None` if the diagnosis of an outage takes its place.
fn check_leadership(status: &ClusterStatus) -> Option<CheckResult> {
    if status.halted.is_some() {
        None
    } else if status.phase == ClusterPhase::Sealed {
        Some(Diagnosis::NotCreated.with_message("it runs, and the cluster is not created"))
    } else if let (Some(leader), None) = (status.leader, status.quorum_loss()) {
        let is_silent = status.silent_members().any(|member| member.id == leader);
        let state = if is_silent {
            format!("leader {leader} does not answer, but enough voters do to elect another")
        } else {
            format!("replica {leader} leads")
        };
        let pace = status.leadership.timers.slow_pace().map(|pace| format!("; its pace is {pace}")).unwrap_or_default();
        Some(CheckResult::ok("replica", format!("it runs, and {state}{pace}")))
    } else {
        None
    }
}

fn warning(StatusWarning { code, message }: &StatusWarning) -> Option<CheckResult> {
    let diagnosis = match code.meaning().doctor {
        DoctorVerdict::DoctorWarns => Diagnosis::ReplicaWarns,
        DoctorVerdict::DoctorFails => Diagnosis::Hindered,
        DoctorVerdict::DoctorHasOwnCheck => return None,
    };
    let message = message.trim_end_matches(". Run `ollin doctor`").trim_end_matches(". If this lasts, run `ollin doctor`");
    Some(diagnosis.with_message(format!("{code}: {message}")))
}

fn check_sync(status: &Value, l1: &RollupStatus) -> Option<CheckResult> {
    let tip = |name: &str| status["l2_tips"][name]["checkpoint"]["number"].as_u64();
    // The tips change only at the end of a long sync.
    let reading = status["catch_up"]["done"].as_u64().filter(|_| status["catch_up"]["step"] == "syncing");
    let (own, proven) = (reading.or(tip("checkpointed"))?, tip("proven")?);
    let message = format!("it has checkpoint {own} ({proven} proven), L1 has {} ({} proven)", l1.pending, l1.proven);
    // Allow a lag of one checkpoint, because the newest checkpoint may have reached L1 only a moment ago.
    Some(if own < l1.pending.get().saturating_sub(1) {
        Diagnosis::NotSynced.with_message(message)
    } else {
        CheckResult::ok("replica", message)
    })
}

fn versions(status: &RawClusterStatus) -> CheckResult {
    const PROGRAM: &str = env!("CARGO_PKG_VERSION");
    let own = &status.0["replica"]["id"];
    let others = status.list("/members").iter().filter(|member| member["id"] != *own);
    let mut all = vec![(own, status.0["version"].as_str())];
    all.extend(others.map(|member| (&member["id"], member["version"].as_str())));
    let each = all.iter().map(|(id, version)| format!(", replica {id} {}", version.unwrap_or("not known")));
    let message = format!("this program {PROGRAM}{}", each.collect::<String>());
    let versions: BTreeSet<_> = all.iter().map(|(_, version)| *version).collect();
    if versions.iter().flatten().any(|version| *version != PROGRAM) {
        Diagnosis::VersionsDiffer.with_message(message)
    } else if versions.contains(&None) {
        Diagnosis::VersionsUntold.with_message(message)
    } else {
        CheckResult::ok("versions", message)
    }
}

#[cfg(test)]
mod tests {
    use ollin_schema::view::{MEMBER_TIMEOUT_MS, TimersSection};
    use serde_json::json;

    use super::*;

    /// Returns the status of a follower of replica 1, in a release that has a fitness class which this release lacks.
    fn status_with_silent(silent: &[u64]) -> Value {
        let members = [1, 2, 3].map(|id| json!({"id": id, "raft_id": id, "voter": true, "witness": false}));
        let age_ms = |id| if silent.contains(&id) { MEMBER_TIMEOUT_MS } else { 0 };
        let reports = [1, 2, 3].map(|id| json!({"id": id, "class": "added_later", "age_ms": age_ms(id)}));
        json!({"phase": "open", "leader": 1, "members": members, "leadership": {"replicas": reports}})
    }

    fn verdict(status: Value) -> String {
        let status = RawClusterStatus(status);
        let lacks_quorum = status.outages().iter().any(|outage| outage.stops_signing);
        let leader = check_leadership(&status.quorum_fields());
        assert_eq!(lacks_quorum, leader.is_none());
        leader.map_or("no quorum".to_owned(), |line| line.message)
    }

    #[test]
    fn a_silent_leader_means_no_quorum_only_if_half_of_the_voters_are_silent() {
        assert_eq!(verdict(status_with_silent(&[3])), "it runs, and replica 1 leads");
        assert_eq!(
            verdict(status_with_silent(&[1])),
            "it runs, and leader 1 does not answer, but enough voters do to elect another"
        );
        assert_eq!(verdict(status_with_silent(&[1, 3])), "no quorum");
    }

    #[test]
    fn late_reports_are_no_silence_at_a_slow_pace() {
        let mut status = status_with_silent(&[1, 3]);
        status["leadership"]["timers"] = json!(TimersSection { pace: 6.0.into(), ..TimersSection::default() });
        assert_eq!(verdict(status), "it runs, and replica 1 leads; its pace is 6");
    }

    #[test]
    fn an_inactive_leader_and_unreadable_members_are_not_reported_as_ok() {
        for (field, value) in [("replica", json!({"role": "leader", "duty_state": "standby"})), ("members", json!([1]))] {
            let mut status = status_with_silent(&[]);
            status[field] = value;
            assert_eq!(verdict(status), "no quorum", "{field}");
        }
    }
}
