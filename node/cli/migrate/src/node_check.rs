//! The checks of the real nodes, which `cluster migrate`, `cluster migrate-back` and the folder's doctor share. None signs anything.

mod access;
mod keys;
mod private_peers;
mod signers;

use futures::future::join_all;
use ollin_folder::source::RenderedCluster;
use ollin_hosts::finding::{CheckTopic, Finding};
use ollin_hosts::observed::{HostName, ObservedNode};
use ollin_hosts::session::FolderSession;

/// The subject of the findings on whether a companion reaches each replica.
pub(crate) const REPLICAS_SUBJECT: &str = "replicas";
/// The subject of the finding on whether a node can log in through its companion.
pub(crate) const COMPANION_SUBJECT: &str = "companion";
/// The remedy for a check that the node's host could not run.
const REPAIR_HOST: &str = "correct that on its host";

#[derive(Clone, Copy)]
pub(crate) struct NodeChecks<'a> {
    pub(crate) session: &'a FolderSession,
    pub(crate) rendered: &'a RenderedCluster,
}

impl NodeChecks<'_> {
    /// Returns a finding for each node whose host has not been observed. The other checks leave such nodes out.
    pub(crate) fn unobserved(self) -> Vec<Finding> {
        let observed = &self.session.observed;
        let missing = self.session.folder.description().nodes.keys().filter(|name| !observed.nodes.contains_key(*name));
        let finding = |name: &String| {
            let topic = CheckTopic { host: name, subject: "host" };
            match observed.unreachable.get(&HostName::Node(name.clone())) {
                Some(reason) => topic.unknown(reason, "make its host reachable"),
                None => topic.unknown("it cannot be examined", "give it an `ssh` in cluster.toml"),
            }
        };
        missing.map(finding).collect()
    }

    /// Runs a check for all observed nodes side by side.
    async fn for_each_node(self, check: impl AsyncFn(&str, &ObservedNode) -> Vec<Finding>) -> Vec<Finding> {
        join_all(self.session.observed.nodes.iter().map(|(name, node)| check(name, node))).await.concat()
    }
}
