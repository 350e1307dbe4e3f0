//! Replicas tell each other how they are. Time comes from the log's runtime, so that the simulation runs this very code.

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

/// A [`Report`], answered by one.
pub(crate) const REPORTS: Service = Service { number: 2, version: 1, audience: Audience::Members, queue: 32 };
/// A report and the number of its replica's peers. Only a replica with p2p asks in this version, and it is answered in the same.
const REPORTS_WITH_PEERS: Service = Service { version: 2, ..REPORTS };

const INTERVAL: Duration = Duration::from_millis(500);
const WAIT: Duration = Duration::from_secs(1);

/// This replica's report and those of the others. Clones are the same; the lock is held for one look-up or update.
#[derive(Clone)]
pub struct Reports {
    log: SigningLog,
    known: Arc<Mutex<Known>>,
}

struct Known {
    readings: Report,
    others: BTreeMap<ReplicaId, (Report, Instant)>,
}

/// Another member, as this replica knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its name.
    pub id: ReplicaId,
    /// Whether it votes.
    pub voter: bool,
    /// Whether it is a witness: it may not lead.
    pub witness: bool,
    /// What it last reported, and how long ago.
    pub report: Option<(Report, Duration)>,
    /// Entries that it lacks; known by a leader only.
    pub lag: Option<u64>,
    /// The median round trip of a small frame to it.
    pub round_trip: Option<Duration>,
}

impl Reports {
    /// Until it has readings, this replica reports that it could not lead.
    pub fn new(log: SigningLog) -> Self {
        let readings = Report { rules: log.view().supported, ..Report::default() };
        Self { log, known: Arc::new(Mutex::new(Known { readings, others: BTreeMap::new() })) }
    }

    /// Sends this replica's report to every other member and takes theirs, twice a second, for ever.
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

    /// Sets what this replica has read of L1, its keys and its disk; the log adds the rest.
    pub fn set_readings(&self, readings: Report) {
        {
            let mut known = self.known.lock();
            known.readings = Report { rules: known.readings.rules, ..readings };
        }
        self.order_voters();
    }

    /// This replica's report as the others get it.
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

    /// The other members, with what they reported.
    pub fn peers(&self) -> Vec<Peer> {
        let members = self.log.leadership().members();
        let known = self.known.lock();
        let peer = |member: &MemberView| {
            // A replica that is being healed is a member twice, and its old store says nothing any more.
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
            // An answer in version 1 does not tell the peers, which the other replica's own questions do.
            Ok(answer) => self.hear(to, &answer, self.peers_of(to)),
            Err(error) => tracing::debug!(%to, %error, "report without answer"),
        }
    }

    async fn answer(&self, mut questions: mpsc::Receiver<Question>) {
        while let Some(Question { from, bytes, reply }) = questions.recv().await {
            // A member that cannot be reached could not be handed leadership, however well it feels.
            if self.log.leadership().members().iter().any(|member| member.id == from && member.answers()) {
                self.hear(from, &bytes, None);
            }
            drop(reply.send(encode(&self.own(), bytes.first() == Some(&REPORTS_WITH_PEERS.version))));
        }
    }

    fn peers_of(&self, replica: ReplicaId) -> Option<u16> {
        self.known.lock().others.get(&replica).and_then(|(report, _)| report.peers)
    }

    /// Takes another replica's report. `untold_peers` stands for the number of its peers where the report's version has none.
    fn hear(&self, from: ReplicaId, bytes: &[u8], untold_peers: Option<u16>) {
        let read = REPORTS_WITH_PEERS.decode(bytes).or_else(|| Some((REPORTS.decode(bytes)?, untold_peers)));
        let Some(mut report) = read.map(|(report, peers)| Report { peers, ..report }) else {
            return tracing::debug!(%from, "a report is not understood");
        };
        report.hand_overs_ms.truncate(Report::HAND_OVERS);
        self.known.lock().others.insert(from, (report, runtime::now()));
        self.order_voters();
    }

    /// By the classes of this moment, and by no setting of this replica: all should come to the same order.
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
