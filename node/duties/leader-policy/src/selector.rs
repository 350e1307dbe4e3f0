//! Rates all replicas from their reports, and decides whether this one hands over or campaigns. It uses the clock and timers of
//! the signing log's runtime, so that the deterministic simulation can run this same code.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::join;
use ollin_consensus::{HandOverError, HandOverRefusal, HandedOver, RaftTimers, Role, SigningLog, runtime};
use ollin_guard::{AttesterState, Usage};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::ReplicaId;
use ollin_publisher::LandingFailure;

use crate::cluster_fitness::ClusterFitness;
use crate::fitness::{
    Assessment, ClusterBaseline, DebounceDelays, DebouncedClass, FitnessClass, HandOverDecision, HandOverHistory, HandOverInputs,
    HandOverRules, HealthReport, LeaveIntent, NetworkProblem, StayReason, should_skip_election,
};
use crate::l1_wait::L1Wait;
use crate::landing::DoubtedReplicas;
use crate::leader_progress::{LeaderFailure, LeaderProgress};
use crate::path_check::PathChecker;
use crate::reports::{HealthReports, MemberHealth};
use crate::timers::millis;

/// The times for which a change of a replica's fitness class must last before it takes effect. Becoming unable to lead takes
/// effect sooner than any other change.
const DEBOUNCE_DELAYS: DebounceDelays = DebounceDelays { unable_ms: 3_000, other_ms: 10_000 };

/// The part of the leader policy that needs no IO except the signing log's.
pub struct LeaderSelector {
    log: SigningLog,
    reports: HealthReports,
    settings: SelectorSettings,
    pub(crate) rules: HandOverRules,
    pub(crate) doubted: DoubtedReplicas,
    debounced: BTreeMap<ReplicaId, DebouncedClass>,
    /// The replicas that failed to take over, each with the time until which it is not chosen again.
    declined: BTreeMap<ReplicaId, Instant>,
    progress: LeaderProgress,
    l1_wait: L1Wait,
    /// The failure of this replica's work as leader at the last poll.
    failure: Option<LeaderFailure>,
    /// The reason why this replica last gave way, and the time. It is unable to lead for one slot afterwards.
    gave_way: Option<(NetworkProblem, Instant)>,
    tenure: Tenure,
    /// The last time at which this replica handed over because it had become unable while it led.
    failed_at_ms: Option<u64>,
    started: Instant,
}

/// How this replica's fitness has developed since it has become leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Tenure {
    /// The replica has been unable so far. No leader hands over to such a replica, so it cannot make leadership circle.
    NotYetAble,
    Able,
    /// The replica was able to lead, and is unable now.
    Failed,
}

/// The times and thresholds by which a [`LeaderSelector`] decides.
#[derive(Clone, Copy, Debug)]
pub struct SelectorSettings {
    pub slot: Duration,
    /// The length of an L1 slot, or `None` on a replica that does not read L1.
    pub l1_slot: Option<Duration>,
    /// The median fsync time above which a replica of a quick cluster is degraded.
    pub sync_limit: Duration,
    pub delays: DebounceDelays,
    pub is_witness: bool,
}

/// The cause of a hand-over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandOverCause {
    /// Another voter is fitter. Such a hand-over counts towards the backoff that prevents flapping.
    Fitness,
    /// An operator requested the hand-over, or the process is shutting down.
    Requested,
    /// The leader has not landed a transaction. Each replica does this only once until a checkpoint lands, so it needs no backoff
    /// and must not delay a hand-over for fitness.
    Landing(LandingFailure),
}

impl Tenure {
    fn after(self, class: FitnessClass) -> Self {
        match (self, class == FitnessClass::Unable) {
            (_, false) => Self::Able,
            (Self::NotYetAble, true) => Self::NotYetAble,
            (Self::Able | Self::Failed, true) => Self::Failed,
        }
    }
}

impl SelectorSettings {
    /// Returns the settings of a full replica.
    pub const fn new(slot: Duration, l1_slot: Option<Duration>, timers: RaftTimers) -> Self {
        Self { slot, l1_slot, sync_limit: timers.election_timeout_min, delays: DEBOUNCE_DELAYS, is_witness: false }
    }
}

