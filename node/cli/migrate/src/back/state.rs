//! The state of a run of `ollin cluster migrate-back`.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::Result;
use ollin_apply::plan::ApplyFindings;
use ollin_folder::source::{Destination, Files, RenderedCluster, WayBackRecord};
use ollin_hosts::observed::HostName;
use ollin_hosts::probe::TableView;
use ollin_hosts::session::FolderSession;
use ollin_hosts::setup::NodePresence;
use ollin_hosts::stage::{BackStage, MoveStage};
use ollin_node_table::MarkedTable;

use super::arguments::WayBackArgs;
use crate::node_check::NodeChecks;
use crate::order::{BackStep, BackWork};

/// The state of one run.
pub(super) struct WayBack<'a> {
    pub(super) arguments: &'a WayBackArgs,
    pub(super) session: FolderSession,
    pub(super) rendered: RenderedCluster,
    /// The stage at which this run has begun.
    pub(super) stage: MoveStage,
    pub(super) record: WayBackRecord,
    /// False if a node has got another database than this copy of the folder has recorded.
    pub(super) knows_databases: bool,
    /// The nodes' table, until it is unlocked.
    pub(super) table: Option<MarkedTable<'a>>,
    /// The keystore of each node that will sign. It is empty for a node that keeps its own.
    pub(super) keystores: BTreeMap<String, Files>,
    /// The attesters in each of those keystores that Ollin writes.
    pub(super) returned_keys: BTreeMap<String, BTreeSet<Address>>,
    /// The URL and the role with which each node has reached the table.
    pub(super) databases: BTreeMap<String, TableView>,
    pub(super) findings: ApplyFindings,
    /// The number of warnings that the question has shown.
    pub(super) shown_warnings: usize,
}

impl WayBack<'_> {
    /// Checks whether this run would end the cluster's signing.
    pub(super) fn awaits_release(&self) -> bool {
        matches!(BackWork::at(self.stage), BackWork::From(BackStep::Question | BackStep::Release))
    }

    /// Checks whether an earlier run has proven the same URLs for all nodes. A node that has failed since need not stop the others.
    pub(super) fn repeats_plan(&self) -> Result<bool> {
        let folder = &self.session.folder;
        Ok(self.is_resumed() && folder.history.way_back.is_some() && self.arguments.repeats_urls(&folder.before_move()?))
    }

    /// Goes on without a node that has failed a check, if that is safe. Returns `error` otherwise.
    pub(super) fn leave_out(&mut self, name: &str, error: anyhow::Error) -> Result<()> {
        let node = &self.session.observed.nodes[name];
        let stays_on_ollin = self.session.has_ollins_files(node)
            && !self.session.runs_without_ollin(node)
            && node.presence != NodePresence::Outdated;
        // After a recovery, no companion reaches the cluster.
        let is_released =
            self.record.release.is_some() || (self.session.observed.cluster.is_some() && self.unreleased().is_empty());
        let has_signing_stopped = is_released || !node.has_files_of(self.session.cluster_id());
        if !stays_on_ollin || !self.repeats_plan()? || !has_signing_stopped {
            return Err(error);
        }
        self.session.observed.nodes.remove(name);
        self.session.observed.unreachable.insert(HostName::Node(name.to_owned()), format!("{error:#}"));
        Ok(())
    }

    /// Checks whether an earlier run has got the operator's word.
    pub(super) fn is_resumed(&self) -> bool {
        self.stage.back().is_some_and(|stage| stage != BackStage::Intended)
    }

    pub(super) const fn was_created(&self) -> bool {
        self.record.family.is_some()
    }

    pub(super) const fn checks(&self) -> NodeChecks<'_> {
        NodeChecks { session: &self.session, rendered: &self.rendered }
    }

    /// Returns a node's override or `node.env`, with the keystore that it has now. A probe thus gets no key.
    pub(super) fn staged_files(&self, name: &str, database_url: Option<&str>) -> Result<Files> {
        let mut files = self.rendered.nodes[name].signing_files.clone();
        files.extend(self.settings_file(name, database_url)?);
        Ok(files)
    }

    pub(super) fn settings_file(&self, name: &str, database_url: Option<&str>) -> Result<Files> {
        self.session.folder.settings_without_ollin(name, &self.rendered.nodes[name], database_url)
    }
}

pub(super) fn is_recipient(destination: &Destination, node: &str) -> bool {
    match destination {
        Destination::Postgres => true,
        Destination::Node(only) => only == node,
        Destination::AsBefore(nodes) => nodes.contains_key(node),
    }
}
