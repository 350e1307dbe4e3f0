//! The admin commands that add, release or unfreeze attesters after the cluster was created.

mod add;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_consensus::{CommandError, Pace, SetupPhase, Usage};
use ollin_guard::limit::MAX_KNOWN_ATTESTERS;
use ollin_protocol::units::Slot;
use ollin_schema::view::{AttesterChanged, AttestersChanged};
use ollin_schema::{CommandRefused, RefusalCode};

use crate::context::AdminContext;
use crate::refusal::{from_command_error, refused};

/// The time allowed for one command to the signing log.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);
/// The additional time allowed for each attester of a batch.
const TIMEOUT_PER_ATTESTER: Duration = Duration::from_millis(10);

impl AdminContext {
    pub(crate) async fn release(&self, attester: Address, last_slot: Option<Slot>) -> Result<AttesterChanged, CommandRefused> {
        let last_slot = self.last_slot(last_slot).await?;
        let deadline = Instant::now() + self.log.pace().stretch(COMMAND_TIMEOUT);
        self.log.release_attester(attester, last_slot, deadline).await.map_err(|error| from_command_error(&error))?;
        tracing::warn!(%attester, %last_slot, "attester released");
        Ok(self.release_response(attester, last_slot))
    }

    /// Releases those of `attesters` that are not released yet. If the log refuses one of them, none is released.
    pub(crate) async fn release_several(
        &self,
        attesters: &BTreeSet<Address>,
        last_slot: Option<Slot>,
    ) -> Result<AttestersChanged, CommandRefused> {
        self.check_batch(attesters)?;
        let last_slot = self.last_slot(last_slot).await?;
        let released = self.log.release_attesters(attesters, last_slot, batch_deadline(attesters, self.log.pace())).await;
        let released = released.map_err(|error| from_command_error(&error))?;
        tracing::warn!(attesters = released.len(), %last_slot, "attesters released");
        let responses = attesters.iter().map(|attester| self.release_response(*attester, last_slot));
        let (changed, unchanged) = responses.partition(|response| released.contains(&response.attester));
        Ok(AttestersChanged { changed, unchanged, released: Vec::new() })
    }

    /// Makes the checks of [`Self::release_several`], and returns the response that it would give now.
    pub(crate) async fn try_release(&self, attesters: &BTreeSet<Address>) -> Result<AttestersChanged, CommandRefused> {
        self.check_batch(attesters)?;
        let last_slot = self.last_slot(None).await?;
        let mut response = AttestersChanged::default();
        for attester in attesters {
            let unknown = || refused(RefusalCode::Rejected, format!("the cluster does not know attester {attester}"));
            match self.log.attester(attester).ok_or_else(unknown)?.released {
                Some(_) => response.unchanged.push(self.release_response(*attester, last_slot)),
                None => response.changed.push(self.attester_response(*attester, last_slot)),
            }
        }
        Ok(response)
    }

    /// Returns the last slot of a release, which is the `requested` slot or else the latest slot that may have begun.
    async fn last_slot(&self, requested: Option<Slot>) -> Result<Slot, CommandRefused> {
        match (requested, self.begun_slot_as_leader(Usage::Native).await) {
            // The write could still succeed a moment later, and would then have skipped the checks below.
            (_, Err(refusal)) if refusal.code == RefusalCode::NotLeader => Err(refusal),
            // Refuse a slot far in the future. A release cannot be undone, and its last slot becomes the floor of the cluster
            // that takes over the key.
            (Some(last_slot), Ok(begun)) if last_slot > begun.saturating_add(self.slots_per_day()) => {
                let message = format!(
                    "slot {last_slot} is more than a day away from the current slot {begun}: name an earlier slot, or none"
                );
                Err(refused(RefusalCode::LastSlot, message))
            }
            // A later rollup has much smaller slot numbers. Taken for a slot of the first, one would release the key at once.
            (Some(last_slot), Ok(begun)) if last_slot < begun && self.log.rollups().len() > 1 => {
                let message = format!(
                    "--last-slot counts the slots of the cluster's first rollup, in which slot {last_slot} may have begun: name \
                     slot {begun} or a later one, or none"
                );
                Err(refused(RefusalCode::LastSlot, message))
            }
            (Some(last_slot), _) => Ok(last_slot),
            (None, begun) => begun,
        }
    }