impl LeaderSelector {
    /// The interval at which [`Self::poll`] must be called.
    pub const POLL_INTERVAL: Duration = Duration::from_millis(250);

    /// Creates the selector. The caller must keep [`HealthReports::exchange`] and [`Self::observe_network`] running.
    pub fn new(log: SigningLog, reports: HealthReports, settings: SelectorSettings) -> Self {
        Self {
            log,
            reports,
            settings,
            rules: HandOverRules::for_slots(millis(settings.slot)),
            doubted: DoubtedReplicas::default(),
            debounced: BTreeMap::new(),
            declined: BTreeMap::new(),
            progress: LeaderProgress::default(),
            l1_wait: L1Wait::default(),
            failure: None,
            gave_way: None,
            tenure: Tenure::NotYetAble,
            failed_at_ms: None,
            started: runtime::now(),
        }
    }

    /// Returns the task that checks the paths to the other members and compares their clocks with `wall_clock`. It never ends.
    pub fn observe_network<C: Fn() -> Duration>(&self, wall_clock: C) -> impl Future<Output = ()> + use<C> {
        let reports = self.reports.network.clone();
        let check_paths = PathChecker::run(self.log.clone(), reports.clone(), self.settings.slot);
        async move {
            join(reports.exchange(wall_clock), check_paths).await;
        }
    }

    /// Publishes this replica's `readings` and rates all replicas. A leader gets a decision on whether to hand over. For a
    /// follower, this sets whether it campaigns.
    pub fn poll(&mut self, readings: HealthReport) -> (ClusterFitness, Option<HandOverDecision>) {
        let leaving = readings.leaving;
        self.rules = HandOverRules::for_slots(millis(self.settings.slot)).at(self.log.pace());
        let leaderless = self.log.leadership().time_since_leader_contact();
        self.check_progress();
        self.reports.set_readings(readings);
        let classes = self.classes();
        // Include a leader that is not active yet because it must close slots first. It needs L1 for that, so it may have to hand
        // over too.
        if leaderless.is_none() || matches!(*self.log.role().borrow(), Role::Active { .. } | Role::CatchingUp { .. }) {
            self.tenure = self.tenure.after(classes.own.0);
            let decision = self.decision(&classes, leaving);
            return (classes, Some(decision));
        }
        self.tenure = Tenure::NotYetAble;
        // A witness without L1 always campaigns. It may be the only replica with the whole log, and it hands over right after
        // winning.
        let always_campaigns = self.settings.is_witness && self.settings.l1_slot.is_none();
        // An election is due only if the present leader has failed, however fit its reports say that it is.
        let leader = self.log.leadership().leader();
        let mut rivals = classes.candidates();
        rivals.retain(|rival| Some(rival.id) != leader);
        let skips = should_skip_election(classes.own.0, &rivals, leaderless.map_or(0, millis), &self.rules);
        self.log.leadership().set_campaigns(always_campaigns || !skips);
        (classes, None)
    }

    /// Hands leadership over to `to`. A leader whose work fails gives way even if `to` cannot be told to take over.
    ///
    /// # Errors
    /// [`HandOverError`].
    pub async fn hand_over(&mut self, to: ReplicaId, cause: HandOverCause) -> Result<HandedOver, HandOverError> {
        let leadership = self.log.leadership();
        self.progress = LeaderProgress::default();
        self.gave_way = self.failure.take().map(|failure| (failure.problem, runtime::now())).or(self.gave_way);
        // With entries that the others lack, this replica would win the election after a failed transfer.
        let must_abstain = self.reports.own().network_problem.is_some() || !leadership.uncommitted_entries().is_empty();
        let outcome = match cause {
            HandOverCause::Fitness if must_abstain => leadership.give_way(to).await,
            HandOverCause::Fitness => leadership.hand_over_by_fitness(to).await,
            HandOverCause::Requested | HandOverCause::Landing(_) => leadership.hand_over(to).await,
        };
        // A replica that is still the leader must be free to try another successor.
        let still_leads = outcome.is_err() && leadership.leader() == Some(self.log.replica());
        if cause == HandOverCause::Fitness && self.tenure == Tenure::Failed && !still_leads {
            self.failed_at_ms = Some(self.now_ms());
        }
        if matches!(outcome, Err(HandOverError::Refused(HandOverRefusal::NotTaken { .. }))) {
            // The failed transfer cost an election, so do not try this replica again for a slot. A leader without L1 performs no
            // duties that an election could disturb, so it retries sooner.
            let pause_ms = if self.settings.l1_slot.is_some() { self.rules.backoff_ms } else { self.rules.max_report_age_ms };
            self.declined.insert(to, runtime::now() + Duration::from_millis(pause_ms));
        }
        outcome
    }

