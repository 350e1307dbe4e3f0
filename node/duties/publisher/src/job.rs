//! Holds this process's in-memory state while it publishes one slot's transaction. A new leader can rebuild all of it from the log.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use alloy::eips::eip7594::BlobTransactionSidecarVariant;
use alloy::primitives::{Address, B256};
use ollin_consensus::{ProposerCalls, PublisherState, RecordedAttempt};
use ollin_guard::Duty;
use ollin_protocol::units::Slot;

use crate::report::{LatestMissCause, PublishMissCause, PublishReport};
use crate::signed_bundle::SignedBundle;

/// The state of publishing one slot's bundle to L1, or of sending the slot's other calls without a bundle.
pub(crate) struct PublishJob {
    pub(crate) slot: Slot,
    /// The slot's proposer.
    pub(crate) attester: Address,
    /// The L1 account that sends the transaction.
    pub(crate) publisher: Address,
    /// The bundle, or `None` if the job sends only votes or the execution of a slashing round.
    pub(crate) bundle: Option<SignedBundle>,
    pub(crate) blobs: BlobTransactionSidecarVariant,
    /// The L1 time at which this process last sent each attempt, keyed by nonce and attempt number.
    pub(crate) sent_at: BTreeMap<(u64, u32), u64>,
    /// The attempt that this process has sent last, if the pools refused it because they hold the other kind of transaction.
    pub(crate) refused_for_its_kind: Option<RecordedAttempt>,
    /// The nonce of the latest plain cancellation that this job has recorded.
    pub(crate) cancelled_nonce: Option<u64>,
    rest: Option<IdleState>,
    /// The hash of the L1 block on which the bundle was last simulated, and the gas limit that resulted.
    pub(crate) gas_limit: Option<(B256, u64)>,
    /// The bundle together with the votes that passed the last simulation, and the gas limit for all of them.
    pub(crate) with_votes: Option<(ProposerCalls, u64)>,
    /// The number of this slot's transactions that were mined without the rollup accepting the checkpoint.
    pub(crate) reverted: u32,
    /// True if the rollup has rejected the checkpoint, in a simulation or in a mined transaction.
    pub(crate) is_rejected_by_rollup: bool,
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
    pub(crate) fn new(publisher: Address, bundle: SignedBundle, blobs: BlobTransactionSidecarVariant) -> Self {
        let Duty { slot, attester, .. } = bundle.duty;
        Self { bundle: Some(bundle), ..Self::without_bundle(publisher, attester, slot, blobs) }
    }

    /// Creates a job for the calls that do not travel with the slot's checkpoint. `blobs` holds one blob of zeros.
    pub(crate) fn without_bundle(
        publisher: Address,
        attester: Address,
        slot: Slot,
        blobs: BlobTransactionSidecarVariant,
    ) -> Self {
        Self {
            slot,
            attester,
            publisher,
            bundle: None,
            blobs,
            sent_at: BTreeMap::new(),
            refused_for_its_kind: None,
            cancelled_nonce: None,
            rest: None,
            gas_limit: None,
            with_votes: None,
            reverted: 0,
            is_rejected_by_rollup: false,
            obstacle: LatestMissCause::default(),
        }
    }

    /// Checks whether `attempt` was recorded for this job. A slot's bundle and its other calls are separate jobs, but either may
    /// send the slot's cancellation.
    pub(crate) fn owns(&self, attempt: &RecordedAttempt) -> bool {
        let request = &attempt.request;
        let is_same_kind = request.bundle_duty().is_some() == self.bundle.is_some();
        request.slot == self.slot && (is_same_kind || request.content.is_cancellation())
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
            let problem = if self.bundle.is_some() { "not published yet" } else { "the slot's votes are not sent yet" };
            tracing::warn!(slot = %self.slot, publisher = %self.publisher, reason, "{problem}");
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

    /// Checks whether the reason why the checkpoint is not on L1 may lie with this replica alone.
    pub(crate) fn obstacle_may_be_local(&self) -> bool {
        !self.is_rejected_by_rollup && self.obstacle.may_be_local()
    }

    /// Returns the final report for a slot whose checkpoint did not reach L1.
    pub(crate) fn into_miss_report(self) -> PublishReport {
        let (miss_cause, detail) = self.obstacle.into_cause();
        PublishReport { slot: self.slot, cause: miss_cause, detail }
    }
}
