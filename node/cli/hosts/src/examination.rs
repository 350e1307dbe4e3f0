//! Completes an observation with the probes that tell whether a node may sign beside the cluster.

pub mod cache;
mod own_files;
mod recording;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

use anyhow::Result;
use cache::{Examination, ProbedNode, ProbedState};
use futures::future::join_all;
use ollin_folder::source::{RenderedCluster, text_of};

use crate::bypass::Bypass;
use crate::companion_files::COMPANION_SECRET;
use crate::fleet::Fleet;
use crate::observed::{Observed, ObservedNode};
use crate::probe::{NodeState, ProbeReply, ProbeRequest};
use crate::session::FolderSession;
use crate::setup::NodePresence;

/// An observation after the complete examination of its nodes. Only [`FolderSession::examine_hosts`] creates one, and the planner
/// takes nothing else.
pub struct ExaminedHosts(Observed);

impl ExaminedHosts {
    /// Adds which companions reach no replica. All later observations of `fleet` include that.
    pub async fn find_cut_off_nodes(&mut self, fleet: &mut Fleet) {
        fleet.find_cut_off_nodes(&mut self.0).await;
    }
}

impl Deref for ExaminedHosts {
    type Target = Observed;

    fn deref(&self) -> &Observed {
        &self.0
    }
}

impl FolderSession {
    /// Completes the last observation with each node's bypass and fallback, and returns the result.
    pub async fn examine_hosts(&mut self, rendered: &RenderedCluster) -> ExaminedHosts {
        if self.observed.cluster.is_some() {
            self.find_bypasses(rendered).await;
        } else {
            // Without a quorum the cluster signs nothing, so no node signs beside it.
            self.observed.nodes.values_mut().for_each(|node| node.bypass = None);
        }
        ExaminedHosts(self.observed.clone())
    }

    async fn find_bypasses(&mut self, rendered: &RenderedCluster) {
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
    pub fn has_been_moved(&self, node: &ObservedNode) -> bool {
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
