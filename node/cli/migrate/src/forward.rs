//! Implements `ollin cluster migrate` in a folder of `ollin cluster apply`.
//!
//! `checks` proves that every node is safe and can sign afterwards, for which `replicas` asks the replicas' doctors. `table` then
//! locks and imports the nodes' table. Nodes without a database are stopped instead, by `stopped_nodes`.

pub(crate) mod arguments;
mod checks;
mod old_keys;
mod replicas;
mod report;
mod state;
mod stopped_nodes;
mod table;

use std::collections::BTreeSet;
use std::ops::Deref;
use std::path::Path;

use anyhow::{Context, Result, ensure};
pub use arguments::MoveArgs;
use ollin_apply::report::ApplyReport;
use ollin_client::{AdminClient, CliError};
use ollin_folder::source::{BeforeMove, SourceFolder};
use ollin_hosts::session::FolderSession;
use ollin_hosts::stage::{ForwardStage, LockOwner, LogState, MoveFacts, MoveStage, moved_back};
use ollin_node_table::{DatabaseSession, MarkedTable, TableLock};
use ollin_schema::view::LogPhase;
use ollin_schema::{CommandRefused, RefusalCode};
pub use report::MoveReport;
use state::{CheckPass, NodeMove};
pub use state::{create_cluster, raise_rules};
use stopped_nodes::StoppedNodesMove;
use table::TableMove;

use crate::order::{MoveOutcome, move_nodes};

/// Runs the command in the current folder. `connection` is awaited only if the folder allows a move.
///
/// # Errors
/// A refusal with its remedy, or a failure that says whether the nodes still sign.
pub async fn migrate(
    arguments: &MoveArgs,
    connection: impl Future<Output = Result<impl Deref<Target = AdminClient>>>,
) -> Result<MoveReport, CliError> {
    let consent = arguments.consent()?;
    let mut session = FolderSession::lock(SourceFolder::open(Path::new("."))?).await?;
    if matches!(session.stage(), MoveStage::LeftByHand | MoveStage::Back(_)) {
        return Err(moved_back().into());
    }
    require_listed(&session, &consent.vouched_nodes)?;
    let rendered = session.render().await?;
    let reached = async {
        let client = connection.await?;
        Ok::<_, CliError>((client.log_phase().await?, client))
    };
    let has_begun = session.folder.history.has_begun_migration;
    let (phase, client) = reached
        .await
        .map_err(|error| if has_begun { error.with_advice("An earlier run may have locked the table") } else { error })?;
    let facts = MoveFacts { log: log_state(&phase), ..session.move_facts() };
    let run = NodeMove {
        arguments,
        consent,
        client: &client,
        session,
        rendered,
        pass: CheckPass::First,
        created: None,
        report: ApplyReport::default(),
    };
    Box::pin(run.take_steps(facts)).await
}

impl NodeMove<'_> {
    async fn take_steps(mut self, facts: MoveFacts) -> Result<MoveReport, CliError> {
        let mode = self.arguments.mode();
        let stage = MoveStage::of(facts).forward()?;
        // The real run of a created cluster needs no database.
        let needs_table = stage != ForwardStage::Created || self.arguments.dry_run;
        let url = if needs_table { self.database()? } else { None };
        let Some(url) = url else {
            let outcome = move_nodes(&mut StoppedNodesMove(&mut self), stage, mode).await?;
            return self.into_report(outcome, None);
        };
        let mut database = match DatabaseSession::open(&url).await {
            // The cluster has all that it needs, so a failed database must not keep it from signing.
            Err(_) if stage == ForwardStage::Imported && !self.arguments.dry_run => None,
            opened => Some(opened.context("this machine cannot use the nodes' database, so give its URL with --from-postgres")?),
        };
        let table = match &mut database {
            Some(database) => MarkedTable::open(&mut database.client).await.map(Some),
            None => Ok(None),
        };
        let table = if stage == ForwardStage::Imported { table.unwrap_or_default() } else { table? };
        let lock = match table.as_ref().map(|table| &table.lock) {
            Some(TableLock::OfCluster(id)) if id == self.session.cluster_id() => LockOwner::This,
            Some(TableLock::OfCluster(_)) => LockOwner::Another,
            Some(TableLock::Open | TableLock::Unnamed) | None => LockOwner::Unknown,
        };
        // Only a lock counts for nodes that have a table.
        let stage = MoveStage::of(MoveFacts { lock, awaits_creation: false, ..facts }).forward()?;
        let mut steps = TableMove { run: &mut self, url, table };
        let outcome = move_nodes(&mut steps, stage, mode).await?;
        let replay = if outcome == MoveOutcome::Checked { Some(steps.replay().await?) } else { None };
        drop(steps);
        self.into_report(outcome, replay)
    }

    /// Returns the URL of the table to lock, or `None` if the nodes were seen to have no database. A missing flag never means that.
    fn database(&self) -> Result<Option<String>> {
        let nodes = &self.session.folder.description().nodes;
        let BeforeMove { databases: mut seen, operator_url, .. } = self.session.folder.before_move()?;
        let given = self.arguments.from_postgres.as_deref().or(operator_url.as_deref());
        seen.retain(|name, _| nodes.contains_key(name));
        let running = self.session.observed.nodes.values().filter(|node| self.session.runs_without_ollin(node));
        let own = running.filter_map(|node| node.database_in_use()).chain(seen.values().filter_map(Option::as_deref)).next();
        let seen_nodes_lack_database = !seen.is_empty() && own.is_none();
        let url_may_be_of_unseen_node = given.is_some() && seen.len() < nodes.len();
        if seen_nodes_lack_database && !url_may_be_of_unseen_node {
            return Ok(None);
        }
        let message = "no node was seen running, so their database is unknown: start a node, or give --from-postgres";
        Ok(Some(given.or(own).ok_or_else(|| CommandRefused::new(RefusalCode::NodeUnsafe, message))?.to_owned()))
    }
}

fn require_listed(session: &FolderSession, vouched_nodes: &BTreeSet<String>) -> Result<()> {
    for name in vouched_nodes {
        let refusal = CommandRefused::new(RefusalCode::Folder, format!("--vouch-for names {name:?}, which cluster.toml lacks"));
        ensure!(session.folder.description().nodes.contains_key(name), refusal);
    }
    Ok(())
}

const fn log_state(phase: &LogPhase) -> LogState {
    match phase {
        LogPhase::Unbound | LogPhase::Bound => LogState::Empty,
        LogPhase::Imported => LogState::Imported,
        LogPhase::Open => LogState::Created,
        LogPhase::Other(_) => LogState::Unseen,
    }
}
