//! Decides what `cluster apply` may do while a way back is unfinished.

use anyhow::{Context, Result, ensure};
use ollin_console::errln;
use ollin_folder::source::{Destination, WAY_BACK_FOLDER, WayBackStage};
use ollin_hosts::session::FolderSession;
use ollin_hosts::stage::{ApplyScope, moved_back};
use ollin_node_table::is_locked_at;
use ollin_schema::{CommandRefused, RefusalCode};

use crate::arguments::ApplyArgs;
use crate::wanted::RunPurpose;

/// Checks that no node can have begun to sign without Ollin. Only then may replicas run that have perhaps forgotten the release.
async fn require_nodes_on_ollin(session: &FolderSession) -> Result<()> {
    let Some(record) = session.way_back_record() else { return Ok(()) };
    ensure!(session.stage().may_revive_cluster() && record.stage < WayBackStage::Cleared, "a node may have its keys already");
    ensure!(record.family.is_some(), "the cluster was never created");
    ensure!(!session.folder.has_way_back_files(), "the folder {WAY_BACK_FOLDER} has files for a way back by hand");
    for name in session.folder.description().nodes.keys() {
        let node = session.observed.nodes.get(name).with_context(|| format!("{name} cannot be examined"))?;
        // A node that the move has not reached is held up by the lock.
        let has_table = record.destination == Destination::Postgres;
        let has_old_settings = has_table && node.delivered_database().is_none();
        ensure!(session.has_ollins_files(node) || has_old_settings, "{name} has other settings than Ollin's");
        ensure!(
            !session.runs_without_ollin(node) || (has_table && node.database_in_use().is_some()),
            "{name} runs without Ollin"
        );
    }
    if record.destination == Destination::Postgres {
        errln!("Checking that the nodes' table is still locked.");
        let url = session.folder.before_move()?.operator_url.context("this folder does not know the nodes' database")?;
        ensure!(is_locked_at(&url).await.context("the nodes' table cannot be examined")?, "the nodes' table is not locked");
    }
    Ok(())
}

/// Returns what a run of `cluster apply` may do. `is_recovered` is true if this run has just followed a recovery.
pub(crate) async fn purpose_of_run(
    session: &mut FolderSession,
    arguments: &ApplyArgs,
    is_recovered: bool,
) -> Result<RunPurpose, CommandRefused> {
    match session.stage().apply_scope() {
        ApplyScope::Everything if arguments.finishes_move => return Ok(RunPurpose::Move),
        ApplyScope::Everything => return Ok(RunPurpose::Apply),
        ApplyScope::Nothing if !arguments.only_fetches() => return Err(moved_back()),
        ApplyScope::Repair | ApplyScope::Nothing => {}
    }
    if session.observed.cluster.is_some() && !is_recovered {
        return Ok(RunPurpose::Repair { may_start_cluster: false });
    }
    match require_nodes_on_ollin(session).await {
        Err(obstacle) if is_recovered => Err(CommandRefused::new(
            RefusalCode::MovedBack,
            format!(
                "the way back has begun, and the recovered cluster could sign beside a node ({obstacle:#}): keep it stopped, and go \
                     back by hand as docs/go-back.md says"
            ),
        )),
        outcome => {
            if is_recovered {
                forget_key_release(session);
            }
            Ok(RunPurpose::Repair { may_start_cluster: outcome.is_ok() })
        }
    }
}

/// Makes an unfinished way back ask the cluster again, because started or recovered replicas may not know of the release.
pub(crate) fn forget_key_release(session: &mut FolderSession) {
    session.folder.history.way_back = session.way_back_record().map(|record| record.without_key_release());
}
