//! Keeps the signing log's horizon up to date. The horizon is the latest slot for which claims are admitted (safety rule R7).
//!
//! The task uses the monotonic clock and the timers of the signing log's runtime, so that the simulation can run it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ollin_consensus::{LimitError, SigningLog, SlotDoubt, Usage, runtime};
use ollin_protocol::units::Slot;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::clock_jump::{JumpCheck, exchange_jumps};
use crate::comparison::{ReportedDuration, TimeComparison, compare_times};
use crate::lagging_limit::{LimitCheck, longest_slot};
use crate::lending::{TimeResponse, exchange_time};
use crate::limit_exchange::exchange_limits;
use crate::time_sources::TimeSources;
use crate::verified_clock::{ClockReading, TimeSource, TimeSupport, VerifiedClock};

/// The interval at which the signing log's horizon is recomputed while the time is known.
const UPDATE_INTERVAL_MS: u32 = 250;
/// The interval at which the clock is read again while the time is unknown.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The number of slots after a claim for which its duty may still be requested: one of look-ahead, its own, and one for a late
/// request. The horizon adds an L1 slot.
const CLAIM_LIFETIME_SLOTS: u32 = 3;

/// A task that tracks the verified time and sets the signing log's horizon from it. Clones share the same clock state.
#[derive(Clone)]
pub struct HorizonUpdater {
    pub(crate) log: SigningLog,
    pub(crate) sources: Arc<dyn TimeSources>,
    /// The verified clock. The lock is held while the time is read and the horizon is set, so that an older reading never
    /// overwrites a newer one.
    clock: Arc<Mutex<VerifiedClock>>,
    /// The state of the check of recent limits. Whoever needs both locks takes that of `clock` first.
    limit_check: Arc<Mutex<LimitCheck>>,
    /// The state of the check of a clock jump. Whoever needs both locks takes that of `clock` first.
    pub(crate) jump_check: Arc<Mutex<JumpCheck>>,
}

impl HorizonUpdater {
    /// Creates the task that sets the horizon of `log` from this host's clocks and the heads of the L1 endpoints.
    pub fn new(log: SigningLog, sources: impl TimeSources) -> Self {
        Self {
            log,
            clock: Arc::new(Mutex::new(VerifiedClock::new(sources.schedule()))),
            jump_check: Arc::default(),
            limit_check: Arc::default(),
            sources: Arc::new(sources),
        }
    }

    /// Creates the task for a replica that has taken the rollup's schedule from the signing log. It can only borrow another
    /// replica's time until [`Self::confirm_schedule`] is called.
    pub fn with_stored_schedule(log: SigningLog, sources: impl TimeSources) -> Self {
        Self {
            log,
            clock: Arc::new(Mutex::new(VerifiedClock::with_stored_schedule(sources.schedule()))),
            jump_check: Arc::default(),
            limit_check: Arc::default(),
            sources: Arc::new(sources),
        }
    }

    /// Records that L1 has confirmed the stored schedule. All endpoints are asked first, so that the quickest endpoint does not
    /// verify a time that a slower endpoint contradicts.
    pub async fn confirm_schedule(&self) {
        self.sources.probe_all().await;
        self.clock.lock().confirm_schedule();
    }

    /// Checks whether this process has read the rollup's schedule from L1.
    pub fn is_schedule_confirmed(&self) -> bool {
        self.clock.lock().is_schedule_confirmed()
    }

    /// Updates the horizon periodically, and exchanges times and limits with other replicas, until `shutdown` is cancelled.
    ///
    /// This is a task of its own, so slow work on a slot cannot delay it. It also runs on followers, because a newly elected
    /// leader may need the horizon to close the slots that have begun.
    pub async fn run(self, shutdown: CancellationToken) {
        let lacks_confirmation = Notify::new();
        let has_jumped = Notify::new();
        let updating = async {
            let mut before = ClockReading::default();
            while !shutdown.is_cancelled() {
                let reading = self.read();
                self.log_changes(&before, &reading);
                if reading.support != TimeSupport::L1 {
                    lacks_confirmation.notify_one();
                }
                if reading.doubt == Some(SlotDoubt::ClockJump) {
                    has_jumped.notify_one();
                }
                runtime::sleep(reading.time.map_or(RETRY_INTERVAL, time_until_update)).await;
                before = reading;
            }
        };
        let schedule = self.sources.schedule();
        tokio::select! {
            biased;
            () = updating => {}
            never = exchange_limits(&self, &schedule) => match never {},
            never = exchange_time(&self, &lacks_confirmation) => match never {},
            never = exchange_jumps(&self, &has_jumped) => match never {},
        }
    }

    /// Updates the log's horizon, and returns the time since the Unix epoch up to which claims are admitted, if it is known.
    pub fn advance(&self) -> Option<Duration> {
        self.read().time
    }

