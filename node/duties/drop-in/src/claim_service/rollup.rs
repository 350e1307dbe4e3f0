//! Selects the rollup that an official node's request names. A request never adds a rollup to the cluster.

use alloy_primitives::Address;
use ollin_consensus::{DropIn, Duty, DutyRecord, HoldError, Usage, runtime};
use ollin_protocol::official::Family;
use ollin_protocol::schedule::Schedule;
use ollin_text::comma_separated;

use super::ClaimService;
use crate::login_keys::AllowedKeys;

/// A rollup that the cluster serves. A [`Duty`] names no rollup, so it has a meaning only together with this value.
pub(crate) struct SelectedRollup {
    pub(crate) address: Address,
    pub(crate) schedule: Schedule,
    /// The part of the signing log that holds this rollup's duties.
    pub(crate) log: DropIn,
}

/// The error for a request that names a rollup which the cluster does not serve.
#[derive(Debug, thiserror::Error)]
#[error("the node is on rollup {found}, and this cluster signs for rollup {}: {}", comma_separated(served), self.remedy())]
pub struct UnknownRollup {
    pub(crate) found: Address,
    pub(crate) served: Vec<Address>,
    pub(crate) family: Option<Family>,
}

impl ClaimService {
    /// Returns the rollup at `address`. The outer error means that this replica cannot tell whether the cluster serves it.
    pub(crate) async fn select_rollup(&self, address: Address) -> Result<Result<SelectedRollup, UnknownRollup>, HoldError> {
        if let Some(rollup) = self.applied_rollup(address) {
            return Ok(Ok(rollup));
        }
        self.catch_up_on_rollups().await?;
        let unknown = || UnknownRollup { found: address, served: self.rollup_addresses(), family: self.drop_in.family() };
        Ok(self.applied_rollup(address).ok_or_else(unknown))
    }

    /// Waits until this replica knows every rollup that the leader has added. A refusal is final for the node, so it must not
    /// rest on an outdated state.
    pub(crate) async fn catch_up_on_rollups(&self) -> Result<(), HoldError> {
        if self.drop_in.family().is_some_and(Family::allows_several_rollups) {
            self.drop_in.catch_up(runtime::now() + self.waits().request).await
        } else {
            Ok(())
        }
    }

    pub(crate) fn rollup_addresses(&self) -> Vec<Address> {
        self.context.log.rollups().iter().map(|rollup| rollup.address).collect()
    }

    /// Returns the drop-in attesters that have not been released.
    pub(crate) fn unreleased_attesters(&self) -> Vec<Address> {
        let attesters = self.context.log.attesters().into_iter();
        attesters
            .filter(|(_, state)| state.usage == Usage::DropIn && state.released.is_none())
            .map(|(address, _)| address)
            .collect()
    }

    /// Returns the duties of `keys` among the latest `count` duties of each rollup.
    pub(crate) fn latest_duties(&self, count: usize, keys: &AllowedKeys) -> Vec<(Duty, DutyRecord)> {
        self.rollups().flat_map(|rollup| rollup.log.latest(count)).filter(|(duty, _)| keys.contains(&duty.attester)).collect()
    }

    pub(crate) fn rollups(&self) -> impl Iterator<Item = SelectedRollup> {
        self.rollup_addresses().into_iter().filter_map(|address| self.applied_rollup(address))
    }

    /// Returns the rollup at `address` if this replica's own state has it.
    pub(super) fn applied_rollup(&self, address: Address) -> Option<SelectedRollup> {
        let (log, first) = (self.drop_in.on_rollup(address)?, self.context.schedule);
        let is_first = self.chain().ok()?.rollup == address;
        let schedule = if is_first { first } else { log.rollup()?.parameters?.schedule(first.ethereum_slot_duration) };
        Some(SelectedRollup { address, schedule, log })
    }
}

impl UnknownRollup {
    fn remedy(&self) -> String {
        if self.family.is_some_and(Family::allows_several_rollups) {
            format!(
                "correct the node's URL or, if no other signer uses these keys on that rollup, run `ollin rollup add {} --accept \
                 unheard`",
                self.found
            )
        } else {
            "with nodes of 4.x, each rollup needs a cluster of its own".to_owned()
        }
    }
}
