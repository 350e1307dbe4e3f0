//! A rollup on a test's L1.

use alloy::primitives::Address;
use anyhow::Result;

use super::duty::TypedDataContracts;
use crate::clock::{SlotClock, now_ms};
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

/// The contracts and the slot times of one rollup.
#[derive(Clone, Copy, Debug)]
pub struct TestRollup {
    pub contracts: TypedDataContracts,
    pub clock: SlotClock,
    /// The number under which the registry lists the rollup.
    pub version: u64,
}

impl TestRollup {
    pub const fn address(&self) -> Address {
        self.contracts.address
    }

    /// Waits until `slot` has begun.
    ///
    /// # Errors
    /// When the slot does not begin within [`STEP_TIMEOUT`].
    pub async fn wait_for_slot(&self, slot: u64) -> Result<()> {
        let begun = || async { (now_ms() / 1000 >= self.clock.slot_start(slot)).then_some(()) };
        Ok(until(format!("slot {slot}"), STEP_TIMEOUT, begun).await?)
    }
}