    /// Reads the clock and updates the log's horizon. If the time holds although some L1 endpoints are ahead of it, requests pass
    /// those endpoints over.
    pub fn read(&self) -> ClockReading {
        let schedule = self.sources.schedule();
        let mut clock = self.clock.lock();
        let wall = self.sources.wall_clock();
        let mut reading = clock.read(wall, runtime::now(), &self.sources.head_times());
        if let Some(next_block) = reading.next_block(&schedule).filter(|_| reading.support == TimeSupport::L1) {
            self.log.confirm_begun_slot(next_block.slot);
        }
        let has_open_jump = !self.jump_check.lock().check_and_demand(&self.log, &schedule, (wall, reading.time));
        let has_low_limit = !self.limit_check.lock().check_and_demand(&self.log, &schedule, &reading);
        reading.doubt = has_open_jump.then_some(SlotDoubt::ClockJump).or(has_low_limit.then_some(SlotDoubt::LowLimit));
        self.log.set_slot_doubt(reading.doubt);
        if reading.doubt.is_some() {
            reading.withheld_time = reading.time.take();
        }
        let claim_lifetime = longest_slot(&self.log, &schedule).saturating_mul(CLAIM_LIFETIME_SLOTS);
        self.log.set_wait_after_boot(claim_lifetime.saturating_add(Duration::from_secs(schedule.ethereum_slot_duration)));
        reading.set_horizon(&self.log, &schedule);
        self.sources.pass_over(if reading.time.is_some() { &reading.endpoints_ahead } else { &[] });
        reading
    }

    /// Reads the clock, and returns the slot for a floor or a release. See [`SigningLog::slot_limit`].
    ///
    /// # Errors
    /// [`LimitError`].
    pub fn slot_limit(&self, usage: Usage) -> Result<Slot, LimitError> {
        self.read();
        self.log.slot_limit(usage)
    }

    pub(crate) fn borrow(&self, lent: Duration) {
        let required_horizon = self.log.horizon_of_bound_duties();
        self.clock.lock().borrow(lent, (self.sources.wall_clock(), runtime::now()), required_horizon);
    }

    /// Compares this replica's time with the times in `responses`, and gives it up if it is outvoted (safety rule R36).
    pub(crate) fn compare_time(&self, responses: &[TimeResponse]) {
        let mut clock = self.clock.lock();
        let Some(comparison) = self.compare_with_responses(&mut clock, responses) else { return };
        // A replica that is cut off has compared nothing. The only voter of a cluster needs no response.
        let has_compared = !responses.is_empty() || comparison == TimeComparison::Agreed;
        if has_compared && clock.record_comparison(comparison, crate::lending::pace_of_links(&self.log)) {
            self.log.forget_slot_horizon();
            self.log.forget_unconfirmed_slots();
        }
    }

    /// Checks whether this replica has a time, and no quorum among it and `responses` agrees on any.
    pub(crate) fn is_undecided(&self, responses: &[TimeResponse]) -> bool {
        self.compare_with_responses(&mut self.clock.lock(), responses) == Some(TimeComparison::Undecided)
    }

    /// Compares the time of `clock` with `responses`. Returns `None` if the clock has no time.
    fn compare_with_responses(&self, clock: &mut VerifiedClock, responses: &[TimeResponse]) -> Option<TimeComparison> {
        let now = runtime::now();
        let time = clock.read(self.sources.wall_clock(), now, &self.sources.head_times()).time?;
        let own = ReportedDuration { replica: self.log.replica(), least: time, most: time };
        let others: Vec<_> = responses.iter().filter_map(|response| response.time_at(now)).collect();
        let slot = Duration::from_secs(self.sources.schedule().slot_duration);
        Some(compare_times(own, &others, slot, &|replicas| self.log.is_quorum(replicas)))
    }

    /// Records that a quorum has answered requests for the limits' ages that were sent at `sent` or later.
    pub(crate) fn record_age_comparison(&self, sent: Instant) {
        self.limit_check.lock().ages_compared_at = Some(sent);
    }

    fn log_changes(&self, before: &ClockReading, now: &ClockReading) {
        let source = |reading: &ClockReading| reading.time.map(|_| reading.source);
        match source(now) {
            unchanged if unchanged == source(before) => {}
            None if now.is_outvoted => {
                tracing::warn!("this host's clock is more than a slot from a quorum's: no claims until it is set")
            }
            None if now.doubt == Some(SlotDoubt::ClockJump) => {
                tracing::warn!("this host's clock has jumped ahead by more than a slot: no claims until that is checked")
            }
            None if now.withheld_time.is_some() => {
                tracing::warn!("a recent closing or floor seems too low: no claims until that is checked")
            }
            None => tracing::warn!("clock and L1 are more than a slot apart: no claims until they agree again"),
            Some(TimeSource::Borrowed) => tracing::info!("L1 does not confirm the time, so it is taken from another replica"),
            Some(TimeSource::OldBlock) => tracing::warn!("the clock agrees only with an old L1 block: check the clock and L1"),
            Some(TimeSource::NewBlock) => tracing::info!("clock and L1 agree"),
        }
        for position in now.endpoints_ahead.iter().filter(|position| !before.endpoints_ahead.contains(position)) {
            let endpoint = self.sources.endpoint_name(*position);
            tracing::warn!(%endpoint, "this L1 endpoint's newest block is more than a slot ahead of the clock");
        }
    }
}