    fn release_response(&self, attester: Address, last_slot: Slot) -> AttesterChanged {
        let slot = self.log.attester(&attester).and_then(|state| state.released).unwrap_or(last_slot);
        AttesterChanged { attester, slot, over_at: self.end_of_signing(attester) }
    }

    /// Checks the size of a batch, and that this replica leads. A follower's state may be too old to tell which attesters need
    /// no change.
    fn check_batch(&self, attesters: &BTreeSet<Address>) -> Result<(), CommandRefused> {
        let (count, view) = (attesters.len(), self.log.view());
        if !(1..=MAX_KNOWN_ATTESTERS).contains(&count) {
            return Err(refused(
                RefusalCode::Rejected,
                format!("the request names {count} attesters, expected 1 to {MAX_KNOWN_ATTESTERS}"),
            ));
        }
        if view.phase == SetupPhase::Open && self.log.role().borrow().active_term().is_none() {
            let leader = view.leader.filter(|leader| *leader != view.replica);
            return Err(from_command_error(&CommandError::NotLeader { leader }));
        }
        Ok(())
    }

    /// Unfreezes an attester. It may sign only after every slot that may have begun anywhere, and after the slot of the foreign
    /// signature that froze it (rule R10).
    pub(crate) async fn unfreeze(
        &self,
        attester: Address,
        last_seen: Slot,
        reason: String,
    ) -> Result<AttesterChanged, CommandRefused> {
        let floor = self.begun_slot_as_leader(Usage::Native).await?;
        let deadline = Instant::now() + self.log.pace().stretch(COMMAND_TIMEOUT);
        self.log
            .unfreeze(attester, floor, last_seen, reason.clone(), deadline)
            .await
            .map_err(|error| from_command_error(&error))?;
        let thawed = self.log.attesters().into_iter().find(|(address, _)| *address == attester);
        let slot = thawed.and_then(|(_, attester_entry)| attester_entry.thawed).unwrap_or(floor);
        tracing::warn!(%attester, %slot, reason, "attester unfrozen");
        Ok(self.attester_response(attester, slot))
    }

    /// Checks whether another signer has stopped the proposals of `attester`, but has not frozen it.
    pub(crate) fn is_only_stopped(&self, attester: &Address) -> bool {
        self.log.proposal_stop(attester).is_some() && self.log.attester(attester).is_some_and(|state| state.frozen.is_none())
    }

    /// Lets an attester propose again (rule R29). It gets no new floor, because that would cost it attestations.
    pub(crate) async fn resume_proposals(
        &self,
        attester: Address,
        last_seen: Slot,
        reason: String,
    ) -> Result<AttesterChanged, CommandRefused> {
        let resumed = self
            .log
            .resume_proposals(attester, last_seen, reason.clone(), Instant::now() + self.log.pace().stretch(COMMAND_TIMEOUT))
            .await;
        resumed.map_err(|error| from_command_error(&error))?;
        tracing::warn!(%attester, reason, "attester proposes again");
        let floor = self.log.attester(&attester).and_then(|state| state.floor).max(self.log.view().floor);
        Ok(self.attester_response(attester, floor.unwrap_or_default()))
    }

    fn attester_response(&self, attester: Address, slot: Slot) -> AttesterChanged {
        AttesterChanged { attester, slot, over_at: self.chain.as_ref().map(|chain| chain.rollup.schedule().slot_end(slot)) }
    }
}

fn batch_deadline(attesters: &BTreeSet<Address>, pace: Pace) -> Instant {
    Instant::now() + pace.stretch(COMMAND_TIMEOUT) + TIMEOUT_PER_ATTESTER * u32::try_from(attesters.len()).unwrap_or(u32::MAX)
}
