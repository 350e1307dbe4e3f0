//! Exchanges what each replica observes of the network, and measures how far the members' wall clocks are apart. The time at which
//! a replica sees an L1 block cannot tell a wrong clock from a late endpoint.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::{join, join_all};
use ollin_consensus::{MemberView, ServiceLink, SigningLog, Timed, runtime};
use ollin_link::{Service, ServiceId};
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;

use crate::fitness::{NetworkReport, NetworkView};
use crate::timers::millis;

/// The service between replicas. The response begins with the wall-clock time since the Unix epoch.
const NETWORK_SERVICE: Service<(), (Duration, NetworkReport)> = Service::new(ServiceId::NetworkReports);
const REQUEST_INTERVAL: Duration = Duration::from_secs(1);
/// The time after which a response is discarded. A clock's offset is wrong by at most half of it. The pace extends it.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The time without a result for its relayed requests after which a follower reports the leader.
const RELAY_TIMEOUT: Duration = Duration::from_secs(2);

/// The latest network reports of all members. Clones share the same state, whose locks are held for one lookup or update.
#[derive(Clone)]
pub(crate) struct NetworkReports {
    log: SigningLog,
    own: Arc<Mutex<NetworkReport>>,
    others: Arc<Mutex<BTreeMap<ReplicaId, ReceivedReport>>>,
}

struct ReceivedReport {
    report: NetworkReport,
    /// The milliseconds by which the sender's clock was ahead of this replica's.
    clock_offset_ms: Option<i64>,
    at: Instant,
}

impl NetworkReports {
    pub(crate) fn new(log: SigningLog) -> Self {
        Self { log, own: Arc::default(), others: Arc::default() }
    }

    /// Asks the other members for their reports, and answers their requests. This never returns.
    pub(crate) async fn exchange(&self, wall_clock: impl Fn() -> Duration) {
        let (link, requests) = self.log.link(NETWORK_SERVICE);
        let ask = async {
            loop {
                let round = join_all(link.members().into_iter().map(|member| self.ask(&link, member, &wall_clock)));
                join(round, runtime::sleep(REQUEST_INTERVAL)).await;
            }
        };
        join(requests.serve(|_, ()| Some((wall_clock(), self.own()))), ask).await;
    }

    pub(crate) fn update_own(&self, update: impl FnOnce(&mut NetworkReport)) {
        update(&mut self.own.lock());
    }

    /// Returns this replica's report, and the recent ones of the others.
    pub(crate) fn view(&self) -> NetworkView {
        let own = (self.log.replica(), self.own());
        let others = self.others.lock();
        let recent = others.iter().filter(|(_, received)| self.is_recent(&received.at));
        NetworkView(recent.map(|(id, received)| (*id, received.report.clone())).chain([own]).collect())
    }

    pub(crate) fn clock_offset_ms(&self, replica: ReplicaId) -> Option<i64> {
        self.others.lock().get(&replica).filter(|received| self.is_recent(&received.at))?.clock_offset_ms
    }

    /// Checks whether a member that runs could have sent nothing since `at`.
    pub(crate) fn is_recent(&self, at: &Instant) -> bool {
        runtime::elapsed(*at) < self.log.pace().extend(MemberView::SILENCE_TIMEOUT)
    }

    fn own(&self) -> NetworkReport {
        NetworkReport {
            unresponsive_leader: self
                .log
                .leadership()
                .unresponsive_leader(self.log.leadership().present_pace().stretch(RELAY_TIMEOUT)),
            timely: self.log.leadership().timely_members(),
            ..self.own.lock().clone()
        }
    }

    async fn ask(
        &self,
        link: &ServiceLink<(), (Duration, NetworkReport)>,
        replica: ReplicaId,
        wall_clock: impl Fn() -> Duration,
    ) {
        let response = link.ask_within(replica, &(), link.pace().extend(RESPONSE_TIMEOUT)).await;
        let Ok(Timed { value: (time, report), sent, received }) = response else { return };
        let clock_offset_ms = millis(time).checked_signed_diff(millis(wall_clock().saturating_sub((received - sent) / 2)));
        self.others.lock().insert(replica, ReceivedReport { report, clock_offset_ms, at: received });
    }
}
