//! Implements `ollin cluster migrate`, which raises the rules, imports the official nodes' table and creates the cluster.
//!
//! The cluster's phase shows which of those are done, so the command can be repeated after an interruption.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, anyhow};
use ollin_apply::ApplyArgs;
use ollin_console::{errln, outln};
use ollin_init::source::SourceFolder;
use ollin_schema::{ClusterCreated, CreateRequest, DutiesRequest, DutiesResponse, RefusalCode};
use ollin_text::counted;
use serde_json::json;

use super::connection::with_client;
use super::postgres::LiveTable;
use super::{LockedTable, import, import_options, keystore_attesters, send_request, take_over_table};
use crate::cli::duties::{ImportArgs, MigrateArgs};
use crate::http::{connect, request_creation, uses_folder};
use crate::init::apply_error;
use crate::refusal::CliError;

pub(crate) async fn run(arguments: &MigrateArgs) -> Result<ExitCode, CliError> {
    let admin = &arguments.admin;
    let mut folder = uses_folder(admin.admin_url.as_ref()).then(|| SourceFolder::open(Path::new("."))).transpose()?;
    let import_arguments = import_arguments(arguments, folder.as_ref())?;
    if arguments.dry_run {
        rehearse_nodes(folder.as_ref(), &arguments.from_postgres).await?;
        return import(&import_arguments).await;
    }
    let list = DutiesRequest::List { attester: None, slot: None, limit: 1, rollup: None };
    let DutiesResponse::List(state) = send_request(admin, &list).await? else {
        return Err(anyhow!("the replica gave no list").into());
    };
    let is_open = state.phase == "open";
    let is_resumed = folder.as_ref().map(|folder| folder.history.has_begun_migration);
    if is_open && is_resumed != Some(true) {
        return Err(CliError::new(
            RefusalCode::Exists,
            "the cluster is created already, so this run has locked and imported nothing",
        ));
    }
    if state.phase == "imported" && is_resumed == Some(false) {
        return Err(CliError::new(
            RefusalCode::Rejected,
            "another command has imported duties, so nothing was locked: run `ollin cluster create`",
        ));
    }
    if is_open || state.phase == "imported" {
        errln!("An earlier run has made the import, so this one locks and imports nothing.");
    } else {
        rehearse_nodes(folder.as_ref(), &arguments.from_postgres).await?;
        if folder.is_some() {
            require_prepared_hosts(&arguments.from_postgres).await?;
        }
        import_table(&import_arguments, folder.as_mut()).await?;
    }
    let created = if is_open { None } else { Some(create(arguments).await) };
    let created = created.transpose().map_err(|error| error.after_change("No node signs now: run this command again"))?;
    // In a cluster that has been signing, the folder may have gained other changes, which need the operator's approval.
    let apply = if is_open { ApplyArgs::unattended().with_question() } else { ApplyArgs::unattended() };
    let delivery = if folder.is_some() { Some(ollin_apply::run(&apply).await) } else { None };
    let mut delivery = delivery.transpose().map_err(|error| apply_error(error).after_change("Then run `ollin cluster apply`"))?;
    if let Some((report, folder)) = delivery.as_mut().zip(folder.as_ref()) {
        for (name, _) in folder.description().nodes.iter().filter(|(_, node)| node.ssh.is_none()) {
            report.add_task(format!("{name} can sign only with the files in its folder: restart it with them, if you have not"));
        }
    }
    if admin.json {
        outln!("{}", json!({ "created": created, "apply": delivery }));
    } else {
        outln!(
            "{}",
            delivery.as_ref().map_or("Give the nodes their new URLs, and restart them.".to_owned(), ToString::to_string)
        );
    }
    Ok(delivery.map_or(ExitCode::SUCCESS, |report| report.exit_code().into()))
}

