//! Decides whom to dial, whom to keep and whom to ban. It has no IO and no clock.
//!
//! Scores follow the official ones. Source: npm @aztec/p2p 4.1.2, `src/services/peer-manager`.

mod record;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::SocketAddrV4;
use std::time::{Duration, Instant};

use libp2p::PeerId;
pub use record::Penalty;
use record::{Connection, Link, Record};

use crate::behaviour::MAX_DIALS;
use crate::handle::{PeerView, Siblings};

/// Score below which an unlisted peer is disconnected, and score below which it is banned.
const DISCONNECT_BELOW: f64 = -50.0;
const BAN_BELOW: f64 = -100.0;
/// Most peers that are remembered while they are not connected.
const MAX_REMEMBERED: usize = 1024;
/// Failed dials after which an unlisted peer is left alone for [`PAUSE`].
const MAX_FAILED_DIALS: u32 = 3;
/// Time for which a peer is not dialled after it could not be reached, or proved to be of another network.
const PAUSE: Duration = Duration::from_secs(300);
/// Time within which a node hangs up after refusing our authentication: its heartbeat of 30 s, and a margin.
const REFUSAL_WINDOW: Duration = Duration::from_secs(35);
/// Time for which nobody dials a node that has refused our authentication. It shuts out the whole address after four refusals.
const REFUSAL_PAUSE: Duration = Duration::from_secs(3600);
/// Shortest time between two rounds of reconnecting after the loss of another replica.
const RECONNECT_EVERY: Duration = Duration::from_secs(60);

/// All peers that this node knows of.
#[derive(Debug)]
pub(crate) struct Peers {
    records: BTreeMap<PeerId, Record>,
    own: PeerId,
    max_peers: usize,
    siblings: Siblings,
    /// Time of the latest or the next round of reconnecting, and whether it is still to be done.
    reconnect: Option<(Instant, bool)>,
}

/// Something that has happened on the network.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// Some time has passed.
    Tick,
    Discovered(PeerId, SocketAddrV4),
    DialFailed(PeerId),
    /// The first connection to the peer is open.
    Connected(PeerId),
    /// The last connection to the peer is closed.
    Disconnected(PeerId),
    Handshake(PeerId, Handshake),
    Penalized(PeerId, Penalty),
    /// The peer has delivered a gossip message.
    Delivered(PeerId),
    /// The peer talks only to validators, and has asked us to authenticate.
    Challenged(PeerId),
    /// The peer has announced that it hangs up.
    SaidGoodbye(PeerId),
    Siblings(Siblings),
}

/// The outcome of asking a peer for its status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Handshake {
    Passed,
    OtherNetwork,
    Failed,
}

/// Something that the network's loop is to do.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Action {
    Dial(PeerId, SocketAddrV4),
    AskStatus(PeerId),
    /// Tell the peer why, and then disconnect.
    SayGoodbye(PeerId, Goodbye),
    Disconnect(PeerId),
    /// Give gossipsub the peer's score.
    SetScore(PeerId, f64),
}

/// The reason for a disconnect, with its official number.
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

impl Peers {
    pub(crate) fn new(
        own: PeerId,
        max_peers: usize,
        listed: impl Iterator<Item = (PeerId, Option<SocketAddrV4>)>,
        now: Instant,
    ) -> Self {
        let records = listed.map(|(peer, address)| (peer, Record { address, is_listed: true, ..Record::new(now) })).collect();
        Self { records, own, max_peers, siblings: Siblings::default(), reconnect: None }
    }

    /// Advances on one event.
    pub(crate) fn step(&mut self, now: Instant, event: Event) -> Vec<Action> {
        let action = match event {
            Event::Tick => return self.tick(now),
            Event::Discovered(peer, address) => {
                let record = self.record(peer, now);
                // A configured address takes precedence over a discovered one.
                record.address = record.address.filter(|_| record.is_listed).or(Some(address));
                None
            }
            Event::DialFailed(peer) => self.dial_failed(peer, now),
            Event::Connected(peer) => Some(self.connected(peer, now)),
            Event::Disconnected(peer) => self.disconnected(peer, now),
            Event::Handshake(peer, outcome) => self.handshake(peer, outcome, now),
            Event::Penalized(peer, penalty) => Some(Action::SetScore(peer, self.record(peer, now).penalize(penalty, now))),
            Event::Delivered(peer) => self.note(peer, |connection| connection.has_delivered = true),
            Event::Challenged(peer) => self.note(peer, |connection| connection.challenged_at = Some(now)),
            Event::SaidGoodbye(peer) => self.leave(Action::Disconnect(peer)),
            Event::Siblings(siblings) => self.set_siblings(siblings, now),
        };
        action.into_iter().collect()
    }

