//! The move in a folder of `ollin cluster apply`. It proves first that every node is safe and can sign afterwards.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use alloy_primitives::Address;
use anyhow::Context;
use ollin_apply::{ApplyArgs, ApplyReport, FolderSession, MoveConsent, NodeMove};
use ollin_console::address::AddressList;
use ollin_console::{errln, outln};
use ollin_folder::source::SourceFolder;
use ollin_node_table::{DatabaseSession, MarkedTable, ProvenTable, TableLock};
use ollin_schema::{ClusterCreated, DutiesRequest, RefusalCode};
use serde_json::json;

use super::{
    COINBASES_WORD, IMPORTED, LOCKED, MovePhase, NODE_WORDS, REHEARSAL_WORD, create, exists, import_arguments, phase,
    raise_rules, send_import,
};
use crate::cli::duties::{ImportArgs, MigrateArgs};
use crate::duties::{keystore_attesters, replay_table, table_import};
use crate::http::connect;
use crate::refusal::CliError;

struct FolderMove<'a> {
    arguments: &'a MigrateArgs,
    nodes: NodeMove,
}

pub(super) async fn run(arguments: &MigrateArgs) -> Result<ExitCode, CliError> {
    let consent = MoveConsent {
        vouched_nodes: arguments.vouch_for.iter().cloned().collect(),
        given_up_attesters: AddressList::join(&arguments.remove)?.into_iter().collect(),
        accepts_coinbases: arguments.accept.iter().any(|word| word == COINBASES_WORD),
        accepts_failed_rehearsal: arguments.accept.iter().any(|word| word == REHEARSAL_WORD),
    };
    let session = FolderSession::lock(SourceFolder::open(Path::new("."))?).await?;
    let has_begun = session.folder.history.has_begun_migration;
    let mut this = FolderMove { arguments, nodes: NodeMove::new(session, consent).await? };
    let phase = phase(&arguments.admin).await;
    let phase =
        phase.map_err(|error| if has_begun { error.with_advice("An earlier run may have locked the table") } else { error })?;
    match (phase, has_begun) {
        _ if arguments.dry_run => {}
        (MovePhase::Created, false) => return Err(exists()),
        (MovePhase::Created, true) => return this.finish(None).await,
        (MovePhase::Imported, false) => {
            let message = "another command has imported duties, so this one has locked nothing: run `ollin cluster create`";
            return Err(CliError::new(RefusalCode::Rejected, message));
        }
        (MovePhase::Imported, true) | (MovePhase::Empty, _) => {}
    }
    match (this.nodes.database(arguments.from_postgres.as_deref())?, phase) {
        (Some(url), _) => this.move_from_table(&url, phase).await,
        (None, MovePhase::Created) => Err(exists()),
        (None, MovePhase::Empty | MovePhase::Imported) => this.move_without_database().await,
    }
}

