//! A simulated replica that only signs. It answers claims as the ports do.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_clock::{HorizonUpdater, TimeSources};
use ollin_consensus::simulation::ProcessId;
use ollin_consensus::{DutyRecord, HoldRefusal, HoldRequest, LogError, RulesVersion, SetupPhase, SigningLog};
use ollin_drop_in::{ReplicaAvailability, is_slot_over, is_unavailability};
use ollin_guard::{Binding, Usage};
use ollin_leader_policy::SelectorSettings;
use ollin_leader_policy::fitness::HealthReport;
use ollin_protocol::official::Family;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::endpoints::{HostTimeSources, SimulatedEndpoints};
use super::rollup::{FIRST, START};
use super::{LEAVING_KEY, pick};
use crate::simulation::leader_policy::SimulatedLeaderPolicy;
use crate::simulation::network::world;
use crate::simulation::payload::ATTESTER;
use crate::simulation::process::{ProcessContext, pause};
use crate::simulation::trace::{HostId, SimulationEvent};

/// The interval at which a replica repeats a step of its set-up, and at which its time is compared with the true time.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time after which the outcome of a claim or a command is unknown.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The running replicas, which nodes and operators can reach. Clones share the same state.
#[derive(Clone, Default)]
pub(in crate::simulation) struct SigningReplicas {
    running: Arc<Mutex<BTreeMap<HostId, SigningReplica>>>,
}

#[derive(Clone)]
pub(super) struct SigningReplica {
    pub(super) process: ProcessId,
    pub(super) site: Arc<ProcessContext>,
    pub(super) log: SigningLog,
    pub(super) horizon: HorizonUpdater,
    pub(super) sources: HostTimeSources,
    availability: Arc<ReplicaAvailability>,
}

/// A replica's answer to a claim.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ClaimAnswer {
    Granted,
    Refused,
    /// The slot is beyond the leader's horizon. The ports and the nodes repeat such a claim.
    TooEarly,
    /// The replica cannot decide, and the companion may try another one.
    Unavailable,
}

impl SigningReplicas {
    /// Runs the current process as a replica that only signs, until it is killed.
    pub(in crate::simulation) async fn run(self, site: Arc<ProcessContext>, log: SigningLog, endpoints: SimulatedEndpoints) {
        let sources = HostTimeSources::new(&site, endpoints);
        let horizon = HorizonUpdater::with_stored_schedule(log.clone(), sources.clone());
        let availability = Arc::new(ReplicaAvailability::new(log.drop_in(), site.timers));
        let replica = SigningReplica {
            process: world().current_process(),
            site,
            log,
            horizon,
            sources,
            availability: Arc::clone(&availability),
        };
        drop(world().spawn(async move { availability.keep_probing().await }));
        drop(world().spawn(replica.clone().run_leader_policy()));
        self.running.lock().insert(replica.site.host, replica.clone());
        drop(world().spawn(replica.horizon.clone().run(CancellationToken::new())));
        drop(world().spawn(replica.clone().record_lag()));
        replica.set_up().await;
    }

    pub(in crate::simulation) fn ended(&self, host: HostId) {
        self.running.lock().remove(&host);
    }

    pub(super) fn all(&self) -> Vec<SigningReplica> {
        self.running.lock().values().cloned().collect()
    }

    pub(super) fn any(&self) -> Option<SigningReplica> {
        pick(&self.all())
    }

    /// Returns a replica that takes itself for the active leader.
    pub(super) fn leader(&self) -> Option<SigningReplica> {
        self.running.lock().values().rfind(|replica| replica.log.role().borrow().active_term().is_some()).cloned()
    }
}

impl SigningReplica {
    /// Waits for L1 to confirm the schedule, and then takes the steps that open a cluster. A restore can undo any of them.
    async fn set_up(&self) {
        while self.sources.first_view().is_none() {
            pause(POLL_INTERVAL).await;
        }
        self.horizon.confirm_schedule().await;
        // A step that fails is repeated, so its error is ignored.
        while self.log.view().phase != SetupPhase::Open || self.log.rollup_parameters().is_none() {
            pause(POLL_INTERVAL / 4).await;
            if self.log.view().phase == SetupPhase::Open {
                drop(self.log.record_rollup_parameters(self.site.rollups.parameters(FIRST), deadline()).await);
            } else if self.site.replicas.first() == Some(&self.site.replica) {
                self.create().await;
            }
        }
    }

