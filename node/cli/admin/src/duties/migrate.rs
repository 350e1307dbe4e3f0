//! Implements `ollin cluster migrate`, which raises the rules, imports the official nodes' table and creates the cluster.
//!
//! The cluster's phase shows which of those are done, so the command can be repeated after an interruption. In a folder of
//! `ollin cluster apply`, the module `in_folder` also checks the nodes and gives them their files.

mod in_folder;

use std::collections::BTreeSet;
use std::process::ExitCode;

use alloy_primitives::Address;
use anyhow::{Context, anyhow};
use clap::error::ErrorKind;
use ollin_console::{errln, outln};
use ollin_schema::{AcceptedRisk, ClusterCreated, CreateRequest, DutiesRequest, DutiesResponse, RefusalCode};
use ollin_text::counted;
use serde_json::json;

use super::{import, keystore_attesters, table_import};
use crate::cli::AdminAccess;
use crate::cli::duties::{ImportArgs, MigrateArgs};
use crate::http::{connect, uses_folder};
use crate::refusal::CliError;

const LOCKED: &str = "The table is locked, and no node signs: correct that, and run this command again";
const IMPORTED: &str = "An earlier run has locked and imported the table.";
const COINBASES_WORD: &str = "coinbases";
const REHEARSAL_WORD: &str = "rehearsal";
/// The words of `--accept` that concern the nodes, and that a replica does not know.
const NODE_WORDS: [&str; 2] = [COINBASES_WORD, REHEARSAL_WORD];

#[derive(Clone, Copy, PartialEq, Eq)]
enum MovePhase {
    Empty,
    Imported,
    Created,
}

pub(crate) async fn run(arguments: &MigrateArgs) -> Result<ExitCode, CliError> {
    let admin = &arguments.admin;
    if uses_folder(admin.admin_url.as_ref()) {
        return Box::pin(in_folder::run(arguments)).await;
    }
    let Some(url) = &arguments.from_postgres else {
        let message = "run this command in the cluster's folder after `ollin cluster apply`, or give --from-postgres <URL>\n";
        clap::Error::raw(ErrorKind::MissingRequiredArgument, message).exit()
    };
    errln!("warning: no node is examined, because this command does not run in a folder of `ollin cluster apply`");
    let import_arguments = import_arguments(arguments, url);
    if arguments.dry_run {
        return import(&import_arguments).await;
    }
    match phase(admin).await? {
        MovePhase::Created => return Err(exists()),
        MovePhase::Imported => errln!("{IMPORTED}"),
        MovePhase::Empty => {
            let keystore = keystore_attesters(&import_arguments)?;
            raise_rules(&import_arguments).await?;
            let import = table_import(&import_arguments, keystore)?;
            let table = import.preview().await?.try_import(&connect(admin).await?).await?;
            send_import(admin, &import.request(table.take_over(None).await?)).await?;
        }
    }
    let created = create(arguments, &BTreeSet::new()).await.map_err(|error| error.after_change(LOCKED))?;
    if admin.json {
        outln!("{}", json!({ "created": created, "apply": null }));
    } else {
        outln!("Give the nodes their new URLs, and restart them.");
    }
    Ok(ExitCode::SUCCESS)
}

async fn phase(admin: &AdminAccess) -> Result<MovePhase, CliError> {
    let list = DutiesRequest::List { attester: None, slot: None, limit: 1, rollup: None };
    let DutiesResponse::List(state) = connect(admin).await?.duties_with_progress(&list).await? else {
        return Err(anyhow!("the replica gave no list").into());
    };
    Ok(match state.phase.to_string().as_str() {
        "open" => MovePhase::Created,
        "imported" => MovePhase::Imported,
        _ => MovePhase::Empty,
    })
}

fn exists() -> CliError {
    CliError::new(RefusalCode::Exists, "the cluster is created already, so this run has locked and imported nothing")
}

fn import_arguments(arguments: &MigrateArgs, url: &str) -> ImportArgs {
    ImportArgs {
        file: None,
        from_postgres: Some(url.to_owned()),
        l1_chain_id: arguments.l1_chain_id,
        rollup: arguments.rollup,
        out: None,
        keystore: arguments.keystore.clone(),
        dry_run: arguments.dry_run,
        l1_rpc_urls: arguments.l1_rpc_urls.clone(),
        drop_in: true,
        family: arguments.family,
        accept: words_for_replica(arguments),
        admin: arguments.admin.clone(),
    }
}

fn words_for_replica(arguments: &MigrateArgs) -> Vec<AcceptedRisk> {
    arguments.accept.iter().filter(|word| !NODE_WORDS.contains(&word.as_str())).flat_map(|word| word.parse()).collect()
}

async fn raise_rules(arguments: &ImportArgs) -> Result<(), CliError> {
    arguments.l1_chain_id.context("give --l1-chain-id, which is 1 for mainnet")?;
    errln!("Step: raising the rules, and checking the table.");
    let client = connect(&arguments.admin).await?;
    while !client.raise_rules().await?.already {}
    Ok(())
}

async fn send_import(admin: &AdminAccess, request: &DutiesRequest) -> Result<(), CliError> {
    errln!("Step: importing the table.");
    connect(admin).await?.duties_with_progress(request).await.map(drop).map_err(|error| error.after_change(LOCKED))
}

/// Creates the cluster. `attesters` is empty if an import has named them.
async fn create(arguments: &MigrateArgs, attesters: &BTreeSet<Address>) -> Result<ClusterCreated, CliError> {
    errln!("Step: creating the cluster.");
    let drop_in = attesters.iter().copied().collect();
    let request = CreateRequest { listen_slots: None, accept: words_for_replica(arguments), drop_in, family: arguments.family };
    let created = connect(&arguments.admin).await?.create_with_progress(&request).await?;
    errln!(
        "The cluster is created with {}, and signs after slot {}.",
        counted(created.attesters.len(), "attester"),
        created.floor
    );
    Ok(created)
}
