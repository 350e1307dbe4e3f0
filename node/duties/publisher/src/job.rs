//! Holds this process's in-memory state while it publishes one slot's bundle. A new leader can rebuild all of it from the log.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use alloy::eips::eip7594::BlobTransactionSidecarVariant;
use alloy::primitives::{Address, B256};
use ollin_consensus::PublisherState;
use ollin_protocol::units::Slot;

use crate::report::{LatestMissCause, PublishMissCause, PublishReport};
use crate::signed_bundle::SignedBundle;

/// The state of publishing one slot's bundle to L1.
pub(crate) struct PublishJob {
    pub(crate) slot: Slot,
    /// The L1 account that sends the transaction.
    pub(crate) publisher: Address,
    pub(crate) material: SignedBundle,
    pub(crate) blobs: BlobTransactionSidecarVariant,
    /// The L1 time at which this process last sent each attempt, keyed by nonce and attempt number.
    pub(crate) sent_at: BTreeMap<(u64, u32), u64>,
    rest: Option<IdleState>,
    /// The hash of the L1 block on which the bundle was last simulated, and the gas limit that resulted.
    pub(crate) gas_limit: Option<(B256, u64)>,
    /// The number of this slot's transactions that were mined without the rollup accepting the checkpoint.
    pub(crate) reverted: u32,
    /// The reason why the checkpoint is not on L1 yet.
    obstacle: LatestMissCause,
}

/// The state of L1 and the log at the time when publishing a bundle last had nothing to do. Publishing pauses for a while unless
/// either changes.
struct IdleState {
    head: B256,
    state: PublisherState,
    since: Instant,
}

impl PublishJob {
    pub(crate) fn new(publisher: Address, material: SignedBundle, blobs: BlobTransactionSidecarVariant) -> Self {
        Self {
            slot: material.duty.slot,
            publisher,
            material,
            blobs,
            sent_at: BTreeMap::new(),
            rest: None,
            gas_limit: None,
            reverted: 0,
            obstacle: LatestMissCause::default(),
        }
    }

    /// Marks the job as idle until L1 or the log changes. Polling without a change is wasteful, because each poll calls an L1
    /// endpoint and may write to the log.
    pub(crate) fn rest(&mut self, head: B256, state: PublisherState) {
        self.rest = Some(IdleState { head, state, since: Instant::now() });
    }

    /// Checks whether the job is still idle, meaning that neither L1 nor the log has changed and `pause` has not elapsed.
    pub(crate) fn is_idle(&self, head: B256, state: &PublisherState, pause: Duration) -> bool {
        self.rest.as_ref().is_some_and(|rest| rest.head == head && rest.state == *state && rest.since.elapsed() < pause)
    }

    /// Records why the checkpoint is not on L1 yet. A repeated reason is logged only once.
    pub(crate) fn note_problem(&mut self, miss_cause: PublishMissCause, reason: String) {
        if self.obstacle.note(miss_cause, reason.clone()) {
            tracing::warn!(slot = %self.slot, publisher = %self.publisher, reason, "not published yet");
        }
    }

    /// Records that an attempt was sent at L1 time `at`, and is now only waiting to be mined.
    pub(crate) fn sent(&mut self, nonce: u64, number: u32, at: u64) {
        self.sent_at.insert((nonce, number), at);
        let detail = format!("attempt {number} at nonce {nonce} was sent, and no block of the slot took it");
        self.obstacle.note(PublishMissCause::NotMined, detail);
    }

    /// Records why an attempt that was sent but not mined is not being replaced with higher fees.
    pub(crate) fn note_not_replaced(&mut self, reason: &str) {
        let detail = format!("what was sent was taken by no block of the slot, and is not raised: {reason}");
        self.note_problem(PublishMissCause::NotMined, detail);
    }

    /// Switches the job to another publisher account, and forgets the send times of the previous account's attempts.
    pub(crate) fn switch_publisher(&mut self, publisher: Address) {
        self.publisher = publisher;
        self.sent_at.clear();
    }

    /// Returns the final report for a slot whose checkpoint did not reach L1.
    pub(crate) fn into_miss_report(self) -> PublishReport {
        let (miss_cause, detail) = self.obstacle.into_cause();
        PublishReport { slot: self.slot, cause: miss_cause, detail }
    }
}
