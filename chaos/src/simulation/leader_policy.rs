//! Runs the real leader policy on the readings of a simulated host, and records its ratings and hand-overs.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join3;
use ollin_consensus::SigningLog;
use ollin_leader_policy::fitness::{FitnessClass, HandOverDecision, HealthReport};
use ollin_leader_policy::{HandOverCause, HealthReports, LeaderSelector, SelectorSettings};
use ollin_protocol::units::ReplicaId;

use super::process::{ProcessContext, pause};
use super::trace::SimulationEvent;

pub(super) struct SimulatedLeaderPolicy<'a> {
    site: &'a ProcessContext,
    log: &'a SigningLog,
    reports: HealthReports,
    selector: LeaderSelector,
    recorded_class: Option<FitnessClass>,
    recorded_suspects: BTreeSet<ReplicaId>,
}

impl<'a> SimulatedLeaderPolicy<'a> {
    pub(super) fn new(site: &'a ProcessContext, log: &'a SigningLog, settings: SelectorSettings) -> Self {
        let reports = HealthReports::new(log.clone());
        let selector = LeaderSelector::new(log.clone(), reports.clone(), settings);
        Self { site, log, reports, selector, recorded_class: None, recorded_suspects: BTreeSet::new() }
    }

    pub(super) async fn run(mut self, readings: impl Fn() -> HealthReport, wall_clock: impl Fn() -> Duration) {
        let exchange = self.reports.clone().exchange();
        let observe = self.selector.observe_network(wall_clock);
        let poll = async {
            loop {
                pause(LeaderSelector::POLL_INTERVAL).await;
                self.poll(readings()).await;
            }
        };
        join3(exchange, observe, poll).await;
    }

    async fn poll(&mut self, readings: HealthReport) {
        let ProcessContext { host, replica, .. } = *self.site;
        let (fitness, decision) = self.selector.poll(readings);
        let own = fitness.own.0;
        if self.recorded_class.replace(own) != Some(own) {
            self.site.record(SimulationEvent::Class { host, replica, class: own });
        }
        self.record_suspects();
        if let Some(HandOverDecision::HandOver { to, class }) = decision {
            self.site.record(SimulationEvent::HandsOver { host, own, to, class });
            drop(self.selector.hand_over(to, HandOverCause::Fitness).await);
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
