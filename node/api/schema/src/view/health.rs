//! Derives the health of a cluster from one replica's status.

use std::collections::BTreeMap;

use ollin_text::comma_separated;
use serde::{Deserialize, Serialize};

use super::{ClusterStatus, MemberStatus, ReadinessEffect, StatusWarning, WarningCode};

/// The health of a cluster, as one replica sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterHealth {
    pub verdict: HealthVerdict,
    /// One sentence for each cause of the verdict, for people to read. The list is empty for a healthy cluster.
    pub reasons: Vec<String>,
}

/// The verdict on a cluster's health, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HealthVerdict {
    /// The cluster has an active leader, and nothing needs attention.
    Healthy,
    /// Something needs the operator's attention, although the quorum is not known to be lost.
    Degraded,
    /// The cluster cannot sign anything, as far as this replica knows.
    NoQuorum,
}

impl ClusterHealth {
    /// Derives the cluster's health from the other fields of a status. The verdict rests only on fields that are public, so it is
    /// the same for every reader.
    pub fn from_status(status: &ClusterStatus) -> Self {
        let warnings = status.warnings.iter().filter(|warning| !is_consequence(&warning.code, status)).map(reason_of);
        let and_warnings = |verdict, first| Self { verdict, reasons: [first].into_iter().chain(warnings.clone()).collect() };
        // A halted replica may have no log. It then reports the phase `sealed` even if the cluster exists, so the phase is
        // ignored.
        if status.phase == "sealed" && status.halted.is_none() {
            return and_warnings(HealthVerdict::Degraded, not_created_message(status.replica.signs_only).to_owned());
        }
        if let Some(loss) = status.quorum_loss() {
            let reason = format!("{loss}. Start the replicas that are down, or run `ollin doctor`");
            return and_warnings(HealthVerdict::NoQuorum, reason);
        }
        let halted = status.halted.iter().map(|reason| format!("this replica is halted: {reason}"));
        let reasons: Vec<_> = halted.chain(unable_members(status)).chain(silent_members(status)).chain(warnings).collect();
        Self { verdict: if reasons.is_empty() { HealthVerdict::Healthy } else { HealthVerdict::Degraded }, reasons }
    }
}

impl HealthVerdict {
    /// Returns the exit code of `ollin status`, which is also the value of the metric `ollin_health`.
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Healthy => 0,
            Self::Degraded => 1,
            Self::NoQuorum => 2,
        }
    }
}

impl ClusterStatus {
    /// Returns the health that the replica has served, or derives it if the replica's release serves none.
    pub fn health(&self) -> ClusterHealth {
        self.health.clone().unwrap_or_else(|| ClusterHealth::from_status(self))
    }

    /// Adds a warning that only the reader of the status knows of, and lowers the health accordingly.
    pub fn add_readers_warning(&mut self, warning: StatusWarning) {
        let mut health = self.health();
        health.verdict = health.verdict.max(HealthVerdict::Degraded);
        health.reasons.push(reason_of(&warning));
        self.health = Some(health);
        self.warnings.push(warning);
    }
}

fn reason_of(warning: &StatusWarning) -> String {
    format!("{}: {}", warning.code, warning.message)
}

/// Names the command that creates the cluster, for a replica that only signs for official nodes or for one that builds blocks.
pub const fn not_created_message(signs_only: bool) -> &'static str {
    if signs_only {
        "the cluster is not created yet: run `ollin cluster migrate`, which moves the official nodes to it"
    } else {
        "the cluster is not created yet: run `ollin cluster create` once, on one replica"
    }
}

/// Checks whether a warning only follows from a cause that has its own line among the reasons.
pub fn is_consequence(code: &WarningCode, status: &ClusterStatus) -> bool {
    use WarningCode::{ClockSkew, Drained, L1Endpoint, NoLeader, NotCreated, PortsClosed, SignerSearch, SlashingUnreadable};
    let warns = |cause: WarningCode| status.warnings.iter().any(|warning| warning.code == cause);
    let is_out_of_service = status.phase == "sealed" || status.halted.is_some() || status.quorum_loss().is_some();
    let is_l1_down = warns(L1Endpoint) && !status.l1.endpoints.iter().any(|endpoint| endpoint.healthy);
    // An old L1 head explains one warning about the clock. A second one rests on the other replicas' clocks.
    let skew_warnings = status.warnings.iter().filter(|warning| warning.code == ClockSkew).count();
    let mut differences = status.keys.iter().flat_map(|keys| &keys.differences);
    let is_own_key_fault = [WarningCode::Signer, WarningCode::KeyRemoved, WarningCode::HardwareModule].into_iter().any(warns)
        && differences.all(|key| key.missing_at == [status.replica.id]);
    matches!(code, NotCreated | NoLeader)
        || (*code == PortsClosed && (is_out_of_service || warns(Drained)))
        || (matches!(code, SignerSearch | SlashingUnreadable) && is_l1_down)
        || (*code == ClockSkew && is_l1_down && skew_warnings == 1)
        || (*code == WarningCode::KeysDiffer && is_own_key_fault)
}