    fn check_progress(&mut self) {
        if self.log.leadership().time_since_leader_contact().is_none() {
            self.failure = self.progress.poll(&self.log, &self.reports);
        } else {
            self.progress = LeaderProgress::default();
            self.failure = None;
        }
        let recent = self.gave_way.filter(|(_, at)| runtime::elapsed(*at) < self.settings.slot).map(|(problem, _)| problem);
        let problem = self.failure.as_ref().map(|failure| failure.problem).or(recent);
        self.reports.network.update_own(|report| {
            report.failure_as_leader = problem;
            report.has_slow_entry = self.progress.has_slow_entry(self.log.leadership().present_pace());
        });
    }

    pub(crate) fn decision(&self, classes: &ClusterFitness, leaving: LeaveIntent) -> HandOverDecision {
        let now_ms = self.now_ms();
        // Apply a drain immediately, without waiting for the next report to show it.
        let own = if leaving == LeaveIntent::Draining { classes.own.0.min(FitnessClass::Draining) } else { classes.own.0 };
        if own == FitnessClass::Degraded && classes.signs_despite_l1 && !planted(Fault::SpareEndpointDeposes) {
            return HandOverDecision::Stay(StayReason::SignsDespiteL1);
        }
        let mut others = classes.candidates();
        others.retain(|other| self.declined.get(&other.id).is_none_or(|until| runtime::now() >= *until));
        if let Some(failure) = &self.failure {
            others.retain(|other| failure.successors.contains(&other.id));
        }
        if self.l1_wait.is_overdue(runtime::now()) {
            let own_block = self.reports.own().archiver_block;
            let has_later_block =
                |peer: &MemberHealth| peer.report.as_ref().is_some_and(|(report, _)| report.archiver_block > own_block);
            others.retain(|other| classes.others.iter().any(|(peer, ..)| peer.id == other.id && has_later_block(peer)));
        }
        if self.failure.is_some() || self.reports.own().network_problem.is_some() {
            // The fault may prevent entries from reaching a successor, and its health reports from reaching this replica.
            let network = self.reports.network();
            for other in &mut others {
                other.lag = Some(other.lag.unwrap_or(u64::MAX).min(self.rules.lag_max));
                other.age_ms = if network.has_report_of(other.id) { 0 } else { other.age_ms };
            }
        }
        self.doubted
            .decide(&HandOverInputs { now_ms, own, others: &others, history: &self.history(classes, now_ms) }, &self.rules)
    }

    /// Returns the time on the clock of the hand-overs' history. It is offset by one window, so that earlier times stay positive.
    fn now_ms(&self) -> u64 {
        millis(runtime::elapsed(self.started)).saturating_add(self.rules.window_ms)
    }

    fn history(&self, classes: &ClusterFitness, now_ms: u64) -> HandOverHistory {
        // Skip the backoff on a replica without L1. It can be elected but is never handed leadership, so it cannot cause flapping.
        if self.settings.l1_slot.is_none() {
            return HandOverHistory::default();
        }
        let own = self.reports.own().hand_overs_ms.into_iter();
        let theirs = classes.others.iter().filter_map(|(peer, _, _)| peer.report.as_ref()).flat_map(|(report, age)| {
            let age_ms = millis(*age);
            report.hand_overs_ms.iter().map(move |at| at.saturating_add(age_ms))
        });
        HandOverHistory::new(own.chain(theirs).map(|ago| now_ms.saturating_sub(ago)).collect(), self.failed_at_ms)
    }

