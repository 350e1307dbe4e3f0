//! Exchanges health reports between replicas. It takes time from the signing log's runtime, so that the deterministic simulation
//! can run this same code.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::{join, join_all};
use ollin_consensus::{Condition, Link, MemberKind, MemberView, SigningLog, runtime};
use ollin_link::{Audience, Question, Service};
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::fitness::{Assessment, Class, Reference, Report};
use crate::timers::millis;

/// The service that exchanges health reports. Both request and response are a [`Report`].
pub(crate) const REPORTS: Service = Service { number: 2, version: 1, audience: Audience::Members, queue: 32 };
/// Version 2 of the report service, which adds the sender's number of p2p peers. Only a replica with p2p sends this version, and
/// the response uses the request's version.
const REPORTS_WITH_PEERS: Service = Service { version: 2, ..REPORTS };

const INTERVAL: Duration = Duration::from_millis(500);
const WAIT: Duration = Duration::from_secs(1);

/// The latest health reports of this replica and the other members. Clones share the same state, whose lock is held only for a
/// single lookup or update.
#[derive(Clone)]
pub struct Reports {
    log: SigningLog,
    known: Arc<Mutex<Known>>,
}

struct Known {
    readings: Report,
    others: BTreeMap<ReplicaId, (Report, Instant)>,
}

/// Another member of the cluster, as seen by this replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The member's replica id.
    pub id: ReplicaId,
    /// True if the member is a voter.
    pub voter: bool,
    /// True if the member is a witness, which may not lead.
    pub witness: bool,
    /// The member's latest health report and its age.
    pub report: Option<(Report, Duration)>,
    /// The number of log entries that the member lacks. Only the leader knows this.
    pub lag: Option<u64>,
    /// The median round-trip time of a small message to the member.
    pub round_trip: Option<Duration>,
}

impl Reports {
    /// Creates an empty set of reports. This replica reports itself as unable to lead until `set_readings` is called.
    pub fn new(log: SigningLog) -> Self {
        let readings = Report { rules: log.view().supported, ..Report::default() };
        Self { log, known: Arc::new(Mutex::new(Known { readings, others: BTreeMap::new() })) }
    }

    /// Exchanges reports with every other member twice a second. This never returns.
    pub async fn exchange(self) {
        let (link, questions) = self.log.link(REPORTS);
        let tell_all = async {
            loop {
                join_all(self.peers().iter().map(|peer| self.tell(&link, peer.id))).await;
                runtime::sleep(INTERVAL).await;
            }
        };
        join(self.answer(questions), tell_all).await;
    }

    /// Updates this replica's measurements of L1, its keys and its disk. The signing log supplies the rest of the report.
    pub fn set_readings(&self, readings: Report) {
        {
            let mut known = self.known.lock();
            known.readings = Report { rules: known.readings.rules, ..readings };
        }
        self.order_voters();
    }

    /// Returns this replica's report, as it is sent to the other members.
    pub fn own(&self) -> Report {
        let Condition { can_grant, disk_stalled, sync, hand_overs } = self.log.leadership().condition();
        let readings = self.known.lock().readings.clone();
        Report {
            can_grant: can_grant && readings.can_grant,
            disk_stalled,
            sync_ms: sync.map(|sync| u32::try_from(sync.as_millis()).unwrap_or(u32::MAX)),
            hand_overs_ms: hand_overs.into_iter().map(millis).collect(),
            ..readings
        }
    }

    /// Returns the other members, each with its latest report.
    pub fn peers(&self) -> Vec<Peer> {
        let members = self.log.leadership().members();
        let known = self.known.lock();
        let peer = |member: &MemberView| {
            // A replica that is being healed is listed twice, under its old and new Raft ids. Its report applies only to the new
            // id.
            let is_newest = !members.iter().any(|other| other.id == member.id && other.raft_id > member.raft_id);
            let report = known.others.get(&member.id).filter(|_| is_newest);
            let report = report.map(|(report, at)| (report.clone(), runtime::elapsed(*at)));
            let MemberView { id, voter, kind, lag, round_trip, .. } = *member;
            Peer { id, voter, witness: kind == MemberKind::Witness, report, lag, round_trip }
        };
        members.iter().filter(|member| member.id != self.log.replica()).map(peer).collect()
    }

    async fn tell(&self, link: &Link, to: ReplicaId) {
        let own = self.own();
        let question = encode(&own, own.peers.is_some());
        match link.ask(to, &question, WAIT).await {
            // A version 1 response has no peer count. Keep the count from that replica's own requests.
            Ok(answer) => self.hear(to, &answer, self.peers_of(to)),
            Err(error) => tracing::debug!(%to, %error, "no response to our health report"),
        }
    }

    async fn answer(&self, mut questions: mpsc::Receiver<Question>) {
        while let Some(Question { from, bytes, reply }) = questions.recv().await {
            // Ignore reports from a member that we cannot connect to. It could not be handed leadership, however healthy it is.
            if self.log.leadership().members().iter().any(|member| member.id == from && member.answers()) {
                self.hear(from, &bytes, None);
            }
            drop(reply.send(encode(&self.own(), bytes.first() == Some(&REPORTS_WITH_PEERS.version))));
        }
    }

    fn peers_of(&self, replica: ReplicaId) -> Option<u16> {
        self.known.lock().others.get(&replica).and_then(|(report, _)| report.peers)
    }

    /// Decodes and stores another replica's report. `untold_peers` is used as the peer count if the report's version has none.
    fn hear(&self, from: ReplicaId, bytes: &[u8], untold_peers: Option<u16>) {
        let read = REPORTS_WITH_PEERS.decode(bytes).or_else(|| Some((REPORTS.decode(bytes)?, untold_peers)));
        let Some(mut report) = read.map(|(report, peers)| Report { peers, ..report }) else {
            return tracing::debug!(%from, "cannot decode a health report");
        };
        report.hand_overs_ms.truncate(Report::HAND_OVERS);
        self.known.lock().others.insert(from, (report, runtime::now()));
        self.order_voters();
    }

    /// Gives the signing log a ranking of the voters by their current fitness classes. The ranking uses no local settings, so
    /// that all replicas should compute the same order.
    fn order_voters(&self) {
        let mut reports = vec![(self.log.replica(), self.own())];
        let known = self.known.lock();
        let fresh = known.others.iter().filter(|(_, (_, at))| runtime::elapsed(*at) < MemberView::SILENT);
        reports.extend(fresh.map(|(id, (report, _))| (*id, report.clone())));
        let reference = Reference::of(reports.iter().map(|(_, report)| report), u64::MAX, u32::MAX);
        let classes: Vec<_> = reports.iter().map(|(id, report)| (*id, Assessment::of(report, &reference).class)).collect();
        let group = |class| classes.iter().filter(|(_, own)| *own == class).map(|(id, _)| *id).collect();
        self.log.leadership().prefer([Class::Fit, Class::Degraded, Class::Draining].map(group).into());
    }
}

fn encode(report: &Report, with_peers: bool) -> Bytes {
    if with_peers { REPORTS_WITH_PEERS.encode(&(report, report.peers)) } else { REPORTS.encode(report) }
}
