//! Exchanges health reports between replicas. It uses the clock and timers of the signing log's runtime, so that the
//! deterministic simulation can run this same code.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::{join, join_all};
use ollin_consensus::{LogFitness, MemberKind, MemberSign, MemberView, Pace, ServiceLink, SigningLog, runtime};
use ollin_link::{Service, ServiceId, Versioned};
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::fitness::{Assessment, ClusterBaseline, FitnessClass, HealthReport, NetworkView};
use crate::network_reports::NetworkReports;
use crate::timers::millis;

const REPORT_SERVICE: Service<SentReport, SentReport> = Service::new(ServiceId::HealthReports);

/// A report between replicas. Version 2 adds the number of p2p peers. Release 0.9.0 sends version 1 if p2p is off, and needs the
/// response in it.
pub(crate) type SentReport = Versioned<HealthReport, (HealthReport, Option<u16>)>;

/// The interval between a replica's requests. A response carries a report too, so two arrive from each member in this time.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The latest health reports of this replica and the other members. Clones share the same state, whose lock is held only for a
/// single lookup or update.
#[derive(Clone)]
pub struct HealthReports {
    log: SigningLog,
    known: Arc<Mutex<LatestReports>>,
    pub(crate) network: NetworkReports,
    /// The signal that this replica's report has changed in a way that the others must learn at once.
    urgent_change: Arc<Notify>,
}

struct LatestReports {
    readings: HealthReport,
    others: BTreeMap<ReplicaId, (HealthReport, Instant)>,
    /// The time at which each member last sent its report as a request, over a connection that it had opened to this replica.
    last_requests: BTreeMap<ReplicaId, Instant>,
}

/// Another member of the cluster, as seen by this replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberHealth {
    pub id: ReplicaId,
    pub voter: bool,
    /// True if the member is a witness, which may not lead.
    pub witness: bool,
    /// The member's latest health report and its age.
    pub report: Option<(HealthReport, Duration)>,
    /// The number of log entries that the member lacks. Only the leader knows this.
    pub lag: Option<u64>,
    /// The median round-trip time of a small message to the member.
    pub round_trip: Option<Duration>,
}

impl HealthReports {
    /// Creates an empty set of reports. This replica reports itself as unable to lead until `set_readings` is called.
    pub fn new(log: SigningLog) -> Self {
        let readings = HealthReport { rules: log.view().supported, ..HealthReport::default() };
        let known = LatestReports { readings, others: BTreeMap::new(), last_requests: BTreeMap::new() };
        Self { network: NetworkReports::new(log.clone()), log, known: Arc::new(Mutex::new(known)), urgent_change: Arc::default() }
    }

    /// Exchanges reports with every other member once a second, and at once when the readings change whether this replica can
    /// grant, can sign or intends to leave. This never returns.
    pub async fn exchange(self) {
        let (link, questions) = self.log.link(REPORT_SERVICE);
        let tell_all = async {
            loop {
                join_all(self.peers().iter().map(|peer| self.exchange_with(&link, peer.id))).await;
                tokio::select! {
                    biased;
                    () = self.urgent_change.notified() => {}
                    () = runtime::sleep(REPORT_INTERVAL) => {}
                }
            }
        };
        join(questions.serve(|from, request| self.answer(from, request)), tell_all).await;
    }

    /// Sets the parts of this replica's health report that concern L1, its keys and its disk. The signing log supplies the rest
    /// of the report.
    pub fn set_readings(&self, readings: HealthReport) {
        {
            let mut known = self.known.lock();
            let urgent_parts = |report: &HealthReport| (report.can_grant, report.leaving, report.signs);
            if urgent_parts(&known.readings) != urgent_parts(&readings) {
                self.urgent_change.notify_one();
            }
            known.readings = HealthReport { rules: known.readings.rules, ..readings };
        }
        self.order_voters();
    }

    /// Returns what the members have lately observed of the network.
    pub fn network(&self) -> NetworkView {
        self.network.view()
    }

    /// Returns this replica's report, as it is sent to the other members.
    pub fn own(&self) -> HealthReport {
        let LogFitness { can_grant, disk_stalled, sync, hand_overs } = self.log.leadership().condition();
        let readings = self.known.lock().readings.clone();
        HealthReport {
            can_grant: can_grant && readings.can_grant,
            disk_stalled,
            clock_offset_ms: Some(0),
            network_problem: self.network().problem_of(self.log.replica()),
            sync_ms: sync.map(|sync| u32::try_from(sync.as_millis()).unwrap_or(u32::MAX)),
            hand_overs_ms: hand_overs.into_iter().map(millis).collect(),
            ..readings
        }
    }

