//! Runs the real leader policy on the readings of a simulated host, and records its ratings and hand-overs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join4;
use ollin_consensus::SigningLog;
use ollin_judgement::SigningOpinion;
use ollin_leader_policy::fitness::{FitnessClass, HandOverDecision, HealthReport};
use ollin_leader_policy::{HandOverCause, HealthReports, LeaderSelector, SelectorSettings, exchange_opinions};
use ollin_protocol::units::ReplicaId;
use tokio::sync::watch;

use super::process::{ProcessContext, pause};
use super::trace::SimulationEvent;

/// The time after its start for which a replica asks for the others' opinions often.
const START_GRACE: Duration = Duration::from_secs(2);

pub(super) struct SimulatedLeaderPolicy<'a> {
    site: &'a ProcessContext,
    log: &'a SigningLog,
    reports: HealthReports,
    selector: LeaderSelector,
    recorded_class: Option<FitnessClass>,
    recorded_suspects: BTreeSet<ReplicaId>,
    own_opinion: watch::Sender<SigningOpinion>,
    other_opinions: watch::Sender<BTreeMap<ReplicaId, SigningOpinion>>,
    recorded_opinions: BTreeSet<ReplicaId>,
}

impl<'a> SimulatedLeaderPolicy<'a> {
    pub(super) fn new(site: &'a ProcessContext, log: &'a SigningLog, settings: SelectorSettings) -> Self {
        let reports = HealthReports::new(log.clone());
        let selector = LeaderSelector::new(log.clone(), reports.clone(), settings);
        Self {
            site,
            log,
            reports,
            selector,
            recorded_class: None,
            recorded_suspects: BTreeSet::new(),
            own_opinion: watch::Sender::default(),
            other_opinions: watch::Sender::default(),
            recorded_opinions: BTreeSet::new(),
        }
    }

    pub(super) async fn run(mut self, readings: impl Fn() -> HealthReport, wall_clock: impl Fn() -> Duration) {
        let exchange = self.reports.clone().exchange();
        let observe = self.selector.observe_network(wall_clock);
        let opinions =
            exchange_opinions(self.log.clone(), START_GRACE, self.own_opinion.subscribe(), self.other_opinions.clone());
        let poll = async {
            loop {
                pause(LeaderSelector::POLL_INTERVAL).await;
                self.poll(readings()).await;
            }
        };
        join4(exchange, observe, opinions, poll).await;
    }

    async fn poll(&mut self, readings: HealthReport) {
        let ProcessContext { host, replica, .. } = *self.site;
        let (fitness, decision) = self.selector.poll(readings);
        let own = fitness.own.0;
        if self.recorded_class.replace(own) != Some(own) {
            self.site.record(SimulationEvent::Class { host, replica, class: own });
        }
        self.record_suspects();
        self.share_opinion();
        if let Some(HandOverDecision::HandOver { to, class }) = decision {
            self.site.record(SimulationEvent::HandsOver { host, own, to, class });
            drop(self.selector.hand_over(to, HandOverCause::Fitness).await);
        }
    }

    /// Tells the others whether this replica knows a leader, and records which of them say that they do.
    fn share_opinion(&mut self) {
        let obstacle = self.log.leadership().leader().is_none().then(|| "no leader".to_owned());
        self.own_opinion.send_replace(SigningOpinion { obstacle, is_sure: true, lost_keys: Vec::new() });
        let others = self.other_opinions.borrow().clone().into_iter();
        let can_sign = BTreeSet::from_iter(others.filter(|(_, opinion)| opinion.obstacle.is_none()).map(|(id, _)| id));
        if std::mem::replace(&mut self.recorded_opinions, can_sign.clone()) != can_sign {
            self.site.record(SimulationEvent::HearsOpinions { host: self.site.host, can_sign });
        }
    }

    /// Records the members that the status would name as unreachable, or as the host of failing paths.
    fn record_suspects(&mut self) {
        let others = self.log.leadership().members().into_iter().filter(|member| member.id != self.site.replica);
        let silent = others.filter(|member| !member.is_responsive()).map(|member| member.id);
        let replicas: BTreeSet<_> = silent.chain(self.reports.network().faulty_host()).collect();
        if self.recorded_suspects != replicas {
            self.recorded_suspects.clone_from(&replicas);
            self.site.record(SimulationEvent::SuspectsNetwork { host: self.site.host, replicas });
        }
    }
}
