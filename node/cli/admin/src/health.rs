//! Derives the health of a cluster from one replica's status.

use ollin_schema::view::{ClusterStatus, FitnessName, WarningCode};

/// The health of a cluster, with the reasons if it is not healthy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterHealth {
    /// The cluster has an active leader, and nothing needs attention.
    Healthy,
    /// Something needs the operator's attention, although the quorum is not known to be lost.
    Degraded(Vec<String>),
    /// The cluster cannot sign anything, as far as this replica knows.
    NoQuorum(Vec<String>),
}

impl ClusterHealth {
    /// Derives the cluster's health from one replica's status.
    pub fn from_status(status: &ClusterStatus) -> Self {
        // Skip these two warnings, because the checks below report the same conditions as the first reason.
        let warnings =
            status.warnings.iter().filter(|warning| ![WarningCode::NotCreated, WarningCode::NoLeader].contains(&warning.code));
        let warnings = warnings.map(|warning| format!("{}: {}", warning.code, warning.message));
        let and_warnings = |first: &str| [first.to_owned()].into_iter().chain(warnings.clone()).collect();
        // A halted replica may have no log. It then reports the phase `sealed` even if the cluster exists, so the phase is
        // ignored.
        if status.phase == "sealed" && status.halted.is_none() {
            return Self::Degraded(and_warnings("the cluster is not created yet: `ollin cluster create`, once, on one replica"));
        }
        if let Some(loss) = status.quorum_loss() {
            return Self::NoQuorum(and_warnings(&loss.to_string()));
        }
        let halted = status.halted.iter().map(|reason| format!("this replica is halted: {reason}"));
        let silent = status.silent_members().map(|member| {
            // While a replica is being healed, it is a member under two Raft ids, and the old id never answers again. Show which
            // id is meant.
            let is_double = status.members.iter().filter(|other| other.id == member.id).count() > 1;
            let id = if is_double { format!(" under Raft id {}", member.raft_id) } else { String::new() };
            format!("replica {} does not answer{id}", member.id)
        });
        // Leadership moves to the fittest replica. If even the leader is unable to work a slot, no other replica would do better.
        let leader = status.leadership.replicas.iter().find(|replica| Some(replica.id) == status.leader);
        let unable = leader.filter(|leader| leader.class == Some(FitnessName::Unable) && !leader.reasons.is_empty());
        let unable = unable.map(|leader| format!("the leader cannot work a slot: {}", leader.reasons.join("; ")));
        let reasons: Vec<_> = halted.chain(unable).chain(silent).chain(warnings).collect();
        if reasons.is_empty() { Self::Healthy } else { Self::Degraded(reasons) }
    }

    /// Returns the exit code of `ollin status`: 0 for healthy, 1 for degraded, 2 for no quorum.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Healthy => 0,
            Self::Degraded(_) => 1,
            Self::NoQuorum(_) => 2,
        }
    }

    /// Returns the label to display and its ANSI colour code.
    pub(crate) fn label_and_colour(&self) -> (&'static str, u8) {
        match self {
            Self::Healthy => ("healthy", 32),
            Self::Degraded(_) => ("degraded", 33),
            Self::NoQuorum(_) => ("no quorum", 31),
        }
    }

    /// Returns the reasons why the cluster is not healthy. The list is empty for a healthy cluster.
    pub(crate) fn reasons(&self) -> &[String] {
        match self {
            Self::Healthy => &[],
            Self::Degraded(reasons) | Self::NoQuorum(reasons) => reasons,
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use ollin_protocol::units::ReplicaId;
    use ollin_schema::view::{DutyState, MEMBER_TIMEOUT_MS, MemberStatus, ReplicaFitness, RoleName, StatusWarning};

    use super::*;

    pub(crate) fn well() -> ClusterStatus {
        let member = |id| MemberStatus {
            id: ReplicaId::new(id),
            raft_id: id,
            address: None,
            voter: true,
            witness: false,
            reachable: Some(true),
            rules: None,
            version: None,
            lag: Some(0),
        };
        let mut status = ClusterStatus {
            phase: "open".to_owned(),
            leader: Some(ReplicaId::new(1)),
            members: (1..=3).map(member).collect(),
            ..ClusterStatus::default()
        };
        status.replica.role = RoleName::Leader;
        status.replica.duty_state = DutyState::Active;
        status
    }

    #[test]
    fn a_cluster_with_an_active_leader_and_all_members_reachable_is_healthy() {
        assert_eq!(ClusterHealth::from_status(&well()), ClusterHealth::Healthy);
        assert_eq!(ClusterHealth::from_status(&well()).exit_code(), 0);
    }

    #[test]
    fn an_unreachable_member_and_a_warning_are_listed_as_reasons_for_degraded_health() {
        let mut status = well();
        status.members[2].reachable = Some(false);
        status.warnings.push(StatusWarning { code: WarningCode::ClockSkew, message: "20 s apart".to_owned() });
        let health = ClusterHealth::from_status(&status);
        assert_eq!(health.reasons(), ["replica 3 does not answer", "clock_skew: 20 s apart"]);
        assert_eq!(health.exit_code(), 1);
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
        assert_eq!(ClusterHealth::from_status(&status).reasons(), ["replica 3 does not answer"]);
        status.leadership.replicas[2] = report(3, Some(0));
        (status.leadership.replicas[0].class, status.leadership.replicas[0].reasons) =
            (Some(FitnessName::Unable), vec!["the archiver is behind".to_owned()]);
        assert_eq!(ClusterHealth::from_status(&status).reasons(), ["the leader cannot work a slot: the archiver is behind"]);
        status.leadership.replicas =
            vec![report(1, Some(MEMBER_TIMEOUT_MS)), report(2, Some(0)), report(3, Some(MEMBER_TIMEOUT_MS))];
        assert_eq!(ClusterHealth::from_status(&status).exit_code(), 2, "the leader that it names is gone");
    }

    #[test]
    fn health_exits_with_code_2_if_the_leader_is_unknown_or_on_standby() {
        assert_eq!(ClusterHealth::from_status(&ClusterStatus { leader: None, ..well() }).exit_code(), 2);
        let mut alone = well();
        alone.replica.duty_state = DutyState::Standby;
        assert_eq!(ClusterHealth::from_status(&alone).exit_code(), 2);
    }

    #[test]
    fn health_without_a_leader_also_lists_the_recovery_warning() {
        let warning = |code: WarningCode| StatusWarning { code, message: "see there".to_owned() };
        let status = ClusterStatus {
            leader: None,
            warnings: vec![warning(WarningCode::NoLeader), warning(WarningCode::Recovering)],
            ..well()
        };
        assert_eq!(ClusterHealth::from_status(&status).reasons(), ["no leader is known", "recovering: see there"]);
    }

    #[test]
    fn a_halted_replica_reports_the_halt_as_its_only_health_reason() {
        let halted = Some("its store is empty".to_owned());
        let status = ClusterStatus { phase: "sealed".to_owned(), leader: None, halted, members: Vec::new(), ..well() };
        assert_eq!(ClusterHealth::from_status(&status).reasons(), ["this replica is halted: its store is empty"]);
    }

    #[test]
    fn a_cluster_that_was_not_created_is_degraded() {
        assert_eq!(
            ClusterHealth::from_status(&ClusterStatus { phase: "sealed".to_owned(), leader: None, ..well() }).exit_code(),
            1
        );
    }
}
