//! A companion's report on which replicas it reaches.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::fleet::Fleet;
use crate::observed::HostName;
use crate::remote::{HostAction, HostFact};

/// The longest wait for one host, so that a slow one holds up no other.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Default, Deserialize)]
pub struct CompanionView {
    pub replicas: Vec<ReplicaPath>,
}

#[derive(Deserialize)]
pub struct ReplicaPath {
    pub host: String,
    /// True if both ports accept the node's login.
    pub reached: bool,
    database_error: Option<String>,
    signer_error: Option<String>,
}

impl Fleet {
    /// Lets a node's companion try every replica. Returns `None` if the companion does not answer.
    pub async fn companion_view(&self, node: &str) -> Result<Option<CompanionView>> {
        let call = self.host(&HostName::Node(node.to_owned()))?.call(HostAction::CheckCompanion);
        let report = tokio::time::timeout(ANSWER_TIMEOUT, call).await.ok().context("its host does not answer")??;
        Ok(report.fact(HostFact::Companion).and_then(|text| serde_json::from_str(text).ok()))
    }
}

impl CompanionView {
    pub fn reached_hosts(&self) -> BTreeSet<String> {
        self.replicas.iter().filter(|path| path.reached).map(|path| path.host.clone()).collect()
    }

    /// Describes the first of `hosts` that the companion lists and does not reach.
    pub fn first_fault_among(&self, hosts: &BTreeSet<String>) -> Option<String> {
        self.replicas.iter().find(|path| !path.reached && hosts.contains(&path.host)).map(ReplicaPath::fault)
    }
}

impl ReplicaPath {
    /// Describes a replica that is not reached.
    pub fn fault(&self) -> String {
        let ports = [("database", &self.database_error), ("signer", &self.signer_error)];
        let causes = ports.into_iter().filter_map(|(port, error)| Some(format!(" ({port} port: {})", error.as_ref()?)));
        format!("its companion does not reach {}{}", self.host, String::from_iter(causes)).replace(char::is_control, " ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_listed_replica_that_was_reached_before_counts_as_lost() {
        let text = r#"{"replicas": [{"host": "a", "reached": true}, {"host": "b", "reached": false, "signer_error": "404\n"}]}"#;
        let view: CompanionView = serde_json::from_str(text).unwrap();
        assert_eq!(view.first_fault_among(&["a".to_owned(), "removed".to_owned()].into()), None);
        assert_eq!(
            view.first_fault_among(&["b".to_owned()].into()).unwrap(),
            "its companion does not reach b (signer port: 404 )"
        );
    }
}
