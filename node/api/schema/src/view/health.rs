//! The verdict on a cluster's health.

use serde::{Deserialize, Serialize};

/// The health of a cluster, as one replica sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterHealth {
    pub verdict: HealthVerdict,
    /// The causes of the verdict, each as a sentence for people to read. The list is empty for a healthy cluster.
    pub reasons: Vec<String>,
}

/// The verdict on a cluster's health, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HealthVerdict {
    /// The cluster has an active leader, and nothing needs attention.
    Healthy,
    /// Something needs the operator's attention, although the quorum is not known to be lost.
    #[default]
    Degraded,
    /// The cluster cannot sign anything, as far as this replica knows.
    NoQuorum,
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
