//! Raises the rules version: by one at an operator's request, and as far as possible for a new cluster (rule R13).

use std::time::{Duration, Instant};

use ollin_consensus::{LogError, RulesVersion, SetupPhase, SigningLog, UpgradeError, UpgradeRefusal, Upgraded};
use ollin_schema::{CommandRefused, RefusalCode, RulesUpgraded};

use crate::refusal::{code, from_log_error, refused};

/// The time for which a new cluster waits for a leader, and for every member to report the versions that it supports. It is
/// short, because nothing is signed between an import and the creation.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Refuses a change of the attesters, the rollups or the drained nodes of a created cluster whose rules are too old for it.
pub(crate) fn require_recent(log: &SigningLog) -> Result<(), CommandRefused> {
    let (version, needed) = (log.rules(), RulesVersion::ASSUMED);
    if version >= needed || log.view().phase != SetupPhase::Open {
        return Ok(());
    }
    let fault = format!("version {version} of the rules is in force, and this change needs version {needed}");
    Err(refused(RefusalCode::Rules, format!("{fault}: run `ollin cluster upgrade --all` first")))
}

pub(crate) async fn raise_by_one(log: &SigningLog) -> Result<RulesUpgraded, CommandRefused> {
    let Upgraded { version, already } = log.upgrade().await.map_err(|error| {
        tracing::warn!(%error, "the rules version could not be raised");
        to_refusal(&error)
    })?;
    Ok(RulesUpgraded { version: version.get(), already })
}

/// Checks that the rules could be raised now, or are the newest.
pub(crate) async fn try_raising(log: &SigningLog) -> Result<(), CommandRefused> {
    log.check_upgrade().await.map_err(|refusal| to_refusal(&refusal.into()))
}

/// Applies each version in turn, up to the newest that all members support. If that is older than this replica's newest, the error
/// names the member that lacks the next version.
pub(crate) async fn raise_to_newest(log: &SigningLog) -> Result<(), CommandRefused> {
    let (newest, mut first_failure) = (log.view().supported.newest(), None);
    while log.rules() < newest {
        match log.upgrade().await {
            Ok(Upgraded { already: false, .. }) => {}
            Ok(Upgraded { already: true, .. }) => break,
            Err(error)
                if is_temporary(&error)
                    && first_failure.get_or_insert_with(Instant::now).elapsed() < log.pace().stretch(SETTLE_TIMEOUT) =>
            {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            Err(error) => return Err(to_refusal(&error)),
        }
    }
    Ok(())
}

fn is_temporary(error: &UpgradeError) -> bool {
    matches!(
        error,
        LogError::NotLeader { .. }
            | LogError::Unknown { .. }
            | LogError::Refused(UpgradeRefusal::Unheard { .. } | UpgradeRefusal::UnderWay)
    )
}

fn to_refusal(error: &UpgradeError) -> CommandRefused {
    from_log_error(error, code::of_upgrade, "the version may have been raised, ask again")
}
