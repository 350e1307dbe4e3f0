//! The mechanism of leading, apart from Raft's own rules: handing over, and noticing early that the leader is gone. Who *should* lead is
//! judged elsewhere, and comes here as an ordering of the voters.
//!
//! Nothing here is safety: which replica leads is Raft's to decide, and every path below ends in an ordinary election. What a
//! hint or a timer gets wrong costs a change of leader and nothing else; no grant and no outlet depends on a lease
//! (`docs/ARCHITECTURE.md`, absent on purpose).

mod hand_over;
mod stall;
mod suspicion;
mod watchdog;
mod witness;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ollin_link::Lane;
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use tokio::sync::{Mutex as Turn, watch};

pub use hand_over::{HandOverError, HandOverRefusal, HandedOver};
pub(crate) use stall::hand_over_when_stalled;
pub(crate) use suspicion::Suspicion;
pub(crate) use watchdog::Watchdog;
pub(crate) use witness::hand_over_as_witness;

use crate::raft::Raft;
use crate::recovery::Memory;
use crate::role::Role;
use crate::runtime;
use crate::store::{SharedState, StateMachine, SyncClock};
use crate::transport::{Client, Request, Shared};
use crate::view::MemberView;

/// Hand-overs that are remembered.
const HAND_OVERS: usize = 8;

/// Moves the leadership of one replica: see [`crate::SigningLog::leadership`]. Each lock is held for one look-up or update; the turn alone
/// is held across an await, by the one hand-over at a time.
pub struct Leadership {
    pub(crate) inner: Levers,
    preference: Mutex<Vec<BTreeSet<ReplicaId>>>,
    hand_overs: Mutex<VecDeque<Instant>>,
    starts: watch::Sender<bool>,
    pub(crate) turn: Turn<()>,
}

/// What leadership reads and moves.
pub(crate) struct Levers {
    pub(crate) raft: openraft::Raft<Raft, StateMachine>,
    pub(crate) state: SharedState,
    pub(crate) shared: Shared,
    pub(crate) client: Client,
    pub(crate) role: watch::Receiver<Role>,
    pub(crate) lease: Duration,
    pub(crate) sync_clock: SyncClock,
    /// A sender: those who watch it must not take the end of the watchdog for the end of Raft.
    pub(crate) stalled: watch::Sender<bool>,
}

/// What the log knows of how well this replica could lead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// It is not halted or recovering, and not every attester is frozen.
    pub can_grant: bool,
    /// A write or sync of the log does not end.
    pub disk_stalled: bool,
    /// The median sync of the log.
    pub sync: Option<Duration>,
    /// How long ago it handed over by fitness, the newest first.
    pub hand_overs: Vec<Duration>,
}

impl Leadership {
    pub(crate) fn new(inner: Levers) -> Arc<Self> {
        let (starts, turn) = (watch::Sender::new(true), Turn::new(()));
        Arc::new(Self { inner, preference: Mutex::default(), hand_overs: Mutex::default(), starts, turn })
    }

    /// Orders the voters, this replica among them: groups of equals, the best first, and behind them whoever is not named. It decides who
    /// is handed over to where nobody says, and who campaigns first when the leader has ended.
    pub fn prefer(&self, groups: Vec<BTreeSet<ReplicaId>>) {
        *self.preference.lock() = groups;
    }

    fn rank(&self, replica: ReplicaId) -> usize {
        self.preference.lock().iter().position(|group| group.contains(&replica)).unwrap_or(usize::MAX)
    }

    /// All members by Raft id, this replica included.
    pub fn members(&self) -> Vec<MemberView> {
        MemberView::all(&self.metrics(), &self.inner.shared)
    }

    /// As of now.
    pub fn condition(&self) -> Condition {
        let Levers { shared, sync_clock, stalled, .. } = &self.inner;
        let takes_part = !shared.halt.is_halted() && shared.recovery.memory() != Memory::Recovering;
        let (can_grant, disk_stalled) = (takes_part && !self.is_wholly_frozen(), *stalled.borrow());
        let hand_overs = self.hand_overs.lock().iter().copied().map(runtime::elapsed).collect();
        Condition { can_grant, disk_stalled, sync: sync_clock.median(), hand_overs }
    }

    fn is_wholly_frozen(&self) -> bool {
        let state = self.inner.state.read();
        let mut signing = state.guard().attesters().filter(|(_, standing)| standing.released.is_none()).peekable();
        signing.peek().is_some() && signing.all(|(_, standing)| standing.frozen.is_some())
    }

    fn note_hand_over(&self) {
        let mut hand_overs = self.hand_overs.lock();
        hand_overs.push_front(runtime::now());
        hand_overs.truncate(HAND_OVERS);
    }

    /// Times one greeting over the connection of the heartbeats; `None` without an answer within `wait`.
    pub async fn round_trip(&self, to: &MemberView, wait: Duration) -> Option<Duration> {
        let started = runtime::now();
        self.inner.client.call(to.raft_id, Lane::Heartbeat, Request::Hello, wait).await.ok()?;
        Some(runtime::elapsed(started))
    }

    /// Whether a slot may be begun here. Not while a hand-over is being prepared; what was begun is finished.
    pub fn starts(&self) -> bool {
        *self.starts.borrow()
    }

    /// Permits or forbids beginning slots here.
    pub fn set_starts(&self, permitted: bool) {
        self.starts.send_replace(permitted);
    }

    /// Whether this replica campaigns when it hears no leader. An unfit one leaves that to better ones for a while.
    pub fn set_campaigns(&self, campaigns: bool) {
        self.inner.shared.recovery.set_campaigns(&self.inner.raft, campaigns);
    }

    /// How long ago a frame of the leader arrived, or one of anybody if none is known. `None` while this replica leads.
    pub fn leaderless(&self) -> Option<Duration> {
        let metrics = self.metrics();
        match metrics.current_leader {
            Some(leader) if leader == self.inner.shared.me.raft_id => None,
            Some(leader) => Some(self.inner.shared.last_heard(leader).unwrap_or(Duration::MAX)),
            None => Some(Duration::MAX),
        }
    }
}
