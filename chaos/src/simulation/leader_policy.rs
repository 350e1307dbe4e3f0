//! The simulated task that assesses a replica's fitness and hands over leadership, using the production rules of
//! `ollin-leader-policy`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ollin_consensus::{Role, SigningLog};
use ollin_leader_policy::fitness::{
    Assessment, ClusterBaseline, DebounceDelays, DebouncedClass, FitnessClass, HandOverDecision, HandOverHistory, HandOverInputs,
    HandOverRules, HealthReport, SuccessorCandidate, decide, should_skip_election,
};
use ollin_leader_policy::{HealthReports, MemberHealth};
use ollin_protocol::units::ReplicaId;

use super::host::SLOT;
use super::network::world;
use super::process::{ProcessContext, pause};
use super::trace::SimulationEvent;

/// The interval between fitness assessments.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The times for which a problem must last before it changes a replica's fitness class. They are scaled down because a simulated
/// slot lasts one second, not over a minute.
const DEBOUNCE_DELAYS: DebounceDelays = DebounceDelays { unable_ms: 300, other_ms: 1_000 };
/// The duration, in milliseconds, that the fitness rules assume for one L1 block when they judge how far a replica lags behind
/// L1. It is larger than the simulated block time, because a simulated slot has only four L1 blocks.
const L1_SLOT_MS: u64 = 6_000;
/// The sync duration, in milliseconds, above which a disk counts as slow.
const SYNC_LIMIT_MS: u32 = 100;

/// The task that assesses the fitness of all replicas and hands over leadership when a better replica is available.
pub(super) struct SimulatedLeaderPolicy {
    site: Arc<ProcessContext>,
    log: SigningLog,
    reports: HealthReports,
    steady: BTreeMap<ReplicaId, DebouncedClass>,
    seen: Option<FitnessClass>,
}

/// The current fitness class of this replica and of each other voter.
struct FitnessClasses {
    own: FitnessClass,
    others: Vec<SuccessorCandidate>,
}

impl SimulatedLeaderPolicy {
    pub(super) fn new(site: Arc<ProcessContext>, log: SigningLog) -> Self {
        Self { site, reports: HealthReports::new(log.clone()), log, steady: BTreeMap::new(), seen: None }
    }

    pub(super) async fn run(mut self) {
        drop(world().spawn(self.reports.clone().exchange()));
        loop {
            pause(POLL_INTERVAL).await;
            self.poll().await;
        }
    }

    async fn poll(&mut self) {
        let head = self.site.l1.head(self.site.host);
        self.reports.set_readings(HealthReport {
            can_grant: true,
            l1_endpoints: 1,
            l1_endpoints_up: u16::from(head.is_some()),
            l1_head: head.map(|head| head.number),
            archiver_block: head.map(|head| head.number),
            ..HealthReport::default()
        });
        let (rules, now_ms) = (rules(), millis(world().elapsed()).saturating_add(rules().window_ms));
        let FitnessClasses { own, others } = self.classes();
        if self.seen.replace(own) != Some(own) {
            self.site.record(SimulationEvent::Class { host: self.site.host, replica: self.site.replica, class: own });
        }
        if !matches!(*self.log.role().borrow(), Role::Active { .. } | Role::CatchingUp { .. }) {
            let leaderless_ms = self.log.leadership().time_since_leader_contact().map_or(0, millis);
            self.log.leadership().set_campaigns(!should_skip_election(own, &others, leaderless_ms, &rules));
            return;
        }
        let history = self.history(now_ms);
        if let HandOverDecision::HandOver { to, class } =
            decide(&HandOverInputs { now_ms, own, others: &others, history: &history }, &rules)
        {
            self.site.record(SimulationEvent::HandsOver { host: self.site.host, own, to, class });
            drop(self.log.leadership().hand_over_by_fitness(to).await);
        }
    }

    fn history(&self, now_ms: u64) -> HandOverHistory {
        let own = self.reports.own().hand_overs_ms;
        let peers = self.reports.peers();
        let theirs = peers.iter().filter_map(|peer| peer.report.as_ref()).flat_map(|(report, age)| {
            let age_ms = millis(*age);
            report.hand_overs_ms.iter().map(move |ago| ago.saturating_add(age_ms))
        });
        HandOverHistory::new(own.into_iter().chain(theirs).map(|ago| now_ms.saturating_sub(ago)).collect())
    }

    fn classes(&mut self) -> FitnessClasses {
        let now_ms = millis(world().elapsed());
        let own = self.reports.own();
        let peers = self.reports.peers();
        let fresh = |peer: &&MemberHealth| peer.report.as_ref().is_some_and(|(_, age)| millis(*age) <= rules().max_report_age_ms);
        let reports = peers.iter().filter(fresh).filter_map(|peer| peer.report.as_ref().map(|(report, _)| report));
        let reference = ClusterBaseline::of(reports.chain([&own]), L1_SLOT_MS, SYNC_LIMIT_MS);
        let assessment = Assessment::of(&own, &reference);
        // Both choices favour keeping the leader. This replica's problem counts only if it has lasted and persists now, and the
        // same holds for a peer's good health.
        let steady = self.steady.entry(self.site.replica).or_default();
        let class = steady.observe(now_ms, &assessment, DEBOUNCE_DELAYS).max(assessment.class);
        let mut others = Vec::new();
        for peer in peers.iter().filter(|peer| peer.voter) {
            let Some((report, age)) = &peer.report else { continue };
            let assessment = Assessment::of(report, &reference);
            let steady = self.steady.entry(peer.id).or_default();
            let class = steady.observe(now_ms, &assessment, DEBOUNCE_DELAYS).min(assessment.class);
            others.push(SuccessorCandidate { id: peer.id, class, age_ms: millis(*age), lag: peer.lag });
        }
        FitnessClasses { own: class, others }
    }
}

fn rules() -> HandOverRules {
    HandOverRules::for_slots(millis(SLOT))
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
