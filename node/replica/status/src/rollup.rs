//! The status of the rollups that the cluster serves, and the warning that the canonical rollup is not among them.

use ollin_consensus::RollupView;
use ollin_l1::ServedRollup;
use ollin_rollup_connector::CanonicalRollup;
use ollin_schema::view::{RollupSummary, StatusWarning, WarningCode};
use ollin_text::comma_separated;

use crate::StatusSources;

pub(crate) fn summaries(sources: &StatusSources) -> Vec<RollupSummary> {
    let canonical = sources.canonical.borrow().as_ref().map(|canonical| canonical.address);
    let summary = |RollupView { address, parameters, floor, closed, watermark, .. }| {
        // Older rules record no schedule, and a witness may have no L1. The length of an L1 slot plays no part here.
        let on_l1 = || Some(sources.chain.as_ref()?.rollups.get(address)?.schedule());
        let schedule = parameters.map(|parameters| parameters.schedule(0)).or_else(on_l1);
        RollupSummary {
            address,
            canonical: canonical.map(|canonical| canonical == address),
            genesis_time: schedule.map(|schedule| schedule.genesis_time),
            slot_duration_s: schedule.map(|schedule| schedule.slot_duration),
            slot: schedule.as_ref().and_then(ollin_clock::current_slot),
            floor,
            closed,
            watermark,
        }
    };
    sources.log.rollups().into_iter().map(summary).collect()
}

/// Returns the warning `not_canonical`, and logs it unless it is among the `earlier` warnings.
pub(crate) fn warning(sources: &StatusSources, earlier: &[StatusWarning]) -> Option<StatusWarning> {
    let canonical = sources.canonical.borrow();
    let CanonicalRollup { address, obstacle } = canonical.as_ref()?;
    // The registry is read once per slot, and the rollup may have been added since.
    let obstacle = obstacle.as_ref().filter(|_| sources.log.on_rollup(*address).is_none())?;
    let served = comma_separated(sources.chain.as_ref()?.rollups.all().iter().map(ServedRollup::address));
    let message = format!(
        "the network's current rollup is {address}, but this cluster works only on {served}. Stake on the current rollup can be \
         slashed for missing its duties: check with `ollin sequencer status`. {obstacle}"
    );
    let warning = StatusWarning { code: WarningCode::NotCanonical, message };
    if !earlier.contains(&warning) {
        tracing::warn!(code = warning.code.as_str(), "{}", warning.message);
    }
    Some(warning)
}
