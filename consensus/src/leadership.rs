//! Hands leadership over, and detects and replaces a failed leader. The `ollin-leader-policy` crate decides
//! which replica *should* lead, and passes that in as a ranking of the voters.
//!
//! Safety does not depend on this module. Raft decides which replica leads, and every path here ends in an ordinary election. A
//! wrong hint or timer costs only a change of leader, because neither grants nor outgoing signatures and transactions depend on a
//! lease (see "Absent on purpose" in `docs/dev/ARCHITECTURE.md`).

mod campaign;
mod hand_over;
mod leader_exit;
mod stall;
mod watchdog;
mod witness;

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ollin_link::transfer_timeout;
use ollin_protocol::units::ReplicaId;
use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use tokio::sync::{Mutex as Turn, watch};

pub(crate) use campaign::campaign_when_due;
pub use hand_over::{HandOverError, HandOverRefusal, HandedOver};
pub(crate) use leader_exit::LeaderExitDetector;
pub(crate) use stall::hand_over_when_stalled;
pub(crate) use watchdog::Watchdog;
pub(crate) use witness::hand_over_as_witness;

use crate::config::RaftTimers;
use crate::pace::{Pace, Slowness};
use crate::primitives::role::Role;
use crate::raft::Raft;
use crate::recovery::RecoveryStatus;
use crate::runtime;
use crate::store::{SharedState, StateMachine, SyncClock};
use crate::transport::{TransportClient, TransportState};
use crate::view::MemberView;

/// The number of recent hand-overs to a fitter replica whose times are kept. The leader policy uses those times to pause longer
/// between repeated hand-overs.
const MAX_RECORDED_HAND_OVERS: usize = 8;

/// A handle for inspecting and handing over this replica's leadership, obtained from [`crate::SigningLog::leadership`].
///
/// Each lock is held for a single lookup or update. Only `turn` is held across an await, so that hand-overs run one at a time.
pub struct Leadership {
    pub(crate) inner: LeadershipHandles,
    preference: Mutex<Vec<BTreeSet<ReplicaId>>>,
    hand_overs: Mutex<VecDeque<Instant>>,
    may_start_slots: watch::Sender<bool>,
    pub(crate) turn: Turn<()>,
}

/// The handles to Raft, the applied state and the transport that `Leadership` works with.
pub(crate) struct LeadershipHandles {
    pub(crate) raft: openraft::Raft<Raft, StateMachine>,
    pub(crate) state: SharedState,
    pub(crate) shared: TransportState,
    pub(crate) client: TransportClient,
    pub(crate) role: watch::Receiver<Role>,
    pub(crate) sync_clock: SyncClock,
    /// True while the log's disk is stalled. A sender is kept here so that the channel stays open after the watchdog exits.
    /// Receivers would take a closed channel to mean that Raft has stopped.
    pub(crate) stalled: watch::Sender<bool>,
}

/// The facts about this replica's signing log from which its fitness to lead is computed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogFitness {
    /// True if the replica is neither halted nor recovering, and not all of its attesters are frozen.
    pub can_grant: bool,
    /// True if a write or sync of the log is hanging.
    pub disk_stalled: bool,
    /// The median duration of the log's recent syncs to disk, or `None` before the first sync.
    pub sync: Option<Duration>,
    /// The time elapsed since each recent occasion on which this replica handed leadership to a fitter replica, newest first.
    pub hand_overs: Vec<Duration>,
}

impl Leadership {
    pub(crate) fn new(inner: LeadershipHandles) -> Arc<Self> {
        let (starts, turn) = (watch::Sender::new(true), Turn::new(()));
        Arc::new(Self { inner, preference: Mutex::default(), hand_overs: Mutex::default(), may_start_slots: starts, turn })
    }

    /// Sets the ranking of the voters, including this replica. `groups` lists sets of equally ranked replicas, best first, and
    /// unlisted replicas rank last.
    ///
    /// The ranking picks the successor when a hand-over names none, and decides which replica campaigns first after the leader
    /// has exited.
    pub fn set_ranking(&self, groups: Vec<BTreeSet<ReplicaId>>) {
        *self.preference.lock() = groups;
    }

    fn rank(&self, replica: ReplicaId) -> usize {
        self.preference.lock().iter().position(|group| group.contains(&replica)).unwrap_or(usize::MAX)
    }

    /// Returns all members in order of Raft id, including this replica.
    pub fn members(&self) -> Vec<MemberView> {
        MemberView::all(&self.metrics(), &self.inner.shared)
    }

    /// Returns the leader, as far as this replica knows.
    pub fn leader(&self) -> Option<ReplicaId> {
        let leader = self.inner.raft.metrics().borrow_watched().current_leader?;
        self.inner.shared.name(leader)
    }

