//! Runs the loop that hands leadership over when another replica is fitter, when an operator requests it, or when the process
//! shuts down.
//!
//! The decision rules are in [`crate::fitness`]. This loop collects their inputs and carries out their decision. It first waits
//! for a moment in the slot at which no step is half done. A hand-over is safe at any moment, because the successor finds
//! everything in the log. Waiting only saves the few hundred milliseconds of a re-execution.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use ollin_consensus::{HandOverError, HandOverRefusal, HandedOver, RaftTimers, Role, SigningLog};
use ollin_guard::{AttesterState, Usage};
use ollin_link::ServiceRequest;
use ollin_protocol::units::ReplicaId;
use ollin_schema::view::{FitnessName, LeadershipSection, ReplicaFitness, TimersSection};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use crate::chain_handles::ChainHandles;
use crate::clock_offset::exchange_wall_clocks;
use crate::cluster_fitness::{ClusterFitness, reasons};
use crate::fitness::{
    Assessment, ClusterBaseline, DebounceDelays, DebouncedClass, FitnessClass, HandOverDecision, HandOverHistory, HandOverInputs,
    HandOverRules, HealthReport, LeaveIntent, StayReason, decide, should_skip_election,
};
use crate::handle::{LeaderPolicyHandle, PolicyMessage};
use crate::health_collector::HealthCollector;
use crate::reports::{HealthReports, MemberHealth};
use crate::request::{LeaderChangeRequest, LeaderChangeResponse, REQUEST_SERVICE, refuse};
use crate::safe_point;
use crate::timers::{MeasuredLatency, TimerProfile, millis};

/// The interval at which the loop re-evaluates who should lead.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The polling interval while a hand-over waits for a moment in the slot at which it interrupts no work.
const SAFE_POINT_POLL_INTERVAL: Duration = Duration::from_millis(25);
/// The times for which a change of a replica's fitness class must last before it takes effect. Becoming unable to lead takes
/// effect sooner than any other change.
const DEBOUNCE_DELAYS: DebounceDelays = DebounceDelays { unable_ms: 3_000, other_ms: 10_000 };

/// The slot length assumed by a witness that does not read L1. The exact value matters little, because a witness hands over as
/// soon as it can, without backoff.
const WITNESS_SLOT_MS: u64 = 72_000;

/// The dependencies and settings of the leadership loop.
pub struct LeaderPolicyParts {
    pub log: SigningLog,
    /// The replicas' health reports. The caller must keep `HealthReports::exchange` running.
    pub reports: HealthReports,
    /// The handles to L1. This is `None` on a witness that does not read L1, and before L1 has first responded.
    pub chain: Option<ChainHandles>,
    /// True if this replica is a witness. A witness without L1 never skips an election in favour of a fitter replica, because it
    /// may be the only replica with the whole log.
    pub is_witness: bool,
    /// The data directory, whose disk is monitored for free space.
    pub data_directory: PathBuf,
    /// The configured profile on which Raft's timers are based.
    pub profile: TimerProfile,
    /// The Raft timers in effect.
    pub timers: RaftTimers,
    /// The maximum time that a hand-over waits for a moment in the slot at which it interrupts no work.
    pub safe_point_timeout: Duration,
}

/// A hand-over that has been decided, and waits for a moment in the slot at which it interrupts no work.
struct PendingHandOver {
    /// The successor, or `None` to pick the best voter when the hand-over starts.
    to: Option<ReplicaId>,
    cause: HandOverCause,
    because: String,
    until: Instant,
    replies: Vec<oneshot::Sender<LeaderChangeResponse>>,
    stops: Vec<oneshot::Sender<()>>,
}

/// The cause of a hand-over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HandOverCause {
    /// Another voter is fitter. Such a hand-over counts towards the backoff that prevents flapping.
    Fitness,
    /// An operator requested the hand-over, or the process is shutting down.
    Requested,
}

/// The loop that rates every replica's fitness and hands leadership over when another replica should lead.
pub struct LeaderPolicy {
    parts: LeaderPolicyParts,
    rules: HandOverRules,
    readings: HealthCollector,
    debounced: BTreeMap<ReplicaId, DebouncedClass>,
    leaving: LeaveIntent,
    pending: Option<PendingHandOver>,
    /// The replicas that failed to take over, each with the time until which it is not chosen again.
    declined: BTreeMap<ReplicaId, Instant>,
    started: Instant,
    requests: mpsc::Receiver<PolicyMessage>,
    /// The queue of leadership requests from other replicas, and the handle that forwards them to this loop. It is `None` once
    /// the loop has started.
    remote_requests: Option<(LeaderPolicyHandle, mpsc::Receiver<ServiceRequest>)>,
    view: watch::Sender<LeadershipSection>,
}

