//! Keeps a leader whose lease has lapsed from sending appends over a link that is still slow.
//!
//! Without a lease, openraft alternates between periods of silence and periods in which it sends. That alone does not get a slow
//! leader replaced. Delayed appends arrive during the silence and postpone the followers' election, and a link that is just fast
//! enough renews the lease for a moment, again and again. After a lapse, each link must therefore first answer some probes quickly.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use openraft::type_config::alias::WatchReceiverOf;
use openraft::{Instant as _, RaftMetrics, async_runtime::WatchReceiver};
use parking_lot::Mutex;

use crate::config::RaftTimers;
use crate::primitives::incarnation::RaftId;
use crate::raft::Raft;
use crate::runtime;

/// The number of quiet periods that the other replicas get to elect a leader with a faster link.
const PERIODS_FOR_ELECTION: u32 = 3;

/// The state of the leader's lease, which all of a process's Raft clients share.
pub(crate) struct LeaseMonitor {
    timers: RaftTimers,
    metrics: OnceLock<WatchReceiverOf<Raft, RaftMetrics<Raft>>>,
    /// The current lapse. The lock is held for one lookup or update.
    lapse: Mutex<Option<LeaseLapse>>,
}

struct LeaseLapse {
    since: Instant,
    /// The time at which each replica last passed the probes.
    probed: BTreeMap<RaftId, Instant>,
}

impl LeaseMonitor {
    pub(super) fn new(timers: RaftTimers) -> Self {
        Self { timers, metrics: OnceLock::new(), lapse: Mutex::default() }
    }

    /// Supplies Raft's metrics, which exist only after its clients' factory.
    pub(crate) fn attach(&self, metrics: WatchReceiverOf<Raft, RaftMetrics<Raft>>) {
        self.metrics.get_or_init(|| metrics);
    }

    /// Begins or ends a lapse. Only responses to requests that were sent after its beginning end it.
    pub(super) fn poll(&self) {
        let age = self.metrics.get().and_then(|metrics| {
            let metrics = metrics.borrow_watched();
            let is_only_voter = metrics.membership_config.voter_ids().eq([metrics.id]);
            metrics.last_quorum_acked.filter(|_| !is_only_voter).map(|acknowledged| acknowledged.elapsed())
        });
        let mut lapse = self.lapse.lock();
        lapse.take_if(|lapse| age.is_none_or(|age| age < runtime::elapsed(lapse.since)));
        if age.is_some_and(|age| age >= self.timers.election_timeout_max) {
            lapse.get_or_insert_with(|| LeaseLapse { since: runtime::now(), probed: BTreeMap::new() });
        }
    }

    /// Returns the time in which `target` must answer each probe, or `None` if it may get appends.
    pub(super) fn probe_timeout(&self, target: RaftId) -> Option<Duration> {
        self.poll();
        let lapse = self.lapse.lock();
        let LeaseLapse { since, probed } = lapse.as_ref()?;
        if probed.get(&target).is_some_and(|at| runtime::elapsed(*at) < self.timers.election_timeout_max) {
            return None;
        }
        // A link that could win an election is well within the heartbeat timeout. If nobody has such a link, a slower one must do.
        let awaits_election = runtime::elapsed(*since) < self.timers.quiet_period() * PERIODS_FOR_ELECTION;
        Some(if awaits_election { self.timers.vote_timeout() } else { self.timers.heartbeat_timeout() })
    }

    pub(super) fn note_probes_passed(&self, target: RaftId) {
        if let Some(lapse) = self.lapse.lock().as_mut() {
            lapse.probed.insert(target, runtime::now());
        }
    }
}
