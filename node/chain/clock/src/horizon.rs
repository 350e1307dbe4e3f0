//! Keeps the signing log's horizon up to date. The horizon is the latest slot for which claims are admitted (safety rule R7).

use std::sync::Arc;
use std::time::{Duration, Instant};

use ollin_consensus::SigningLog;
use ollin_protocol::schedule::Schedule;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::head::HeadFeed;
use crate::verified_clock::VerifiedClock;

/// The interval at which the signing log's horizon is recomputed from the clock.
const UPDATE_INTERVAL: Duration = Duration::from_millis(50);

/// A task that tracks the current time, verified against L1, and sets the signing log's horizon from it. Clones share the same
/// clock state.
#[derive(Clone)]
pub struct HorizonUpdater {
    log: SigningLog,
    head: HeadFeed,
    schedule: Schedule,
    /// The clock verified against L1. The lock is held while the time is read and the horizon is set, so that an older reading
    /// never overwrites a newer one.
    clock: Arc<Mutex<VerifiedClock>>,
}

impl HorizonUpdater {
    /// Creates the task that sets the horizon of `log` from this host's clocks and the L1 head.
    pub fn new(log: SigningLog, head: impl Into<HeadFeed>, schedule: Schedule) -> Self {
        Self { log, head: head.into(), schedule, clock: Arc::new(Mutex::new(VerifiedClock::new(schedule))) }
    }

    /// Updates the horizon periodically until `shutdown` is cancelled.
    ///
    /// This is a task of its own, so slow work on a slot cannot delay it. It also runs on followers, because a newly elected
    /// leader may need the horizon to close the slots that have begun.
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
            tokio::time::sleep(UPDATE_INTERVAL).await;
        }
    }

    /// Reads the clock and sets the log's horizon to the slot of the next L1 block. No other code admits claims based on a clock.
    ///
    /// Returns the verified time since the Unix epoch. If the time cannot be verified, it clears the horizon and returns `None`.
    pub fn advance(&self) -> Option<Duration> {
        let mut looks = self.clock.lock();
        let present = looks.read(crate::now(), Instant::now(), self.head.latest().map(|head| head.timestamp));
        match present.and_then(|present| self.schedule.slot_of_next_block(present.as_secs())) {
            Some(latest) => self.log.set_slot_horizon(latest),
            None => self.log.forget_slot_horizon(),
        }
        present
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use ollin_consensus::certificates::{self, NewReplica};
    use ollin_consensus::{ClaimError, ClaimRejection, ClaimRequest, ConsensusConfig, DutyKind};
    use ollin_l1::L1Block;
    use ollin_protocol::official::HashForm;
    use ollin_protocol::payload::{DutyPayload, OpaquePayload};
    use ollin_protocol::units::{L1BlockNumber, ReplicaId, Slot};
    use tokio::sync::watch;

    use super::*;
    use crate::head::HeadSource;

    /// Returns the log's horizon, taken from the refusal of a claim for a slot far in the future.
    async fn horizon_of(log: &SigningLog) -> Option<u64> {
        let (slot, kind) = (Slot::new(u64::MAX), DutyKind::Attestation);
        let payload = DutyPayload::Opaque(OpaquePayload { slot, kind, hash: Default::default(), form: HashForm::Digest });
        let refused = log.claim(vec![ClaimRequest { duties: Vec::new(), payload }], Instant::now()).await;
        let Err(ClaimError::Refused(ClaimRejection::TooEarly { horizon, .. })) = refused else { panic!("{refused:?}") };
        horizon.map(Slot::get)
    }

    #[tokio::test]
    async fn the_horizon_follows_l1_where_no_slot_is_worked_and_nobody_leads() {
        let directory = tempfile::tempdir().unwrap();
        let (replica, listen) = (ReplicaId::new(1), TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap());
        certificates::create(directory.path(), &[NewReplica::full(replica, listen.to_string())]).unwrap();
        let files = directory.path().join("replica-1");
        let log = SigningLog::open(ConsensusConfig::new(files.join("store"), files, replica, listen)).await.unwrap();
        let genesis_time = crate::now().as_secs();
        let schedule = Schedule { genesis_time, slot_duration: 3600, epoch_duration: 32, ethereum_slot_duration: 12 };
        let ((head, feed), shutdown) = (watch::channel(None), CancellationToken::new());
        let task =
            tokio::spawn(HorizonUpdater::new(log.clone(), HeadFeed(HeadSource::Poll(feed)), schedule).run(shutdown.clone()));

        let (mut tick, deadline) = (tokio::time::interval(UPDATE_INTERVAL), Instant::now() + Duration::from_secs(60));
        for (after_s, expected) in [(0, Some(0)), (3590, Some(1)), (36_000, None), (3591, Some(1))] {
            let timestamp = genesis_time + after_s;
            head.send_replace(Some(L1Block { number: L1BlockNumber::new(after_s), hash: Default::default(), timestamp }));
            while horizon_of(&log).await != expected {
                assert!(tick.tick().await.into_std() < deadline, "a head {after_s} s after genesis: expected {expected:?}");
            }
        }
        shutdown.cancel();
        task.await.unwrap();
        log.shutdown().await;
    }
}
