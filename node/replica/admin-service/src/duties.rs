//! Handles the admin port's requests about duties and attesters.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_duty_monitor::list::SigningStateView;
use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;
use ollin_schema::view::DutyList;
use ollin_schema::{CommandRefused, DutiesRequest, DutiesResponse};

use crate::context::AdminContext;
use crate::refusal::refused;

/// Maximum number of duties in one list response.
const MAX_LISTED: usize = 100_000;

/// Handles one request to list, export or import duties, or to add, release or unfreeze an attester.
///
/// # Errors
/// [`CommandRefused`]. Nothing was changed, unless its code is `unknown`.
pub(crate) async fn handle(sources: &AdminContext, request: DutiesRequest) -> Result<DutiesResponse, CommandRefused> {
    match request {
        DutiesRequest::List { attester, slot, limit } => Ok(DutiesResponse::List(sources.list(attester, slot, limit))),
        DutiesRequest::Export { attesters } => sources.export(&attesters).map(DutiesResponse::Exported),
        DutiesRequest::Import { file, accept, drop_in, dry_run } => {
            let import = sources.validate_import(&file, &accept, drop_in).await?;
            if dry_run {
                sources.validate_creation(&import).await?;
            } else {
                sources.import(&import).await?;
            }
            Ok(DutiesResponse::Imported(import.summary(sources.log.view().cluster_id)))
        }
        DutiesRequest::Missed {} => Ok(DutiesResponse::Missed(sources.missed.borrow().as_ref().clone())),
        DutiesRequest::AddAttester { attester, after, drop_in: Some(order), accept } => {
            sources.add_drop_in(attester, after, &order, &accept).await.map(DutiesResponse::Added)
        }
        DutiesRequest::AddAttester { attester, after, drop_in: None, .. } => {
            sources.add(attester, after).await.map(DutiesResponse::Added)
        }
        DutiesRequest::ReleaseAttester { attester, last_slot } => {
            sources.release(attester, last_slot).await.map(DutiesResponse::Released)
        }
        DutiesRequest::Unfreeze { attester, last_seen, reason } => {
            sources.unfreeze(attester, last_seen, reason).await.map(DutiesResponse::Unfrozen)
        }
        DutiesRequest::AddRollup { rollup, accept } => sources.add_rollup(rollup, &accept).await.map(DutiesResponse::RollupAdded),
    }
}

impl AdminContext {
    fn list(&self, attester: Option<Address>, slot: Option<Slot>, limit: usize) -> DutyList {
        let Self { log, chain, .. } = self;
        let view = log.view();
        let current = self.current_slot();
        let held = SigningStateView {
            cluster_id: view.cluster_id,
            replica: view.replica,
            phase: view.phase.to_string(),
            binding: view.binding,
            floor: view.floor,
            watermark: view.watermark,
            closed: log.closed(),
            audit: log.audit_head(),
            attesters: log.attesters(),
            duties: log.duties(),
        };
        let shows_root = |slot| is_over(slot, current);
        held.list(
            (attester, slot, limit.min(MAX_LISTED)),
            |attester| chain.as_ref().map(|chain| chain.keystore.holds(attester)),
            shows_root,
        )
    }

    /// Returns the current slot by the local clock, or `None` before genesis or without L1.
    fn current_slot(&self) -> Option<Slot> {
        ollin_clock::current_slot(&self.chain.as_ref()?.rollup.schedule())
    }

    fn export(&self, attesters: &[Address]) -> Result<String, CommandRefused> {
        let only: BTreeSet<Address> = attesters.iter().copied().collect();
        let interchange = self.log.export((!only.is_empty()).then_some(&only));
        interchange.map(|file| file.to_json()).map_err(|error| refused("export", error.to_string()))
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