    /// Returns the other members, each with its latest report.
    pub fn peers(&self) -> Vec<MemberHealth> {
        let members = self.log.leadership().members();
        let network = self.network();
        let too_far = self.too_far_to_lead(&members, &network);
        let known = self.known.lock();
        let peer = |member: &MemberView| {
            // A replica that is being healed is listed twice, under its old and new Raft ids. Its report applies only to the new
            // id.
            let is_newest = !members.iter().any(|other| other.id == member.id && other.raft_id > member.raft_id);
            let report = known.others.get(&member.id).filter(|_| is_newest);
            let clock_offset_ms = self.network.clock_offset_ms(member.id);
            let network_problem = network.problem_of(member.id);
            // A member without a recent report is not slow, but gone.
            let is_too_far = too_far.contains(&member.id) && report.is_some_and(|(_, at)| self.network.is_recent(at));
            let report = report.map(|(report, at)| {
                (HealthReport { clock_offset_ms, network_problem, is_too_far, ..report.clone() }, runtime::elapsed(*at))
            });
            let MemberView { id, voter, kind, lag, round_trip, .. } = *member;
            MemberHealth { id, voter, witness: kind == MemberKind::Witness, report, lag, round_trip }
        };
        members.iter().filter(|member| member.id != self.log.replica()).map(peer).collect()
    }

    /// Returns the voters whose responses are too slow for an election. The leader is left out, because it needs none. A leader's
    /// slow link does not count against the others either, because they can elect each other.
    fn too_far_to_lead(&self, members: &[MemberView], network: &NetworkView) -> BTreeSet<ReplicaId> {
        let timely = self.log.leadership().timely_members();
        let leader = self.log.leadership().leader();
        let others = members.iter().filter(|member| member.voter && member.id != self.log.replica()).map(|member| member.id);
        let slow = others.filter(|id| Some(*id) != leader && !timely.contains(id));
        slow.filter(|id| !self.log.is_quorum(&network.members_near(*id))).collect()
    }

    /// Checks whether other members respond to this replica while none of their own requests arrives. Each member
    /// sends a request at least every two seconds, so this means that they cannot connect to this replica.
    pub fn is_unreached(&self) -> bool {
        !self.members_without_requests(self.log.pace()).is_empty()
            && !self.known.lock().last_requests.values().any(|at| self.network.is_recent(at))
    }

    /// Returns the members that respond to this replica while none of their own requests arrives, by the timeouts of `pace`.
    pub(crate) fn members_without_requests(&self, pace: Pace) -> BTreeSet<ReplicaId> {
        let known = self.known.lock();
        let is_recent = |at: &Instant| runtime::elapsed(*at) < pace.extend(MemberView::SILENCE_TIMEOUT);
        let responding = known.others.iter().filter(|(_, (_, at))| is_recent(at)).map(|(id, _)| *id);
        responding.filter(|id| !known.last_requests.get(id).is_some_and(is_recent)).collect()
    }

    async fn exchange_with(&self, link: &ServiceLink<SentReport, SentReport>, to: ReplicaId) {
        // The others must notice that a halted replica takes no part, so it neither sends nor answers reports.
        if self.log.is_halted() {
            return;
        }
        match link.ask(to, &with_peers(&self.own()), REPORT_TIMEOUT).await {
            // A halted replica of release 0.9.0 still answers envelopes.
            Ok(_) if self.has_halted(to) => tracing::debug!(%to, "ignoring the health report of a halted replica"),
            Ok(answer) => self.store_report(to, answer),
            Err(error) => tracing::debug!(%to, %error, "no response to our health report"),
        }
    }

    /// Checks whether the member refuses greetings because it has halted, as it also does after its store was emptied.
    fn has_halted(&self, id: ReplicaId) -> bool {
        let members = self.log.leadership().members();
        let newest = members.iter().filter(|member| member.id == id).max_by_key(|member| member.raft_id);
        newest.is_some_and(|member| matches!(member.sign, Some(MemberSign::Halted { .. } | MemberSign::EmptyStore)))
    }

    fn answer(&self, from: ReplicaId, request: SentReport) -> Option<SentReport> {
        if self.log.is_halted() {
            return None;
        }
        self.known.lock().last_requests.insert(from, runtime::now());
        // Ignore reports from a member that we cannot connect to. It could not be handed leadership, however healthy it is.
        if self.log.leadership().members().iter().any(|member| member.id == from && member.is_responsive()) {
            self.store_report(from, request.clone());
        }
        Some(in_version_of(&request, &self.own()))
    }

