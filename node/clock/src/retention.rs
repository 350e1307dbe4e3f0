//! The task that keeps the log's state small: the leader lets go of payloads and records whose slots are final on L1.
//!
//! The guard clamps both lines by what it bound itself: an L1 that lies about finality takes nothing of the present (safety rule R19).

use std::time::{Duration, Instant};

use ollin_consensus::{CommandError, Phase, SigningLog};
use ollin_l1::Outline;
use ollin_protocol::units::Slot;
use tokio_util::sync::CancellationToken;

/// The shortest pause between two looks, and how long one command may take.
const EVERY: Duration = Duration::from_secs(2);
/// The watermark is raised every so many slots: one small entry of the log for that many slots of records.
const WATERMARK_STEP: u64 = 32;

/// Drops payloads and raises the watermark while this replica acts.
pub struct Retention {
    log: SigningLog,
    l1: Outline,
    /// The slot up to which this process last asked to drop payloads.
    dropped: Option<Slot>,
    /// The slot up to which this process last asked to raise the watermark.
    raised: Option<Slot>,
}

impl Retention {
    /// One that has asked for nothing yet.
    pub const fn new(log: SigningLog, l1: Outline) -> Self {
        Self { log, l1, dropped: None, raised: None }
    }

    /// Runs until `shutdown`.
    pub async fn run(mut self, shutdown: CancellationToken) {
        while shutdown.run_until_cancelled(self.look()).await.is_some() {}
    }

    async fn look(&mut self) {
        tokio::time::sleep(EVERY.max(Duration::from_secs(self.l1.schedule().ethereum_slot_duration))).await;
        let acts = self.log.role().borrow().active_term().is_some();
        if acts
            && self.log.view().phase == Phase::Open
            && let Some(slot) = self.final_slot().await
            && let Err(error) = self.let_go(slot).await
        {
            tracing::debug!(%error, "payloads and records are kept for now");
        }
    }

    async fn final_slot(&self) -> Option<Slot> {
        let block =
            self.l1.finalized().await.inspect_err(|error| tracing::debug!(%error, "L1 does not tell what is final")).ok()?;
        self.l1.schedule().slot_at(block.timestamp)?.previous()
    }

    async fn let_go(&mut self, final_slot: Slot) -> Result<(), CommandError> {
        let line = self.unneeded(final_slot);
        if self.dropped < Some(line) {
            self.log.drop_payloads(line, Instant::now() + EVERY).await?;
            self.dropped = Some(line);
        }
        if self.raised.is_none_or(|raised| final_slot >= raised.saturating_add(WATERMARK_STEP)) {
            self.log.raise_watermark(final_slot, Instant::now() + EVERY).await?;
            self.raised = Some(final_slot);
        }
        Ok(())
    }

    /// The last slot whose payloads neither an unsettled attempt needs, nor an official node, which is served for a slot after its end.
    fn unneeded(&self, final_slot: Slot) -> Slot {
        let served = final_slot.saturating_sub(self.log.drop_in().family().map_or(0, |_| 1));
        let states = self.log.publishers().into_iter().map(|publisher| self.log.publisher_state(publisher));
        let attempts =
            states.flat_map(|state| state.open.into_iter().chain(state.mined.into_iter().flat_map(|mined| mined.attempts)));
        attempts.filter_map(|attempt| attempt.request.slot.previous()).fold(served, Slot::min)
    }
}
