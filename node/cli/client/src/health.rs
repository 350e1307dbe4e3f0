//! Ranks how much a running replica contributes to the signing.

use std::collections::BTreeSet;

use ollin_schema::release::is_earlier;
use ollin_schema::view::{ClusterPhase, ClusterStatus, FitnessName, RestartEffect, WarningCode};
use serde::{Deserialize, Serialize};

/// The health of a running replica, from worst to best. Hosts store these names while a restart is unconfirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplicaHealth {
    /// The replica does not answer.
    Failing,
    /// The replica answers, but is not part of a quorum.
    Idle,
    /// The replica is part of a quorum, but could not sign.
    Voting,
    /// The replica signs, but has a fault that makes it depend on the others.
    Serving,
    /// The replica could take the others' work, although it is degraded.
    Working,
    Fit,
}

impl ReplicaHealth {
    pub fn of(status: &ClusterStatus) -> Self {
        let mut codes = status.warnings.iter().map(|warning| &warning.code);
        let is_member = status.members.iter().any(|member| member.raft_id == status.replica.raft_id);
        let is_recovering = codes.clone().any(|code| *code == WarningCode::Recovering);
        if status.phase == ClusterPhase::Sealed
            || status.halted.is_some()
            || status.quorum_loss().is_some()
            || !is_member
            || is_recovering
        {
            return Self::Idle;
        }
        let class =
            status.leadership.replicas.iter().find(|fitness| fitness.id == status.replica.id).and_then(|fitness| fitness.class);
        let has_closed_ports = status.replica.signs_only && status.official_nodes.as_ref().is_none_or(|nodes| !nodes.ports_open);
        let lacks_l1 = !status.l1.endpoints.iter().any(|endpoint| endpoint.healthy);
        if has_closed_ports || wrong_mode(status).is_some() || class <= Some(FitnessName::Unable) {
            Self::Voting
        } else if lacks_l1
            || codes.any(|code| code.meaning().restart == RestartEffect::HoldsRestart || *code == WarningCode::Signer)
        {
            Self::Serving
        } else if class == Some(FitnessName::Fit) {
            Self::Fit
        } else {
            Self::Working
        }
    }
}

/// Returns the logins that reach the replica with this `status`.
pub fn reaching_logins(status: &ClusterStatus) -> BTreeSet<String> {
    status.official_nodes.iter().flat_map(|nodes| nodes.reaching_logins.iter().cloned()).collect()
}

/// Returns the logins that reach one of the `others`, and not the `restarted` replica. That replica works as well as before only
/// if there is none. A node that is down reaches nobody, so it holds up nothing.
pub fn locked_out_logins<'a>(restarted: &ClusterStatus, others: impl IntoIterator<Item = &'a ClusterStatus>) -> BTreeSet<String> {
    // The previous release does not say who reaches it.
    if is_earlier(&restarted.version, "0.10.0") {
        return BTreeSet::new();
    }
    &BTreeSet::from_iter(others.into_iter().flat_map(reaching_logins)) - &reaching_logins(restarted)
}

/// Returns the fault of a replica whose mode serves none of its cluster's attesters.
pub fn wrong_mode(status: &ClusterStatus) -> Option<&'static str> {
    let nodes = status.official_nodes.as_ref();
    let has_drop_in = nodes.is_some_and(|nodes| !nodes.attesters.is_empty());
    let has_native = status.attesters.len() > nodes.map_or(0, |nodes| nodes.attesters.len());
    match (has_drop_in, has_native, status.replica.signs_only) {
        (true, false, false) if nodes.is_some_and(|nodes| !nodes.ports_open) => {
            Some("it runs with --sequencer and has no open port for official nodes, but the cluster signs only for those")
        }
        (false, true, true) => Some("it runs without --sequencer, but the cluster has only native attesters"),
        _ => None,
    }
}
