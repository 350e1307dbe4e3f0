//! Decides which peers to dial, keep and ban. The module is a state machine that does no IO and reads no clock.
//!
//! Scores follow the official ones. Source: npm @aztec/p2p 4.1.2, `src/services/peer-manager`.

pub(crate) mod address;
mod liveness;
mod record;
mod selection;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::{Duration, Instant};

use libp2p::PeerId;
use liveness::PingSchedule;
use rand::SeedableRng;
use rand::rngs::StdRng;
pub use record::Penalty;
use record::{ConnectionState, PeerConnection, PeerRecord};

use crate::handle::{PeerView, Siblings};

/// The score below which a peer is disconnected. A peer below `BAN_BELOW` is also banned. Neither limit applies to peers that the
/// operator has configured.
const DISCONNECT_BELOW: f64 = -50.0;
const BAN_BELOW: f64 = -100.0;
/// The maximum number of disconnected peers whose records are kept.
const MAX_DISCONNECTED_PEERS: usize = 1024;
/// The number of consecutive failures after which a discovered peer is not dialled for [`UNREACHABLE_BACKOFF`].
const MAX_FAILED_DIALS: u32 = 3;
/// The number of failures in a row after which dialling pauses, if the peer closed the last connection before the handshake. Such a
/// peer may still hold a connection from before this node's restart, and needs a few seconds to notice.
const MAX_DENIED_CONNECTIONS: u32 = 5;
/// The time for which a peer is not dialled after it was unreachable or turned out to be on another network.
const UNREACHABLE_BACKOFF: Duration = Duration::from_secs(300);
/// The time after a peer's authentication challenge within which a disconnect without any gossip counts as a refusal. An official
/// node disconnects at its next heartbeat after refusing, so this is its 30 s heartbeat interval plus a margin.
const REFUSAL_WINDOW: Duration = Duration::from_secs(35);
/// The time for which no replica dials a node that refused a replica's authentication. Such a node bans the whole IP address
/// after four refusals.
const REFUSAL_BACKOFF: Duration = Duration::from_secs(3600);
/// The minimum interval between two rounds of reconnecting to the nodes that accept only validators as peers. A round is
/// triggered when another replica becomes unreachable, so that this replica can take its place at those nodes.
const MIN_RECONNECT_INTERVAL: Duration = Duration::from_secs(60);

/// The state machine that tracks all known peers and decides which to dial, disconnect or ban.
#[derive(Debug)]
pub(crate) struct PeerTable {
    records: BTreeMap<PeerId, PeerRecord>,
    own: PeerId,
    max_peers: usize,
    siblings: Siblings,
    /// The time of the last or next round of reconnecting to the nodes that accept only validators as peers. The flag is true
    /// while that round is still pending.
    reconnect: Option<(Instant, bool)>,
    random: StdRng,
}

/// An input to the peer state machine.
#[derive(Clone, Debug)]
pub(crate) enum PeerEvent {
    Tick,
    Discovered(PeerId, SocketAddrV4),
    DialFailed(PeerId),
    /// A connection with the peer at this address was opened, by either side.
    Connected(PeerId, Ipv4Addr),
    /// The connection to the peer was closed.
    Disconnected(PeerId),
    Handshake(PeerId, Handshake),
    Penalized(PeerId, Penalty),
    /// The peer has tried to open a second connection, which this node has refused.
    SecondConnection(PeerId),
    AnsweredPing(PeerId),
    /// This node is closing the connection, because it does not carry gossip in both directions.
    Closing(PeerId),
    /// The peer has delivered a gossip message.
    Delivered(PeerId),
    /// The peer connects only to validators, and has sent this node an authentication challenge.
    Challenged(PeerId),
    /// The peer has announced that it will disconnect.
    SaidGoodbye(PeerId),
    Siblings(Siblings),
}

/// The outcome of the status handshake with a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Handshake {
    Passed,
    OtherNetwork,
    Failed,
}

/// An output of the peer state machine, which the network's event loop carries out.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum PeerAction {
    Dial(PeerId, SocketAddrV4),
    RequestStatus(PeerId),
    Ping(PeerId),
    /// The event loop sends the peer a goodbye with this reason, and then disconnects.
    SayGoodbye(PeerId, Goodbye),
    Disconnect(PeerId),
    /// The event loop passes the peer's score to gossipsub.
    SetScore(PeerId, f64),
}

