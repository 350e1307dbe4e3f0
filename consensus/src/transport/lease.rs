//! Keeps a leader whose lease has lapsed from sending appends, so that a quicker quorum can replace it. This is Raft's CheckQuorum.
//!
//! Such a leader alternates between periods of silence and periods in which it sends. That alone does not get a slow leader
//! replaced. Delayed appends arrive during the silence and postpone the followers' election, and a link that is just fast enough
//! renews the lease for a moment, again and again. After a lapse, each link must therefore first answer some probes quickly.
//!
//! The lease has the length that a quorum needs, so it does not lapse in a cluster that is slow everywhere.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use openraft::type_config::alias::WatchReceiverOf;
use openraft::{Instant as _, RaftMetrics, async_runtime::WatchReceiver};
use parking_lot::Mutex;

use super::peers::TransportState;
use crate::primitives::incarnation::RaftId;
use crate::raft::Raft;
use crate::runtime;

/// The number of quiet periods that the other replicas get to elect a leader with a faster link.
const PERIODS_FOR_ELECTION: u32 = 3;

/// The state of the leader's lease, which all of a process's Raft clients share.
pub(crate) struct LeaseMonitor {
    shared: TransportState,
    metrics: OnceLock<WatchReceiverOf<Raft, RaftMetrics<Raft>>>,
    /// The latest term in which this replica has sent an append. The lock is held for one lookup or update.
    tenure: Mutex<Option<Tenure>>,
}

/// The requests that a leader may send to one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Clearance {
    Appends,
    /// The replica must first answer each of some probes within this time.
    Probes(Duration),
    Nothing,
}

struct Tenure {
    term: u64,
    since: Instant,
    lapse: Option<LeaseLapse>,
}

struct LeaseLapse {
    /// The time at which the lapse was noticed.
    since: Instant,
    /// The time at which the lease ran out, which is earlier if this process was paused.
    ran_out_at: Instant,
    lease: Duration,
    /// The time at which each replica last passed the probes.
    probed: BTreeMap<RaftId, Instant>,
}

impl LeaseMonitor {
    pub(super) fn new(shared: TransportState) -> Self {
        Self { shared, metrics: OnceLock::new(), tenure: Mutex::default() }
    }

    /// Supplies Raft's metrics, which exist only after its clients' factory.
    pub(crate) fn attach(&self, metrics: WatchReceiverOf<Raft, RaftMetrics<Raft>>) {
        self.metrics.get_or_init(|| metrics);
    }

    /// Begins or ends a lapse in `term`. Only responses to requests that were sent after its beginning end it, or a much slower pace.
    pub(super) fn poll(&self, term: u64) {
        let Some(metrics) = self.metrics.get() else { return };
        let (silence, is_only_voter) = {
            let metrics = metrics.borrow_watched();
            let acknowledged = metrics.last_quorum_acked.filter(|_| metrics.current_term == term);
            (acknowledged.map(|acknowledged| acknowledged.elapsed()), metrics.membership_config.voter_ids().eq([metrics.id]))
        };
        let (now, lease) = (runtime::now(), self.shared.pace.timers().election_timeout_max);
        let mut tenure = self.tenure.lock();
        tenure.take_if(|tenure| tenure.term < term);
        let Tenure { term: latest, since, lapse } = tenure.get_or_insert(Tenure { term, since: now, lapse: None });
        if *latest > term {
            return;
        }
        let silence = if is_only_voter { Duration::ZERO } else { silence.unwrap_or_else(|| runtime::elapsed(*since)) };
        lapse.take_if(|lapse| silence < runtime::elapsed(lapse.since) || lease > lapse.lease * 3 / 2);
        if let Some(overdue) = silence.checked_sub(lease) {
            let ran_out_at = now.checked_sub(overdue).unwrap_or(now);
            lapse.get_or_insert(LeaseLapse { since: now, ran_out_at, lease, probed: BTreeMap::new() });
        }
    }

    /// Returns what the leader of `term` may send to `target` now.
    pub(super) fn clearance(&self, term: u64, target: RaftId) -> Clearance {
        self.poll(term);
        let tenure = self.tenure.lock();
        let Some(lapse) = tenure.as_ref().and_then(|tenure| tenure.lapse.as_ref()) else { return Clearance::Appends };
        let timers = self.shared.pace.timers();
        let periods = runtime::elapsed(lapse.ran_out_at).as_millis() / timers.quiet_period().as_millis();
        if periods.is_multiple_of(2) && self.others_form_quorum() {
            return Clearance::Nothing;
        }
        if lapse.probed.get(&target).is_some_and(|at| runtime::elapsed(*at) < timers.election_timeout_max) {
            return Clearance::Appends;
        }
        if runtime::elapsed(lapse.since) < timers.quiet_period() * PERIODS_FOR_ELECTION {
            return Clearance::Probes(timers.quick_round_trip());
        }
        // Nobody with a quicker link was elected, so this one must do.
        self.shared.pace.follow_own_step(true);
        Clearance::Probes(timers.heartbeat_timeout())
    }

    pub(super) fn note_probes_passed(&self, target: RaftId) {
        if let Some(lapse) = self.tenure.lock().as_mut().and_then(|tenure| tenure.lapse.as_mut()) {
            lapse.probed.insert(target, runtime::now());
        }
    }

    /// Checks whether the other voters that answer could elect a leader without this one.
    fn others_form_quorum(&self) -> bool {
        let answering = self.shared.contacts.round_trips_of_answering();
        let has_majority =
            |voters: &BTreeSet<RaftId>| voters.iter().filter(|id| answering.contains_key(id)).count() * 2 > voters.len();
        self.shared.voters().iter().all(has_majority)
    }
}