    /// Returns how slowly the cluster works at present.
    pub fn pace(&self) -> Pace {
        self.inner.shared.pace.get()
    }

    /// Returns the pace that a quorum needs now. Unlike [`Self::pace`], it falls as soon as a slow spell is over.
    pub fn present_pace(&self) -> Pace {
        self.inner.shared.pace.present()
    }

    /// Returns Raft's timers at the pace.
    pub fn timers(&self) -> RaftTimers {
        self.inner.shared.pace.timers()
    }

    /// Returns this replica's measurements from which the pace follows.
    pub fn slowness(&self) -> Slowness {
        self.inner.shared.pace.slowness()
    }

    /// Returns the members that have lately responded to this replica as quickly as the pace demands of a leader.
    pub fn timely_members(&self) -> BTreeSet<ReplicaId> {
        let (shared, limit) = (&self.inner.shared, self.timers().quick_round_trip());
        let is_timely = |id| shared.contacts.fastest_response(id).is_some_and(|took| took <= limit);
        shared.members().into_iter().filter(|(id, _)| is_timely(*id)).map(|(_, member)| member.name).collect()
    }

    /// Returns the current facts about the signing log from which this replica's fitness to lead is computed, such as whether its
    /// disk is stalled.
    pub fn condition(&self) -> LogFitness {
        let LeadershipHandles { shared, sync_clock, stalled, .. } = &self.inner;
        let takes_part = !shared.halt.is_halted() && shared.recovery.status() != RecoveryStatus::Recovering;
        let (can_grant, disk_stalled) = (takes_part && !self.is_wholly_frozen(), *stalled.borrow());
        let hand_overs = self.hand_overs.lock().iter().copied().map(runtime::elapsed).collect();
        LogFitness { can_grant, disk_stalled, sync: sync_clock.median(), hand_overs }
    }

    fn is_wholly_frozen(&self) -> bool {
        let state = self.inner.state.read();
        let mut signing = state.guard().attesters().filter(|(_, attester_entry)| attester_entry.released.is_none()).peekable();
        signing.peek().is_some() && signing.all(|(_, attester_entry)| attester_entry.frozen.is_some())
    }

    fn note_hand_over(&self) {
        let mut hand_overs = self.hand_overs.lock();
        hand_overs.push_front(runtime::now());
        hand_overs.truncate(MAX_RECORDED_HAND_OVERS);
    }

    /// Returns true if this replica may start work on a new slot. This is false while a hand-over is being prepared, but a slot
    /// already in progress is still finished.
    pub fn may_start_slots(&self) -> bool {
        *self.may_start_slots.borrow()
    }

    /// Allows or forbids this replica to start work on new slots.
    pub fn set_may_start_slots(&self, permitted: bool) {
        self.may_start_slots.send_replace(permitted);
    }

    /// Sets whether this replica campaigns when it has no contact with a leader. An unfit replica turns this off for a while so
    /// that a fitter replica can win.
    pub fn set_campaigns(&self, campaigns: bool) {
        self.inner.shared.recovery.set_campaigns(&self.inner.raft, campaigns);
    }

    /// Returns the indexes of the entries in this replica's log that are not known to be committed.
    pub fn uncommitted_entries(&self) -> Range<u64> {
        let metrics = self.metrics();
        let next = |index: Option<u64>| index.map_or(0, |index| index.saturating_add(1));
        next(metrics.cluster_committed.map(|id| id.index))..next(metrics.last_log_index)
    }

    /// Returns the time that the latest entries may need to reach a voter in a quick cluster, which grows with their size.
    pub fn append_timeout(&self) -> Duration {
        let voters = self.metrics().membership_config.voter_ids().collect::<Vec<_>>();
        voters
            .into_iter()
            .filter_map(|voter| self.inner.shared.contacts.append_timeout(voter))
            .min()
            .unwrap_or_else(|| transfer_timeout(0))
    }

    /// Returns the leader if this replica has relayed requests to it for `timeout` without a result.
    pub fn unresponsive_leader(&self, timeout: Duration) -> Option<ReplicaId> {
        let shared = &self.inner.shared;
        shared.name(self.metrics().current_leader.filter(|leader| shared.contacts.relay_wait(*leader) >= Some(timeout))?)
    }

    /// Returns the time since the leader's last heartbeat or entries, or `None` if this replica leads. Returns `Duration::MAX` if no
    /// leader is known or it has sent neither. Other frames do not count, because a leader without a quorum still sends them.
    pub fn time_since_leader_contact(&self) -> Option<Duration> {
        let metrics = self.metrics();
        match metrics.current_leader {
            Some(leader) if leader == self.inner.shared.me.raft_id => None,
            Some(leader) => Some(self.inner.shared.contacts.last_append(leader).unwrap_or(Duration::MAX)),
            None => Some(Duration::MAX),
        }
    }
}
