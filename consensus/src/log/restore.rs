//! The signing log's part of the rules for hosts that may have been restored from a snapshot (safety rules R38 and R39).

use std::time::Duration;

use super::SigningLog;
use super::horizon::NextL1Block;
use crate::recovery::BootRecord;
use crate::runtime;

impl SigningLog {
    /// Compares `wall`, the wall clock's present value, with the uptime. Returns the time since the wall clock has gained more
    /// than `slot`, until [`Self::forget_clock_jump`] is called.
    pub fn clock_jump_age(&self, wall: Duration, slot: Duration) -> Option<Duration> {
        let uptime = runtime::uptime();
        self.inner.shared.recovery.update_boot_record(|record| record.record_clocks(wall, uptime, slot)).jump_age(uptime)
    }

    /// Erases the record of a jump, because no forgotten duty can be signed any more.
    pub fn forget_clock_jump(&self) {
        self.inner.shared.recovery.update_boot_record(BootRecord::forget_jump);
    }

    /// Sets for how long after its machine's boot this replica admits no claim, if it applies a new closing meanwhile.
    pub fn set_wait_after_boot(&self, wait: Duration) {
        *self.inner.wait_after_boot.lock() = wait;
    }

    /// Returns for how much longer this replica admits no claim as the leader, because its machine has just booted and the cluster
    /// may have lost claims. Every lost claim is older than the boot, whatever the clocks say.
    pub fn remaining_wait_after_boot(&self) -> Option<Duration> {
        let inner = &self.inner;
        let record = inner.shared.recovery.record_closing(*inner.progress.last_closing.borrow());
        record.remaining_wait(*inner.wait_after_boot.lock(), runtime::uptime())
    }

    /// Returns the horizon by which claims are admitted.
    pub(super) fn claim_horizon(&self) -> Option<NextL1Block> {
        self.inner.horizon.next_block().filter(|_| self.remaining_wait_after_boot().is_none())
    }
}