/// The reason sent in a goodbye message. The discriminants are the official node's reason codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Goodbye {
    Shutdown = 1,
    MaxPeers = 2,
    LowScore = 3,
    Banned = 4,
}

impl Goodbye {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Shutdown => "shutdown",
            Self::MaxPeers => "max_peers",
            Self::LowScore => "low_score",
            Self::Banned => "banned",
        }
    }
}

impl PeerTable {
    /// Creates a table without peers. `seed` determines its random choices.
    pub(crate) fn new(own: PeerId, max_peers: usize, seed: u64) -> Self {
        let random = StdRng::seed_from_u64(seed);
        Self { records: BTreeMap::new(), own, max_peers, siblings: Siblings::default(), reconnect: None, random }
    }

    /// Adds a peer that the operator's settings name as a trusted, private or preferred peer.
    pub(crate) fn add_listed(&mut self, peer: PeerId, address: Option<SocketAddrV4>, now: Instant) {
        self.records.insert(peer, PeerRecord { address, is_listed: true, ..PeerRecord::new(now) });
    }

    pub(crate) fn step(&mut self, now: Instant, event: PeerEvent) -> Vec<PeerAction> {
        let action = match event {
            PeerEvent::Tick => return self.tick(now),
            PeerEvent::Discovered(peer, address) => {
                self.add_candidate(peer, address, now);
                None
            }
            PeerEvent::DialFailed(peer) => self.dial_failed(peer, now),
            PeerEvent::Connected(peer, ip) => Some(self.connected(peer, ip, now)),
            PeerEvent::Disconnected(peer) => self.disconnected(peer, now),
            PeerEvent::Handshake(peer, outcome) => self.handshake(peer, outcome, now),
            PeerEvent::SecondConnection(peer) => {
                self.update_connection(peer, |connection| connection.pings.on_second_connection(now))
            }
            PeerEvent::AnsweredPing(peer) => self.update_connection(peer, |connection| connection.pings = PingSchedule::new(now)),
            PeerEvent::Closing(peer) => self.update_connection(peer, |connection| connection.is_leaving = true),
            // An accident must not keep a listed peer out of the gossip mesh for many minutes, because this node may have no other
            // peer.
            PeerEvent::Penalized(peer, Penalty::Mild) if self.is_listed(&peer) => None,
            PeerEvent::Penalized(peer, penalty) => {
                Some(PeerAction::SetScore(peer, self.record(peer, now).penalize(penalty, now)))
            }
            PeerEvent::Delivered(peer) => self.update_connection(peer, |connection| {
                connection.has_delivered = true;
                connection.pings = PingSchedule::new(now);
            }),
            PeerEvent::Challenged(peer) => self.update_connection(peer, |connection| connection.challenged_at = Some(now)),
            PeerEvent::SaidGoodbye(peer) => self.leave(PeerAction::Disconnect(peer)),
            PeerEvent::Siblings(siblings) => self.set_siblings(siblings, now),
        };
        action.into_iter().collect()
    }

    pub(crate) fn is_listed(&self, peer: &PeerId) -> bool {
        self.records.get(peer).is_some_and(|record| record.is_listed)
    }

    /// Returns the connected peers that have passed the handshake, with their scores.
    pub(crate) fn view(&self, now: Instant) -> Vec<PeerView> {
        let ready = self.connections().filter(|(_, _, connection)| connection.has_passed);
        ready.map(|(id, record, _)| PeerView { id, score: record.score(now) }).collect()
    }

    /// Returns the peers that have refused this node's authentication within the last hour, with configured peers first.
    pub(crate) fn refused_by(&self, now: Instant) -> Vec<PeerId> {
        let refusing = self.records.iter().filter(|(_, record)| record.has_refused && now < record.next_dial);
        let mut peers: Vec<PeerId> = refusing.map(|(peer, _)| *peer).collect();
        peers.sort_by_key(|peer| !self.is_listed(peer));
        peers
    }

    fn tick(&mut self, now: Instant) -> Vec<PeerAction> {
        let mut leaving = self.unwanted(now);
        leaving.extend(self.reconnect_silent_peers(now));
        let mut actions: Vec<PeerAction> = leaving.into_iter().filter_map(|action| self.leave(action)).collect();
        actions.extend(self.check_liveness(now));
        let penalized = self.connections().filter(|(_, record, _)| record.was_penalized());
        actions.extend(penalized.map(|(peer, record, _)| PeerAction::SetScore(peer, record.score(now))));
        actions.extend(self.dial(now));
        actions
    }

