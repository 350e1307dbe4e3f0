//! Checks once a slot that a new connection to each member opens, and carries large packets in both directions.
//!
//! Heartbeats are small and use old connections. Without this check, a firewall or a wrong MTU would stay hidden until the next
//! duty, which may be days away.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::{join, join_all};
use ollin_consensus::{LinkError, MemberView, ServiceLink, SigningLog, runtime};
use ollin_link::{Encoded, Service, ServiceId};
use ollin_protocol::units::ReplicaId;

use crate::network_reports::NetworkReports;

/// The service between replicas. The response repeats the request.
const ECHO_SERVICE: Service<Encoded, Encoded> = Service::new(ServiceId::Echo);
/// The size of a check's message. It fills a packet even on a network with jumbo frames.
const MESSAGE_BYTES: usize = 10_000;
/// The timeout of a check in a quick cluster. The pace extends it twice, for the handshake and for the message.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after each round of checks. The next round follows it at once while any replica reports a fault.
const ROUND_PAUSE: Duration = Duration::from_secs(1);
/// The number of checks in a row that must fail, while the member shows that it runs, before the path is reported.
const FAILURES_TO_REPORT: u32 = 2;

/// The task that checks the paths from this replica, and writes the results into its network report.
pub(crate) struct PathChecker {
    log: SigningLog,
    reports: NetworkReports,
    link: ServiceLink<Encoded, Encoded>,
    /// The number of counted failures of each running member whose last check has failed.
    failures: BTreeMap<ReplicaId, u32>,
}

impl PathChecker {
    /// Checks all paths once in each `interval`, and answers the other members' checks. This never returns.
    pub(crate) async fn run(log: SigningLog, reports: NetworkReports, interval: Duration) {
        let (link, requests) = log.link(ECHO_SERVICE);
        let answer = requests.serve(|_, request| Some(request));
        join(answer, Self { log, reports, link, failures: BTreeMap::new() }.check_forever(interval)).await;
    }

    async fn check_forever(mut self, interval: Duration) {
        loop {
            let started = runtime::now();
            let failed = self.check_all().await;
            runtime::sleep(ROUND_PAUSE).await;
            self.count_failures(&failed, started);
            while runtime::elapsed(started) < interval && self.failures.is_empty() && !self.reports.view().has_fault() {
                self.reports.update_own(|report| report.working_paths.clear());
                runtime::sleep(ROUND_PAUSE).await;
            }
        }
    }

    /// Checks the path to each running member, reports those that work, and returns the others.
    async fn check_all(&self) -> BTreeSet<ReplicaId> {
        let check = |member: ReplicaId| async move {
            let works = self.works(member).await;
            self.reports.update_own(|report| {
                report.working_paths.remove(&member);
                if works {
                    report.working_paths.insert(member);
                    report.failing_paths.remove(&member);
                }
            });
            (!works).then_some(member)
        };
        let running = self.heard_within(MemberView::SILENCE_TIMEOUT);
        self.reports.update_own(|report| report.working_paths.retain(|member| running.contains(member)));
        join_all(running.into_iter().map(check)).await.into_iter().flatten().collect()
    }

    /// Checks one path. A refusal counts as a response.
    async fn works(&self, member: ReplicaId) -> bool {
        match self.link.ask(member, &Encoded(vec![1; MESSAGE_BYTES].into()), self.log.pace().extend(CHECK_TIMEOUT)).await {
            Ok(_) => true,
            Err(LinkError::Timeout { .. } | LinkError::Unreachable { .. }) => false,
            Err(LinkError::NotServing | LinkError::Unknown { .. }) => !self.reports.view().has_report_of(member),
        }
    }

    /// Counts the failures of the members that were heard since `started`. The check of a member that is down fails too.
    fn count_failures(&mut self, failed: &BTreeSet<ReplicaId>, started: Instant) {
        let running = self.heard_within(runtime::elapsed(started));
        let count = |member| self.failures.get(member).unwrap_or(&0).saturating_add(u32::from(running.contains(member)));
        self.failures = failed.iter().map(|member| (*member, count(member))).collect();
        let failing = self.failures.iter().filter(|(_, count)| **count >= FAILURES_TO_REPORT).map(|(member, _)| *member);
        self.reports.update_own(|report| report.failing_paths = failing.collect());
    }

    fn heard_within(&self, time: Duration) -> BTreeSet<ReplicaId> {
        let is_heard = |member: &MemberView| member.id != self.log.replica() && member.last_heard.is_some_and(|ago| ago < time);
        self.log.leadership().members().into_iter().filter(is_heard).map(|member| member.id).collect()
    }
}
