//! Implements `ollin cluster migrate` in a folder of `ollin cluster apply`.
//!
//! `checks` proves that every node is safe and can sign afterwards, for which `replicas` asks the replicas' doctors. `table` then
//! locks and imports the nodes' table. Nodes without a database are stopped instead, by `stopped_nodes`.

mod arguments;
mod checks;
mod old_keys;
mod replicas;
mod report;
mod stopped_nodes;
mod table;

use std::collections::BTreeSet;
use std::io::{IsTerminal, stdin};
use std::ops::Deref;
use std::path::Path;

use alloy_primitives::Address;
use anyhow::{Context, Result, ensure};
pub use arguments::MoveArgs;
pub(crate) use arguments::MoveConsent;
use ollin_client::{AdminClient, CliError};
use ollin_console::errln;
use ollin_folder::source::{BeforeMove, RenderedCluster, SourceFolder};
use ollin_node_table::{DatabaseSession, MarkedTable, TableLock};
use ollin_schema::view::LogPhase;
use ollin_schema::{ClusterCreated, CommandRefused, RefusalCode};
use ollin_text::counted;
pub use report::MoveReport;
use stopped_nodes::StoppedNodesMove;
use table::TableMove;

use super::order::{MoveOutcome, move_nodes};
use super::stage::{ForwardStage, LockOwner, LogState, MoveFacts, MoveStage, moved_back};
use crate::arguments::ApplyArgs;
use crate::node_check::NodeChecks;
use crate::plan::AcceptWord;
use crate::report::ApplyReport;
use crate::session::{FolderSession, confirm};

/// The state of one run, which both ways of moving share.
struct NodeMove<'a> {
    arguments: &'a MoveArgs,
    consent: MoveConsent,
    client: &'a AdminClient,
    session: FolderSession,
    rendered: RenderedCluster,
    pass: CheckPass,
    /// True if the replicas are too old to try the creation.
    is_creation_untried: bool,
    /// The cluster, if this run has created it.
    created: Option<ClusterCreated>,
    /// The steps at the hosts, and the operator's tasks.
    report: ApplyReport,
}

/// The occasion of the checks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CheckPass {
    First,
    /// The checks have just passed, and nobody was asked.
    Repeated,
    AfterQuestion,
}

/// The proof that the operator agrees to the move.
struct MoveAgreed(());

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
        is_creation_untried: false,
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

    /// Returns the attesters that the nodes will have, including those in keystores that the operator writes.
    fn attesters_after_move(&self) -> Result<BTreeSet<Address>> {
        self.session.attesters_after_move(&self.rendered)
    }

    /// Asks the operator at a terminal, and then observes the hosts again.
    async fn ask(&mut self) -> Result<MoveAgreed> {
        self.pass = CheckPass::Repeated;
        if stdin().is_terminal() && !self.arguments.yes {
            confirm("--yes").await?;
            self.pass = CheckPass::AfterQuestion;
        }
        errln!("Repeating the checks.");
        self.session.observe_again().await;
        self.rendered = self.session.render().await?;
        Ok(MoveAgreed(()))
    }

    async fn raise_rules(&self, _: MoveAgreed) -> Result<(), CliError> {
        raise_rules(self.client).await.map_err(|error| error.with_advice("Run this command again when all replicas answer"))
    }

    /// Creates the cluster. `attesters` is empty if an import has named them.
    async fn create(&mut self, attesters: &BTreeSet<Address>) -> Result<(), CliError> {
        self.created = Some(create_cluster(self.arguments, self.client, attesters).await?);
        Ok(())
    }

    /// Gives the nodes their files, and collects what the operator must do.
    async fn deliver(&mut self) -> Result<(), CliError> {
        if self.session.observed.nodes.values().any(|node| !self.session.has_ollins_files(node)) || self.created.is_some() {
            errln!("Step: bringing the nodes' hosts up to date.");
        }
        let arguments = if self.created.is_some() {
            self.session.await_created_cluster().await;
            ApplyArgs::for_move()
        } else {
            // In a cluster that has been signing, the folder may have gained other changes, which need the operator's approval.
            ApplyArgs::for_move().asking_beyond_the_move()
        };
        let arguments = arguments.accepting(self.consent.accepts_old_keys.then_some(AcceptWord::OldKeys));
        let early_steps = std::mem::take(&mut self.report.steps);
        self.report = self.session.apply(&arguments).await?;
        self.report.steps.splice(..0, early_steps);
        for (name, _) in self.session.folder.description().nodes.iter().filter(|(_, node)| node.ssh.is_none()) {
            self.report
                .add_task(format!("{name} can sign only with the files in its folder: restart it with them, if you have not"));
        }
        let bound = self.created.iter().flat_map(|created| &created.attesters);
        for attester in bound.filter(|attester| self.consent.given_up_attesters.contains(*attester)) {
            self.report.add_task(format!(
                "the import has bound {attester}: if no node is to have it, run `ollin attester release {attester}`"
            ));
        }
        Ok(())
    }

    const fn checks(&self) -> NodeChecks<'_> {
        NodeChecks { session: &self.session, rendered: &self.rendered }
    }
}

/// Raises the rules to the newest that all replicas know, which cannot be undone.
///
/// # Errors
/// If a replica does not answer.
pub async fn raise_rules(client: &AdminClient) -> Result<(), CliError> {
    let rules = client.status().await?.rules;
    if rules.version < rules.supported.1 {
        errln!("Step: raising the rules.");
    }
    while !client.raise_rules().await?.already {}
    Ok(())
}

/// Creates the cluster of a move. `attesters` is empty if an import has named them.
///
/// # Errors
/// The replica's refusal.
pub async fn create_cluster(
    arguments: &MoveArgs,
    client: &AdminClient,
    attesters: &BTreeSet<Address>,
) -> Result<ClusterCreated, CliError> {
    errln!("Step: creating the cluster.");
    let created = client.create_with_progress(&arguments.create_request(attesters)).await?;
    errln!(
        "The cluster is created with {}, and signs after slot {}.",
        counted(created.attesters.len(), "attester"),
        created.floor
    );
    Ok(created)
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
