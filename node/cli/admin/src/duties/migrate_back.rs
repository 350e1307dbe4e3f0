//! Implements `ollin cluster migrate-back`, which returns the nodes to PostgreSQL, or one node to its own keys.
//!
//! [`WayBack`] works on the hosts and the signing log. This module adds the table, and fixes the order of the steps.

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use ollin_apply::{FolderSession, WayBack, WayBackArgs, WayBackReport, write_way_back_files};
use ollin_console::errln;
use ollin_folder::source::{Destination, SourceFolder, WayBackStage};
use ollin_node_table::{DatabaseSession, MarkedTable, Reopening};
use ollin_schema::RefusalCode;

use crate::init::print_report;
use crate::refusal::CliError;

const RELEASED: &str = "An earlier run has released the keys, so the cluster signs no more";
const UNFINISHED: &str =
    "The way back has begun, and a node cannot sign until it has its files: correct that, and run this command again";

pub(crate) async fn run(arguments: &WayBackArgs) -> Result<ExitCode, CliError> {
    let folder = SourceFolder::open(Path::new("."))
        .map_err(|error| CliError::new(RefusalCode::Folder, format!("this command needs the cluster's folder: {error:#}")))?;
    let report = if arguments.files_only {
        write_way_back_files(folder, arguments).await?
    } else {
        let has_released = folder.history.way_back.as_ref().is_some_and(|record| record.release.is_some());
        go_back(folder, arguments).await.map_err(|error| if has_released { error.with_advice(RELEASED) } else { error })?
    };
    print_report(&report, arguments.json);
    Ok(report.exit_code().into())
}

async fn go_back(folder: SourceFolder, arguments: &WayBackArgs) -> Result<WayBackReport, CliError> {
    let mut way_back = WayBack::check(FolderSession::lock(folder).await?, arguments).await?;
    if way_back.awaits_delivery() {
        match way_back.record().destination {
            Destination::Postgres => return_to_table(&mut way_back, arguments).await?,
            Destination::Node(_) => return_to_node(&mut way_back, arguments).await?,
        }
    }
    Ok(way_back.finish().await)
}

async fn return_to_table(way_back: &mut WayBack<'_>, arguments: &WayBackArgs) -> Result<(), CliError> {
    errln!("Trying each node's connection to the table.");
    let opened = DatabaseSession::open(&arguments.database_url(&way_back.session().folder)?).await;
    let mut database = opened.context("this machine cannot use the nodes' database, so give its URL with --to-postgres")?;
    let mut table = MarkedTable::open(&mut database.client).await?;
    let mut reopening = Reopening {
        roles: way_back.find_databases(table.mark, table.schema.version).await?,
        cluster_id: way_back.session().folder.cluster().cluster_id.clone(),
        earlier_ids: way_back.session().folder.history.retired_clusters.clone(),
        last_slots: way_back.trial_slots().await?,
        owns_unnamed_lock: way_back.record().family.is_some() || way_back.session().folder.history.is_old_database_closed,
        is_repeated: way_back.record().stage >= WayBackStage::Cleared,
    };
    table.try_reopening(&reopening).await?;
    way_back.ask().await?;
    if arguments.dry_run {
        return Ok(());
    }
    // The connection may have broken while the question was open.
    table.try_reopening(&reopening).await?;
    let steps = async {
        reopening.last_slots = way_back.end_signing().await?.last_slots;
        errln!("Step: unlocking the table for the slots after the cluster's last one.");
        table.reopen(&reopening).await?;
        Ok(way_back.deliver().await?)
    };
    steps.await.map_err(|error: CliError| error.after_change(UNFINISHED))
}

async fn return_to_node(way_back: &mut WayBack<'_>, arguments: &WayBackArgs) -> Result<(), CliError> {
    way_back.ask().await?;
    if arguments.dry_run {
        return Ok(());
    }
    let steps = async {
        let limits = way_back.end_signing().await?;
        way_back.wait_for_end(&limits).await?;
        way_back.deliver().await
    };
    steps.await.map_err(|error| CliError::from(error).after_change(UNFINISHED))
}
