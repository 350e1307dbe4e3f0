//! Implements `ollin duties list`, `export` and `missed` with `--data-directory`. These read a stopped replica's data directory
//! and never write to it.

use std::collections::BTreeSet;
use std::path::Path;

use alloy_primitives::Address;
use anyhow::anyhow;
use ollin_consensus::{DirectoryError, OfflineError, OfflineLog};
use ollin_console::errln;
use ollin_duty_monitor::list::{RollupSelection, SigningStateView};
use ollin_duty_monitor::missed::{directory_of_later_rollup, read_missed};
use ollin_protocol::units::Slot;
use ollin_schema::RefusalCode;
use ollin_schema::view::{DutyList, MissedDuties};

use crate::refusal::{CliError, require_access};

/// The signing log and the missed duties of a stopped replica.
pub(super) struct StoppedReplica<'a> {
    data_directory: &'a Path,
    log: OfflineLog,
}

impl<'a> StoppedReplica<'a> {
    pub(super) fn read(data_directory: &'a Path) -> Result<Self, CliError> {
        Ok(Self { data_directory, log: read(data_directory)? })
    }

    /// Lists the newest duties that match `filter`, which holds an attester, a slot and a limit.
    pub(super) fn list(
        &self,
        rollup: Option<Address>,
        filter: (Option<Address>, Option<Slot>, usize),
    ) -> Result<DutyList, CliError> {
        let (rollups, state) = (self.select(rollup)?, self.log.state());
        let guard = rollup.and_then(|rollup| state.guard_of(rollup)).unwrap_or(state.guard());
        let held = SigningStateView {
            cluster_id: self.log.cluster_id(),
            replica: self.log.replica(),
            phase: guard.phase(),
            rollups,
            audit: state.audit().head(),
            attesters: guard.attesters().map(|(address, state)| (*address, *state)).collect(),
            signing_elsewhere: state.signing_elsewhere(guard),
            duties: guard.duties().map(|(duty, root)| (*duty, *root)).collect(),
        };
        // Show all signing roots, because anyone who can read the data directory can read them anyway.
        Ok(held.list(filter, |_| None, |_| true))
    }

    /// Returns an interchange file, as JSON, built from the log entries that the replica knew to be committed.
    pub(super) fn export(&self, rollup: Option<Address>, attesters: &[Address]) -> Result<String, CliError> {
        let (log, attesters) = (&self.log, BTreeSet::from_iter(attesters.iter().copied()));
        let only = (!attesters.is_empty()).then_some(&attesters);
        let selected = self.select(rollup)?.selected.and_then(|rollup| log.export_rollup(rollup.address, only));
        let interchange = selected.unwrap_or_else(|| log.export(only));
        let interchange = interchange.map_err(|error| CliError::new(RefusalCode::Export, error.to_string()))?;
        errln!("ollin: this is what replica {} held when it stopped: what others signed after that is not in it", log.replica());
        Ok(interchange.to_json())
    }

    /// Returns the missed duties that the replica recorded.
    pub(super) fn missed(&self, rollup: Option<Address>) -> Result<MissedDuties, CliError> {
        let later = self.select(None)?.others;
        let directory = match self.select(rollup)?.selected.filter(|rollup| later.contains(&rollup.address)) {
            Some(rollup) => directory_of_later_rollup(self.data_directory, rollup.address),
            None => self.data_directory.to_owned(),
        };
        let parameters = self.select(rollup)?.selected.and_then(|rollup| rollup.parameters);
        Ok(MissedDuties {
            genesis_time: parameters.map(|parameters| parameters.genesis_time),
            slot_duration_s: parameters.map(|parameters| parameters.slot_duration.get()),
            ..read_missed(&directory, self.log.replica())?
        })
    }

    fn select(&self, rollup: Option<Address>) -> Result<RollupSelection, CliError> {
        RollupSelection::new(self.log.rollups(), rollup).map_err(CliError::from)
    }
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
            return CliError::new(RefusalCode::Running, format!("{error}. While the replica runs, use its admin port instead"));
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
