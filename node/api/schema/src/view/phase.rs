//! The phases of a cluster's set-up, by their names in JSON.

use serde::{Deserialize, Serialize};

/// The set-up phase of the cluster, as the status gives it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "snake_case")]
#[display(rename_all = "snake_case")]
pub enum ClusterPhase {
    /// The cluster is not created yet, or the replica has halted without a signing log.
    Sealed,
    /// The cluster is created.
    Open,
    /// A phase that only another release knows.
    #[serde(untagged)]
    Other(String),
}

impl Default for ClusterPhase {
    /// Returns a phase without a name, so that a status which lacks the phase counts as neither sealed nor open.
    fn default() -> Self {
        Self::Other(String::new())
    }
}

/// The set-up phase of the signing log, as the list of duties gives it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "snake_case")]
#[display(rename_all = "snake_case")]
pub enum LogPhase {
    /// The log has no rollup and no attesters yet.
    Unbound,
    Bound,
    /// A signing history has been imported.
    Imported,
    /// The cluster is created, and claims are granted.
    Open,
    /// A phase that only another release knows.
    #[serde(untagged)]
    Other(String),
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_phase_of_the_cluster_keeps_its_name_in_json() {
        let later = ClusterPhase::Other("later".to_owned());
        for (name, phase) in [("sealed", ClusterPhase::Sealed), ("open", ClusterPhase::Open), ("later", later)] {
            assert_eq!(serde_json::from_value::<ClusterPhase>(json!(name)).unwrap(), phase);
            assert_eq!((json!(phase), phase.to_string()), (json!(name), name.to_owned()));
        }
    }

    #[test]
    fn each_phase_of_the_log_keeps_its_name_in_json() {
        for name in ["unbound", "bound", "imported", "open", "later"] {
            let phase: LogPhase = serde_json::from_value(json!(name)).unwrap();
            assert_eq!(matches!(phase, LogPhase::Other(_)), name == "later");
            assert_eq!((json!(phase), phase.to_string()), (json!(name), name.to_owned()));
        }
    }
}