impl LeaderPolicy {
    /// Creates the loop and a handle to it. [`Self::run`] starts the loop.
    pub fn new(parts: LeaderPolicyParts) -> (Self, LeaderPolicyHandle) {
        let (link, asks) = parts.log.link(REQUEST_SERVICE);
        let (send, orders) = mpsc::channel(16);
        let (view, seen) = watch::channel(LeadershipSection::default());
        let wait = parts.safe_point_timeout + Duration::from_secs(10);
        let handle = LeaderPolicyHandle { log: parts.log.clone(), link, requests: send, view: seen, timeout: wait };
        let slot_ms =
            parts.chain.as_ref().map_or(WITNESS_SLOT_MS, |chain| chain.rollup.schedule().slot_duration.saturating_mul(1000));
        let readings = HealthCollector::new(&parts.log, parts.chain.as_ref(), parts.data_directory.clone());
        let leadership = Self {
            rules: HandOverRules::for_slots(slot_ms),
            readings,
            debounced: BTreeMap::new(),
            leaving: LeaveIntent::No,
            pending: None,
            declined: BTreeMap::new(),
            started: Instant::now(),
            requests: orders,
            remote_requests: Some((handle.clone(), asks)),
            view,
            parts,
        };
        (leadership, handle)
    }

    /// Runs the loop until `shutdown` is cancelled.
    pub async fn run(mut self, shutdown: CancellationToken) {
        let Some((handle, asks)) = self.remote_requests.take() else { return };
        tokio::select! {
            () = handle.serve(asks) => {}
            () = exchange_wall_clocks(self.parts.log.clone(), self.parts.reports.clone()) => {}
            () = self.poll_until(shutdown) => {}
        }
    }

