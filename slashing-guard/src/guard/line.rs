//! The commands that raise the guard's slot limits: the floor, the closed slot, the watermark, and the slot up to which payloads
//! are deleted. None of these limits ever decreases.

use ollin_units::Slot;

use super::GuardState;
use crate::{CommandRejection, SetupPhase, limit};

impl GuardState {
    pub(super) fn raise_floor(&mut self, slot: Slot) -> Result<(), CommandRejection> {
        self.require_phase(&[SetupPhase::Open])?;
        self.floor = self.floor.max(Some(slot));
        Ok(())
    }

    /// Stops all grants at or below `slot`, after the log may have lost claims.
    ///
    /// Raising the floor is not enough, because a floor still lets bound roots be granted again. A lost claim may have bound the
    /// same duty to a different root that was signed, so granting the root that is bound now could sign twice.
    pub(super) fn close(&mut self, slot: Slot) -> Result<(), CommandRejection> {
        self.require_phase(&[SetupPhase::Open])?;
        self.closed = self.closed.max(Some(slot));
        self.floor = self.floor.max(self.closed);
        Ok(())
    }

    pub(super) fn raise_watermark(&mut self, slot: Slot) -> Result<(), CommandRejection> {
        self.require_phase(&[SetupPhase::Open])?;
        let Some(slot) = self.at_most_below_highest(slot, limit::KEEP_SLOTS) else {
            return Ok(());
        };
        self.watermark = self.watermark.max(Some(slot));
        // Keep the floor at or above the watermark. Every claim at or below the watermark is refused, so nothing new can be bound
        // there anyway.
        self.floor = self.floor.max(self.watermark);
        self.register.forget(slot);
        Ok(())
    }

    pub(super) fn drop_payloads(&mut self, slot: Slot) -> Result<(), CommandRejection> {
        self.require_phase(&[SetupPhase::Open])?;
        if let Some(slot) = self.at_most_below_highest(slot, limit::KEEP_PAYLOAD_SLOTS) {
            self.register.drop_payloads(slot);
        }
        Ok(())
    }

    /// Limits `asked`, a slot up to which data is to be deleted, to `keep` slots below the highest bound slot. Returns `None` if
    /// nothing is bound or the highest bound slot is less than `keep`.
    ///
    /// The requested slot comes from the finality that an L1 endpoint reports, which may be wrong. The limit therefore depends
    /// only on the guard's own records (safety rule R19).
    fn at_most_below_highest(&self, asked: Slot, keep: u64) -> Option<Slot> {
        let highest = self.register.highest_slot()?.get();
        Some(asked.min(Slot::new(highest.checked_sub(keep)?)))
    }
}