    pub(crate) fn is_listed(&self, peer: &PeerId) -> bool {
        self.records.get(peer).is_some_and(|record| record.is_listed)
    }

    /// Returns the peers whose handshake has passed.
    pub(crate) fn view(&self, now: Instant) -> Vec<PeerView> {
        let ready = self.connections().filter(|(_, _, connection)| connection.has_passed);
        ready.map(|(id, record, _)| PeerView { id, score: record.score(now) }).collect()
    }

    /// Returns the peers that have refused our authentication within the last hour, the listed ones first.
    pub(crate) fn refused_by(&self, now: Instant) -> Vec<PeerId> {
        let refusing = self.records.iter().filter(|(_, record)| record.has_refused && now < record.next_dial);
        let mut peers: Vec<PeerId> = refusing.map(|(peer, _)| *peer).collect();
        peers.sort_by_key(|peer| !self.is_listed(peer));
        peers
    }

    fn tick(&mut self, now: Instant) -> Vec<Action> {
        let mut leaving = self.unwanted(now);
        leaving.extend(self.reconnect_mute(now));
        let mut actions: Vec<Action> = leaving.into_iter().filter_map(|action| self.leave(action)).collect();
        let penalized = self.connections().filter(|(_, record, _)| record.was_penalized());
        actions.extend(penalized.map(|(peer, record, _)| Action::SetScore(peer, record.score(now))));
        actions.extend(self.dial(now));
        actions
    }

    /// Returns the disconnects of other replicas, of peers with a low score, and of peers above the limit.
    fn unwanted(&mut self, now: Instant) -> Vec<Action> {
        let (mut actions, mut kept) = (Vec::new(), Vec::new());
        for (peer, record) in &mut self.records {
            let score = record.score(now);
            if !record.is_listed && score < BAN_BELOW {
                record.ban(now);
            }
            let Some(connection) = record.connection() else { continue };
            if self.siblings.ids.contains(peer) {
                actions.push(Action::Disconnect(*peer));
            } else if record.is_banned(now) {
                actions.push(Action::SayGoodbye(*peer, Goodbye::Banned));
            } else if !record.is_listed && score < DISCONNECT_BELOW {
                actions.push(Action::SayGoodbye(*peer, Goodbye::LowScore));
            } else {
                kept.push((*peer, record.is_listed, score, connection.since));
            }
        }
        let excess = kept.len().saturating_sub(self.max_peers);
        kept.retain(|(_, is_listed, ..)| !is_listed);
        // The worst go first, and of equals the newest, so that a flood of new peers displaces nobody.
        kept.sort_by(|one, other| one.2.total_cmp(&other.2).then(other.3.cmp(&one.3)));
        actions.extend(kept.into_iter().take(excess).map(|(peer, ..)| Action::SayGoodbye(peer, Goodbye::MaxPeers)));
        actions
    }

    /// Returns the disconnects of the nodes that have challenged us and never gossiped to us, once that is due.
    ///
    /// Such a node hears only the first replica that has authenticated as an attester, and challenges only new connections.
    fn reconnect_mute(&mut self, now: Instant) -> Vec<Action> {
        let Some((_, is_pending @ true)) = self.reconnect.as_mut().filter(|(at, _)| *at <= now) else { return Vec::new() };
        *is_pending = false;
        let mute =
            self.connections().filter(|(_, _, connection)| connection.challenged_at.is_some() && !connection.has_delivered);
        mute.map(|(peer, ..)| Action::Disconnect(peer)).collect()
    }

    fn dial(&mut self, now: Instant) -> Vec<Action> {
        let dialling = self.records.values().filter(|record| record.link == Link::Dialling).count();
        let mut room =
            self.max_peers.saturating_sub(self.connections().count() + dialling).min(MAX_DIALS.saturating_sub(dialling));
        let mut actions = Vec::new();
        for (peer, record) in &mut self.records {
            let is_avoided = *peer == self.own || self.siblings.ids.contains(peer) || self.siblings.refused_by.contains(peer);
            let is_wanted = record.is_listed || room > 0 && !record.is_banned(now) && record.score(now) >= DISCONNECT_BELOW;
            let is_due = record.link == Link::None && record.next_dial <= now;
            if let Some(address) = record.address.filter(|_| is_due && is_wanted && !is_avoided) {
                record.link = Link::Dialling;
                room = room.saturating_sub(1);
                actions.push(Action::Dial(*peer, address));
            }
        }
        actions
    }