    /// Returns actions that disconnect unwanted peers: other replicas, banned or low-scoring peers, and peers above the limit.
    fn unwanted(&mut self, now: Instant) -> Vec<PeerAction> {
        let (mut actions, mut kept) = (Vec::new(), Vec::new());
        for (peer, record) in &mut self.records {
            let score = record.score(now);
            if !record.is_listed && score < BAN_BELOW {
                record.ban(now);
            }
            let Some(connection) = record.connection() else { continue };
            if self.siblings.ids.contains(peer) {
                actions.push(PeerAction::Disconnect(*peer));
            } else if record.is_banned(now) {
                actions.push(PeerAction::SayGoodbye(*peer, Goodbye::Banned));
            } else if !record.is_listed && score < DISCONNECT_BELOW {
                actions.push(PeerAction::SayGoodbye(*peer, Goodbye::LowScore));
            } else {
                kept.push((*peer, record.is_listed, score, connection.since));
            }
        }
        let excess = kept.len().saturating_sub(self.max_peers);
        kept.retain(|(_, is_listed, ..)| !is_listed);
        // The lowest scores are disconnected first, and among equal scores the newest connections, so that a flood of new peers
        // displaces no existing peer.
        kept.sort_by(|one, other| one.2.total_cmp(&other.2).then(other.3.cmp(&one.3)));
        actions.extend(kept.into_iter().take(excess).map(|(peer, ..)| PeerAction::SayGoodbye(peer, Goodbye::MaxPeers)));
        actions
    }

    /// Returns actions that disconnect the nodes that accept only validators as peers, and that have challenged this replica but
    /// never sent it any gossip. Does nothing unless a round of reconnecting is due.
    ///
    /// Such a node accepts only the first replica that authenticates as a given attester, and challenges only new connections.
    /// Reconnecting lets this replica take over from a replica that was lost.
    fn reconnect_silent_peers(&mut self, now: Instant) -> Vec<PeerAction> {
        let Some((_, is_pending @ true)) = self.reconnect.as_mut().filter(|(at, _)| *at <= now) else { return Vec::new() };
        *is_pending = false;
        let mute =
            self.connections().filter(|(_, _, connection)| connection.challenged_at.is_some() && !connection.has_delivered);
        mute.map(|(peer, ..)| PeerAction::Disconnect(peer)).collect()
    }

    fn dial_failed(&mut self, peer: PeerId, now: Instant) -> Option<PeerAction> {
        let record = self.records.get_mut(&peer).filter(|record| record.link == ConnectionState::Dialling)?;
        record.back_off(now, &mut self.random);
        give_up_after_failures(record, MAX_FAILED_DIALS, now);
        None
    }

    fn connected(&mut self, peer: PeerId, ip: Ipv4Addr, now: Instant) -> PeerAction {
        let (is_sibling, has_room) = (self.siblings.ids.contains(&peer), self.has_room_at(ip, now));
        let record = self.record(peer, now);
        let refusal = if is_sibling || record.is_banned(now) {
            Some(PeerAction::Disconnect(peer))
        } else {
            (!has_room && !record.is_listed).then_some(PeerAction::SayGoodbye(peer, Goodbye::MaxPeers))
        };
        record.link = ConnectionState::Open(PeerConnection { is_leaving: refusal.is_some(), ..PeerConnection::new(now) });
        record.connected_ip = Some(ip);
        refusal.unwrap_or(PeerAction::RequestStatus(peer))
    }

    fn disconnected(&mut self, peer: PeerId, now: Instant) -> Option<PeerAction> {
        let record = self.records.get_mut(&peer)?;
        let ConnectionState::Open(connection) = record.link else { return None };
        record.back_off(now, &mut self.random);
        let was_denied = !connection.has_passed && connection.challenged_at.is_none();
        // If opening a connection takes longer than the jitter, two nodes that dial each other would refuse each other every time.
        // So the one with the greater id waits twice as long from the second failure on.
        if was_denied && record.failures > 1 && self.own > peer {
            record.next_dial += record.next_dial.saturating_duration_since(now);
        }
        give_up_after_failures(record, if was_denied { MAX_DENIED_CONNECTIONS } else { MAX_FAILED_DIALS }, now);
        // A quick disconnect after a challenge, without any gossip, counts as a refusal. A validator-only node gossips only to
        // peers whose authentication it accepted.
        let is_unanswered = !connection.is_leaving && !connection.has_delivered;
        record.has_refused = is_unanswered && connection.challenged_at.is_some_and(|at| now <= at + REFUSAL_WINDOW);
        if record.has_refused {
            record.next_dial = now + REFUSAL_BACKOFF;
        }
        None
    }