/// Returns how long to wait at the time `now` for the next update. One update falls on each whole second, when a slot can begin.
fn time_until_update(now: Duration) -> Duration {
    Duration::from_millis((UPDATE_INTERVAL_MS - now.subsec_millis() % UPDATE_INTERVAL_MS).into())
}

#[cfg(test)]
mod tests {
    use ollin_consensus::certificates::{self, NewReplica};
    use ollin_consensus::{ClaimError, ClaimRejection, ClaimRequest, ConsensusConfig, DutyKind};
    use ollin_l1::{L1ClientConfig, RollupBasics, RollupId};
    use ollin_protocol::official::HashForm;
    use ollin_protocol::payload::{DutyPayload, OpaquePayload};
    use ollin_protocol::schedule::Schedule;
    use ollin_protocol::units::ReplicaId;
    use ollin_test_servers::json_rpc;
    use serde_json::{Value, json};
    use tokio::sync::watch;

    use super::*;

    /// Starts an L1 endpoint that answers only probes, with the timestamp in `head`, and returns a client for it.
    async fn endpoint(head: watch::Receiver<u64>, schedule: Schedule) -> RollupBasics {
        let block = move |_: &Value| json!({"number": "0x1", "timestamp": format!("{:#x}", *head.borrow())});
        let config = L1ClientConfig {
            rpc_urls: vec![json_rpc::serve_results(block).await],
            trace_urls: Vec::new(),
            consensus_urls: Vec::new(),
            blob_file_store_urls: Vec::new(),
            registry: Default::default(),
            rollup_version: None,
            expected_chain_id: None,
            ethereum_slot_duration: 1,
            request_timeout: Duration::from_secs(10),
        };
        let rollup = RollupId { chain_id: 1, address: Default::default() };
        RollupBasics::of_known_rollup(config, rollup, schedule, Default::default()).unwrap()
    }

    /// Returns the log's horizon, taken from the refusal of a claim for a slot far in the future.
    async fn horizon_of(log: &SigningLog) -> Option<u64> {
        let (slot, kind) = (Slot::new(u64::MAX), DutyKind::Attestation);
        let payload = DutyPayload::Opaque(OpaquePayload { slot, kind, hash: Default::default(), form: HashForm::Digest });
        let refused = log.claim(vec![ClaimRequest { duties: Vec::new(), payload }], Instant::now()).await;
        let Err(ClaimError::Refused(ClaimRejection::TooEarly { horizon, .. })) = refused else { panic!("{refused:?}") };
        horizon.map(Slot::get)
    }

    #[tokio::test]
    async fn the_highest_claimable_slot_follows_l1_time_even_without_duties_or_a_leader() {
        let directory = tempfile::tempdir().unwrap();
        let (replica, listen) = (ReplicaId::new(1), ollin_ports::free_address().unwrap());
        certificates::create(directory.path(), &[NewReplica::full(replica, listen.to_string())]).unwrap();
        let files = directory.path().join("replica-1");
        let log = SigningLog::open(ConsensusConfig::new(files.join("store"), files, replica, listen)).await.unwrap();
        let genesis_time = crate::now().as_secs();
        let schedule = Schedule { genesis_time, slot_duration: 3600, epoch_duration: 32, ethereum_slot_duration: 12 };
        let ((head, feed), shutdown) = (watch::channel(genesis_time), CancellationToken::new());
        let task = tokio::spawn(HorizonUpdater::new(log.clone(), endpoint(feed, schedule).await).run(shutdown.clone()));

        let (mut tick, deadline) = (tokio::time::interval(RETRY_INTERVAL), Instant::now() + Duration::from_secs(60));
        for (after_s, expected) in [(0, Some(0)), (3590, Some(1)), (36_000, None), (3591, Some(1))] {
            head.send_replace(genesis_time + after_s);
            while horizon_of(&log).await != expected {
                assert!(tick.tick().await.into_std() < deadline, "a head {after_s} s after genesis: expected {expected:?}");
            }
        }
        shutdown.cancel();
        task.await.unwrap();
        log.shutdown().await;
    }

    #[test]
    fn the_horizon_is_updated_at_the_start_of_each_second() {
        let waits = [7_000, 7_249, 7_760, 7_999].map(|now| time_until_update(Duration::from_millis(now)).as_millis());
        assert_eq!(waits, [250, 1, 240, 1]);
    }
}