/// Returns one line for each set of problems that keeps full members from working.
fn unable_members(status: &ClusterStatus) -> Vec<String> {
    // A halted replica's knowledge of the others is outdated, and the warning `no_successor` names the followers already.
    let skips_followers =
        status.halted.is_some() || status.warnings.iter().any(|warning| warning.code == WarningCode::NoSuccessor);
    let explains_own_fault =
        |code: &WarningCode| code.meaning().readiness == ReadinessEffect::Unready && !is_consequence(code, status);
    let skips_itself = status.warnings.iter().any(|warning| explains_own_fault(&warning.code));
    let unexplained = status.unable_members().filter(|member| member.id != status.replica.id || !skips_itself);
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

fn silent_members(status: &ClusterStatus) -> Vec<String> {
    // Each warning `unreachable` names a member that runs but does not answer, with a better remedy.
    let is_explained = |member: &MemberStatus| status.unreachable_members.contains(&member.id);
    let line = |MemberStatus { id, raft_id, .. }: &MemberStatus| {
        // While a replica is being healed, it is a member under two Raft ids, and the old id never answers again.
        if status.members.iter().filter(|other| other.id == *id).count() > 1 {
            format!("replica {id} does not answer under Raft id {raft_id}: let `ollin cluster heal {id}` finish")
        } else {
            format!("replica {id} does not answer: start it, or check its network")
        }
    };
    status.silent_members().filter(|member| !is_explained(member)).map(line).collect()
}

#[cfg(test)]
mod tests {
    use ollin_protocol::units::ReplicaId;

    use super::*;
    use crate::view::sample::{well, with_full_disk};
    use crate::view::{DutyState, FitnessName, MEMBER_TIMEOUT_MS, ReplicaFitness, RoleName};

    #[test]
    fn a_cluster_with_an_active_leader_and_all_members_reachable_is_healthy() {
        assert_eq!(ClusterHealth::from_status(&well()).reasons, [""; 0]);
        assert_eq!(ClusterHealth::from_status(&well()).verdict.exit_code(), 0);
    }

    #[test]
    fn an_unreachable_member_and_a_warning_are_listed_as_reasons_for_degraded_health() {
        let mut status = well();
        status.members[2].reachable = Some(false);
        status.warnings.push(StatusWarning { code: WarningCode::ClockSkew, message: "20 s apart".to_owned() });
        let health = ClusterHealth::from_status(&status);
        assert_eq!(health.reasons, ["replica 3 does not answer: start it, or check its network", "clock_skew: 20 s apart"]);
        assert_eq!(health.verdict.exit_code(), 1);
    }

    #[test]
    fn a_follower_derives_cluster_health_from_the_age_and_class_of_fitness_reports() {
        let mut status = well();
        status.replica.role = RoleName::Follower;
        let report = |id: u64, age_ms| ReplicaFitness {
            id: ReplicaId::new(id),
            class: None,
            reasons: Vec::new(),
            age_ms,
            round_trip_us: None,
        };
        status.members.iter_mut().for_each(|member| member.reachable = None);
        status.leadership.replicas = vec![report(1, Some(400)), report(2, Some(0)), report(3, Some(MEMBER_TIMEOUT_MS))];
        assert_eq!(ClusterHealth::from_status(&status).reasons, ["replica 3 does not answer: start it, or check its network"]);
        status.leadership.replicas[2] = report(3, Some(0));
        (status.leadership.replicas[0].class, status.leadership.replicas[0].reasons) =
            (Some(FitnessName::Unable), vec!["the archiver is behind".to_owned()]);
        assert_eq!(
            ClusterHealth::from_status(&status).reasons,
            ["the leader cannot work a slot: the archiver is behind. Run `ollin doctor` on its host"]
        );
        status.leadership.replicas =
            vec![report(1, Some(MEMBER_TIMEOUT_MS)), report(2, Some(0)), report(3, Some(MEMBER_TIMEOUT_MS))];
        assert_eq!(ClusterHealth::from_status(&status).verdict.exit_code(), 2, "the leader that it names is gone");
    }

    #[test]
    fn a_follower_that_cannot_work_degrades_the_cluster_unless_it_is_a_witness() {
        let mut status = well();
        status.leadership.replicas.push(with_full_disk(3));
        let line = "replica 3 cannot work a slot: its disk has 0 MiB left. Run `ollin doctor` on its host";
        assert_eq!(ClusterHealth::from_status(&status).reasons, [line]);
        status.members[2].witness = true;
        assert_eq!(ClusterHealth::from_status(&status).verdict, HealthVerdict::Healthy);
    }

    #[test]
    fn one_cause_gives_one_reason() {
        use WarningCode::{ClockSkew, Drained, L1Endpoint, NoLeader, NoSuccessor, PortsClosed, SignerSearch, Unreachable};
        let assert_only_reason = |start: &str, codes: &[WarningCode], change: fn(&mut ClusterStatus)| {
            let warnings = codes.iter().map(|code| StatusWarning { code: code.clone(), message: String::new() });
            let mut status = ClusterStatus { warnings: warnings.collect(), ..well() };
            change(&mut status);
            let health = ClusterHealth::from_status(&status);
            assert!(matches!(&health.reasons[..], [reason] if reason.starts_with(start)), "{health:?}");
        };
        assert_only_reason("ports_closed", &[PortsClosed], |_| ());
        assert_only_reason("signer", &[WarningCode::Signer, WarningCode::KeysDiffer], |status| {
            status.replica.id = ReplicaId::new(1);
            status.leadership.replicas.push(with_full_disk(1));
        });
        assert_only_reason("drained", &[Drained, PortsClosed], |_| ());
        assert_only_reason("no leader", &[NoLeader, PortsClosed], |status| status.leader = None);
        assert_only_reason("l1_endpoint", &[ClockSkew, L1Endpoint, SignerSearch], |_| ());
        assert_only_reason("unreachable", &[Unreachable], |status| {
            status.members[2].reachable = Some(false);
            status.unreachable_members.push(ReplicaId::new(3));
        });
        assert_only_reason("no_successor", &[NoSuccessor], |status| {
            status.leadership.replicas = [2, 3].map(with_full_disk).into()
        });
        assert_only_reason("replicas 1, 2, 3", &[], |status| status.leadership.replicas = [1, 2, 3].map(with_full_disk).into());
    }

    #[test]
    fn a_warning_about_one_member_does_not_hide_that_another_is_down() {
        let mut status = well();
        status.members[2].reachable = Some(false);
        status.warnings.push(StatusWarning { code: WarningCode::Unreachable, message: String::new() });
        status.unreachable_members.push(ReplicaId::new(2));
        assert_eq!(ClusterHealth::from_status(&status).reasons.len(), 2);
    }

    #[test]
    fn health_exits_with_code_2_if_the_leader_is_unknown_or_on_standby() {
        assert_eq!(ClusterHealth::from_status(&ClusterStatus { leader: None, ..well() }).verdict.exit_code(), 2);
        let mut alone = well();
        alone.replica.duty_state = DutyState::Standby;
        assert_eq!(ClusterHealth::from_status(&alone).verdict.exit_code(), 2);
    }

    #[test]
    fn health_without_a_leader_also_lists_the_recovery_warning() {
        let warning = |code: WarningCode| StatusWarning { code, message: "see there".to_owned() };
        let status = ClusterStatus {
            leader: None,
            warnings: vec![warning(WarningCode::NoLeader), warning(WarningCode::Recovering)],
            ..well()
        };
        assert_eq!(
            ClusterHealth::from_status(&status).reasons,
            ["no leader is known. Start the replicas that are down, or run `ollin doctor`", "recovering: see there"]
        );
    }

    #[test]
    fn a_halted_replica_reports_the_halt_as_its_only_health_reason() {
        let halted = Some("its store is empty".to_owned());
        let status = ClusterStatus { phase: "sealed".to_owned(), leader: None, halted, members: Vec::new(), ..well() };
        assert_eq!(ClusterHealth::from_status(&status).reasons, ["this replica is halted: its store is empty"]);
    }

    #[test]
    fn a_cluster_that_was_not_created_is_degraded() {
        assert_eq!(
            ClusterHealth::from_status(&ClusterStatus { phase: "sealed".to_owned(), leader: None, ..well() }).verdict.exit_code(),
            1
        );
    }

    #[test]
    fn readers_without_the_admin_key_get_the_same_verdict_but_no_hidden_message() {
        let warning = StatusWarning { code: WarningCode::Signer, message: "signer.example refuses".to_owned() };
        let mut full = ClusterStatus { warnings: vec![warning], ..well() };
        full.health = Some(ClusterHealth::from_status(&full));
        assert_eq!(full.health().reasons, ["signer: signer.example refuses"]);
        for shown in [full.summary(), full.for_monitoring()] {
            let json = serde_json::to_value(&shown).unwrap();
            assert_eq!(json["health"]["verdict"], "degraded");
            assert!(!json.to_string().contains("signer.example"), "{json}");
        }
    }

    #[test]
    fn a_served_verdict_is_kept_and_a_missing_one_is_derived() {
        let mut json = serde_json::to_value(well()).unwrap();
        assert_eq!(ClusterStatus::deserialize(&json).unwrap().health().verdict, HealthVerdict::Healthy);
        json["health"] = serde_json::json!({ "verdict": "no_quorum", "reasons": ["a later release knows why"] });
        assert_eq!(ClusterStatus::deserialize(&json).unwrap().health().verdict, HealthVerdict::NoQuorum);
    }

    #[test]
    fn a_readers_warning_degrades_a_served_verdict_and_never_improves_it() {
        for (leader, verdict) in [(well().leader, HealthVerdict::Degraded), (None, HealthVerdict::NoQuorum)] {
            let mut status = ClusterStatus { leader, ..well() };
            status.health = Some(ClusterHealth::from_status(&status));
            status.add_readers_warning(StatusWarning { code: WarningCode::NodeSilent, message: "node-2".to_owned() });
            assert_eq!(status.health().verdict, verdict);
            assert_eq!(status.health().reasons.last().unwrap(), "node_silent: node-2");
        }
    }
}
