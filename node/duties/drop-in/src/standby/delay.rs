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
    /// The delay ends before the last third of the time in which the slot is built, when waiting could cost the whole slot.
    pub(crate) fn delay(&self, slot: Slot, since_first_try: Duration) -> ClaimDelay {
        let build_start = Duration::from_secs(self.schedule.build_start(slot.saturating_sub(self.family.slots_ahead())));
        let last_third = build_start.saturating_add(Duration::from_secs(self.schedule.slot_duration) / 3 * 2);
        ClaimDelay(MAX_DELAY.saturating_sub(since_first_try).min(last_third.saturating_sub(self.now)))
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
