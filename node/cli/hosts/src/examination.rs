//! Completes an observation with the probes that `exposure` needs to tell whether a node may sign beside the cluster.

mod recording;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

use alloy_primitives::Address;
use anyhow::Result;
use futures::future::join_all;
use ollin_folder::source::{Files, RenderedCluster, RenderedNode, text_of};
use ollin_node_table::TableMark;

use crate::companion_files::COMPANION_SECRET;
use crate::exposure::{Answers, Exposure, Inquiry, NodeEvidence, NodeProcess, NodeStage};
use crate::fleet::Fleet;
use crate::observed::{Observed, ObservedNode};
use crate::probe::{NodeState, ProbeReply, ProbeRequest, TableView};
use crate::session::FolderSession;
use crate::setup::NodePresence;

/// An observation after the complete examination of its nodes. Only [`FolderSession::examine_hosts`] creates one, and the planner
/// takes nothing else.
pub struct ExaminedHosts(Observed);

/// The answers of a command's probes. They are kept until their node changes, because the hosts are read before every step.
#[derive(Default)]
pub struct ProbeCache(BTreeMap<String, (ProbedState, Answers)>);

/// The facts of a node on which the answers depend.
#[derive(PartialEq, Eq)]
struct ProbedState {
    database: Option<String>,
    runs_without_ollin: bool,
    has_been_moved: bool,
    /// The release that would run the probe. A host without Ollin's files runs none.
    release: Option<String>,
}

#[derive(Clone, Copy)]
enum Scope {
    Whole,
    /// Only the nodes' own files are examined. The table with the mark counts as locked.
    OwnFiles(Option<TableMark>),
}

