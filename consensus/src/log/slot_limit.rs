//! The one source of the slot of every closing, floor and release (safety rule R7), and the record by which a limit that was
//! computed from a lagging time is made again (safety rule R36).

use std::time::{Duration, Instant};

use ollin_guard::{SetupPhase, Usage};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;
use tokio::sync::watch;

use super::SigningLog;
use super::horizon::ClaimHorizon;
use crate::primitives::incarnation::Incarnation;
use crate::recovery::{RecentLimit, RecentLimits, Recovery};
use crate::runtime;
use crate::store::SharedState;

/// The reason why this replica cannot tell which slots have begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LimitError {
    #[error(
        "this replica has no time that a new L1 block has confirmed and that no endpoint is ahead of: set the clock, or wait until \
         the L1 node has caught up"
    )]
    NoUndisputedTime,
    #[error(
        "the clock is in slot {own}, although slot {begun} has begun by an earlier time of this replica or by another replica's: set \
         the clock. If it is right and the other time was wrong, restart the replicas"
    )]
    Behind { own: Slot, begun: Slot },
}

/// The reason why a replica suspects that the cluster has forgotten claims in slots that are still open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SlotDoubt {
    /// A closing or floor may have been computed by a lagging clock (safety rule R36).
    #[error("a recent closing or floor seems too low by this replica's clock: compare the replicas' clocks")]
    LowLimit,
    /// The host may have been restored together with its memory (safety rule R38).
    #[error("this host's clock has jumped ahead, as after a restore from a snapshot, and no quorum has confirmed its time yet")]
    ClockJump,
}

impl SigningLog {
    /// Returns the last slot for which any signer may have started work, which is the slot for a floor or a release. It includes
    /// the look-ahead if the cluster signs for official nodes, or if `usage`, the mode of an attester that is being added, is
    /// drop-in.
    ///
    /// # Errors
    /// [`LimitError`]. Set the horizon just before this call, because an old horizon gives no limit.
    pub fn slot_limit(&self, usage: Usage) -> Result<Slot, LimitError> {
        let begun = last_begun_slot(&self.inner.horizon, &self.inner.state, &self.inner.shared.recovery)?;
        Ok(self.inner.state.read().with_lookahead(begun, usage))
    }

    /// Returns the limits that were computed within `max_age` in the order of their times, and lets the older ones expire.
    pub fn recent_limits(&self, max_age: Duration) -> Vec<RecentLimit> {
        let mut recent = Vec::new();
        self.inner.shared.recovery.limits().send_if_modified(|limits| {
            recent = limits.keep_younger_than(max_age, runtime::uptime());
            false
        });
        recent
    }

    /// Subscribes to the addition of recent limits.
    pub fn new_limits(&self) -> watch::Receiver<RecentLimits> {
        self.inner.shared.recovery.limits().subscribe()
    }

    /// Adds the recent limits of another replica, which had their ages at the moment `aged_at`.
    pub fn adopt_limits(&self, limits: &[RecentLimit], aged_at: Instant) {
        if !planted(Fault::LimitsNotShared) {
            self.inner.shared.recovery.update_limits(aged_at, |known, uptime| known.add(limits, uptime));
        }
    }

    /// Returns the limits that have this time, including those that have expired.
    pub fn limits_with_time(&self, next_block_time: u64) -> Vec<RecentLimit> {
        self.inner.shared.recovery.limits().borrow().with_time(next_block_time, runtime::uptime())
    }

    /// Replaces the ages of known limits with those that a quorum gave them at the moment `aged_at`.
    pub fn correct_limit_ages(&self, limits: &[RecentLimit], aged_at: Instant) {
        self.inner.shared.recovery.update_limits(aged_at, |known, uptime| known.set_ages(limits, uptime));
    }

    /// Records that a new L1 block has confirmed a horizon of `slot`. No later limit of this process ignores that slot.
    pub fn confirm_begun_slot(&self, slot: Slot) {
        self.inner.shared.recovery.demands().record_begun_slot(slot);
    }

    /// Forgets the slots that have begun only by this replica's own clock, because a quorum has contradicted that clock. They would
    /// otherwise be sent with any demand, and keep the leader from closing slots.
    pub fn forget_unconfirmed_slots(&self) {
        self.inner.shared.recovery.demands().forget_horizons();
    }

    /// Records why open slots may have to be closed, while no closing is demanded yet. This replica serves no official node then.
    pub fn set_slot_doubt(&self, doubt: Option<SlotDoubt>) {
        *self.inner.slot_doubt.lock() = doubt;
    }

    /// Checks whether a closing of `slot`, which does not include the look-ahead, would close anything. Before the cluster is
    /// open, it would not.
    pub fn needs_closing(&self, slot: Slot) -> bool {
        let state = self.inner.state.read();
        state.guard().phase() == SetupPhase::Open && state.guard().closed() < Some(state.with_lookahead(slot, Usage::Native))
    }

    /// Demands a closing, unless `slot` is closed already. `slot` is the last slot, without the look-ahead, in which a claim
    /// may have been forgotten. No replica that knows of the demand grants anything until a leader has closed that slot.
    pub fn demand_closing_of(&self, slot: Slot, doubt: SlotDoubt) {
        let shared = &self.inner.shared;
        // The demand is identified by its slot, so repeating this call causes no second closing.
        let demand = Incarnation { raft_id: shared.me.raft_id, boot: slot.get() };
        if !self.needs_closing(slot) || shared.recovery.demands().all().contains(&demand) {
            return;
        }
        let cause = match doubt {
            SlotDoubt::LowLimit => "a closing or floor was computed by a clock that lagged",
            SlotDoubt::ClockJump => "the clocks of a quorum have jumped ahead, as after a restore from a snapshot",
        };
        tracing::warn!(%slot, "{cause}: nothing is granted until this slot is closed");
        // A closing ends one slot after the latest begun slot that is sent with the demand.
        shared.recovery.demands().record_begun_slot(slot.saturating_sub(1));
        if let Err(error) = shared.recovery.demand(demand) {
            shared.halt.halt_on_anchor_error(&error);
        }
    }
}

/// Returns the last slot that may have begun on any replica, without the look-ahead, and records the time that it rests on.
pub(super) fn last_begun_slot(horizon: &ClaimHorizon, state: &SharedState, recovery: &Recovery) -> Result<Slot, LimitError> {
    let time = horizon.undisputed_time(runtime::now()).ok_or(LimitError::NoUndisputedTime)?;
    let highest_bound = state.read().horizon_of_bound_duties();
    let slot = time.last_begun_slot(highest_bound, recovery.demands().begun())?;
    time.record_use(recovery);
    Ok(slot)
}