    fn handshake(&mut self, peer: PeerId, outcome: Handshake, now: Instant) -> Option<PeerAction> {
        match outcome {
            Handshake::Passed => self.update_connection(peer, |connection| connection.has_passed = true),
            // A configured peer is kept after a failed handshake. Only being on another network disconnects it.
            Handshake::Failed if self.is_listed(&peer) => self.update_connection(peer, |connection| connection.has_passed = true),
            Handshake::Failed => self.leave(PeerAction::Disconnect(peer)),
            Handshake::OtherNetwork => {
                self.record(peer, now).next_dial = now + UNREACHABLE_BACKOFF;
                self.leave(PeerAction::Disconnect(peer))
            }
        }
    }

    fn set_siblings(&mut self, siblings: Siblings, now: Instant) -> Option<PeerAction> {
        let has_lost_one = !self.siblings.ids.is_subset(&siblings.ids);
        if has_lost_one && self.reconnect.is_none_or(|(_, is_pending)| !is_pending) {
            // The delay of one to ten seconds is derived from this replica's random peer id, so that the replicas reconnect at
            // different times.
            let spread = self.own.to_bytes().last().map_or(0, |byte| u64::from(*byte) * 9_000 / 255);
            let earliest = self.reconnect.map_or(now, |(last, _)| now.max(last + MIN_RECONNECT_INTERVAL));
            self.reconnect = Some((earliest + Duration::from_millis(1_000 + spread), true));
        }
        self.siblings = siblings;
        None
    }

    /// Marks a peer's connection as closing if `action` disconnects that peer. Returns the action, or `None` if the connection is
    /// already closing or closed.
    fn leave(&mut self, action: PeerAction) -> Option<PeerAction> {
        let (PeerAction::Disconnect(peer) | PeerAction::SayGoodbye(peer, _)) = action else { return Some(action) };
        let ConnectionState::Open(connection) = &mut self.records.get_mut(&peer)?.link else { return None };
        (!std::mem::replace(&mut connection.is_leaving, true)).then_some(action)
    }

    fn update_connection(&mut self, peer: PeerId, change: impl FnOnce(&mut PeerConnection)) -> Option<PeerAction> {
        if let ConnectionState::Open(connection) = &mut self.records.get_mut(&peer)?.link {
            change(connection);
        }
        None
    }

    /// Returns the open connections that are not being closed.
    fn connections(&self) -> impl Iterator<Item = (PeerId, &PeerRecord, PeerConnection)> {
        self.records.iter().filter_map(|(peer, record)| Some((*peer, record, record.connection()?)))
    }

    /// Returns a peer's record, creating it if needed. If too many records are kept, a disconnected peer's record is evicted.
    ///
    /// Records with neither an address nor a penalty are evicted first, because one subnet can create any number of them. Banned
    /// peers are evicted last.
    fn record(&mut self, peer: PeerId, now: Instant) -> &mut PeerRecord {
        let eviction_rank = |record: &PeerRecord| {
            let is_blank = record.address.is_none() && record.score(now) >= 0.0;
            (!record.is_banned(now), !record.has_refused, is_blank, Reverse(record.known_since))
        };
        let idle = || self.records.iter().filter(|(_, record)| record.link == ConnectionState::None && !record.is_listed);
        if !self.records.contains_key(&peer)
            && idle().count() >= MAX_DISCONNECTED_PEERS
            && let Some((to_forget, _)) = idle().max_by_key(|(_, record)| eviction_rank(record))
        {
            let to_forget = *to_forget;
            self.records.remove(&to_forget);
        }
        self.records.entry(peer).or_insert_with(|| PeerRecord::new(now))
    }
}

/// Removes the address of a discovered peer that is repeatedly unreachable or keeps disconnecting. The peer is dialled again only
/// if discovery finds it again.
fn give_up_after_failures(record: &mut PeerRecord, max_failures: u32, now: Instant) {
    if !record.is_listed && record.failures >= max_failures {
        (record.address, record.next_dial, record.failures) = (None, record.next_dial.max(now + UNREACHABLE_BACKOFF), 0);
    }
}
