//! Runs the loop that hands leadership over when another replica is fitter, when an operator requests it, or when the process
//! shuts down.
//!
//! A [`LeaderSelector`] decides. This loop gives it the host's readings and carries out its decision. It first waits
//! for a moment in the slot at which no step is half done. A hand-over is safe at any moment, because the successor finds
//! everything in the log. Waiting only saves the few hundred milliseconds of a re-execution.

use std::path::PathBuf;
use std::time::Duration;

use ollin_consensus::{HandOverError, HandedOver, RaftTimers, SigningLog};
use ollin_link::Inbox;
use ollin_protocol::units::{L1BlockNumber, ReplicaId};
use ollin_schema::RefusalCode;
use ollin_schema::view::{LeadershipSection, ReplicaFitness};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use crate::chain_handles::ChainHandles;
use crate::cluster_fitness::{ClusterFitness, reasons};
use crate::fitness::{FitnessClass, HandOverDecision, LeaveIntent, StayReason};
use crate::handle::{LeaderPolicyHandle, PolicyMessage};
use crate::health_collector::HealthCollector;
use crate::landing::{LandingDecision, LandingWatch};
use crate::reports::HealthReports;
use crate::request::{LeaderChangeRequest, LeaderChangeResponse, REQUEST_SERVICE, refuse};
use crate::safe_point;
use crate::selector::{HandOverCause, LeaderSelector, SelectorSettings};
use crate::timers::{millis, timers_section};

/// The polling interval while a hand-over waits for a moment in the slot at which it interrupts no work.
const SAFE_POINT_POLL_INTERVAL: Duration = Duration::from_millis(25);

/// The slot length assumed by a witness that does not read L1. The exact value matters little, because a witness hands over as
/// soon as it can, without backoff.
const WITNESS_SLOT: Duration = Duration::from_secs(72);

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
    /// The value of `OLLIN_TIMER_PROFILE`, for the status.
    pub profile: &'static str,
    /// The configured Raft timers, which the pace stretches.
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

/// The loop that rates every replica's fitness and hands leadership over when another replica should lead.
pub struct LeaderPolicy {
    parts: LeaderPolicyParts,
    selector: LeaderSelector,
    readings: HealthCollector,
    landing: LandingWatch,
    leaving: LeaveIntent,
    pending: Option<PendingHandOver>,
    requests: mpsc::Receiver<PolicyMessage>,
    /// The queue of leadership requests from other replicas, and the handle that forwards them to this loop. It is `None` once
    /// the loop has started.
    remote_requests: Option<(LeaderPolicyHandle, Inbox<LeaderChangeRequest, LeaderChangeResponse>)>,
    view: watch::Sender<LeadershipSection>,
}

impl LeaderPolicy {
    /// Creates the loop and a handle to it. [`Self::run`] starts the loop.
    pub fn new(parts: LeaderPolicyParts) -> (Self, LeaderPolicyHandle) {
        let (link, asks) = parts.log.link(REQUEST_SERVICE);
        let (send, orders) = mpsc::channel(16);
        let (view, seen) = watch::channel(LeadershipSection::default());
        let wait = parts.safe_point_timeout + Duration::from_secs(10);
        let handle = LeaderPolicyHandle {
            log: parts.log.clone(),
            link,
            is_witness: parts.is_witness,
            requests: send,
            view: seen,
            timeout: wait,
        };
        let schedule = parts.chain.as_ref().map(|chain| chain.rollup.schedule());
        let slot = schedule.map_or(WITNESS_SLOT, |schedule| Duration::from_secs(schedule.slot_duration));
        let l1_slot = schedule.map(|schedule| Duration::from_secs(schedule.ethereum_slot_duration));
        let settings = SelectorSettings { is_witness: parts.is_witness, ..SelectorSettings::new(slot, l1_slot, parts.timers) };
        let readings = HealthCollector::new(&parts.log, parts.chain.as_ref(), parts.data_directory.clone());
        let leadership = Self {
            selector: LeaderSelector::new(parts.log.clone(), parts.reports.clone(), settings),
            readings,
            landing: LandingWatch::new(&parts.log, parts.chain.as_ref()),
            leaving: LeaveIntent::No,
            pending: None,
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
            () = self.selector.observe_network(ollin_clock::now) => {}
            () = self.landing.exchange() => {}
            () = self.poll_until(shutdown) => {}
        }
    }

