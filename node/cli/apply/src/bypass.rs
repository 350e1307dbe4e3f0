//! Finds the nodes that may sign beside the cluster. A node that then starts with Ollin's settings would be a second signer.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::Result;
use futures::future::join_all;

use crate::observed::ObservedNode;
use crate::probe::{NodeState, ProbeReply, ProbeRequest};
use crate::session::FolderSession;

/// The way in which a node may sign without asking the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Bypass {
    /// Somebody has given the node the files of the way back.
    HasLeft,
    OpenTable,
    /// The node's table could not be examined, for this reason.
    UnknownTable(String),
}

/// The results of a command's probes. Each is repeated only when its node has changed, because the hosts are read before every step.
#[derive(Default)]
pub(crate) struct BypassCache(BTreeMap<String, (ProbedState, Option<Bypass>)>);

/// The facts of a node on which the result of a probe depends.
#[derive(PartialEq, Eq)]
struct ProbedState {
    database: Option<String>,
    installed_release: Option<String>,
}

impl ProbedState {
    fn of(node: &ObservedNode) -> Self {
        Self { database: node.database_in_use().map(str::to_owned), installed_release: node.host.installed_release.clone() }
    }
}

impl FolderSession {
    /// Completes the observed nodes of a created cluster with their bypasses.
    pub(crate) async fn find_bypasses(&mut self) {
        if self.observed.cluster.is_none() {
            return;
        }
        let is_known = |name: &String, node| self.bypasses.0.get(name).is_some_and(|(state, _)| *state == ProbedState::of(node));
        let due = self.observed.nodes.iter().filter(|(name, node)| !is_known(name, node));
        let probes = due.map(async |(name, node)| (name.clone(), (ProbedState::of(node), self.table_bypass(name, node).await)));
        let results = join_all(probes).await;
        self.bypasses.0.extend(results);
        for (name, node) in &mut self.observed.nodes {
            let probed = self.bypasses.0[name].1.clone();
            node.bypass = if self.has_created_cluster {
                // The move has just proven every node safe, so only a table that is seen to be open counts.
                probed.filter(|bypass| *bypass == Bypass::OpenTable)
            } else {
                node.has_left_by_hand().then_some(Bypass::HasLeft).or(probed)
            };
        }
    }

    async fn table_bypass(&self, name: &str, node: &ObservedNode) -> Option<Bypass> {
        let url = node.database_in_use()?;
        let mut own_ids = self.folder.history.retired_clusters.iter().map(String::as_str).chain([self.cluster_id()]);
        if own_ids.any(|id| node.login_at(id).is_some()) {
            return None;
        }
        match self.is_table_locked(name, url).await {
            Ok(true) => None,
            Ok(false) => Some(Bypass::OpenTable),
            Err(error) => Some(Bypass::UnknownTable(format!("{error:#}"))),
        }
    }

    async fn is_table_locked(&self, name: &str, url: &str) -> Result<bool> {
        if let Ok(reply) = self.fleet.probe(name, NodeState::Running, &ProbeRequest::Lock).await {
            return reply.into_result();
        }
        // A node keeps crashing while its table is locked, so its process may have ended during the probe.
        let variables = [("VALIDATOR_HA_DATABASE_URL".to_owned(), url.to_owned())].into();
        let files = self.folder.files_without_companion(name, &variables)?;
        self.fleet.probe(name, NodeState::Staged(&files), &ProbeRequest::Lock).await.and_then(ProbeReply::into_result)
    }
}

impl fmt::Display for Bypass {
    /// Writes the words that follow the node's name.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::HasLeft => f.write_str("has the files of the way back"),
            Self::OpenTable => f.write_str("signs through a PostgreSQL table that is not locked"),
            Self::UnknownTable(reason) => write!(f, "signs through a database that is not seen to be locked ({reason})"),
        }
    }
}
