//! Shows in the status how the archive is catching up with the chain, by reading L1 or by a copy from another replica.

use ollin_archive_copy::{CopyStatus, CopyStep};
use ollin_archiver::{ArchiverView, Progress};
use ollin_schema::view::{CatchUpSection, CatchUpStep, ClusterStatus, StatusWarning, WarningCode};

/// Adds the section `catch_up` and its warnings to `status`.
pub(crate) fn add_to(status: &mut ClusterStatus, archiver: Option<&ArchiverView>, copy: &CopyStatus) {
    // The archiver reports no progress at the start of its first pass, nor during a short one. Its fault has its own warning.
    let is_unread = archiver.is_some_and(|archiver| archiver.synced_at.is_none())
        && !status.warnings.iter().any(|warning| warning.code == WarningCode::Archiver);
    let mut warn = |code: WarningCode, message: String| status.warnings.push(StatusWarning { code, message });
    if let Some(failure) = &copy.failure {
        warn(WarningCode::ArchiveCopy, format!("{failure}. See docs/native/archive.md#a-copy-from-another-replica"));
    }
    let (step, source, progress, message) = match (copy.running, archiver.and_then(|archiver| archiver.progress)) {
        (Some(running), _) => {
            let step = match running.step {
                CopyStep::Downloading => CatchUpStep::Copying,
                CopyStep::Checking => CatchUpStep::Checking,
            };
            (step, Some(running.source), running.progress, running.to_string())
        }
        (None, Some(progress)) => {
            (CatchUpStep::Syncing, None, progress, format!("reading the chain from L1: {}", progress.in_checkpoints()))
        }
        (None, None) if is_unread => return warn(WarningCode::CatchingUp, "reading the chain from L1 after a start".to_owned()),
        (None, None) => return,
    };
    warn(WarningCode::CatchingUp, message);
    let Progress { done, total, per_minute, seconds_left } = progress;
    status.catch_up = Some(CatchUpSection { step, source, done, total, per_minute, seconds_left });
}
