//! The order and the times in which a node of version 5 or 6 requests the duties of a slot.
//!
//! Source: `tests/fixtures/node-v6-trace.json`, a recording of two official nodes of 6.2.0.

#[cfg(test)]
mod tests;

use futures::future::join_all;
use ollin_dev_l1::DevAccount;

use super::duty::TestDutyKind::{Attestation, Block, Bundle, Checkpoint, GovernanceVote, SlashingVote};
use super::duty::{TestDuty, TestDutyKind};
use crate::clock::{SlotClock, sleep_until_ms};

/// The part that a provider's attesters have in one slot.
#[derive(Clone, Debug)]
pub struct SlotRoutine {
    pub clock: SlotClock,
    pub slot: u64,
    /// The slot's proposer, if it is one of the provider's attesters.
    pub proposer: Option<DevAccount>,
    /// The provider's attesters in the slot's committee.
    pub committee: Vec<DevAccount>,
    pub pool: TransactionPool,
}

/// The state of the nodes' pools while they build a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionPool {
    Filled,
    /// The nodes wait for transactions, and build an empty block in the last sub-slot.
    Empty,
}

/// A node's speed compared with the other node of its pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeSpeed {
    Faster,
    Slower,
}

impl SlotRoutine {
    /// The kinds of duty that only the proposer has.
    pub const PROPOSER_KINDS: [TestDutyKind; 4] = [GovernanceVote, Block(0), Checkpoint, Bundle];

    /// Returns the Unix time in milliseconds at which nodes begin their work on `slot`. They build one slot ahead.
    pub fn start_ms(clock: &SlotClock, slot: u64) -> u64 {
        clock.build_start_ms(slot) - clock.slot_duration * 1000
    }

    /// Returns the Unix time in milliseconds after which a signature for `slot` comes too late for the slot's checkpoint.
    pub fn deadline_ms(clock: &SlotClock, slot: u64) -> u64 {
        clock.slot_start(slot) * 1000 + clock.slot_duration * 2000 / 3
    }

    /// Requests each duty at its time through `sign`, which returns true if the node obtained a signature. A node that does not
    /// get its own proposer's first block requests nothing more in that slot, not even attestations.
    pub async fn play(&self, pace: NodeSpeed, sign: impl AsyncFn(TestDuty) -> bool) {
        let request = async |attester: &DevAccount, kind| {
            sleep_until_ms(self.request_ms(kind, pace)).await;
            sign(TestDuty::new(attester, self.slot, kind)).await
        };
        let attest = join_all(self.committee.iter().map(|attester| request(attester, Attestation)));
        let Some(proposer) = &self.proposer else {
            attest.await;
            return;
        };
        let build = async {
            if request(proposer, Block(0)).await && request(proposer, Checkpoint).await {
                attest.await;
                request(proposer, Bundle).await;
            }
        };
        futures::join!(request(proposer, GovernanceVote), build);
    }

    /// Returns the Unix time in milliseconds of the request for a duty. The recorded times are scaled to the slot's length.
    fn request_ms(&self, kind: TestDutyKind, pace: NodeSpeed) -> u64 {
        // With an empty pool, a node asks for block 0 about 55 s into mainnet's 72 s, and makes its checkpoint right after it.
        let (block, checkpoint) = if self.pool == TransactionPool::Filled { (32, 620) } else { (764, 780) };
        let thousandths_of_slot = match kind {
            GovernanceVote | SlashingVote => 15,
            Block(_) => block,
            Checkpoint => checkpoint,
            Attestation => checkpoint + 14,
            Bundle => checkpoint + 44,
        };
        let lag = if pace == NodeSpeed::Slower { 30 } else { 0 };
        Self::start_ms(&self.clock, self.slot) + self.clock.slot_duration * (thousandths_of_slot + lag)
    }
}
