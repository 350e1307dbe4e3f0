//! The state of a run of `ollin cluster migrate-back`.

use anyhow::Result;
use ollin_apply::plan::ApplyFindings;
use ollin_folder::source::{Files, RenderedCluster, WayBackRecord};
use ollin_hosts::observed::HostName;
use ollin_hosts::session::FolderSession;
use ollin_hosts::stage::{BackStage, MoveStage};
use ollin_node_table::MarkedTable;

use super::arguments::WayBackArgs;
use super::plan::WayBackPlan;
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
    /// The plan, which is empty until the checks have made it.
    pub(super) plan: WayBackPlan,
    pub(super) findings: ApplyFindings,
    /// The number of warnings that the question has shown.
    pub(super) shown_warnings: usize,
}

impl WayBack<'_> {
    /// Checks whether this run would end the cluster's signing.
    pub(super) fn awaits_key_release(&self) -> bool {
        matches!(BackWork::at(self.stage), BackWork::From(BackStep::Question | BackStep::Release))
    }

    /// Goes on without these nodes, each of which has failed a check for the given reason.
    pub(super) fn leave_out(&mut self, nodes: impl IntoIterator<Item = (String, String)>) {
        for (name, reason) in nodes {
            self.plan.keys_in_the_way.remove(&name);
            self.session.observed.nodes.remove(&name);
            self.session.observed.unreachable.insert(HostName::Node(name), reason);
        }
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
