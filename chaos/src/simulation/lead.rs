//! The simulated task that assesses a replica's fitness and hands over leadership, using the production rules of
//! `ollin-leader-policy`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ollin_consensus::{Role, SigningLog};
use ollin_lead::fitness::{
    Assessment, Candidate, Class, Decision, History, Patience, Reference, Report, Rules, Situation, Steady, decide, stands_back,
};
use ollin_lead::{Peer, Reports};
use ollin_protocol::units::ReplicaId;

use super::duties::{Site, pause};
use super::host::SLOT;
use super::network::world;
use super::story::Event;

/// The interval between fitness assessments.
const TICK: Duration = Duration::from_millis(250);
/// The times for which a problem must last before it changes a replica's fitness class. They are scaled down because a simulated
/// slot lasts one second, not over a minute.
const PATIENCE: Patience = Patience { unable_ms: 300, other_ms: 1_000 };
/// The duration, in milliseconds, that one L1 block counts for when judging how far a replica lags. It is scaled because a
/// simulated slot has only four L1 blocks.
const L1_SLOT_MS: u64 = 6_000;
/// The sync duration, in milliseconds, above which a disk counts as slow.
const SYNC_LIMIT_MS: u32 = 100;

/// The task that assesses the fitness of all replicas and hands over leadership when a better replica is available.
pub(super) struct Lead {
    site: Arc<Site>,
    log: SigningLog,
    reports: Reports,
    steady: BTreeMap<ReplicaId, Steady>,
    seen: Option<Class>,
}

/// The current fitness class of this replica and of each other voter.
struct Classes {
    own: Class,
    others: Vec<Candidate>,
}

impl Lead {
    pub(super) fn new(site: Arc<Site>, log: SigningLog) -> Self {
        Self { site, reports: Reports::new(log.clone()), log, steady: BTreeMap::new(), seen: None }
    }

    pub(super) async fn run(mut self) {
        drop(world().spawn(self.reports.clone().exchange()));
        loop {
            pause(TICK).await;
            self.look().await;
        }
    }

    async fn look(&mut self) {
        let head = self.site.l1.head(self.site.host);
        self.reports.set_readings(Report {
            can_grant: true,
            l1_endpoints: 1,
            l1_endpoints_up: u16::from(head.is_some()),
            l1_head: head.map(|head| head.number),
            archiver_block: head.map(|head| head.number),
            ..Report::default()
        });
        let (rules, now_ms) = (rules(), millis(world().elapsed()).saturating_add(rules().window_ms));
        let Classes { own, others } = self.classes();
        if self.seen.replace(own) != Some(own) {
            self.site.tell(Event::Class { host: self.site.host, replica: self.site.replica, class: own });
        }
        if !matches!(*self.log.role().borrow(), Role::Active { .. } | Role::CatchingUp { .. }) {
            let leaderless_ms = self.log.leadership().leaderless().map_or(0, millis);
            self.log.leadership().set_campaigns(!stands_back(own, &others, leaderless_ms, &rules));
            return;
        }
        let history = self.history(now_ms);
        if let Decision::HandOver { to, class } = decide(&Situation { now_ms, own, others: &others, history: &history }, &rules) {
            self.site.tell(Event::HandsOver { host: self.site.host, own, to, class });
            drop(self.log.leadership().hand_over_by_fitness(to).await);
        }
    }

    fn history(&self, now_ms: u64) -> History {
        let own = self.reports.own().hand_overs_ms;
        let peers = self.reports.peers();
        let theirs = peers.iter().filter_map(|peer| peer.report.as_ref()).flat_map(|(report, age)| {
            let age_ms = millis(*age);
            report.hand_overs_ms.iter().map(move |ago| ago.saturating_add(age_ms))
        });
        History::new(own.into_iter().chain(theirs).map(|ago| now_ms.saturating_sub(ago)).collect())
    }

    fn classes(&mut self) -> Classes {
        let now_ms = millis(world().elapsed());
        let own = self.reports.own();
        let peers = self.reports.peers();
        let fresh = |peer: &&Peer| peer.report.as_ref().is_some_and(|(_, age)| millis(*age) <= rules().fresh_ms);
        let reports = peers.iter().filter(fresh).filter_map(|peer| peer.report.as_ref().map(|(report, _)| report));
        let reference = Reference::of(reports.chain([&own]), L1_SLOT_MS, SYNC_LIMIT_MS);
        let assessment = Assessment::of(&own, &reference);
        // Both choices favour keeping the leader. This replica's problem counts only if it has lasted and persists now, and the
        // same holds for a peer's good health.
        let steady = self.steady.entry(self.site.replica).or_default();
        let class = steady.observe(now_ms, &assessment, PATIENCE).max(assessment.class);
        let mut others = Vec::new();
        for peer in peers.iter().filter(|peer| peer.voter) {
            let Some((report, age)) = &peer.report else { continue };
            let assessment = Assessment::of(report, &reference);
            let steady = self.steady.entry(peer.id).or_default();
            let class = steady.observe(now_ms, &assessment, PATIENCE).min(assessment.class);
            others.push(Candidate { id: peer.id, class, age_ms: millis(*age), lag: peer.lag });
        }
        Classes { own: class, others }
    }
}

fn rules() -> Rules {
    Rules::for_slots(millis(SLOT))
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
