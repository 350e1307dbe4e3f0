//! The task that tells the log up to which slot claims are admitted (safety rule R7).

use std::sync::Arc;
use std::time::{Duration, Instant};

use ollin_consensus::SigningLog;
use ollin_protocol::schedule::Schedule;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::head::HeadFeed;
use crate::present::Present;

/// Pause between two looks at the clock.
const TICK: Duration = Duration::from_millis(50);

/// Keeps the present, and the log's horizon by it. All clones share one present.
#[derive(Clone)]
pub struct Horizon {
    log: SigningLog,
    head: HeadFeed,
    schedule: Schedule,
    /// Held while the clocks are read and the log is told, so that an older look never overwrites a newer one.
    present: Arc<Mutex<Present>>,
}

impl Horizon {
    /// The horizon of `log`, by this host's clocks and the head of L1.
    pub fn new(log: SigningLog, head: impl Into<HeadFeed>, schedule: Schedule) -> Self {
        Self { log, head: head.into(), schedule, present: Arc::new(Mutex::new(Present::new(schedule))) }
    }

    /// Keeps the horizon moving until `shutdown`, however long a slot's work takes, and also where this replica does not act: a new leader
    /// may have to close the slots that have begun.
    pub async fn run(self, shutdown: CancellationToken) {
        let mut was_known = false;
        while !shutdown.is_cancelled() {
            let is_known = self.advance().is_some();
            match (was_known, is_known) {
                (true, false) => tracing::warn!("clock and L1 are more than a slot apart: no claims until they agree again"),
                (false, true) => tracing::info!("clock and L1 agree"),
                (true, true) | (false, false) => {}
            }
            was_known = is_known;
            tokio::time::sleep(TICK).await;
        }
    }

    /// The one look at the clock that admits claims: up to the slot of the next L1 block. Returns the present, from 1970, if it is known.
    pub fn advance(&self) -> Option<Duration> {
        let mut looks = self.present.lock();
        let present = looks.look(crate::now(), Instant::now(), self.head.latest().map(|head| head.timestamp));
        match present.and_then(|present| self.schedule.slot_of_next_block(present.as_secs())) {
            Some(latest) => self.log.set_slot_horizon(latest),
            None => self.log.forget_slot_horizon(),
        }
        present
    }
}
