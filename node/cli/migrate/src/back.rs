//! Implements `ollin cluster migrate-back`, which returns the nodes to PostgreSQL, or one node to its own keys.
//!
//! 1. `plan` decides which node gets which keys, from the facts that `inquiry` collects. `checks` then tries that plan: `trial` asks
//!    whether the keys can be released now, and `databases` finds each node's URL for the one table.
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
pub(crate) mod facts;
mod files_only;
mod inquiry;
mod limit;
mod old_keys;
mod own_files;
pub(crate) mod plan;
mod progress;
mod question;
mod refusal;
mod release;
mod report;
mod restored_table;
mod retirement;
#[cfg(test)]
pub(crate) mod sample;
mod state;
mod steps;
mod trial;

use std::path::Path;

use anyhow::{Context, Result};
pub use arguments::WayBackArgs;
use checks::WayBackChecked;
use limit::SlotsCleared;
use ollin_client::CliError;
use ollin_folder::source::{Destination, SourceFolder};
use ollin_hosts::session::FolderSession;
use ollin_node_table::{DatabaseSession, MarkedTable};
use ollin_schema::RefusalCode;
pub use progress::WayBackProgress;
pub(crate) use progress::{WAY_BACK_SUBJECT, way_back_findings};
use release::SigningEnded;
pub use report::WayBackReport;
use state::WayBack;

use crate::order::{BackWork, WayBackSteps, go_back};

const RELEASED: &str = "An earlier run has released the keys, so the cluster signs no more";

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
    let has_released = folder.history.way_back.as_ref().is_some_and(|record| record.key_release.is_some());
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
