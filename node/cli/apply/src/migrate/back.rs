//! Implements `ollin cluster migrate-back`, which returns the nodes to PostgreSQL, or one node to its own keys.
//!
//! 1. `checks` decides which node gets which keys, `databases` finds each node's URL for the one table, and `trial` asks whether the
//!    keys can be released now.
//! 2. `steps` records that decision in the folder and on the hosts.
//! 3. `release` ends the cluster's signing, and reads each rollup's last slot.
//! 4. `limit` lets the table refuse those slots. Without a database, it waits until they have passed.
//! 5. `steps` delivers the nodes' files. Once the nodes have left, `retirement` disables the companions and the replicas.
//!
//! A node on Ollin signs only up to the last slot, and a restarted one only after it. The order of the restarts thus does not
//! matter. Each step can be repeated, and each host's record says how far that host has come.

mod arguments;
mod by_hand;
mod checks;
mod databases;
mod decision;
mod files_only;
mod limit;
mod old_keys;
mod progress;
mod question;
mod release;
mod report;
mod restored_table;
mod retirement;
mod steps;
mod trial;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use alloy_primitives::Address;
use anyhow::{Context, Result};
pub use arguments::WayBackArgs;
use checks::WayBackChecked;
use limit::SlotsCleared;
use ollin_client::CliError;
use ollin_folder::source::{Destination, Files, RenderedCluster, SourceFolder, WayBackRecord};
use ollin_node_table::{DatabaseSession, MarkedTable};
use ollin_schema::{CommandRefused, RefusalCode};
pub use progress::WayBackProgress;
pub(crate) use progress::{WAY_BACK_SUBJECT, way_back_findings};
use release::SigningEnded;
pub use report::WayBackReport;

use super::order::{BackStep, BackWork, WayBackSteps, go_back};
use super::stage::{BackStage, MoveStage};
use crate::node_check::NodeChecks;
use crate::observed::HostName;
use crate::plan::ApplyFindings;
use crate::probe::TableView;
use crate::session::FolderSession;
use crate::setup::NodePresence;

const RELEASED: &str = "An earlier run has released the keys, so the cluster signs no more";

/// The state of one run.
struct WayBack<'a> {
    arguments: &'a WayBackArgs,
    session: FolderSession,
    rendered: RenderedCluster,
    /// The stage at which this run has begun.
    stage: MoveStage,
    record: WayBackRecord,
    /// False if a node has got another database than this copy of the folder has recorded.
    knows_databases: bool,
    /// The nodes' table, until it is unlocked.
    table: Option<MarkedTable<'a>>,
    /// The keystore of each node that will sign. It is empty for a node that keeps its own.
    keystores: BTreeMap<String, Files>,
    /// The attesters in each of those keystores that Ollin writes.
    returned_keys: BTreeMap<String, BTreeSet<Address>>,
    /// The URL and the role with which each node has reached the table.
    databases: BTreeMap<String, TableView>,
    findings: ApplyFindings,
    /// The number of warnings that the question has shown.
    shown_warnings: usize,
}

/// Runs the command in the current folder.
///
/// # Errors
/// A refusal with its remedy, or a failure that says whether the cluster still signs.
pub async fn migrate_back(arguments: &WayBackArgs) -> Result<WayBackReport, CliError> {
    let folder = SourceFolder::open(Path::new("."))
        .map_err(|error| CliError::new(RefusalCode::Folder, format!("this command needs the cluster's folder: {error:#}")))?;
    if arguments.files_only {
        return Ok(files_only::write_way_back_files(folder, arguments).await?);
    }
    let has_released = folder.history.way_back.as_ref().is_some_and(|record| record.release.is_some());
    Box::pin(take_steps(folder, arguments)).await.map_err(|error| if has_released { error.with_advice(RELEASED) } else { error })
}

async fn take_steps(folder: SourceFolder, arguments: &WayBackArgs) -> Result<WayBackReport, CliError> {
    let mut database;
    let mut way_back = WayBack::begin(FolderSession::lock(folder).await?, arguments).await?;
    match BackWork::at(way_back.stage) {
        BackWork::From(first) => {
            way_back.check_cluster()?;
            if way_back.record.destination == Destination::Postgres {
                let opened = DatabaseSession::open(&arguments.database_url(&way_back.session.folder)?).await;
                database = opened.context("this machine cannot use the nodes' database, so give its URL with --to-postgres")?;
                way_back.table = Some(MarkedTable::open(&mut database.client).await?);
            }
            go_back(&mut way_back, first, arguments.mode()).await?;
        }
        BackWork::ReleaseOnly => {
            way_back.release_after_leaving_by_hand().await?;
            way_back.keep_table_open().await;
        }
        BackWork::None => way_back.keep_table_open().await,
    }
    Ok(way_back.finish().await)
}

impl WayBackSteps for WayBack<'_> {
    type Checked = WayBackChecked;
    type Ended = SigningEnded;
    type Cleared = SlotsCleared;

    async fn check(&mut self) -> Result<WayBackChecked, CliError> {
        let checked = self.check_all().await?;
        self.announce(&checked).await?;
        Ok(checked)
    }

    async fn confirm(&mut self, _: WayBackChecked) -> Result<WayBackChecked, CliError> {
        self.require_word(self.was_created()).await?;
        self.check_again().await
    }

    async fn record(&mut self, checked: WayBackChecked) -> Result<WayBackChecked, CliError> {
        self.record_decision().await?;
        Ok(checked)
    }

    async fn end_signing(&mut self, checked: WayBackChecked) -> Result<SigningEnded, CliError> {
        self.set_old_keys_aside().await?;
        Ok(self.release_or_retire(checked).await?)
    }

    async fn clear(&mut self, ended: SigningEnded) -> Result<SlotsCleared, CliError> {
        self.clear_slots(&ended).await
    }

    async fn deliver(&mut self, cleared: SlotsCleared) -> Result<(), CliError> {
        Ok(self.deliver_files(cleared).await?)
    }
}

impl WayBack<'_> {
    /// Checks whether this run would end the cluster's signing.
    fn awaits_release(&self) -> bool {
        matches!(BackWork::at(self.stage), BackWork::From(BackStep::Question | BackStep::Release))
    }

    /// Checks whether an earlier run has proven the same URLs for all nodes. A node that has failed since need not stop the others.
    fn repeats_plan(&self) -> Result<bool> {
        let folder = &self.session.folder;
        Ok(self.is_resumed() && folder.history.way_back.is_some() && self.arguments.repeats_urls(&folder.before_move()?))
    }

    /// Goes on without a node that has failed a check, if that is safe. Returns `error` otherwise.
    fn leave_out(&mut self, name: &str, error: anyhow::Error) -> Result<()> {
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
    fn is_resumed(&self) -> bool {
        self.stage.back().is_some_and(|stage| stage != BackStage::Intended)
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
        Destination::AsBefore(nodes) => nodes.contains_key(node),
    }
}

fn refusal(message: impl Into<String>) -> CommandRefused {
    CommandRefused::new(RefusalCode::WayBack, message)
}