    pub(crate) fn classes(&mut self) -> ClusterFitness {
        let own = self.reports.own();
        let peers = self.reports.peers();
        let baseline = self.baseline(&own, &peers);
        let mut assessment = Assessment::of(&own, &baseline);
        let l1_wait_problem =
            self.l1_wait.poll(&own, fresh_reports(&peers, &self.rules).filter(|_| !baseline.only_signs), runtime::now());
        let signs_despite_l1 = baseline.only_signs && Assessment::has_only_minor_l1_problems(&own, &baseline);
        let works = Assessment::of(&HealthReport { leaving: LeaveIntent::No, ..own }, &baseline).class > FitnessClass::Unable;
        // Take the better of our debounced and current class, so that we hand over only for a lasting problem that still exists.
        // For other replicas take the worse, so that a successor must be healthy both lately and now.
        let class = self.debounce(self.log.replica(), &assessment).max(assessment.class);
        // A failure of the leader's work has lasted for some seconds by the time it is found, so it is not debounced.
        let class = if self.failure.is_some() || l1_wait_problem.is_some() { FitnessClass::Unable } else { class };
        if assessment.reasons.is_empty() {
            assessment.reasons.extend(l1_wait_problem);
        }
        let mut others = Vec::new();
        for peer in peers {
            let assessment = peer.report.as_ref().map(|(report, _)| Assessment::of(report, &baseline));
            let class = match &assessment {
                Some(assessment) if !peer.witness => self.debounce(peer.id, assessment).min(assessment.class),
                // A witness holds no keys, so it may not lead.
                Some(_) | None => FitnessClass::Unable,
            };
            others.push((peer, class, assessment));
        }
        ClusterFitness { own: (class, assessment), works, signs_despite_l1, others }
    }

    fn debounce(&mut self, replica: ReplicaId, seen: &Assessment) -> FitnessClass {
        self.debounced.entry(replica).or_default().observe(millis(runtime::elapsed(self.started)), seen, self.settings.delays)
    }

    fn baseline(&self, own: &HealthReport, peers: &[MemberHealth]) -> ClusterBaseline {
        let fresh = fresh_reports(peers, &self.rules);
        let sync_limit_ms = u32::try_from(self.log.pace().stretch(self.settings.sync_limit).as_millis()).unwrap_or(u32::MAX);
        let is_native = |state: &AttesterState| state.usage == Usage::Native && state.released.is_none();
        let only_signs = self.log.drop_in().family().is_some() && !self.log.attesters().iter().any(|(_, state)| is_native(state));
        ClusterBaseline {
            only_signs,
            ..ClusterBaseline::of(fresh.chain([own]), self.settings.l1_slot.map_or(0, millis), sync_limit_ms)
        }
    }
}

fn fresh_reports<'a>(
    peers: &'a [MemberHealth],
    rules: &HandOverRules,
) -> impl Iterator<Item = &'a HealthReport> + Clone + use<'a> {
    let max_age_ms = rules.max_report_age_ms;
    let reports = peers.iter().filter_map(|peer| peer.report.as_ref());
    reports.filter(move |(_, age)| millis(*age) <= max_age_ms).map(|(report, _)| report)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_counts_as_failed_only_while_it_is_unable_after_it_was_able() {
        use FitnessClass::{Degraded, Fit, Unable};
        let after = |classes: &[FitnessClass]| classes.iter().copied().fold(Tenure::NotYetAble, Tenure::after);
        assert_eq!(after(&[Unable, Unable]), Tenure::NotYetAble);
        assert_eq!(after(&[Fit, Unable, Unable]), Tenure::Failed);
        assert_eq!(after(&[Fit, Unable, Fit, Degraded]), Tenure::Able);
    }
}