/// Returns the arguments of the import, with the folder's values in place of missing flags.
fn import_arguments(arguments: &MigrateArgs, folder: Option<&SourceFolder>) -> anyhow::Result<ImportArgs> {
    let first_host = folder.and_then(|folder| Some(folder.host_variables(*folder.description().hosts.keys().next()?)));
    let settings = first_host.transpose()?.unwrap_or_default();
    let keys =
        folder.and_then(|folder| folder.description().keys.as_ref()).map(|keys| PathBuf::from(keys).try_into()).transpose()?;
    Ok(ImportArgs {
        file: None,
        from_postgres: Some(arguments.from_postgres.clone()),
        l1_chain_id: arguments.l1_chain_id.or_else(|| settings.get("L1_CHAIN_ID")?.parse().ok()),
        rollup: arguments.rollup,
        out: None,
        keystore: arguments.keystore.clone().or(keys),
        dry_run: arguments.dry_run,
        l1_rpc_urls: arguments.l1_rpc_urls.clone(),
        drop_in: true,
        family: arguments.family,
        accept: arguments.accept.clone(),
        admin: arguments.admin.clone(),
    })
}

/// Rehearses the nodes' releases, unless an earlier run has locked the table. Any delay would then cost duties.
async fn rehearse_nodes(folder: Option<&SourceFolder>, url: &str) -> Result<(), CliError> {
    let Some(folder) = folder else { return Ok(()) };
    let (family, has_writers) = with_client(url, async |client| {
        let table = LiveTable::open(client).await?;
        Ok((table.schema.family, table.has_writers().await?))
    })
    .await?;
    if folder.history.has_begun_migration && !has_writers {
        return Ok(());
    }
    ollin_apply::rehearse_nodes(folder, family).await.map_err(apply_error)
}

/// Refuses unless the nodes can get their settings right after the creation, because they sign nothing until then.
async fn require_prepared_hosts(url: &str) -> Result<(), CliError> {
    let report = ollin_apply::run(&ApplyArgs::unattended().as_dry_run()).await.map_err(apply_error)?;
    // The nodes may know the server by another name than this machine does, so only the database's name is compared.
    let database = url::Url::parse(url).ok().filter(|url| url.path().len() > 1);
    if let Some(node) = database.and_then(|database| report.node_without_database(database.path())) {
        let message =
            format!("{node} does not use a database of that name, so nothing was locked: correct the URL, or stop that node");
        return Err(CliError::new(RefusalCode::Postgres, message));
    }
    if report.has_steps() || report.exit_code() != 0 {
        errln!("{report}");
        return Err(CliError::new(
            RefusalCode::NotApplied,
            "the hosts are not ready, so nothing was locked: run `ollin cluster apply` first",
        ));
    }
    Ok(())
}

async fn import_table(arguments: &ImportArgs, mut folder: Option<&mut SourceFolder>) -> Result<(), CliError> {
    let admin = &arguments.admin;
    arguments.l1_chain_id.context("give --l1-chain-id, which is 1 for mainnet")?;
    let keystore = keystore_attesters(arguments)?;
    errln!("Raising the rules.");
    let client = connect(admin).await?;
    while !client.raise_rules().await?.already {}
    errln!("Checking and importing the table.");
    let is_resumed = folder.as_ref().is_some_and(|folder| folder.history.has_begun_migration);
    let note_beginning = || {
        folder.iter_mut().try_for_each(|folder| {
            folder.history.has_begun_migration = true;
            folder.save()
        })
    };
    let LockedTable { file, was_locked, may_be_copy } = take_over_table(arguments, &keystore, note_beginning).await?;
    if let Some(folder) = folder {
        // If the lock may not have stopped the nodes, they get their new settings only at the operator's word.
        folder.history.is_old_database_closed = !may_be_copy && (is_resumed || !was_locked);
        folder.save()?;
    }
    let (accept, drop_in) = import_options(arguments, None);
    let imported = send_request(admin, &DutiesRequest::Import { file, accept, drop_in, dry_run: false }).await;
    imported.map(drop).map_err(|error| error.after_change("The table is locked, and no node signs: run this command again"))
}

async fn create(MigrateArgs { accept, family, admin, .. }: &MigrateArgs) -> Result<ClusterCreated, CliError> {
    let request = CreateRequest { listen_slots: None, accept: accept.clone(), drop_in: Vec::new(), family: *family };
    let created = request_creation(admin, &request).await?;
    errln!(
        "The cluster is created with {}, and signs after slot {}.",
        counted(created.attesters.len(), "attester"),
        created.floor
    );
    Ok(created)
}
