//! The leadership section of the cluster status, which shows which replicas are fit to lead.

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

use super::TimersSection;

/// The fitness of all replicas, this replica's resulting leadership decision, and its pace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeadershipSection {
    /// True if an operator has drained this replica. It then does not lead as long as another replica can.
    pub draining: bool,
    /// A human-readable description of this replica's decision to keep or hand over leadership. It is `null` unless this replica
    /// is the leader.
    pub decision: Option<String>,
    /// The fitness of each replica, starting with this replica.
    pub replicas: Vec<ReplicaFitness>,
    pub timers: TimersSection,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaFitness {
    pub id: ReplicaId,
    /// The replica's fitness class, or `null` before its first report.
    pub class: Option<FitnessClass>,
    /// The problems that lower the replica's fitness, most serious first. The list is empty if the replica is fit.
    pub reasons: Vec<String>,
    /// The age of the replica's latest fitness report, in milliseconds.
    pub age_ms: Option<u64>,
    /// The median round-trip time of a small message to the replica, in microseconds.
    pub round_trip_us: Option<u64>,
}

/// A class of fitness to lead. The variants are ordered from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "snake_case")]
#[display(rename_all = "snake_case")]
pub enum FitnessClass {
    /// The replica could not perform a slot's duties.
    Unable,
    /// The replica could lead, but an operator has drained it so that another replica leads.
    Draining,
    /// The replica can lead, but has a problem, so a fit replica is preferred as leader.
    Degraded,
    /// The replica has no known problem.
    Fit,
}
