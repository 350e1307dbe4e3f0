//! The admin commands that add, release or unfreeze an attester after the cluster was created.

use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_consensus::{CreateError, SetupPhase, Usage};
use ollin_doppelganger::check::{DoppelgangerCheck, SigningHistory};
use ollin_guard::CommandRejection;
use ollin_guard::interchange::ImportRefusal;
use ollin_protocol::units::Slot;
use ollin_schema::view::AttesterChanged;
use ollin_schema::{CommandRefused, DropInRequest};

use crate::context::AdminContext;
use crate::refusal::{from_command_error, from_create_error, refused};

/// The time allowed for one command to the signing log.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);

impl AdminContext {
    /// Adds a native attester (rules R7 and R9). Its floor is set past every slot that has begun. If the key comes from another
    /// cluster, `after` is that cluster's stop line, and the attester signs only above it too.
    pub(crate) async fn add(&self, attester: Address, after: Option<Slot>) -> Result<AttesterChanged, CommandRefused> {
        if !self.native_binding()?.attesters.contains_key(&attester) {
            let message = format!(
                "this replica's keystore holds no key of {attester}: put it into the keystore of every replica and restart \
                 them one by one, then add it"
            );
            return Err(refused("no_key", message));
        }
        let floor = self.begun_slot(Usage::Native).await?.max(after.unwrap_or_default());
        let deadline = Instant::now() + COMMAND_TIMEOUT;
        self.log.add_attester(attester, floor, deadline).await.map_err(|error| from_command_error(&error))?;
        tracing::warn!(%attester, %floor, "attester added");
        Ok(self.attester_response(attester, floor))
    }

    /// Adds an attester for official nodes, after the doppelganger check has looked for another signer of its key. This replica
    /// does not need to hold the key.
    pub(crate) async fn add_drop_in(
        &self,
        attester: Address,
        after: Option<Slot>,
        order: &DropInRequest,
        accept: &[String],
    ) -> Result<AttesterChanged, CommandRefused> {
        let (binding, view) = (&self.binding([(attester, Usage::DropIn)])?, self.log.view());
        if let Some((chain_id, rollup)) = order.after_of.filter(|of| *of != (binding.chain_id, binding.rollup)) {
            let other =
                ImportRefusal::OtherRollup { chain_id, rollup, bound_chain_id: binding.chain_id, bound_rollup: binding.rollup };
            return Err(refused("file", other.to_string()));
        }
        let family = self.family(order)?;
        // Check now what the signing log would refuse later, because the family is written first and cannot be changed
        // afterwards.
        if view.phase != SetupPhase::Open {
            return Err(refused(
                "rejected",
                "the cluster is not created: name the attester in `ollin cluster create --drop-in`".to_owned(),
            ));
        }
        if let Some((_, known)) = self.log.attesters().into_iter().find(|(known, _)| *known == attester) {
            let released = known.released.map(|last_slot| CommandRejection::Released { attester, last_slot });
            return Err(refused("rejected", released.unwrap_or(CommandRejection::AlreadyBound { attester }).to_string()));
        }
        let begun = self.begun_slot(Usage::DropIn).await?;
        after.map_or(Ok(()), |stop_line| self.require_recent(stop_line, begun, accept))?;
        let before = after.map_or(SigningHistory::Unknown, SigningHistory::StopLine);
        DoppelgangerCheck { binding, history: before, accept, slots: None, gossiped: self.gossiped_attestations() }
            .run(self.chain()?.l1.get(), begun)
            .await?;
        let (drop_in, floor) = (self.log.drop_in(), begun.max(after.unwrap_or_default()));
        let not_added =
            |error| if let CreateError::Command(error) = &error { from_command_error(error) } else { from_create_error(&error) };
        drop_in.declare_family(family).await.map_err(not_added)?;
        drop_in.add_attester(attester, floor, Instant::now() + COMMAND_TIMEOUT).await.map_err(not_added)?;
        tracing::warn!(%attester, %floor, %family, "attester added for official nodes");
        Ok(self.attester_response(attester, floor))
    }

    pub(crate) async fn release(&self, attester: Address, last_slot: Option<Slot>) -> Result<AttesterChanged, CommandRefused> {
        let last_slot = match (last_slot, self.begun_slot(Usage::Native).await) {
            // Refuse a slot far in the future. A release cannot be undone, and its last slot becomes the floor of the cluster
            // that takes over the key.
            (Some(last_slot), Ok(begun)) if last_slot > begun.saturating_add(self.slots_per_day()) => {
                let message = format!(
                    "slot {last_slot} is more than a day away from the current slot {begun}: name an earlier slot, or none"
                );
                return Err(refused("last_slot", message));
            }
            (Some(last_slot), _) => last_slot,
            (None, begun) => begun?,
        };
        let deadline = Instant::now() + COMMAND_TIMEOUT;
        self.log.release_attester(attester, last_slot, deadline).await.map_err(|error| from_command_error(&error))?;
        tracing::warn!(%attester, %last_slot, "attester released");
        Ok(AttesterChanged { attester, slot: last_slot, over_at: self.end_of_signing(attester) })
    }

    /// Unfreezes an attester. It may sign only after every slot that may have begun anywhere, and after the slot of the foreign
    /// signature that froze it (rule R10).
    pub(crate) async fn unfreeze(
        &self,
        attester: Address,
        last_seen: Slot,
        reason: String,
    ) -> Result<AttesterChanged, CommandRefused> {
        let floor = self.begun_slot(Usage::Native).await?;
        let deadline = Instant::now() + COMMAND_TIMEOUT;
        self.log
            .unfreeze(attester, floor, last_seen, reason.clone(), deadline)
            .await
            .map_err(|error| from_command_error(&error))?;
        let thawed = self.log.attesters().into_iter().find(|(address, _)| *address == attester);
        let slot = thawed.and_then(|(_, attester_entry)| attester_entry.thawed).unwrap_or(floor);
        tracing::warn!(%attester, %slot, reason, "attester unfrozen");
        Ok(self.attester_response(attester, slot))
    }

    fn attester_response(&self, attester: Address, slot: Slot) -> AttesterChanged {
        AttesterChanged { attester, slot, over_at: self.chain.as_ref().map(|chain| chain.rollup.schedule().slot_end(slot)) }
    }
}