impl ProbeCache {
    /// Has all probes run again, because a node's own files may have changed.
    pub fn clear(&mut self) {
        self.0.clear();
    }
}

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
            let cache = std::mem::take(&mut self.probes);
            self.probes = self.examine(rendered, Scope::Whole, cache).await;
        } else {
            // Without a quorum the cluster signs nothing, so no node signs beside it.
            self.observed.nodes.values_mut().for_each(|node| node.bypass = None);
        }
        ExaminedHosts(self.observed.clone())
    }

    /// Examines the own files of all observed nodes. The table with the `mark` counts as locked, because the command controls it.
    pub async fn examine_nodes(&mut self, rendered: &RenderedCluster, mark: Option<TableMark>) {
        self.examine(rendered, Scope::OwnFiles(mark), ProbeCache::default()).await;
    }

    /// Checks whether a node has had this cluster's settings, even if it has lost them since.
    pub fn has_been_moved(&self, node: &ObservedNode) -> bool {
        self.has_connected(node) || node.has_files_of(self.cluster_id()) || !node.host.record.accounts.is_empty()
    }

    /// Returns the attesters that the nodes have after the move, including those in keystores that the operator writes.
    pub fn attesters_after_move(&self, rendered: &RenderedCluster) -> Result<BTreeSet<Address>> {
        let mut own = self.folder.before_move()?.keys;
        own.retain(|name, _| rendered.nodes.get(name).is_some_and(|node| !node.has_generated_keystore()));
        Ok(own.into_values().flat_map(|keys| keys.coinbases.into_keys()).chain(rendered.attesters.iter().copied()).collect())
    }

    async fn examine(&mut self, rendered: &RenderedCluster, scope: Scope, mut cache: ProbeCache) -> ProbeCache {
        self.note_own_keys(BTreeMap::new());
        let (in_use, settled) = (&self.attesters_in_use(rendered), &self.settled_attesters());
        let session = &*self;
        let results = join_all(self.observed.nodes.iter().map(|(name, node)| {
            let state = session.probed_state(node);
            let mut answers =
                cache.0.remove(name).filter(|(known, _)| *known == state).map(|(_, answers)| answers).unwrap_or_default();
            async move {
                loop {
                    let evidence = NodeEvidence {
                        node,
                        stage: session.stage_of(node),
                        process: session.process_of(node),
                        needs_own_keystore: !rendered.nodes.get(name).is_some_and(RenderedNode::has_generated_keystore),
                        returns_to_table: matches!(scope, Scope::OwnFiles(Some(_))),
                        in_use,
                        settled,
                        recorded: session.observed.recorded_own_keys.get(name),
                        answers: &answers,
                    };
                    let decision = match scope {
                        Scope::Whole => evidence.exposure(),
                        Scope::OwnFiles(_) => evidence.exposure_without_settings(),
                    };
                    match decision {
                        Ok(exposure) => break (name.clone(), exposure, (state, answers)),
                        Err(inquiry) => session.answer(name, inquiry, (rendered, scope), &mut answers).await,
                    }
                }
            }
        }))
        .await;
        let mut seen = BTreeMap::new();
        for (name, Exposure { now, without_settings, stray_keys, record }, probed) in results {
            // The move has just proven every node safe, so only what is seen counts.
            let now = now.filter(|bypass| !self.has_created_cluster || (probed.0.runs_without_ollin && bypass.is_seen()));
            self.observed.nodes.entry(name.clone()).and_modify(|node| {
                (node.fallback, node.stray_keys) = (without_settings, stray_keys);
                if matches!(scope, Scope::Whole) {
                    node.bypass = now;
                }
            });
            seen.extend(record.map(|attesters| (name.clone(), attesters)));
            cache.0.insert(name, probed);
        }
        self.note_own_keys(seen);
        cache
    }

    async fn answer(&self, name: &str, inquiry: Inquiry, (rendered, scope): (&RenderedCluster, Scope), answers: &mut Answers) {
        let own_files = NodeState::Staged(&Files::new());
        let keys = async |state| {
            let request = ProbeRequest::OwnKeys { signer_url: rendered.nodes.get(name).and_then(|node| node.signer_url.clone()) };
            self.fleet.probe(name, state, &request).await.and_then(ProbeReply::into_result).map_err(reason)
        };
        match inquiry {
            Inquiry::RunningLock => answers.running_lock = Some(self.is_running_table_locked(name).await.map_err(reason)),
            Inquiry::RunningKeys => answers.running_keys = Some(keys(NodeState::Running).await),
            Inquiry::OwnKeys => answers.own_keys = Some(keys(own_files).await),
            Inquiry::OwnLock => answers.own_lock = Some(self.is_table_locked(name, own_files, scope).await.map_err(reason)),
            Inquiry::Files(sources) => answers.files = Some(self.find_old_keys(name, sources).await),
        }
    }

    async fn is_table_locked(&self, name: &str, state: NodeState<'_>, scope: Scope) -> Result<bool> {
        if let Scope::OwnFiles(Some(mark)) = scope
            && let ProbeReply::Seen(TableView { is_marked: true, .. }) =
                self.fleet.probe(name, state, &ProbeRequest::Table(mark)).await?
        {
            return Ok(true);
        }
        self.fleet.probe(name, state, &ProbeRequest::Lock).await?.into_result()
    }

    async fn is_running_table_locked(&self, name: &str) -> Result<bool> {
        if let Ok(reply) = self.fleet.probe(name, NodeState::Running, &ProbeRequest::Lock).await {
            return reply.into_result();
        }
        // A node keeps crashing while its table is locked, so its process may have ended during the probe.
        let url = self.observed.nodes[name].database_in_use().unwrap_or_default();
        let files =
            self.folder.files_without_companion(name, &[("VALIDATOR_HA_DATABASE_URL".to_owned(), url.to_owned())].into())?;
        self.is_table_locked(name, NodeState::Staged(&files), Scope::Whole).await
    }

    fn attesters_in_use(&self, rendered: &RenderedCluster) -> BTreeSet<Address> {
        let Some(cluster) = &self.observed.cluster else {
            return self.attesters_after_move(rendered).unwrap_or_else(|_| rendered.attesters.clone());
        };
        // A way back gives the released attesters to the nodes.
        let returning = self.folder.history.way_back.iter().flat_map(|record| record.returned_attesters());
        (&(&cluster.bound | &rendered.attesters) - &cluster.released).into_iter().chain(returning).collect()
    }

    /// Returns the released attesters, and those that the nodes had before the move, which has asked about each that it left out.
    fn settled_attesters(&self) -> BTreeSet<Address> {
        let before = self.folder.before_move().into_iter().flat_map(|before| before.keys.into_values());
        let released = self.observed.cluster.iter().flat_map(|cluster| cluster.released.iter().copied());
        before.flat_map(|keys| keys.coinbases.into_keys()).chain(released).collect()
    }

    fn has_connected(&self, node: &ObservedNode) -> bool {
        let mut logins = self.observed.cluster.iter().flat_map(|cluster| cluster.heard_logins.union(&cluster.silent_logins));
        let secrets = text_of(&node.host.files, COMPANION_SECRET);
        logins.any(|login| ollin_text::lines(&secrets).any(|line| line.split(' ').next() == Some(login)))
    }

    fn stage_of(&self, node: &ObservedNode) -> NodeStage {
        if node.host.record.files.is_empty() {
            NodeStage::Untouched
        } else if self.has_connected(node) || node.login_at(self.cluster_id()).is_some() {
            NodeStage::Connected
        } else if self.has_been_moved(node) {
            NodeStage::Moved
        } else {
            NodeStage::NotMoved
        }
    }

    fn process_of(&self, node: &ObservedNode) -> NodeProcess {
        let lacks_settings =
            !self.has_ollins_files(node) || node.settings_file.is_unread || node.presence == NodePresence::Outdated;
        if self.runs_without_ollin(node) {
            NodeProcess::RunsWithoutOllin
        } else if node.variables.is_none() && lacks_settings {
            NodeProcess::StoppedWithoutSettings
        } else {
            NodeProcess::HasSettings
        }
    }

    fn probed_state(&self, node: &ObservedNode) -> ProbedState {
        ProbedState {
            database: node.database_in_use().map(str::to_owned),
            runs_without_ollin: self.runs_without_ollin(node),
            has_been_moved: self.has_been_moved(node),
            release: node.host.installed_release.clone().filter(|_| !node.host.record.files.is_empty()),
        }
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is the argument of `map_err`")]
fn reason(error: anyhow::Error) -> String {
    format!("{error:#}")
}
