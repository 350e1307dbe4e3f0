//! The adding and releasing of many attesters in one log entry, which needs rules version 6.

use std::collections::BTreeSet;
use std::time::Instant;

use alloy_primitives::Address;
use ollin_guard::limit::MAX_ATTESTERS;
use ollin_guard::{AttesterState, CommandRejection, GuardCommand, Usage};
use ollin_protocol::units::Slot;

use super::{CreateError, SigningLog};
use crate::log_error::CommandError;

impl SigningLog {
    /// Adds attesters on all rollups, and returns those that were new. It skips those that are already bound in the mode `usage`.
    /// `floor` is a slot of the first rollup that includes the look-ahead.
    ///
    /// # Errors
    /// [`CreateError`]. The batch is rejected if an attester was released or has the other mode, or if there would be too many
    /// attesters. Retrying is safe.
    pub async fn add_attesters(
        &self,
        attesters: &BTreeSet<Address>,
        usage: Usage,
        floor: Slot,
        deadline: Instant,
    ) -> Result<BTreeSet<Address>, CreateError> {
        if usage == Usage::DropIn {
            self.drop_in().require_family()?;
        }
        let is_done = |state: &AttesterState| state.usage == usage && state.released.is_none();
        let batch = |attesters| GuardCommand::AddAttesters { attesters, usage, floor };
        Ok(self.change_attesters(attesters, is_done, batch, deadline).await?)
    }

    /// Releases attesters irrevocably on all rollups, and returns those that were not released before. `last_slot` is a slot of
    /// the first rollup.
    ///
    /// # Errors
    /// [`CommandError`]. The batch is rejected if an attester is not bound, or has a duty of the first rollup after `last_slot`.
    /// Retrying is safe.
    pub async fn release_attesters(
        &self,
        attesters: &BTreeSet<Address>,
        last_slot: Slot,
        deadline: Instant,
    ) -> Result<BTreeSet<Address>, CommandError> {
        let is_done = |state: &AttesterState| state.released.is_some();
        let batch = |attesters| GuardCommand::ReleaseAttesters { attesters, last_slot };
        self.change_attesters(attesters, is_done, batch, deadline).await
    }

    /// Applies the command that `batch` makes to those of the `attesters` whose state does not pass `is_done`, and returns them.
    async fn change_attesters(
        &self,
        attesters: &BTreeSet<Address>,
        is_done: impl Fn(&AttesterState) -> bool,
        batch: impl Fn(BTreeSet<Address>) -> GuardCommand,
        deadline: Instant,
    ) -> Result<BTreeSet<Address>, CommandError> {
        let is_pending = |attester: &Address| !self.attester(attester).is_some_and(|state| is_done(&state));
        loop {
            let pending: BTreeSet<Address> = attesters.iter().copied().filter(is_pending).collect();
            if pending.len() > MAX_ATTESTERS {
                return Err(CommandRejection::TooManyAttesters { count: pending.len(), limit: MAX_ATTESTERS }.into());
            }
            if pending.is_empty() {
                return Ok(pending);
            }
            match self.command(batch(pending.clone()), deadline).await {
                // Another request has changed some of the attesters in the meantime, so retry with the rest.
                Err(CommandError::Refused(_)) if !pending.iter().all(is_pending) => {}
                outcome => return outcome.map(|()| pending),
            }
        }
    }
}
