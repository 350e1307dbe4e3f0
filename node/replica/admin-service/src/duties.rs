//! Handles the admin port's requests about duties and attesters.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_consensus::RollupLog;
use ollin_duty_monitor::list::{RollupSelection, SigningStateView};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;
use ollin_schema::view::{DutyList, MissedDuties};
use ollin_schema::{AddAttestersRequest, CommandRefused, DutiesRequest, DutiesResponse, RefusalCode};

use crate::context::AdminContext;
use crate::refusal::refused;
use crate::rules;

/// Maximum number of duties in one list response.
const MAX_LISTED: usize = 100_000;

/// Handles one request to list, export or import duties, or to add, release or unfreeze an attester.
///
/// # Errors
/// [`CommandRefused`]. Nothing was changed, unless its code is `unknown`.
pub(crate) async fn handle(sources: &AdminContext, request: DutiesRequest) -> Result<DutiesResponse, CommandRefused> {
    if matches!(
        request,
        DutiesRequest::AddAttester { .. }
            | DutiesRequest::AddAttesters(_)
            | DutiesRequest::TryRelease { .. }
            | DutiesRequest::ReleaseAttester { .. }
            | DutiesRequest::ReleaseAttesters { .. }
            | DutiesRequest::AddRollup { .. }
    ) {
        rules::require_recent(&sources.log)?;
    }
    match request {
        DutiesRequest::List { attester, slot, limit, rollup } => {
            sources.list(rollup, attester, slot, limit).map(DutiesResponse::List)
        }
        DutiesRequest::Export { attesters, rollup } => sources.export(rollup, &attesters).map(DutiesResponse::Exported),
        DutiesRequest::Import { file, accept, drop_in, dry_run } => {
            let import = sources.validate_import(&file, &accept, drop_in).await?;
            if dry_run {
                sources.validate_creation(&import).await?;
            } else {
                sources.import(&import).await?;
            }
            Ok(DutiesResponse::Imported(import.summary(sources.log.view().cluster_id)))
        }
        DutiesRequest::TryCreation { order, file, schema_version } => {
            sources.try_creation(&order, file.as_deref(), schema_version).await.map(|()| DutiesResponse::CreationTried {})
        }
        DutiesRequest::TryRelease { attesters } => sources.try_release(&attesters).await.map(DutiesResponse::AttestersReleased),
        DutiesRequest::Missed { rollup } => sources.missed(rollup).map(DutiesResponse::Missed),
        DutiesRequest::AddAttester { attester, after, drop_in, accept } => {
            let after = after.map(|stop_line| (attester, stop_line)).into_iter().collect();
            let request = AddAttestersRequest { after, drop_in, accept, ..AddAttestersRequest::default() };
            sources.add_one(attester, &request).await.map(DutiesResponse::Added)
        }
        DutiesRequest::AddAttesters(request) => sources.add_several(&request).await.map(DutiesResponse::AttestersAdded),
        DutiesRequest::ReleaseAttesters { attesters, last_slot } => {
            sources.release_several(&attesters, last_slot).await.map(DutiesResponse::AttestersReleased)
        }
        DutiesRequest::ReleaseAttester { attester, last_slot } => {
            sources.release(attester, last_slot).await.map(DutiesResponse::Released)
        }
        DutiesRequest::Unfreeze { attester, last_seen, reason } if sources.is_only_stopped(&attester) => {
            sources.resume_proposals(attester, last_seen, reason).await.map(DutiesResponse::ProposalsResumed)
        }
        DutiesRequest::Unfreeze { attester, last_seen, reason } => {
            sources.unfreeze(attester, last_seen, reason).await.map(DutiesResponse::Unfrozen)
        }
        DutiesRequest::AddRollup { rollup, accept } => sources.add_rollup(rollup, &accept).await.map(DutiesResponse::RollupAdded),
    }
}

impl AdminContext {
    /// Selects the rollup `named`, or else the first, and returns its part of the log too.
    fn select(&self, named: Option<Address>) -> Result<(RollupSelection, RollupLog), CommandRefused> {
        let selection = RollupSelection::new(self.log.rollups(), named)?;
        Ok((selection, named.and_then(|named| self.log.on_rollup(named)).unwrap_or_else(|| self.log.first_rollup())))
    }

    fn list(
        &self,
        rollup: Option<Address>,
        attester: Option<Address>,
        slot: Option<Slot>,
        limit: usize,
    ) -> Result<DutyList, CommandRefused> {
        let ((rollups, log), view) = (self.select(rollup)?, self.log.view());
        let current = rollups.selected.and_then(|rollup| ollin_clock::current_slot(&self.schedule_of(&rollup)?));
        let held = SigningStateView {
            cluster_id: view.cluster_id,
            replica: view.replica,
            phase: view.phase,
            rollups,
            audit: self.log.audit_head(),
            attesters: log.attesters(),
            signing_elsewhere: log.signing_elsewhere(),
            duties: log.duties(),
        };
        Ok(held.list(
            (attester, slot, limit.min(MAX_LISTED)),
            |attester| self.chain.as_ref().map(|chain| chain.keystore.holds(attester)),
            |slot| is_over(slot, current),
        ))
    }

    fn missed(&self, rollup: Option<Address>) -> Result<MissedDuties, CommandRefused> {
        let selected = self.select(rollup)?.0.selected;
        let recorded =
            selected.and_then(|rollup| self.missed.borrow().get(&rollup.address).map(|missed| missed.as_ref().clone()));
        let schedule = selected.and_then(|rollup| self.schedule_of(&rollup));
        Ok(MissedDuties {
            replica: self.log.replica(),
            genesis_time: schedule.map(|schedule| schedule.genesis_time),
            slot_duration_s: schedule.map(|schedule| schedule.slot_duration),
            ..recorded.unwrap_or_default()
        })
    }

    fn export(&self, rollup: Option<Address>, attesters: &[Address]) -> Result<String, CommandRefused> {
        let only: BTreeSet<Address> = attesters.iter().copied().collect();
        let interchange = self.select(rollup)?.1.export((!only.is_empty()).then_some(&only));
        interchange.map(|file| file.to_json()).map_err(|error| refused(RefusalCode::Export, error.to_string()))
    }
}

/// Checks whether `slot` has ended. Signing roots are shown only for slots that have ended, because until then their signatures
/// may not have been sent (rule R25).
fn is_over(slot: Slot, current: Option<Slot>) -> bool {
    current.is_some_and(|current| slot < current) || planted(Fault::RootShownEarly)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_counts_as_over_only_once_a_later_slot_has_begun() {
        assert!(is_over(Slot::new(8), Some(Slot::new(9))));
        assert!(!is_over(Slot::new(9), Some(Slot::new(9))), "it may not have been released yet");
        assert!(!is_over(Slot::new(8), None), "before genesis nothing is over");
    }
}
