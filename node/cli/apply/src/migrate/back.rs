//! The part of `ollin cluster migrate-back` that concerns the hosts and the signing log. The caller works on the database.
//!
//! 1. `checks` decides which node gets which keys, and `databases` finds each node's URL for the one table.
//! 2. `steps` records that decision in the folder and on the hosts.
//! 3. `release` ends the cluster's signing, and reads each rollup's last slot.
//! 4. The caller lets the table refuse those slots. Without a database, `release` waits until they have passed.
//! 5. `steps` delivers the nodes' files. Once the nodes have left, it retires the companions and the replicas.
//!
//! A node on Ollin signs only up to the last slot, and a restarted one only after it. The order of the restarts thus does not
//! matter. Each step can be repeated, and each host's record says how far that host has come.

mod arguments;
mod checks;
mod databases;
mod decision;
mod files_only;
mod release;
mod report;
mod steps;

use std::collections::BTreeMap;

use anyhow::Result;
pub use arguments::WayBackArgs;
pub use files_only::write_way_back_files;
use ollin_folder::source::{Destination, Files, RenderedCluster, WayBackRecord, WayBackStage};
use ollin_schema::{CommandRefused, RefusalCode};
pub use report::WayBackReport;

use crate::node_check::NodeChecks;
use crate::observed::{HostName, Installation, NodePresence};
use crate::plan::ApplyFindings;
use crate::probe::TableView;
use crate::session::FolderSession;

/// A run whose checks of the hosts have passed.
pub struct WayBack<'a> {
    arguments: &'a WayBackArgs,
    session: FolderSession,
    rendered: RenderedCluster,
    record: WayBackRecord,
    /// True if an earlier run has got the operator's word.
    is_resumed: bool,
    /// The keystore of each node that will sign. It is empty for a node that keeps its own.
    keystores: BTreeMap<String, Files>,
    /// The URL and the role with which each node has reached the table.
    databases: BTreeMap<String, TableView>,
    findings: ApplyFindings,
}

impl WayBack<'_> {
    pub const fn record(&self) -> &WayBackRecord {
        &self.record
    }

    pub const fn session(&self) -> &FolderSession {
        &self.session
    }

    /// Checks whether any node still lacks its files. Afterwards no run touches the table or a keystore again.
    pub fn awaits_delivery(&self) -> bool {
        let lacks_files = |host| self.stage_of(host) < Some(WayBackStage::Delivered);
        self.record.stage == WayBackStage::Recorded || self.session.observed.nodes.values().any(|node| lacks_files(&node.host))
    }

    /// Checks whether an earlier run has proven the same URLs for all nodes. A node that has failed since need not stop the others.
    fn repeats_plan(&self) -> Result<bool> {
        let folder = &self.session.folder;
        Ok(self.is_resumed && folder.history.way_back.is_some() && self.arguments.repeats_urls(&folder.before_move()?))
    }

    /// Goes on without a node that has failed a check, if that is safe. Returns `error` otherwise.
    fn leave_out(&mut self, name: &str, error: anyhow::Error) -> Result<()> {
        let node = &self.session.observed.nodes[name];
        let cluster_id = self.session.cluster_id();
        let stays_on_ollin =
            node.has_files_of(cluster_id) && !node.runs_without(cluster_id) && node.presence != NodePresence::Outdated;
        if !stays_on_ollin || !self.repeats_plan()? || self.record.release.is_none() {
            return Err(error);
        }
        self.session.observed.nodes.remove(name);
        self.session.observed.unreachable.insert(HostName::Node(name.to_owned()), format!("{error:#}"));
        Ok(())
    }

    fn stage_of(&self, host: &Installation) -> Option<WayBackStage> {
        host.record.ways_back.get(self.session.cluster_id()).map(|record| record.stage)
    }

    const fn was_created(&self) -> bool {
        self.record.family.is_some()
    }

    const fn checks(&self) -> NodeChecks<'_> {
        NodeChecks { session: &self.session, rendered: &self.rendered }
    }

    /// Returns a node's override or `node.env`, with the keystore that it has now. A probe thus gets no key.
    fn staged_files(&self, name: &str, database_url: Option<&str>) -> Result<Files> {
        let mut files = self.rendered.nodes[name].signing_files.clone();
        files.extend(self.settings_file(name, database_url)?);
        Ok(files)
    }

    fn settings_file(&self, name: &str, database_url: Option<&str>) -> Result<Files> {
        self.session.folder.settings_without_ollin(name, &self.rendered.nodes[name], database_url)
    }
}

fn is_recipient(destination: &Destination, node: &str) -> bool {
    match destination {
        Destination::Postgres => true,
        Destination::Node(only) => only == node,
    }
}

fn refusal(message: impl Into<String>) -> CommandRefused {
    CommandRefused::new(RefusalCode::WayBack, message)
}
