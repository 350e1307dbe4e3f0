//! Ranks how much a running replica contributes to the signing, and decides whether a restarted one is back.

use std::collections::BTreeSet;

use ollin_schema::release::is_earlier;
use ollin_schema::view::{ClusterStatus, FitnessClass, RestartEffect, StatusWarning, WarningCode};
use serde::{Deserialize, Serialize};

use crate::facts::Facts;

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

/// All that a restarted replica must have again before the next one may stop.
pub struct Standard {
    pub health: ReplicaHealth,
    /// The logins that must reach the replica, as long as they reach another one. A node that is down thus holds up nothing.
    pub logins: BTreeSet<String>,
}

/// The way in which a restarted replica falls short of its [`Standard`].
#[derive(Debug, PartialEq, Eq)]
pub enum Shortcoming {
    Fault(String),
    LockedOut(BTreeSet<String>),
}

impl ReplicaHealth {
    pub fn of(status: &ClusterStatus) -> Self {
        Self::with_fault(status).0
    }

    /// Returns the health of the replica that has given `status`, with the fault that keeps it from being better.
    pub fn with_fault(status: &ClusterStatus) -> (Self, String) {
        let facts = Facts::of(status);
        let fitness = status.leadership.replicas.iter().find(|fitness| fitness.id == status.replica.id);
        let class = fitness.and_then(|fitness| fitness.class);
        let unfit =
            || fitness.and_then(|fitness| fitness.reasons.first()).map_or("it has just started", String::as_str).to_owned();
        let closed_because = status.official_nodes.as_ref().and_then(|nodes| nodes.closed_because.as_deref());
        match () {
            () if let Some(reason) = &status.halted => (Self::Idle, reason.clone()),
            () if facts.awaits_creation() => (Self::Idle, "the cluster is not created".to_owned()),
            () if let Some(warning) = facts.warning(&WarningCode::Recovering) => (Self::Idle, warning.message.clone()),
            () if facts.own_member().is_none() => (Self::Idle, "it is not a member yet".to_owned()),
            () if let Some(loss) = facts.quorum_loss() => (Self::Idle, loss.to_string()),
            () if let Some(fault) = wrong_mode(status) => (Self::Voting, fault.to_owned()),
            () if class <= Some(FitnessClass::Unable) => (Self::Voting, unfit()),
            () if status.replica.signs_only && !facts.serves_nodes() => {
                (Self::Voting, format!("its ports for official nodes are closed: {}", closed_because.unwrap_or("none is set")))
            }
            () if let Some(warning) = facts.warning_that_holds_restarts() => (Self::Serving, warning.message.clone()),
            () if !status.l1.endpoints.iter().any(|endpoint| endpoint.healthy) => {
                (Self::Serving, "no L1 endpoint works".to_owned())
            }
            () if class != Some(FitnessClass::Fit) => (Self::Working, unfit()),
            () => (Self::Fit, "it names no fault".to_owned()),
        }
    }
}

impl Standard {
    /// Returns what the `restarted` replica lacks, or `None` if it is back.
    pub fn shortcoming<'a>(
        &self,
        restarted: &ClusterStatus,
        others: impl IntoIterator<Item = &'a ClusterStatus>,
    ) -> Option<Shortcoming> {
        let (health, fault) = ReplicaHealth::with_fault(restarted);
        if health < self.health {
            return Some(Shortcoming::Fault(fault));
        }
        let lost = &locked_out_logins(restarted, others) & &self.logins;
        (!lost.is_empty()).then_some(Shortcoming::LockedOut(lost))
    }
}

impl<'a> Facts<'a> {
    /// Returns a warning during which no other replica may stop. Each fault that makes this replica unready is one.
    pub(crate) fn warning_that_holds_restarts(self) -> Option<&'a StatusWarning> {
        let unready = self.unready_because();
        let holds =
            |code: &WarningCode| code.meaning().restart == RestartEffect::HoldsRestart || unready.contains(&code.as_str());
        self.status.warnings.iter().find(|warning| holds(&warning.code))
    }
}

/// Returns the logins that reach the replica with this `status`.
pub fn reaching_logins(status: &ClusterStatus) -> BTreeSet<String> {
    status.official_nodes.iter().flat_map(|nodes| nodes.reaching_logins.iter().cloned()).collect()
}

/// Returns the logins that reach one of the `others`, and not the replica with this `status`.
pub fn locked_out_logins<'a>(status: &ClusterStatus, others: impl IntoIterator<Item = &'a ClusterStatus>) -> BTreeSet<String> {
    // The previous release does not say who reaches it.
    if is_earlier(&status.version, "0.10.0") {
        return BTreeSet::new();
    }
    &BTreeSet::from_iter(others.into_iter().flat_map(reaching_logins)) - &reaching_logins(status)
}

/// Returns the fault of a replica whose mode serves none of its cluster's attesters.
fn wrong_mode(status: &ClusterStatus) -> Option<&'static str> {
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