    fn store_report(&self, from: ReplicaId, sent: SentReport) {
        let mut report = received(sent);
        report.hand_overs_ms.truncate(HealthReport::MAX_HAND_OVERS);
        self.known.lock().others.insert(from, (report, runtime::now()));
        self.order_voters();
    }

    /// Gives the signing log a ranking of the voters by their current fitness classes. The ranking uses no local settings, so
    /// that all replicas should compute the same order.
    fn order_voters(&self) {
        // A distant replica must rank itself as the others do, or it would campaign together with the first of them.
        let is_too_far = !self.log.is_quorum(&self.network().members_near(self.log.replica()));
        let mut reports = vec![(self.log.replica(), HealthReport { is_too_far, ..self.own() })];
        let max_age = self.log.pace().extend(MemberView::SILENCE_TIMEOUT);
        let fresh = |peer: MemberHealth| Some((peer.id, peer.report.filter(|(_, age)| *age < max_age)?.0));
        reports.extend(self.peers().into_iter().filter_map(fresh));
        let reference = ClusterBaseline::of(reports.iter().map(|(_, report)| report), u64::MAX, u32::MAX);
        let classes: Vec<_> = reports.iter().map(|(id, report)| (*id, Assessment::of(report, &reference).class)).collect();
        let group = |class| classes.iter().filter(|(_, own)| *own == class).map(|(id, _)| *id).collect();
        self.log.leadership().set_ranking([FitnessClass::Fit, FitnessClass::Degraded, FitnessClass::Draining].map(group).into());
    }
}

pub(crate) fn with_peers(report: &HealthReport) -> SentReport {
    Versioned::V2((as_sent(report), report.peers))
}

fn in_version_of(request: &SentReport, report: &HealthReport) -> SentReport {
    if matches!(request, Versioned::V1(_)) { Versioned::V1(as_sent(report)) } else { with_peers(report) }
}

pub(crate) fn received(sent: SentReport) -> HealthReport {
    match sent {
        Versioned::V1(report) => report,
        Versioned::V2((report, peers)) => HealthReport { peers, ..report },
    }
}

fn as_sent(report: &HealthReport) -> HealthReport {
    // A replica that has missed the network report would otherwise hand leadership back to this one.
    HealthReport { can_grant: report.can_grant && report.network_problem.is_none(), ..report.clone() }
}

#[cfg(test)]
mod tests {
    use ollin_link::Message;

    use super::*;

    // The bytes of release 0.9.0. The fields end with the oldest and the newest supported version of the rules, 1 and 8.
    const WITHOUT_PEERS: &[u8] = &[1, 1, 0, 0, 0, 0, 1, 5, 0, 0, 0, 0, 0, 0, 1, 9, 1, 8];
    const WITH_P2P_OFF: &[u8] = &[2, 1, 0, 0, 0, 0, 1, 5, 0, 0, 0, 0, 0, 0, 1, 9, 1, 8, 0];
    const WITH_SEVEN_PEERS: &[u8] = &[2, 1, 0, 0, 0, 0, 1, 5, 0, 0, 0, 0, 0, 0, 1, 9, 1, 8, 1, 7];

    fn sent(bytes: &[u8]) -> SentReport {
        SentReport::from_message(bytes).unwrap()
    }

    fn report(peers: Option<u16>) -> HealthReport {
        let rules = Message::from_message(&[1, 1, 8]).unwrap();
        HealthReport { can_grant: true, l1_head: Some(5), hand_overs_ms: vec![9], rules, peers, ..HealthReport::default() }
    }

    #[test]
    fn a_report_is_sent_in_version_2_with_and_without_p2p() {
        for (peers, bytes) in [(None, WITH_P2P_OFF), (Some(7), WITH_SEVEN_PEERS)] {
            assert_eq!(with_peers(&report(peers)).to_message(), bytes);
            assert_eq!(received(sent(bytes)), report(peers));
        }
    }

    #[test]
    fn version_1_of_the_previous_release_is_read_and_answered_in_that_version() {
        assert_eq!(received(sent(WITHOUT_PEERS)), report(None));
        assert_eq!(in_version_of(&sent(WITHOUT_PEERS), &report(Some(7))).to_message(), WITHOUT_PEERS);
        assert_eq!(in_version_of(&sent(WITH_P2P_OFF), &report(Some(7))).to_message(), WITH_SEVEN_PEERS);
    }
}
