//! Keeps the signing log's state small. The leader drops the payloads and records of slots that are final on L1.
//!
//! The guard limits what is dropped, based on the slots in which it has bound duties. An L1 endpoint that reports false finality
//! therefore cannot remove current records (safety rule R19).

use std::time::{Duration, Instant};

use ollin_consensus::{CommandError, SetupPhase, SigningLog};
use ollin_l1::{RollupBasics, ServedRollups};
use ollin_protocol::units::Slot;

/// The timeout for the signing log's commands that drop payloads and raise the watermark.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(2);

/// The number of slots by which finality must advance before the watermark is raised again. One small log entry then removes that
/// many slots of records.
const WATERMARK_STEP: u64 = 32;

/// The leader's progress in dropping one rollup's old payloads and raising its watermark.
pub struct Retention {
    log: SigningLog,
    l1: RollupBasics,
    /// The last slot up to which this process requested that payloads be dropped.
    dropped: Option<Slot>,
    /// The last slot to which this process requested that the watermark be raised.
    raised: Option<Slot>,
}

impl Retention {
    /// Reads L1's finality once in each slot of the rollup `first`, and applies it to all rollups, forever.
    pub async fn run_for_all(log: SigningLog, first: RollupBasics, rollups: ServedRollups) -> ! {
        let mut ticker = first.slot_ticker();
        let mut retentions = Vec::new();
        loop {
            ticker.next_slot().await;
            let is_leader = log.role().borrow().active_term().is_some();
            if !is_leader || log.view().phase != SetupPhase::Open {
                continue;
            }
            let finalized =
                first.finalized().await.inspect_err(|error| tracing::debug!(%error, "cannot read the finalized L1 block"));
            let Ok(finalized) = finalized else { continue };
            let new = rollups.all().into_iter().skip(retentions.len());
            retentions.extend(new.map(|rollup| Self { log: log.clone(), l1: rollup.l1, dropped: None, raised: None }));
            for retention in &mut retentions {
                if let Some(slot) = retention.l1.schedule().slot_at(finalized.timestamp).and_then(Slot::previous)
                    && let Err(error) = retention.drop_finalized(slot).await
                {
                    tracing::debug!(%error, "cannot drop old payloads and records, will retry");
                }
            }
        }
    }

    async fn drop_finalized(&mut self, final_slot: Slot) -> Result<(), CommandError> {
        let Some(rollup) = self.log.on_rollup(self.l1.rollup().address) else { return Ok(()) };
        let line = self.last_droppable_slot(final_slot);
        if self.dropped < Some(line) {
            rollup.drop_payloads(line, Instant::now() + self.log.pace().stretch(COMMAND_TIMEOUT)).await?;
            self.dropped = Some(line);
        }
        if self.raised.is_none_or(|raised| final_slot >= raised.saturating_add(WATERMARK_STEP)) {
            rollup.raise_watermark(final_slot, Instant::now() + self.log.pace().stretch(COMMAND_TIMEOUT)).await?;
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
