//! Keeps the signing log's state small. The leader drops the payloads and records of slots that are final on L1.
//!
//! The guard limits what is dropped, based on the slots in which it has bound duties. An L1 endpoint that reports false finality
//! therefore cannot remove current records (safety rule R19).

use std::time::{Duration, Instant};

use ollin_consensus::{CommandError, SetupPhase, SigningLog};
use ollin_l1::{RollupBasics, ServedRollups};
use ollin_protocol::units::Slot;
use tokio_util::sync::CancellationToken;

/// The minimum interval between checks of L1's finality. It is also the timeout for the signing log's commands that drop payloads
/// and raise the watermark.
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The number of slots by which finality must advance before the watermark is raised again. One small log entry then removes that
/// many slots of records.
const WATERMARK_STEP: u64 = 32;

/// A task that drops one rollup's old payloads and raises its watermark while this replica is the active leader.
pub struct Retention {
    log: SigningLog,
    l1: RollupBasics,
    /// The last slot up to which this process requested that payloads be dropped.
    dropped: Option<Slot>,
    /// The last slot to which this process requested that the watermark be raised.
    raised: Option<Slot>,
}

impl Retention {
    /// Runs one task for each rollup, until `shutdown` is cancelled.
    pub async fn run_for_all(log: SigningLog, rollups: ServedRollups, shutdown: CancellationToken) {
        let tasks = rollups.for_each(|l1| Self { log: log.clone(), l1, dropped: None, raised: None }.run());
        shutdown.run_until_cancelled(tasks).await;
    }

    async fn run(mut self) {
        loop {
            self.poll().await;
        }
    }

    async fn poll(&mut self) {
        tokio::time::sleep(MIN_POLL_INTERVAL.max(Duration::from_secs(self.l1.schedule().ethereum_slot_duration))).await;
        let acts = self.log.role().borrow().active_term().is_some();
        if acts
            && self.log.view().phase == SetupPhase::Open
            && let Some(slot) = self.final_slot().await
            && let Err(error) = self.drop_finalized(slot).await
        {
            tracing::debug!(%error, "cannot drop old payloads and records, will retry");
        }
    }

    async fn final_slot(&self) -> Option<Slot> {
        let block =
            self.l1.finalized().await.inspect_err(|error| tracing::debug!(%error, "cannot read the finalized L1 block")).ok()?;
        self.l1.schedule().slot_at(block.timestamp)?.previous()
    }

    async fn drop_finalized(&mut self, final_slot: Slot) -> Result<(), CommandError> {
        let Some(rollup) = self.log.on_rollup(self.l1.rollup().address) else { return Ok(()) };
        let line = self.last_droppable_slot(final_slot);
        if self.dropped < Some(line) {
            rollup.drop_payloads(line, Instant::now() + MIN_POLL_INTERVAL).await?;
            self.dropped = Some(line);
        }
        if self.raised.is_none_or(|raised| final_slot >= raised.saturating_add(WATERMARK_STEP)) {
            rollup.raise_watermark(final_slot, Instant::now() + MIN_POLL_INTERVAL).await?;
            self.raised = Some(final_slot);
        }
        Ok(())
    }

    /// Returns the last slot whose payloads can be dropped from the signing log, given that `final_slot` is final on L1. Payloads
    /// are kept while an unsettled L1 attempt needs them. A cluster that signs for official nodes keeps them one slot longer,
    /// because it serves a node's requests until one slot after the slot ends.
    fn last_droppable_slot(&self, final_slot: Slot) -> Slot {
        let served = final_slot.saturating_sub(self.log.drop_in().family().map_or(0, |_| 1));
        // Ollin's own sequencer publishes only on the first rollup, so the slots of all attempts are that rollup's.
        if self.log.first_rollup().view().is_some_and(|first| first.address != self.l1.rollup().address) {
            return served;
        }
        let states = self.log.publishers().into_iter().map(|publisher| self.log.publisher_state(publisher));
        let attempts =
            states.flat_map(|state| state.open.into_iter().chain(state.mined.into_iter().flat_map(|mined| mined.attempts)));
        attempts.filter_map(|attempt| attempt.request.slot.previous()).fold(served, Slot::min)
    }
}
