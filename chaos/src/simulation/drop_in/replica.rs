//! A simulated drop-in replica.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_clock::{HorizonUpdater, TimeSources};
use ollin_consensus::simulation::ProcessId;
use ollin_consensus::{LoginName, SetupPhase, SigningLog, SupportedRules};
use ollin_drop_in::{
    AllowedKeys, AnswerKind, ClaimContext, ClaimService, InsertOutcome, InsertRequest, NodeTimetable, PortActivity, RequestError,
};
use ollin_guard::{Binding, Usage};
use ollin_leader_policy::SelectorSettings;
use ollin_leader_policy::fitness::HealthReport;
use ollin_protocol::official::Family;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::LEAVING_KEY;
use super::companion::ReplicaResponse;
use super::endpoints::{HostTimeSources, SimulatedEndpoints};
use super::rollup::{FIRST, START};
use crate::simulation::leader_policy::SimulatedLeaderPolicy;
use crate::simulation::network::world;
use crate::simulation::payload::ATTESTER;
use crate::simulation::process::{ProcessContext, SignedRoot, pause};
use crate::simulation::trace::{HostId, SimulationEvent};

/// The interval at which a replica repeats a step of its set-up, and at which its time is compared with the true time.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time after which the outcome of a command is unknown.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

type HostSet = Arc<Mutex<BTreeSet<HostId>>>;

/// The running replicas, which nodes and operators can reach. Clones share the same state.
#[derive(Clone, Default)]
pub(in crate::simulation) struct SigningReplicas {
    running: Arc<Mutex<BTreeMap<HostId, SigningReplica>>>,
    with_old_login_keys: HostSet,
}

#[derive(Clone)]
pub(super) struct SigningReplica {
    pub(super) process: ProcessId,
    pub(super) site: Arc<ProcessContext>,
    pub(super) log: SigningLog,
    pub(super) horizon: HorizonUpdater,
    pub(super) sources: HostTimeSources,
    pub(super) claims: Arc<ClaimService>,
    with_old_login_keys: HostSet,
}

impl SigningReplicas {
    /// Runs the current process as a drop-in replica, until it is killed.
    pub(in crate::simulation) async fn run(self, site: Arc<ProcessContext>, log: SigningLog, endpoints: SimulatedEndpoints) {
        let sources = HostTimeSources::new(&site, endpoints);
        let horizon = HorizonUpdater::with_stored_schedule(log.clone(), sources.clone());
        let context = claim_context(&site, &log, &horizon, sources.clone());
        let (claims, recorder) = ClaimService::new(context, PortActivity::default(), CancellationToken::new());
        let claims = Arc::new(claims);
        let replica = SigningReplica {
            process: world().current_process(),
            site,
            log,
            horizon,
            sources,
            claims: Arc::clone(&claims),
            with_old_login_keys: Arc::clone(&self.with_old_login_keys),
        };
        drop(world().spawn(async move { claims.run().await }));
        drop(world().spawn(recorder.run()));
        drop(world().spawn(replica.clone().run_leader_policy()));
        self.running.lock().insert(replica.site.host, replica.clone());
        drop(world().spawn(replica.horizon.clone().run(CancellationToken::new())));
        drop(world().spawn(replica.clone().record_lag()));
        drop(world().spawn(replica.clone().watch_other_signers()));
        replica.set_up().await;
    }

    pub(in crate::simulation) fn ended(&self, host: HostId) {
        self.running.lock().remove(&host);
    }

    /// Leaves `host` with a login keys file that lists none of the attesters.
    pub(in crate::simulation) fn outdate_login_keys(&self, host: HostId) {
        self.with_old_login_keys.lock().insert(host);
    }

    pub(super) fn hosts(&self) -> Vec<HostId> {
        self.running.lock().keys().copied().collect()
    }

    pub(super) fn on(&self, host: HostId) -> Option<SigningReplica> {
        self.running.lock().get(&host).cloned()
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
                drop(self.log.record_rollup_parameters(self.site.rollups.parameters(FIRST), deadline(&self.log)).await);
            } else if self.site.replicas.first() == Some(&self.site.replica) {
                self.create().await;
            }
        }
    }

    async fn create(&self) {
        if self.log.rules() < SupportedRules::RELEASED.newest() {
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
        let settings = SelectorSettings::new(self.site.policy_slot, Some(l1_slot), self.site.timers);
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

    pub(super) fn keys_of(&self, login: &LoginName) -> AllowedKeys {
        let is_old = self.with_old_login_keys.lock().contains(&self.site.host);
        if is_old { AllowedKeys::Listed { login: login.to_string(), addresses: Arc::default() } } else { AllowedKeys::All }
    }

    /// Passes an `INSERT` to the claim service. A grant counts as a signature, whether or not it reaches the node.
    pub(super) async fn insert(
        &self,
        rollup: Address,
        insert: &InsertRequest,
        login: &LoginName,
    ) -> ReplicaResponse<InsertOutcome> {
        let InsertRequest { duty, hash, .. } = *insert;
        let asked_at = world().elapsed();
        let response = self.claims.insert(rollup, insert, None, &self.keys_of(login)).await.inspect_err(|error| {
            // An unavailable replica is asked twenty times a second, which would fill the trace.
            if !matches!(error, RequestError::Unavailable(_)) {
                self.site.not_granted(duty, error);
            }
        })?;
        if response.kind == AnswerKind::Delayed {
            self.site.record(SimulationEvent::StandbyClaimDecided { host: self.site.host, duty });
        }
        match &response.outcome {
            InsertOutcome::Granted => {
                let signed = SignedRoot { rollup, duty, root: Family::V5.form(duty.kind).root(hash) };
                // The log stores the hash of an official node's message, and computes the root from it.
                self.site.record_signature(&self.log, signed, hash, asked_at);
            }
            InsertOutcome::Refused(refusal) => self.site.not_granted(duty, refusal),
            InsertOutcome::Held(_) | InsertOutcome::Signed(_) | InsertOutcome::OtherRoot(_) => {}
        }
        Ok((response.outcome, response.kind))
    }
}

fn claim_context(site: &ProcessContext, log: &SigningLog, horizon: &HorizonUpdater, sources: HostTimeSources) -> ClaimContext {
    let [for_time, for_confirmation] = [horizon.clone(), horizon.clone()];
    ClaimContext {
        log: log.clone(),
        timers: site.timers,
        schedule: site.rollups.first(),
        node_timetable: NodeTimetable::default(),
        current_time: Box::new(move || for_time.advance()),
        is_time_confirmed: Box::new(move || for_confirmation.read().is_confirmed()),
        draining: Box::new(|| false),
        has_landed: Box::new(move |rollup, slot| sources.has_checkpoint(slot).filter(|_| rollup == FIRST)),
    }
}

/// Returns the deadline of a command that is sent now.
pub(super) fn deadline(log: &SigningLog) -> Instant {
    ollin_consensus::runtime::now() + log.pace().stretch(REQUEST_TIMEOUT)
}