    async fn poll_until(&mut self, shutdown: CancellationToken) {
        let mut tick = tokio::time::interval(POLL_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            let waiting = async {
                match self.pending {
                    Some(_) => tokio::time::sleep(SAFE_POINT_POLL_INTERVAL).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = shutdown.cancelled() => return,
                _ = tick.tick() => {}
                () = waiting => {}
                () = self.readings.changed() => {}
                Some(order) = self.requests.recv() => self.handle_message(order),
            }
            self.poll().await;
        }
    }

    fn handle_message(&mut self, order: PolicyMessage) {
        match order {
            PolicyMessage::Ask { ask: LeaderChangeRequest::Transfer { to }, reply } => self.transfer(to, reply),
            PolicyMessage::Ask { ask: LeaderChangeRequest::Drain { undo }, reply } => self.drain(undo, reply),
            PolicyMessage::Stop(done) => {
                self.leaving = LeaveIntent::Stopping;
                if self.parts.log.leadership().time_since_leader_contact().is_some()
                    || self.parts.log.leadership().best_successor().is_none()
                {
                    let _ = done.send(());
                    return;
                }
                self.schedule_hand_over(None, HandOverCause::Requested, "this replica is stopping".to_owned()).stops.push(done);
            }
        }
    }

    /// Handles an operator's request to transfer leadership. Unlike an automatic hand-over, it need not wait for the backoff
    /// after the previous hand-over. A successor that the operator names must still be able to lead.
    fn transfer(&mut self, to: Option<ReplicaId>, reply: oneshot::Sender<LeaderChangeResponse>) {
        let classes = self.classes();
        let leadership = self.parts.log.leadership();
        let successor = match to {
            _ if leadership.time_since_leader_contact().is_some() => {
                Err(refuse("not_leader", "this replica does not lead any more: ask again".to_owned()))
            }
            Some(to) if to == self.parts.log.replica() => {
                let message = format!("replica {to} leads already");
                Err(LeaderChangeResponse::Done { leader: Some(to), still_leads: false, message })
            }
            Some(to) => classes.refusal(to, &self.rules).map_or(Ok(to), Err),
            None => self.successor(&classes),
        };
        match successor {
            Ok(_) => self.schedule_hand_over(to, HandOverCause::Requested, "an operator asked".to_owned()).replies.push(reply),
            Err(response) => drop(reply.send(response)),
        }
    }

    /// Chooses the successor for a hand-over that names none.
    fn successor(&self, classes: &ClusterFitness) -> Result<ReplicaId, LeaderChangeResponse> {
        let best = self.parts.log.leadership().best_successor();
        classes
            .successor(best.ok_or_else(|| refuse("no_voter", "there is no other voter: add one first".to_owned()))?, &self.rules)
    }

    fn drain(&mut self, undo: bool, reply: oneshot::Sender<LeaderChangeResponse>) {
        let own = self.parts.log.replica();
        let was_drained = self.leaving == LeaveIntent::Draining;
        if self.leaving != LeaveIntent::Stopping {
            self.leaving = if undo { LeaveIntent::No } else { LeaveIntent::Draining };
        }
        tracing::info!(undo, "drained by an operator");
        let done = |leader, still_leads, message: String| LeaderChangeResponse::Done { leader, still_leads, message };
        if undo {
            if was_drained {
                self.cancel_hand_over();
            }
            let _ = reply.send(done(self.parts.log.view().leader, false, format!("replica {own} may lead again")));
            return;
        }
        if self.parts.log.leadership().time_since_leader_contact().is_some() {
            let message = format!("replica {own} will not lead while another one can");
            let _ = reply.send(done(self.parts.log.view().leader, false, message));
            return;
        }
        let classes = self.classes();
        match self.decision(&classes) {
            HandOverDecision::HandOver { to, .. } => self
                .schedule_hand_over(Some(to), HandOverCause::Requested, "an operator drained it".to_owned())
                .replies
                .push(reply),
            HandOverDecision::Stay(_) => {
                let others = classes.others.iter().map(|(peer, class, _)| format!("replica {} is {class}", peer.id));
                let others = others.collect::<Vec<_>>().join(", ");
                let message = format!(
                    "replica {own} is drained and still leads, because no other voter is able to lead ({others}): leadership goes to \
                     the first that can"
                );
                let _ = reply.send(done(Some(own), true, message));
            }
        }
    }

    /// Cancels a hand-over that an operator requested and that is still waiting for a safe moment.
    fn cancel_hand_over(&mut self) {
        let Some(pending) = self.pending.take_if(|pending| !pending.replies.is_empty() && pending.stops.is_empty()) else {
            return;
        };
        self.parts.log.leadership().set_may_start_slots(true);
        let message = "the drain of this replica was undone before the hand-over".to_owned();
        for reply in pending.replies {
            let _ = reply.send(LeaderChangeResponse::Refused { code: "called_off".to_owned(), message: message.clone() });
        }
    }

    fn schedule_hand_over(&mut self, to: Option<ReplicaId>, cause: HandOverCause, because: String) -> &mut PendingHandOver {
        let until = Instant::now() + self.parts.safe_point_timeout;
        self.parts.log.leadership().set_may_start_slots(false);
        let pending = self.pending.get_or_insert_with(|| {
            tracing::info!(to = to.map(ReplicaId::get), because, "a hand-over waits for a safe moment in the slot");
            PendingHandOver { to: None, cause, because: because.clone(), until, replies: Vec::new(), stops: Vec::new() }
        });
        pending.to = to.or(pending.to);
        pending
    }

    async fn poll(&mut self) {
        let report = self.readings.report(self.leaving);
        self.parts.reports.set_readings(report);
        let classes = self.classes();
        // Include a leader that is not active yet because it must close slots first. It needs L1 for that, so it may have to hand
        // over too.
        let leads = self.parts.log.leadership().time_since_leader_contact().is_none()
            || matches!(*self.parts.log.role().borrow(), Role::Active { .. } | Role::CatchingUp { .. });
        let decision = leads.then(|| self.decision(&classes));
        if self.pending.is_none()
            && let Some(HandOverDecision::HandOver { to, class }) = decision
        {
            let reasons = reasons(&classes.own.1).join("; ");
            let is_ordered = classes.own.0 == FitnessClass::Draining || self.parts.chain.is_none();
            let cause = if is_ordered { HandOverCause::Requested } else { HandOverCause::Fitness };
            self.schedule_hand_over(Some(to), cause, format!("it is {} ({reasons}) and replica {to} is {class}", classes.own.0));
        }
        if !leads {
            let leaderless_ms = self.parts.log.leadership().time_since_leader_contact().map_or(0, millis);
            // A witness without L1 always campaigns. It may be the only replica with the whole log, and it hands over right after
            // winning.
            let back = !(self.parts.is_witness && self.parts.chain.is_none())
                && should_skip_election(classes.own.0, &classes.candidates(), leaderless_ms, &self.rules);
            self.parts.log.leadership().set_campaigns(!back);
        }
        self.view.send_replace(self.section(&classes, decision));
        let is_time = |pending: &PendingHandOver| {
            !classes.works || safe_point::is_safe(&self.parts.log, self.parts.chain.as_ref()) || Instant::now() >= pending.until
        };
        if self.pending.as_ref().is_some_and(is_time) {
            self.run_hand_over(&classes).await;
        }
    }

    async fn run_hand_over(&mut self, classes: &ClusterFitness) {
        let Some(pending) = self.pending.take() else { return };
        let log = &self.parts.log;
        let answer = match pending.to.map_or_else(|| self.successor(classes), Ok) {
            Ok(to) => match hand_over(log, to, pending.cause).await {
                Ok(handed) => {
                    let message = format!("replica {} leads, after {} ms", handed.to, handed.took.as_millis());
                    tracing::info!(to = %handed.to, because = pending.because, "leadership handed over");
                    LeaderChangeResponse::Done { leader: Some(handed.to), still_leads: false, message }
                }
                Err(error) => {
                    if matches!(error, HandOverError::Refused(HandOverRefusal::NotTaken { .. })) {
                        // The failed transfer cost an election, so do not try this replica again for a slot. A leader without L1
                        // performs no duties that an election could disturb, so it retries sooner.
                        let pause_ms =
                            if self.parts.chain.is_some() { self.rules.backoff_ms } else { self.rules.max_report_age_ms };
                        self.declined.insert(to, Instant::now() + Duration::from_millis(pause_ms));
                    }
                    tracing::warn!(%to, because = pending.because, %error, "leadership not handed over");
                    LeaderChangeResponse::Refused { code: "not_taken".to_owned(), message: error.to_string() }
                }
            },
            Err(refusal) => refusal,
        };
        log.leadership().set_may_start_slots(true);
        for reply in pending.replies {
            let _ = reply.send(answer.clone());
        }
        for stop in pending.stops {
            let _ = stop.send(());
        }
    }

    fn decision(&self, classes: &ClusterFitness) -> HandOverDecision {
        let now_ms = millis(self.started.elapsed()).saturating_add(self.rules.window_ms);
        let own = self.parts.reports.own().hand_overs_ms.into_iter();
        let theirs = classes.others.iter().filter_map(|(peer, _, _)| peer.report.as_ref()).flat_map(|(report, age)| {
            let age_ms = millis(*age);
            report.hand_overs_ms.iter().map(move |at| at.saturating_add(age_ms))
        });
        let mut history = HandOverHistory::new(own.chain(theirs).map(|ago| now_ms.saturating_sub(ago)).collect());
        if self.parts.chain.is_none() {
            // Skip the backoff on a replica without L1. It can be elected but is never handed leadership, so it cannot cause
            // flapping.
            history = HandOverHistory::default();
        }
        // Apply a drain immediately, without waiting for the next report to show it.
        let own = if self.leaving == LeaveIntent::Draining { classes.own.0.min(FitnessClass::Draining) } else { classes.own.0 };
        let mut others = classes.candidates();
        others.retain(|other| self.declined.get(&other.id).is_none_or(|until| Instant::now() >= *until));
        decide(&HandOverInputs { now_ms, own, others: &others, history: &history }, &self.rules)
    }

    fn classes(&mut self) -> ClusterFitness {
        let now_ms = millis(self.started.elapsed());
        let own = self.parts.reports.own();
        let peers = self.parts.reports.peers();
        let fresh =
            |peer: &&MemberHealth| peer.report.as_ref().is_some_and(|(_, age)| millis(*age) <= self.rules.max_report_age_ms);
        let reports = peers.iter().filter(fresh).filter_map(|peer| peer.report.as_ref().map(|(report, _)| report));
        let schedule = self.parts.chain.as_ref().map(|chain| chain.rollup.schedule());
        let l1_slot_ms = schedule.map_or(0, |schedule| schedule.ethereum_slot_duration.saturating_mul(1000));
        let sync_limit_ms = u32::try_from(self.parts.timers.election_timeout_min.as_millis()).unwrap_or(u32::MAX);
        let log = &self.parts.log;
        let is_native = |state: &AttesterState| state.usage == Usage::Native && state.released.is_none();
        let only_signs = log.drop_in().family().is_some() && !log.attesters().iter().any(|(_, state)| is_native(state));
        let reference = ClusterBaseline { only_signs, ..ClusterBaseline::of(reports.chain([&own]), l1_slot_ms, sync_limit_ms) };
        let assessment = Assessment::of(&own, &reference);
        let id = self.parts.log.replica();
        let works = Assessment::of(&HealthReport { leaving: LeaveIntent::No, ..own }, &reference).class > FitnessClass::Unable;
        // Take the better of our debounced and current class, so that we hand over only for a lasting problem that still exists.
        // For other replicas take the worse, so that a successor must be healthy both lately and now.
        let class = self.debounced.entry(id).or_default().observe(now_ms, &assessment, DEBOUNCE_DELAYS).max(assessment.class);
        let mut others = Vec::new();
        for peer in peers {
            let assessment = peer.report.as_ref().map(|(report, _)| Assessment::of(report, &reference));
            let class = match &assessment {
                // A witness holds no keys, so it may not lead.
                Some(_) if peer.witness => FitnessClass::Unable,
                Some(assessment) => {
                    self.debounced.entry(peer.id).or_default().observe(now_ms, assessment, DEBOUNCE_DELAYS).min(assessment.class)
                }
                None => FitnessClass::Unable,
            };
            others.push((peer, class, assessment));
        }
        ClusterFitness { own: (class, assessment), works, others }
    }

    fn section(&self, classes: &ClusterFitness, decision: Option<HandOverDecision>) -> LeadershipSection {
        let own = ReplicaFitness {
            id: self.parts.log.replica(),
            class: Some(fitness_name(classes.own.0)),
            reasons: reasons(&classes.own.1),
            age_ms: Some(0),
            round_trip_us: None,
        };
        let others = classes.others.iter().map(|(peer, class, assessment)| ReplicaFitness {
            id: peer.id,
            class: assessment.as_ref().map(|_| fitness_name(*class)),
            reasons: assessment.as_ref().map(reasons).unwrap_or_default(),
            age_ms: peer.report.as_ref().map(|(_, age)| millis(*age)),
            round_trip_us: peer.round_trip.map(|trip| u64::try_from(trip.as_micros()).unwrap_or(u64::MAX)),
        });
        LeadershipSection {
            draining: self.leaving == LeaveIntent::Draining,
            decision: match (&self.pending, decision) {
                (Some(pending), _) => Some(format!("hands over: {}", pending.because)),
                (None, Some(HandOverDecision::HandOver { to, .. })) => Some(format!("hands over to replica {to}")),
                (None, Some(HandOverDecision::Stay(StayReason::Fit))) => Some("leads, and is fit".to_owned()),
                (None, Some(HandOverDecision::Stay(StayReason::NobodyBetter))) => Some("leads, for nobody is fitter".to_owned()),
                (None, Some(HandOverDecision::Stay(StayReason::TooSoon { .. }))) => {
                    Some("leads, for the last hand-over is too recent".to_owned())
                }
                (None, None) => None,
            },
            replicas: std::iter::once(own).chain(others).collect(),
            timers: self.timers(),
        }
    }

    fn timers(&self) -> TimersSection {
        let sync = self.parts.log.leadership().condition().sync;
        let peers = self.parts.reports.peers().into_iter().filter(|peer| peer.voter);
        let round_trips: Vec<_> = peers.filter_map(|peer| peer.round_trip.map(|trip| (peer.id, trip))).collect();
        let farthest = round_trips.iter().map(|(_, trip)| *trip).max();
        let misfits = MeasuredLatency { sync, round_trips }.conflicts(&self.parts.timers);
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        TimersSection {
            profile: self.parts.profile.name().to_owned(),
            heartbeat_ms: millis(self.parts.timers.heartbeat),
            election_timeout_ms: millis(self.parts.timers.election_timeout_min),
            lease_ms: millis(self.parts.timers.election_timeout_max),
            sync_us: sync.map(micros),
            round_trip_us: farthest.map(micros),
            misfits: misfits.iter().map(ToString::to_string).collect(),
        }
    }
}

async fn hand_over(log: &SigningLog, to: ReplicaId, cause: HandOverCause) -> Result<HandedOver, HandOverError> {
    match cause {
        HandOverCause::Fitness => log.leadership().hand_over_by_fitness(to).await,
        HandOverCause::Requested => log.leadership().hand_over(to).await,
    }
}

fn fitness_name(class: FitnessClass) -> FitnessName {
    match class {
        FitnessClass::Unable => FitnessName::Unable,
        FitnessClass::Draining => FitnessName::Draining,
        FitnessClass::Degraded => FitnessName::Degraded,
        FitnessClass::Fit => FitnessName::Fit,
    }
}