    async fn create(&self) {
        if self.log.rules() < RulesVersion::ROLLUPS {
            drop(self.log.upgrade().await);
        } else if self.log.drop_in().declare_family(Family::V5).await.is_ok()
            && let Ok(floor) = self.horizon.slot_limit(Usage::DropIn)
        {
            let attesters = [ATTESTER, LEAVING_KEY].map(|attester| (attester, Usage::DropIn)).into();
            drop(self.log.create_cluster(Binding { chain_id: 1, rollup: FIRST, attesters }, floor).await);
        }
    }

    async fn run_leader_policy(self) {
        let l1_slot = Duration::from_secs(self.sources.schedule().ethereum_slot_duration);
        let settings = SelectorSettings::new(self.site.rollups.slot(), Some(l1_slot), self.site.timers);
        let policy = SimulatedLeaderPolicy::new(&self.site, &self.log, settings);
        policy.run(|| self.readings(), || self.sources.wall_clock()).await;
    }

    /// Returns the measurements of this host. An L1 block has its timestamp as its number.
    fn readings(&self) -> HealthReport {
        let heads = self.sources.head_times();
        let clock = self.horizon.read();
        let used = heads.iter().enumerate().filter(|(position, _)| !clock.endpoints_ahead.contains(position));
        let l1_head = used.filter_map(|(_, head)| head.timestamp).max();
        HealthReport {
            can_grant: clock.allows_grants(&self.log),
            l1_endpoints: u16::try_from(heads.len()).unwrap_or(u16::MAX),
            l1_endpoints_up: heads.iter().map(|head| u16::from(!head.is_down)).sum(),
            l1_head,
            archiver_block: l1_head,
            ..HealthReport::default()
        }
    }

    /// Records when the replica's verified time begins and ceases to be more than a slot behind the true time.
    async fn record_lag(self) {
        let mut has_lagged = false;
        loop {
            let limit = START + world().elapsed() - self.site.rollups.slot();
            let lags = self.horizon.advance().is_some_and(|time| time < limit);
            if std::mem::replace(&mut has_lagged, lags) != lags {
                self.site.record(SimulationEvent::TimeLags { host: self.site.host, lags });
            }
            pause(POLL_INTERVAL).await;
        }
    }

    /// Decides on a node's claim by the rules of the database port. It takes a duty over at once wherever the log allows that.
    pub(super) async fn claim(&self, rollup: Address, mut hold: HoldRequest) -> ClaimAnswer {
        let clock = self.horizon.read();
        let Ok(now) = self.availability.can_claim(clock.time) else { return ClaimAnswer::Unavailable };
        let Some(log) = self.log.drop_in().on_rollup(rollup) else { return ClaimAnswer::Refused };
        let current = self.site.rollups.of(rollup).slot_at(now.as_secs()).unwrap_or_default();
        match is_slot_over(hold.duty.slot, current, || clock.is_confirmed()) {
            Ok(false) => {}
            Ok(true) => return ClaimAnswer::Refused,
            Err(_) => return ClaimAnswer::Unavailable,
        }
        let record = log.record(&hold.duty).filter(|_| log.allows_take_over(hold.duty.kind));
        hold.replaces = record.as_ref().and_then(DutyRecord::held_by).map(|holder| holder.token.clone());
        let (duty, hash, asked_at) = (hold.duty, hold.hash, world().elapsed());
        match log.hold(hold, deadline()).await {
            Ok(grant) => {
                // The log stores the hash of an official node's message, and computes the root from it.
                self.site.record_signature(&self.log, &grant, hash, asked_at);
                ClaimAnswer::Granted
            }
            Err(error) => {
                self.site.not_granted(duty, &error);
                if is_unavailability(&error) {
                    return ClaimAnswer::Unavailable;
                }
                if matches!(error, LogError::Refused(HoldRefusal::TooEarly { .. })) {
                    ClaimAnswer::TooEarly
                } else {
                    ClaimAnswer::Refused
                }
            }
        }
    }
}

/// Returns the deadline of a claim or a command that is sent now.
pub(super) fn deadline() -> Instant {
    ollin_consensus::runtime::now() + REQUEST_TIMEOUT
}
