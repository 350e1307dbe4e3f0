//! Runs `ollin cluster migrate` and `migrate-back`, and implements the move outside a folder, which examines no node.
//!
//! That move raises the rules, imports the nodes' table and creates the cluster. The cluster's phase shows which of those are done, so
//! the command can be repeated after an interruption.

use std::collections::BTreeSet;
use std::process::ExitCode;

use anyhow::Context;
use ollin_client::AdminClient;
use ollin_console::{errln, outln};
use ollin_migrate::{WayBackArgs, create_cluster, raise_rules};
use ollin_schema::RefusalCode;
use ollin_schema::view::LogPhase;
use serde_json::json;

use super::{import, keystore_attesters, table_import};
use crate::cli::duties::{ImportArgs, MigrateArgs};
use crate::http::{connect, uses_folder};
use crate::init::print_report;
use crate::refusal::CliError;

const LOCKED: &str = "The table is locked, and no node signs: correct that, and run this command again";

pub(crate) async fn run(arguments: &MigrateArgs) -> Result<ExitCode, CliError> {
    let MigrateArgs { order, admin } = arguments;
    if !uses_folder(admin.admin_url.as_ref()) {
        return move_by_hand(arguments).await;
    }
    let report = ollin_migrate::migrate(order, connect(admin)).await?;
    outln!("{}", if admin.json { report.to_json().to_string() } else { report.to_string() });
    Ok(report.exit_code().into())
}

pub(crate) async fn run_back(arguments: &WayBackArgs) -> Result<ExitCode, CliError> {
    let report = ollin_migrate::migrate_back(arguments).await?;
    print_report(&report, arguments.json);
    Ok(report.exit_code().into())
}

async fn move_by_hand(arguments: &MigrateArgs) -> Result<ExitCode, CliError> {
    let MigrateArgs { order, admin } = arguments;
    if order.from_postgres.is_none() {
        let message = "run this command in the cluster's folder after `ollin cluster apply`, or give the database's URL \
                       in OLLIN_FROM_POSTGRES or --from-postgres";
        return Err(CliError::new(RefusalCode::Usage, message));
    }
    errln!("warning: no node is examined, because this command does not run in a folder of `ollin cluster apply`");
    let import_arguments = import_arguments(arguments);
    if order.dry_run {
        return import(&import_arguments).await;
    }
    let client = connect(admin).await?;
    match client.log_phase().await? {
        LogPhase::Open => {
            let message = "the cluster is created already, so this run has locked and imported nothing";
            return Err(CliError::new(RefusalCode::Exists, message));
        }
        LogPhase::Imported => errln!("An earlier run has locked and imported the table."),
        LogPhase::Unbound | LogPhase::Bound | LogPhase::Other(_) => lock_and_import(&import_arguments, &client).await?,
    }
    let created = create_cluster(order, &client, &BTreeSet::new()).await.map_err(|error| error.after_change(LOCKED))?;
    if admin.json {
        outln!("{}", json!({ "created": created, "apply": null }));
    } else {
        outln!("Give the nodes their new URLs, and restart them.");
    }
    Ok(ExitCode::SUCCESS)
}

async fn lock_and_import(arguments: &ImportArgs, client: &AdminClient) -> Result<(), CliError> {
    let keystore = keystore_attesters(arguments)?;
    arguments.l1_chain_id.context("give --l1-chain-id, which is 1 for mainnet")?;
    let import = table_import(arguments, keystore)?;
    raise_rules(client).await?;
    let locked = import.preview().await?.try_import(client).await?.take_over(None).await?;
    errln!("Step: importing the table.");
    client.duties_with_progress(&import.request(locked)).await.map(drop).map_err(|error| error.after_change(LOCKED))
}

fn import_arguments(MigrateArgs { order, admin }: &MigrateArgs) -> ImportArgs {
    ImportArgs {
        file: None,
        from_postgres: order.from_postgres.clone(),
        l1_chain_id: order.l1_chain_id,
        rollup: order.rollup,
        out: None,
        keystore: order.keystore.clone(),
        dry_run: order.dry_run,
        l1_rpc_urls: order.l1_rpc_urls.clone(),
        drop_in: true,
        family: order.family,
        accept: order.risks(),
        admin: admin.clone(),
    }
}