impl FolderMove<'_> {
    async fn move_from_table(&mut self, url: &str, phase: MovePhase) -> Result<ExitCode, CliError> {
        let import = self.import_arguments(url)?;
        let mut attesters = keystore_attesters(&import)?;
        if phase == MovePhase::Created {
            return self.replay(import, url, &attesters).await;
        }
        let mut database = match DatabaseSession::open(url).await {
            // The cluster has all that it needs, so a failed database must not keep it from signing.
            Err(_) if phase == MovePhase::Imported && !self.arguments.dry_run => return self.create_after_import(None).await,
            opened => opened.context("this machine cannot use the nodes' database, so give its URL with --from-postgres")?,
        };
        let table = MarkedTable::open(&mut database.client).await?;
        if matches!(table.lock, TableLock::OfCluster(_)) && !self.has_locked(&table) {
            let message = "the move to another cluster has locked this table: run `ollin cluster migrate-back` in that cluster's \
                           folder first, or move the keys as docs/keys.md says";
            return Err(CliError::new(RefusalCode::Postgres, message));
        }
        if phase == MovePhase::Imported && !self.arguments.dry_run {
            return self.create_after_import(Some(&table)).await;
        }
        let with_state = |error: CliError| match table.lock {
            TableLock::Open => error.with_advice("Nothing was locked"),
            TableLock::Unnamed | TableLock::OfCluster(_) => error.after_change(LOCKED),
        };
        attesters.extend(self.check_nodes(&table).await.map_err(with_state)?);
        if self.arguments.dry_run {
            errln!("All checks of the nodes have passed.");
            return self.replay(import, url, &attesters).await;
        }
        let file = self.lock(&import, &table, &attesters).await;
        send_import(&import.admin, &file.map_err(|error| if table.lock == TableLock::Open { error } else { with_state(error) })?)
            .await?;
        let created = create(self.arguments, &BTreeSet::new()).await.map_err(|error| error.after_change(LOCKED))?;
        self.finish(Some(created)).await
    }

    /// Returns the attesters that the nodes will have.
    async fn check_nodes(&mut self, table: &MarkedTable<'_>) -> Result<BTreeSet<Address>, CliError> {
        if self.has_locked(table) {
            errln!("The table is locked, so no node signs. An earlier run has made the checks.");
            self.nodes.require_still_safe(Some(table.mark)).await?;
            return Ok(self.nodes.attesters_after_move()?);
        }
        errln!("Checking that each node is stopped, or signs through this table.");
        self.nodes.require_safe(Some(table.mark)).await?;
        self.nodes.require_ready(Some(table.schema.family), &table.attesters).await?;
        Ok(self.nodes.attesters_after_move()?)
    }

    fn has_locked(&self, table: &MarkedTable<'_>) -> bool {
        table.lock == TableLock::OfCluster(self.nodes.session.folder.cluster().cluster_id.clone())
    }

    /// Locks the table, and returns its duties as an interchange file.
    async fn lock(
        &mut self,
        import: &ImportArgs,
        table: &MarkedTable<'_>,
        attesters: &BTreeSet<Address>,
    ) -> Result<DutiesRequest, CliError> {
        let has_locked = self.has_locked(table);
        if !has_locked {
            raise_rules(import).await.map_err(|error| error.with_advice("Run this command again when all replicas answer"))?;
        }
        let order = table_import(import, attesters.clone())?;
        let checked = order.preview().await?.try_import(&*connect(&import.admin).await?).await?;
        if !has_locked {
            // The checks can take minutes, in which somebody may have restarted a node.
            self.nodes.session.observe_again().await;
            self.nodes.require_safe(Some(table.mark)).await?;
        }
        errln!("Step: locking the table.");
        let folder = &mut self.nodes.session.folder;
        let is_resumed = std::mem::replace(&mut folder.history.has_begun_migration, true) || has_locked;
        folder.edit_before_move(|record| record.operator_url.clone_from(&import.from_postgres))?;
        folder.save()?;
        let cluster_id = (table.lock != TableLock::Unnamed).then_some(folder.cluster().cluster_id.as_str());
        let locked = checked.take_over(Some(ProvenTable { mark: table.mark, cluster_id })).await?;
        // If somebody else has locked the table, its keys may sign elsewhere. The nodes then move only at the operator's word.
        folder.history.is_old_database_closed = is_resumed || !locked.was_locked;
        folder.save().map_err(|error| CliError::from(error).after_change(LOCKED))?;
        Ok(order.request(locked))
    }

    async fn create_after_import(&mut self, table: Option<&MarkedTable<'_>>) -> Result<ExitCode, CliError> {
        errln!("{IMPORTED} The table is locked, so no node signs.");
        let steps = async {
            if table.is_some_and(|table| table.lock == TableLock::Open) {
                let message =
                    "this table is not the locked one: name that with --from-postgres, or run `ollin cluster migrate-back`";
                return Err(CliError::new(RefusalCode::Postgres, message));
            }
            self.nodes.require_still_safe(table.map(|table| table.mark)).await?;
            create(self.arguments, &BTreeSet::new()).await
        };
        let created = steps.await.map_err(|error| error.after_change(LOCKED))?;
        self.finish(Some(created)).await
    }

    /// Moves nodes that have no table to lock. The first run checks them while they sign, and the second finds them stopped.
    async fn move_without_database(&mut self) -> Result<ExitCode, CliError> {
        errln!("The nodes have no database, so nothing is locked or imported.");
        self.nodes.require_ready(self.arguments.family, &BTreeSet::new()).await?;
        if connect(&self.arguments.admin).await?.status().await?.l1.head.is_none() {
            return Err(CliError::new(RefusalCode::L1, "the replicas have not reached L1: run `ollin doctor`"));
        }
        let mut tasks = self.nodes.stop_tasks();
        if tasks.is_empty() {
            self.nodes.require_safe(None).await?;
        }
        if self.arguments.dry_run {
            errln!("All checks have passed. Without --dry-run, this command prints how to stop the nodes, and how to go on.");
            return Ok(self.print(None, &ApplyReport::default()));
        }
        self.nodes.session.folder.save()?;
        if !tasks.is_empty() || !self.arguments.accept.iter().any(|word| word == "unheard") {
            tasks.push(format!(
                "if nothing else signs with these keys, then run `{}`. The word at_work is there because the search for other signers will \
                 often find this node's own recent signatures",
                second_command(self.arguments)?
            ));
            let mut report = ApplyReport::default();
            tasks.into_iter().for_each(|task| report.add_task(task));
            return Ok(self.print(None, &report));
        }
        let steps = async {
            errln!("Step: giving the stopped nodes their files.");
            self.nodes.deliver_to_stopped_nodes().await?;
            create(self.arguments, &self.nodes.attesters_after_move()?).await
        };
        let advice = "No node signs now: correct that and run this command again, or run `ollin cluster migrate-back`";
        let created = steps.await.map_err(|error| error.after_change(advice))?;
        self.finish(Some(created)).await
    }

    /// Gives the nodes their files, and prints what the operator must do.
    async fn finish(&mut self, created: Option<ClusterCreated>) -> Result<ExitCode, CliError> {
        errln!("Step: bringing the nodes' hosts up to date.");

        let arguments = if created.is_some() {
            self.nodes.session.await_created_cluster().await;
            ApplyArgs::unattended()
        } else {
            // In a cluster that has been signing, the folder may have gained other changes, which need the operator's approval.
            ApplyArgs::unattended().asking_beyond_the_move()
        };
        let applied = self.nodes.apply(&arguments).await;
        let mut report = applied.map_err(|error| CliError::from(error).after_change("Then run `ollin cluster apply`"))?;
        for (name, _) in self.nodes.session.folder.description().nodes.iter().filter(|(_, node)| node.ssh.is_none()) {
            report.add_task(format!("{name} can sign only with the files in its folder: restart it with them, if you have not"));
        }
        let given_up = AddressList::join(&self.arguments.remove)?;
        for attester in created.iter().flat_map(|created| &created.attesters).filter(|attester| given_up.contains(attester)) {
            report.add_task(format!(
                "the import has bound {attester}: if no node is to have it, run `ollin attester release {attester}`"
            ));
        }
        Ok(self.print(created.as_ref(), &report))
    }

    fn print(&self, created: Option<&ClusterCreated>, report: &ApplyReport) -> ExitCode {
        if self.arguments.admin.json {
            outln!("{}", json!({ "created": created, "apply": report }));
        } else {
            outln!("{report}");
        }
        report.exit_code().into()
    }

    /// Lists the duties that Ollin would have refused. It uses the replicas' L1 endpoints if this machine reaches them.
    async fn replay(&self, mut import: ImportArgs, url: &str, attesters: &BTreeSet<Address>) -> Result<ExitCode, CliError> {
        if import.l1_rpc_urls.is_none() {
            import.l1_rpc_urls = self.setting("ETHEREUM_HOSTS")?;
            if let Ok(code) = replay_table(&import, url, attesters).await {
                return Ok(code);
            }
            import.l1_rpc_urls = None;
        }
        replay_table(&import, url, attesters).await
    }

    /// Returns the arguments of the import, with the folder's values in place of missing flags.
    fn import_arguments(&self, url: &str) -> anyhow::Result<ImportArgs> {
        let keys =
            self.nodes.session.folder.description().keys.as_ref().map(|keys| PathBuf::from(keys).try_into()).transpose()?;
        let chain_id = self.setting("L1_CHAIN_ID")?.and_then(|id| id.parse().ok());
        let given = import_arguments(self.arguments, url);
        Ok(ImportArgs { l1_chain_id: given.l1_chain_id.or(chain_id), keystore: given.keystore.clone().or(keys), ..given })
    }

    fn setting(&self, name: &str) -> anyhow::Result<Option<String>> {
        let folder = &self.nodes.session.folder;
        let first = folder.description().hosts.keys().next().context("cluster.toml lists no host")?;
        Ok(folder.host_variables(*first)?.remove(name))
    }
}

/// Returns the command that finishes the move of a stopped node, with the words of this run.
fn second_command(arguments: &MigrateArgs) -> Result<String, CliError> {
    let mut command = "ollin cluster migrate --accept unheard --accept at_work".to_owned();
    command.extend(
        arguments.accept.iter().filter(|word| NODE_WORDS.contains(&word.as_str())).map(|word| format!(" --accept {word}")),
    );
    command.extend(arguments.family.map(|family| format!(" --family {family}")));
    command.extend(arguments.vouch_for.iter().map(|node| format!(" --vouch-for {node}")));
    command.extend(AddressList::join(&arguments.remove)?.iter().map(|attester| format!(" --remove {attester}")));
    Ok(command)
}
