//! Finds the nodes that may sign beside the cluster. A node that then starts with Ollin's settings would be a second signer.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use anyhow::Result;
use futures::future::join_all;
use ollin_folder::source::{RenderedCluster, text_of};

use crate::companion_files::COMPANION_SECRET;
use crate::fallback::Examination;
use crate::observed::{NodePresence, ObservedNode};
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
    /// The node lacks Ollin's settings, and has keys of the cluster and no locked table.
    OwnKeys,
    /// The node runs without a database, and its keys could not be read, for this reason.
    UnknownKeys(String),
}

/// The results of a command's probes. Each is repeated only when its node has changed, because the hosts are read before every step.
#[derive(Default)]
pub(crate) struct BypassCache(BTreeMap<String, ProbedNode>);

struct ProbedNode {
    state: ProbedState,
    /// The way in which the running node bypasses the cluster.
    bypass: Option<Bypass>,
    examination: Examination,
}

/// The facts of a node on which the results of the probes depend.
#[derive(PartialEq, Eq)]
struct ProbedState {
    database: Option<String>,
    runs_without_cluster: bool,
    needs_examination: bool,
    has_been_moved: bool,
    /// The release that would run the probe. A host without Ollin's files runs none.
    release: Option<String>,
}

impl FolderSession {
    /// Completes the observed nodes of a created cluster with their bypasses and their fallbacks.
    pub(crate) async fn find_bypasses(&mut self, rendered: &RenderedCluster) {
        if self.observed.cluster.is_none() {
            return;
        }
        // The record says which nodes the move has just seen to be harmless.
        self.note_own_keys(BTreeMap::new());
        let states = self.observed.nodes.iter().map(|(name, node)| (name, self.probed_state(name, node)));
        let due = states.filter(|(name, state)| self.bypasses.0.get(*name).is_none_or(|known| known.state != *state));
        let results = join_all(due.map(async |(name, state)| (name.clone(), self.probe_node(name, state, rendered).await))).await;
        self.bypasses.0.extend(results);
        let examinations =
            self.observed.nodes.keys().map(|name| (name.clone(), self.bypasses.0[name].examination.clone())).collect();
        self.note_examinations(examinations);
        let cluster_ids = Vec::from_iter(self.own_cluster_ids().map(str::to_owned));
        for (name, node) in &mut self.observed.nodes {
            let probed = &self.bypasses.0[name];
            let has_old_keys = node.fallback.has_old_keys(self.observed.recorded_own_keys.get(name));
            let idle = (probed.state.has_been_moved && has_old_keys && is_stopped_without_settings(node, &cluster_ids))
                .then_some(Bypass::OwnKeys);
            node.bypass = if self.has_created_cluster {
                // The move has just proven every node safe, so only what is seen counts.
                probed.bypass.clone().filter(|bypass| [Bypass::OpenTable, Bypass::OwnKeys].contains(bypass))
            } else {
                node.has_left_by_hand().then_some(Bypass::HasLeft).or(probed.bypass.clone()).or(idle)
            };
        }
    }

    /// Checks whether a node has had this cluster's settings, even if it has lost them since.
    pub(crate) fn has_been_moved(&self, node: &ObservedNode) -> bool {
        let mut logins = self.observed.cluster.iter().flat_map(|cluster| cluster.heard_logins.union(&cluster.silent_logins));
        let secrets = text_of(&node.host.files, COMPANION_SECRET);
        let has_connected = logins.any(|login| ollin_text::lines(&secrets).any(|line| line.split(' ').next() == Some(login)));
        has_connected || node.has_files_of(self.cluster_id()) || !node.host.record.accounts.is_empty()
    }

    fn probed_state(&self, name: &str, node: &ObservedNode) -> ProbedState {
        // During the move nothing signs, so it does not repeat what it has seen a moment ago.
        let is_proven = self.has_created_cluster && self.observed.recorded_own_keys.get(name).is_some_and(BTreeSet::is_empty);
        ProbedState {
            database: node.database_in_use().map(str::to_owned),
            runs_without_cluster: self.runs_without_ollin(node),
            needs_examination: !is_proven && !node.host.record.files.is_empty(),
            has_been_moved: self.has_been_moved(node),
            release: node.host.installed_release.clone().filter(|_| !node.host.record.files.is_empty()),
        }
    }

    async fn probe_node(&self, name: &str, state: ProbedState, rendered: &RenderedCluster) -> ProbedNode {
        let bypass = if state.runs_without_cluster { self.running_bypass(name, rendered).await } else { None };
        let examination = if state.needs_examination { self.examine(name, rendered, None).await } else { Examination::default() };
        ProbedNode { state, bypass, examination }
    }

    async fn running_bypass(&self, name: &str, rendered: &RenderedCluster) -> Option<Bypass> {
        let node = &self.observed.nodes[name];
        match node.database_in_use() {
            Some(url) => match self.is_table_locked(name, url).await {
                Ok(is_locked) => (!is_locked).then_some(Bypass::OpenTable),
                Err(error) => Some(Bypass::UnknownTable(format!("{error:#}"))),
            },
            None if node.runs_without_keys => None,
            None => match self.runs_with_own_keys(name, rendered).await {
                Ok(has_keys) => has_keys.then_some(Bypass::OwnKeys),
                Err(error) => Some(Bypass::UnknownKeys(format!("{error:#}"))),
            },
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

/// Checks whether a node does not run now, and would start with only its own files. It may have signed a moment ago.
fn is_stopped_without_settings(node: &ObservedNode, cluster_ids: &[String]) -> bool {
    let has_file = cluster_ids.iter().any(|id| node.has_files_of(id));
    let lacks_settings = !has_file || node.settings_file.is_unread || node.presence == NodePresence::Outdated;
    node.variables.is_none() && lacks_settings
}

impl fmt::Display for Bypass {
    /// Writes the words that follow the node's name.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::HasLeft => f.write_str("has the files of the way back"),
            Self::OpenTable => f.write_str("signs through a PostgreSQL table that is not locked"),
            Self::UnknownTable(reason) => write!(f, "signs through a database that is not seen to be locked ({reason})"),
            Self::OwnKeys => f.write_str("lacks Ollin's settings, and has keys of the cluster in its own files"),
            Self::UnknownKeys(reason) => write!(f, "runs without a database, and its keys are unknown ({reason})"),
        }
    }
}
