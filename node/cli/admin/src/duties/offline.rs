//! Implements `ollin duties list`, `export` and `missed` with `--data-directory`. These read a stopped replica's data directory
//! and never write to it.

use std::collections::BTreeSet;
use std::path::Path;

use alloy_primitives::Address;
use anyhow::anyhow;
use ollin_consensus::{DirectoryError, OfflineError, OfflineLog};
use ollin_console::errln;
use ollin_duty_monitor::list::SigningStateView;
use ollin_duty_monitor::missed::read_missed;
use ollin_protocol::units::Slot;
use ollin_schema::DutiesResponse;
use ollin_schema::view::MissedDuties;

use crate::refusal::{CliError, require_access};

/// Lists the newest duties in a stopped replica's signing log.
pub(super) fn list(
    data_directory: &Path,
    attester: Option<Address>,
    slot: Option<Slot>,
    limit: usize,
) -> Result<DutiesResponse, CliError> {
    let log = read(data_directory)?;
    let guard = log.state().guard();
    let held = SigningStateView {
        cluster_id: log.cluster_id(),
        replica: log.replica(),
        phase: guard.phase().to_string(),
        binding: guard.binding(),
        floor: guard.floor(),
        watermark: guard.watermark(),
        closed: guard.closed(),
        audit: log.state().audit().head(),
        attesters: guard.attesters().map(|(address, state)| (*address, *state)).collect(),
        duties: guard.duties().map(|(duty, root)| (*duty, *root)).collect(),
    };
    // Show all signing roots, because anyone who can read the data directory can read them anyway.
    Ok(DutiesResponse::List(held.list((attester, slot, limit), |_| None, |_| true)))
}

/// Returns an interchange file, as JSON, built from the log entries that the stopped replica knew to be committed.
pub(super) fn export(data_directory: &Path, attesters: &[Address]) -> Result<String, CliError> {
    let log = read(data_directory)?;
    let only: BTreeSet<Address> = attesters.iter().copied().collect();
    let interchange = log.export((!only.is_empty()).then_some(&only));
    let interchange = interchange.map_err(|error| CliError::new("export", error.to_string()))?;
    errln!("ollin: this is what replica {} held when it stopped: what others signed after that is not in it", log.replica());
    Ok(interchange.to_json())
}

/// Returns the missed duties that the stopped replica recorded.
pub(super) fn missed(data_directory: &Path) -> Result<MissedDuties, CliError> {
    let replica = read(data_directory)?.replica();
    Ok(read_missed(data_directory, replica)?)
}

fn read(data_directory: &Path) -> Result<OfflineLog, CliError> {
    let directory = data_directory.join("consensus");
    require_access(&directory, "duties")?;
    if !directory.is_dir() {
        let what = format!("{} holds no signing log: expected a replica's DATA_DIRECTORY", data_directory.display());
        return Err(anyhow!(what).into());
    }
    let log = OfflineLog::read(&directory).map_err(|error| {
        if matches!(error, OfflineError::Directory(DirectoryError::InUse { .. })) {
            return CliError::new("running", format!("{error}. While the replica runs, use its admin port instead"));
        }
        anyhow::Error::new(error).context(format!("reading {}", directory.display())).into()
    })?;
    if log.uncommitted() > 0 {
        errln!(
            "ollin: {} entries may or may not be committed, and are left out: query a running replica to be sure",
            log.uncommitted()
        );
    }
    Ok(log)
}