    async fn poll_until(&mut self, shutdown: CancellationToken) {
        let mut tick = tokio::time::interval(LeaderSelector::POLL_INTERVAL);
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
        let classes = self.selector.classes();
        let leadership = self.parts.log.leadership();
        let successor = match to {
            _ if leadership.time_since_leader_contact().is_some() => {
                Err(refuse(RefusalCode::NotLeader, "this replica does not lead any more: ask again".to_owned()))
            }
            Some(to) if to == self.parts.log.replica() => {
                let message = format!("replica {to} leads already");
                Err(LeaderChangeResponse::Done { leader: Some(to), still_leads: false, message })
            }
            Some(to) => classes.refusal(to, &self.selector.rules).map_or(Ok(to), Err),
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
        classes.successor(
            best.ok_or_else(|| refuse(RefusalCode::NoVoter, "there is no other voter: add one first".to_owned()))?,
            &self.selector.rules,
        )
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
        let classes = self.selector.classes();
        match self.selector.decision(&classes, self.leaving) {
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
            let _ = reply.send(refuse(RefusalCode::CalledOff, message.clone()));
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

    /// Tells the follower of L1 about the newest block that another replica has reported.
    fn announce_l1_head(&self) {
        let reported = self.parts.reports.peers().into_iter().filter_map(|peer| peer.report?.0.l1_head).max();
        if let Some((chain, number)) = self.parts.chain.as_ref().zip(reported) {
            chain.rollup.follower().announce(L1BlockNumber::new(number));
        }
    }

    async fn poll(&mut self) {
        self.announce_l1_head();
        let report = self.readings.report(self.leaving);
        let signs = report.signs;
        self.selector.doubted = self.landing.doubted();
        let (classes, decision) = self.selector.poll(report);
        let landing = self.landing.poll(&classes, signs, &self.selector.rules);
        if self.pending.is_none()
            && let Some(HandOverDecision::HandOver { to, class }) = decision
        {
            let reasons = reasons(&classes.own.1).join("; ");
            let is_ordered = classes.own.0 == FitnessClass::Draining || self.parts.chain.is_none();
            let cause = if is_ordered { HandOverCause::Requested } else { HandOverCause::Fitness };
            self.schedule_hand_over(Some(to), cause, format!("it is {} ({reasons}) and replica {to} is {class}", classes.own.0));
        }
        if self.pending.is_none()
            && let Some(LandingDecision::GiveWay { to, failure }) = landing
        {
            self.schedule_hand_over(Some(to), HandOverCause::Landing(failure), failure.kind.to_string());
        }
        let mut section = self.section(&classes, decision);
        if let Some(landing) = landing.filter(|_| self.pending.is_none()) {
            section.decision = Some(landing.to_string());
        }
        self.view.send_replace(section);
        let is_time = |pending: &PendingHandOver| {
            !classes.works || safe_point::is_safe(&self.parts.log, self.parts.chain.as_ref()) || Instant::now() >= pending.until
        };
        if self.pending.as_ref().is_some_and(is_time) {
            self.run_hand_over(&classes).await;
        }
    }

    async fn run_hand_over(&mut self, classes: &ClusterFitness) {
        let Some(pending) = self.pending.take() else { return };
        let answer = match pending.to.map_or_else(|| self.successor(classes), Ok) {
            Ok(to) => match self.hand_over(to, pending.cause).await {
                Ok(handed) => {
                    let message = format!("replica {} leads, after {} ms", handed.to, handed.took.as_millis());
                    tracing::info!(to = %handed.to, because = pending.because, "leadership handed over");
                    LeaderChangeResponse::Done { leader: Some(handed.to), still_leads: false, message }
                }
                Err(error) => {
                    tracing::warn!(%to, because = pending.because, %error, "leadership not handed over");
                    refuse(RefusalCode::NotTaken, error.to_string())
                }
            },
            Err(refusal) => refusal,
        };
        self.parts.log.leadership().set_may_start_slots(true);
        for reply in pending.replies {
            let _ = reply.send(answer.clone());
        }
        for stop in pending.stops {
            let _ = stop.send(());
        }
    }

    async fn hand_over(&mut self, to: ReplicaId, cause: HandOverCause) -> Result<HandedOver, HandOverError> {
        let HandOverCause::Landing(failure) = cause else { return self.selector.hand_over(to, cause).await };
        self.landing.begin_giving_way(failure);
        let outcome = self.selector.hand_over(to, cause).await;
        if outcome.is_err() {
            self.landing.note_failed_transfer(to);
        }
        outcome
    }

    fn section(&self, classes: &ClusterFitness, decision: Option<HandOverDecision>) -> LeadershipSection {
        let own = ReplicaFitness {
            id: self.parts.log.replica(),
            class: Some(classes.own.0),
            reasons: reasons(&classes.own.1),
            age_ms: Some(0),
            round_trip_us: None,
        };
        let timers = timers_section(&self.parts.log, self.parts.profile);
        let member_timeout_ms = timers.member_timeout_ms();
        let others = classes.others.iter().map(|(peer, class, assessment)| {
            let age_ms = peer.report.as_ref().map(|(_, age)| millis(*age));
            // An old report would be rated by how far L1 has moved on since, which is not that member's fault.
            let (class, reasons) = if age_ms >= Some(member_timeout_ms) {
                (Some(FitnessClass::Unable), vec!["it does not answer".to_owned()])
            } else {
                (assessment.as_ref().map(|_| *class), assessment.as_ref().map(reasons).unwrap_or_default())
            };
            let round_trip_us = peer.round_trip.map(|trip| u64::try_from(trip.as_micros()).unwrap_or(u64::MAX));
            ReplicaFitness { id: peer.id, class, reasons, age_ms, round_trip_us }
        });
        LeadershipSection {
            draining: self.leaving == LeaveIntent::Draining,
            decision: match (&self.pending, decision) {
                (Some(pending), _) => Some(format!("hands over: {}", pending.because)),
                (None, Some(HandOverDecision::HandOver { to, .. })) => Some(format!("hands over to replica {to}")),
                (None, Some(HandOverDecision::Stay(StayReason::Fit))) => Some("leads, and is fit".to_owned()),
                (None, Some(HandOverDecision::Stay(StayReason::SignsDespiteL1))) => {
                    Some("leads, because it is in drop-in mode and has a working L1 endpoint".to_owned())
                }
                (None, Some(HandOverDecision::Stay(StayReason::NobodyBetter))) => Some("leads, for nobody is fitter".to_owned()),
                (None, Some(HandOverDecision::Stay(StayReason::TooSoon { .. }))) => {
                    Some("leads, for the last hand-over is too recent".to_owned())
                }
                (None, None) => None,
            },
            replicas: std::iter::once(own).chain(others).collect(),
            timers,
        }
    }
}