    fn dial_failed(&mut self, peer: PeerId, now: Instant) -> Option<Action> {
        let record = self.records.get_mut(&peer).filter(|record| record.link == Link::Dialling)?;
        record.back_off(now);
        give_up_after_failures(record, now);
        None
    }

    fn connected(&mut self, peer: PeerId, now: Instant) -> Action {
        let is_sibling = self.siblings.ids.contains(&peer);
        let record = self.record(peer, now);
        let is_refused = is_sibling || record.is_banned(now);
        record.link = Link::Open(Connection { is_leaving: is_refused, ..Connection::new(now) });
        if is_refused { Action::Disconnect(peer) } else { Action::AskStatus(peer) }
    }

    fn disconnected(&mut self, peer: PeerId, now: Instant) -> Option<Action> {
        let record = self.records.get_mut(&peer)?;
        let Link::Open(connection) = record.link else { return None };
        record.back_off(now);
        give_up_after_failures(record, now);
        // A validators-only node gossips only to peers whose authentication it has accepted.
        let is_unanswered = !connection.is_leaving && !connection.has_delivered;
        record.has_refused = is_unanswered && connection.challenged_at.is_some_and(|at| now <= at + REFUSAL_WINDOW);
        if record.has_refused {
            record.next_dial = now + REFUSAL_PAUSE;
        }
        None
    }

    fn handshake(&mut self, peer: PeerId, outcome: Handshake, now: Instant) -> Option<Action> {
        match outcome {
            Handshake::Passed => self.note(peer, |connection| connection.has_passed = true),
            // A listed peer is dropped only for being of another network.
            Handshake::Failed if self.is_listed(&peer) => self.note(peer, |connection| connection.has_passed = true),
            Handshake::Failed => self.leave(Action::Disconnect(peer)),
            Handshake::OtherNetwork => {
                self.record(peer, now).next_dial = now + PAUSE;
                self.leave(Action::Disconnect(peer))
            }
        }
    }

    fn set_siblings(&mut self, siblings: Siblings, now: Instant) -> Option<Action> {
        let has_lost_one = !self.siblings.ids.is_subset(&siblings.ids);
        if has_lost_one && self.reconnect.is_none_or(|(_, is_pending)| !is_pending) {
            // The replicas' peer ids are random, so each waits another time, between one second and ten.
            let spread = self.own.to_bytes().last().map_or(0, |byte| u64::from(*byte) * 9_000 / 255);
            let earliest = self.reconnect.map_or(now, |(last, _)| now.max(last + RECONNECT_EVERY));
            self.reconnect = Some((earliest + Duration::from_millis(1_000 + spread), true));
        }
        self.siblings = siblings;
        None
    }

    /// Marks the connection that `action` ends, and returns the action unless that connection is ending already.
    fn leave(&mut self, action: Action) -> Option<Action> {
        let (Action::Disconnect(peer) | Action::SayGoodbye(peer, _)) = action else { return Some(action) };
        let Link::Open(connection) = &mut self.records.get_mut(&peer)?.link else { return None };
        (!std::mem::replace(&mut connection.is_leaving, true)).then_some(action)
    }

    fn note(&mut self, peer: PeerId, change: impl FnOnce(&mut Connection)) -> Option<Action> {
        if let Link::Open(connection) = &mut self.records.get_mut(&peer)?.link {
            change(connection);
        }
        None
    }

    /// Returns the connections that are not ending.
    fn connections(&self) -> impl Iterator<Item = (PeerId, &Record, Connection)> {
        self.records.iter().filter_map(|(peer, record)| Some((*peer, record, record.connection()?)))
    }

    /// Returns a peer's record, and makes room for it if it is new. Bans are the last to be forgotten.
    fn record(&mut self, peer: PeerId, now: Instant) -> &mut Record {
        let idle = || self.records.iter().filter(|(_, record)| record.link == Link::None && !record.is_listed);
        if !self.records.contains_key(&peer)
            && idle().count() >= MAX_REMEMBERED
            && let Some((to_forget, _)) =
                idle().max_by_key(|(_, record)| (!record.is_banned(now), !record.has_refused, Reverse(record.known_since)))
        {
            let to_forget = *to_forget;
            self.records.remove(&to_forget);
        }
        self.records.entry(peer).or_insert_with(|| Record::new(now))
    }
}

/// Forgets the address of an unlisted peer that cannot be reached or keeps hanging up. It is dialled again if discovery finds it again.
fn give_up_after_failures(record: &mut Record, now: Instant) {
    if !record.is_listed && record.failures >= MAX_FAILED_DIALS {
        (record.address, record.next_dial, record.failures) = (None, record.next_dial.max(now + PAUSE), 0);
    }
}
