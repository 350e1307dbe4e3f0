//! The adding and releasing of many attesters at once. A batch is one log entry from rules version 6 on. Before that, it is
//! checked as a whole and then written as one entry for each attester.

use std::collections::BTreeSet;
use std::time::Instant;

use alloy_primitives::Address;
use futures::future::try_join_all;
use ollin_guard::limit::MAX_ATTESTERS;
use ollin_guard::{AttesterState, CommandRejection, GuardCommand, GuardReply, Usage};
use ollin_protocol::units::Slot;

use super::{CreateError, SigningLog};
use crate::log_error::CommandError;
use crate::primitives::rules::RulesVersion;

/// The number of single entries of a batch that are in flight at the same time. They share disk syncs, and delay claims little.
const CONCURRENT_ENTRIES: usize = 64;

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
        let single = |attester| GuardCommand::AddAttester { attester, usage, floor };
        Ok(self
            .change_attesters(attesters, &AttesterChange { is_done: &is_done, batch: &batch, single: &single }, deadline)
            .await?)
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
        let single = |attester| GuardCommand::ReleaseAttester { attester, last_slot };
        self.change_attesters(attesters, &AttesterChange { is_done: &is_done, batch: &batch, single: &single }, deadline).await
    }

    /// Adds one attester, as a batch if the rules allow it, because released attesters do not count toward a batch's limit.
    pub(super) async fn add_one(
        &self,
        attester: Address,
        usage: Usage,
        floor: Slot,
        deadline: Instant,
    ) -> Result<(), CommandError> {
        let command = if self.rules() < RulesVersion::ROLLUPS {
            GuardCommand::AddAttester { attester, usage, floor }
        } else {
            GuardCommand::AddAttesters { attesters: [attester].into(), usage, floor }
        };
        self.command(command, deadline).await
    }

    async fn change_attesters(
        &self,
        attesters: &BTreeSet<Address>,
        change: &AttesterChange<'_>,
        deadline: Instant,
    ) -> Result<BTreeSet<Address>, CommandError> {
        let is_pending = |attester: &Address| !self.attester(attester).is_some_and(|state| (change.is_done)(&state));
        loop {
            let pending: BTreeSet<Address> = attesters.iter().copied().filter(is_pending).collect();
            match self.submit_change(&pending, change, deadline).await {
                // Another request has changed some of the attesters in the meantime, so retry with the rest.
                Err(CommandError::Refused(_)) if !pending.iter().all(is_pending) => {}
                outcome => return outcome.map(|()| pending),
            }
        }
    }

    async fn submit_change(
        &self,
        attesters: &BTreeSet<Address>,
        change: &AttesterChange<'_>,
        deadline: Instant,
    ) -> Result<(), CommandError> {
        if attesters.len() > MAX_ATTESTERS {
            return Err(CommandRejection::TooManyAttesters { count: attesters.len(), limit: MAX_ATTESTERS }.into());
        }
        if attesters.is_empty() {
            return Ok(());
        }
        let batch = (change.batch)(attesters.clone());
        if self.rules() >= RulesVersion::ROLLUPS {
            return self.command(batch, deadline).await;
        }
        self.check_for_single_entries(&batch)?;
        for chunk in Vec::from_iter(attesters.iter().copied()).chunks(CONCURRENT_ENTRIES) {
            let entries: Vec<_> = chunk.iter().map(|attester| self.command((change.single)(*attester), deadline)).collect();
            try_join_all(entries).await?;
        }
        Ok(())
    }

    /// Tries a batch on a copy of the guard, so that none of its single entries is written if one of them would be rejected.
    fn check_for_single_entries(&self, batch: &GuardCommand) -> Result<(), CommandRejection> {
        let mut guard = self.inner.state.read().guard().clone();
        if let GuardReply::Rejected(rejection) = guard.apply(batch) {
            return Err(rejection);
        }
        // Single entries count released attesters toward the limit too.
        let count = guard.attesters().count();
        if count > MAX_ATTESTERS { Err(CommandRejection::TooManyAttesters { count, limit: MAX_ATTESTERS }) } else { Ok(()) }
    }
}

/// A kind of change to attesters, with its commands for a batch and for a single attester.
struct AttesterChange<'a> {
    /// The test for an attester that needs no change.
    is_done: &'a (dyn Fn(&AttesterState) -> bool + Sync),
    batch: &'a (dyn Fn(BTreeSet<Address>) -> GuardCommand + Sync),
    single: &'a (dyn Fn(Address) -> GuardCommand + Sync),
}
