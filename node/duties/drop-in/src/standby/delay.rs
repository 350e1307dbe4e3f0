//! Decides how long the claim of a node on standby waits.
//!
//! A preference only delays a claim (safety rule R33). If it refused the claim, a forgotten drain would lose every slot once the
//! other node died. If it moved a granted block to the better node, two nodes would build the slot.

use std::time::Duration;

use ollin_consensus::{DutyRecord, HolderToken};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;

use super::StandbyCheck;

/// The longest time that a claim waits for another node.
const MAX_DELAY: Duration = Duration::from_secs(2);
/// The number of sub-slots in a slot if their length is not set. Mainnet has this proportion.
const DEFAULT_SUB_SLOTS: u32 = 12;

/// The settings of the official nodes that determine how late a block may be signed. A node does not state them, so they come
/// from the replica's own settings.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeTimetable {
    /// The length of a sub-slot, in which one block is built.
    pub sub_slot: Option<Duration>,
    /// The time at the end of a slot that a node of 4.x reserves for L1. Later nodes publish in the following slot.
    pub l1_publishing_time: Duration,
}

/// The time for which one `INSERT` waits for another node to claim the duty. The default is not to wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClaimDelay(Duration);

/// The next step in handling an `INSERT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DelayStep {
    /// The `INSERT` waits for the signing log to change, for at most this time.
    Wait(Duration),
    /// The `INSERT` is decided like that of any other node.
    Decide,
    /// The `INSERT` is a late copy of a claim that its node has given back. Granting it would leave the duty with a holder that
    /// never signs.
    Refuse,
}

impl<H> StandbyCheck<'_, H> {
    /// Returns the delay for a standby node's claim in `slot`. `since_first_try` is the time since its lock token was first seen,
    /// so that a retry does not wait again.
    ///
    /// The delay ends when further waiting could cost the whole slot.
    pub(crate) fn delay(&self, slot: Slot, since_first_try: Duration) -> ClaimDelay {
        ClaimDelay(MAX_DELAY.saturating_sub(since_first_try).min(self.end_of_waiting(slot).saturating_sub(self.now)))
    }

    /// Returns the time two sub-slots before the end of the time in which `slot` is built. The committee needs the last sub-slot
    /// to execute the checkpoint, and the node needs the one before to send it. A node without transactions asks for block 0 in
    /// the sub-slot before these two, so its claim still waits.
    ///
    /// Sources: npm @aztec/sequencer-client 4.1.2, `src/sequencer/timetable.ts`; for 5 and 6 aztec-labs-eng/aztec-node,
    /// `stdlib/src/timetable/proposer_timetable.ts`.
    fn end_of_waiting(&self, slot: Slot) -> Duration {
        let slot_duration = Duration::from_secs(self.schedule.slot_duration);
        let sub_slot = self.timetable.sub_slot.unwrap_or(slot_duration / DEFAULT_SUB_SLOTS);
        let building_time = if self.family.reserves_publishing_time() {
            slot_duration.saturating_sub(self.timetable.l1_publishing_time)
        } else {
            slot_duration
        };
        let build_start = Duration::from_secs(self.schedule.build_start(slot.saturating_sub(self.family.slots_ahead())));
        build_start.saturating_add(building_time.saturating_sub(sub_slot.saturating_mul(2)))
    }
}

impl ClaimDelay {
    /// Returns the next step for the `INSERT` with `token`, given the log's record of the duty and the time since its arrival.
    ///
    /// Any claim of the duty ends the wait. That includes the node's own, which a companion may have sent to another replica.
    pub(crate) fn step(self, record: Option<&DutyRecord>, token: &HolderToken, elapsed: Duration) -> DelayStep {
        match record {
            Some(DutyRecord { given_back: true, holder: Some(holder), .. }) if holder.token == *token => DelayStep::Refuse,
            None if elapsed < self.0 && planted(Fault::StandbyRefused) => DelayStep::Refuse,
            None if elapsed < self.0 => DelayStep::Wait(self.0 - elapsed),
            Some(_) | None => DelayStep::Decide,
        }
    }
}
