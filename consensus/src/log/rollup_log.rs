//! The signing log's interface for listing, adding and reading the rollups that the cluster serves.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use alloy_primitives::Address;
use ollin_guard::interchange::{ExportRefusal, Interchange};
use ollin_guard::{AttesterState, CommandRejection, Duty, ForeignSignature, Guard};
use ollin_protocol::units::{SigningRoot, Slot};
use parking_lot::{MappedRwLockReadGuard, RwLockReadGuard};

use super::{BoundDuty, DropIn, SigningLog};
use crate::log_error::{CommandError, LogError};
use crate::state::add_rollup::RollupRefusal;
use crate::state::rollup::RollupParameters;
use crate::state::rollup_command::RollupCommand;
use crate::state::rollup_state::{RollupKey, RollupState, RollupView};
use crate::state::submission;

/// A handle to one rollup in the signing log. Its slots are that rollup's own, and its queries read this replica's applied state.
#[derive(Clone)]
pub struct RollupLog {
    log: SigningLog,
    key: RollupKey,
}

impl SigningLog {
    /// Returns all rollups, in the order in which the cluster began to serve them. The list is empty until the cluster is bound.
    pub fn rollups(&self) -> Vec<RollupView> {
        self.inner.state.read().rollups().filter_map(RollupState::view).collect()
    }

    /// Returns the handle to the rollup that the cluster was created for.
    pub fn first_rollup(&self) -> RollupLog {
        RollupLog { log: self.clone(), key: RollupKey::First }
    }

    /// Returns the handle to a rollup, or `None` if this replica's applied state does not have that rollup.
    pub fn on_rollup(&self, address: Address) -> Option<RollupLog> {
        let key = self.inner.state.read().key_of(address)?;
        Some(RollupLog { log: self.clone(), key })
    }

    /// Checks that [`Self::add_rollup`] would accept a rollup, and writes nothing.
    ///
    /// # Errors
    /// [`RollupRefusal`].
    pub fn check_new_rollup(&self, address: Address, parameters: &RollupParameters) -> Result<(), RollupRefusal> {
        self.inner.state.read().check_new_rollup(address, parameters)
    }

    /// Adds a rollup permanently, with all unreleased attesters. `floor` is a slot of the first rollup that includes the
    /// look-ahead. The log converts it into the new rollup's floor.
    ///
    /// # Errors
    /// [`LogError`]. Retrying is safe, and gives [`RollupRefusal::Served`] if the earlier request has committed.
    pub async fn add_rollup(
        &self,
        address: Address,
        parameters: RollupParameters,
        floor: Slot,
        deadline: Instant,
    ) -> Result<(), LogError<RollupRefusal>> {
        Ok(self.inner.writer.submit(submission::add_rollup(address, parameters, floor), deadline).await??)
    }
}

impl RollupLog {
    /// Returns a summary of the rollup, or `None` before the cluster is bound.
    pub fn view(&self) -> Option<RollupView> {
        self.log.inner.state.read().rollup(self.key).view()
    }

    /// Returns the interface through which the official nodes of this rollup use the signing log.
    pub fn drop_in(&self) -> DropIn {
        DropIn { log: self.log.clone(), key: self.key }
    }

    /// Returns the state of an attester, or `None` if it was never bound or was released before this rollup was added.
    pub fn attester(&self, address: &Address) -> Option<AttesterState> {
        self.guard().attester(address).copied()
    }

    /// Returns every attester that was ever bound on this rollup, with its current state.
    pub fn attesters(&self) -> Vec<(Address, AttesterState)> {
        self.guard().attesters().map(|(address, state)| (*address, *state)).collect()
    }

    /// Returns the evidence against each attester that is frozen, or whose proposals are stopped.
    pub fn signing_elsewhere(&self) -> BTreeMap<Address, ForeignSignature> {
        let state = self.log.inner.state.read();
        state.signing_elsewhere(&state.rollup(self.key).guard)
    }

    /// Returns the root and payload that `duty` is bound to.
    pub fn bound(&self, duty: &Duty) -> Option<BoundDuty> {
        self.guard().bound(duty).as_ref().map(BoundDuty::from)
    }

    /// Returns every bound duty with its root.
    pub fn duties(&self) -> Vec<(Duty, SigningRoot)> {
        self.guard().duties().map(|(duty, root)| (*duty, *root)).collect()
    }

    /// Returns the bound duties of `slot`.
    pub fn duties_in_slot(&self, slot: Slot) -> Vec<Duty> {
        self.guard().bound_in_slot(slot).map(|(duty, _)| *duty).collect()
    }

    /// Checks a signature on this rollup as [`SigningLog::evidence_rejection`] describes.
    pub fn evidence_rejection(&self, evidence: &ForeignSignature) -> Option<CommandRejection> {
        self.guard().no_evidence(evidence)
    }

    /// Exports this rollup's signing history as [`SigningLog::export`] describes.
    ///
    /// # Errors
    /// [`ExportRefusal`].
    pub fn export(&self, only: Option<&BTreeSet<Address>>) -> Result<Interchange, ExportRefusal> {
        let state = self.log.inner.state.read();
        state.export(&state.rollup(self.key).guard, only)
    }

    /// Raises this rollup's watermark as [`SigningLog::raise_watermark`] describes.
    ///
    /// # Errors
    /// [`CommandError`].
    pub async fn raise_watermark(&self, slot: Slot, deadline: Instant) -> Result<(), CommandError> {
        self.command(RollupCommand::RaiseWatermark { slot }, deadline).await
    }

    /// Deletes this rollup's old payloads as [`SigningLog::drop_payloads`] describes.
    ///
    /// # Errors
    /// [`CommandError`].
    pub async fn drop_payloads(&self, slot: Slot, deadline: Instant) -> Result<(), CommandError> {
        self.command(RollupCommand::DropPayloads { slot }, deadline).await
    }

    /// Records this rollup's parameters, unless that would change nothing. Nothing is recorded before rules version 5. Once the
    /// cluster has several rollups, only the vote contracts can change.
    ///
    /// # Errors
    /// [`CommandError`]. Retrying is safe.
    pub async fn record_parameters(&self, parameters: RollupParameters, deadline: Instant) -> Result<(), CommandError> {
        let is_unchanged = {
            let state = self.log.inner.state.read();
            state.parameters_after(self.key, &parameters) == state.rollup(self.key).parameters
        };
        if is_unchanged { Ok(()) } else { self.command(RollupCommand::RecordRollup(parameters), deadline).await }
    }

    async fn command(&self, command: RollupCommand, deadline: Instant) -> Result<(), CommandError> {
        Ok(self.log.inner.writer.submit(submission::guard(command.on(self.key)), deadline).await??)
    }

    fn guard(&self) -> MappedRwLockReadGuard<'_, Guard> {
        RwLockReadGuard::map(self.log.inner.state.read(), |state| &state.rollup(self.key).guard)
    }
}
