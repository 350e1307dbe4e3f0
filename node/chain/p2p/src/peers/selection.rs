//! Selects the discovered peers that are remembered and dialled, and the addresses with which connections are kept.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Instant;

use libp2p::PeerId;
use rand::seq::{IteratorRandom, SliceRandom};

use super::address::{AddressLimits, is_public, share_subnet};
use super::record::{ConnectionState, PeerRecord};
use super::{DISCONNECT_BELOW, PeerAction, PeerTable};
use crate::behaviour::MAX_DIALS;

/// The number of banned peers at one public IP address above which all peers at that address are refused.
const MAX_BANS_PER_ADDRESS: usize = 5;

impl PeerTable {
    /// Remembers a discovered peer's address, within the limits of that address and its subnet.
    pub(super) fn add_candidate(&mut self, peer: PeerId, address: SocketAddrV4, now: Instant) {
        if self.is_listed(&peer) {
            // A configured address takes precedence over a discovered one.
            self.record(peer, now).address.get_or_insert(address);
        } else if self.make_room_for_candidate(peer, *address.ip()) {
            self.record(peer, now).address = Some(address);
        }
    }

    /// Forgets the address of a random other candidate if `ip` or its subnet is full. Returns false if all those addresses are in use.
    ///
    /// Anyone can advertise any address. If the first candidates kept their places, forged records would keep a subnet's nodes out.
    fn make_room_for_candidate(&mut self, peer: PeerId, ip: Ipv4Addr) -> bool {
        let limits = AddressLimits::of_candidates(self.max_peers);
        let others =
            self.records.iter_mut().filter(|(other, record)| **other != peer && !record.is_listed).map(|(_, record)| record);
        let mut in_subnet: Vec<_> =
            others.filter(|record| record.advertised_ip().is_some_and(|other| share_subnet(other, ip))).collect();
        let known: Vec<_> = in_subnet.iter().filter_map(|record| record.advertised_ip()).collect();
        if limits.allow(ip, &known) {
            return true;
        }
        if limits.is_address_full(ip, &known) {
            in_subnet.retain(|record| record.advertised_ip() == Some(ip));
        }
        let unused = in_subnet.into_iter().filter(|record| !record.is_address_in_use());
        let Some(replaced) = unused.choose(&mut self.random) else { return false };
        replaced.address = None;
        true
    }

    /// Dials the listed peers that are due, and as many other peers as there is room for.
    pub(super) fn dial(&mut self, now: Instant) -> Vec<PeerAction> {
        let dialling = self.records.values().filter(|record| record.link == ConnectionState::Dialling).count();
        let room = self.max_peers.saturating_sub(self.connections().count() + dialling).min(MAX_DIALS.saturating_sub(dialling));
        let (limits, banned) = (AddressLimits::of_connections(self.max_peers), self.banned_ips(now));
        let mut in_use = self.unlisted_ips(|record| match record.link {
            ConnectionState::None => None,
            ConnectionState::Dialling => record.advertised_ip(),
            ConnectionState::Open(_) => record.connected_ip,
        });
        let mut actions = Vec::new();
        for (peer, address) in self.candidates(now) {
            let (record, ip) = (self.record(peer, now), *address.ip());
            if record.is_listed || actions.len() < room && limits.allow(ip, &in_use) && !has_too_many_bans(ip, &banned) {
                record.link = ConnectionState::Dialling;
                in_use.extend((!record.is_listed).then_some(ip));
                actions.push(PeerAction::Dial(peer, address));
            }
        }
        actions
    }

    /// Checks whether one more connection with an unlisted peer at `ip` is within the limits of that address and its subnet.
    pub(super) fn has_room_at(&self, ip: Ipv4Addr, now: Instant) -> bool {
        let connected = self.unlisted_ips(|record| record.connection().and(record.connected_ip));
        AddressLimits::of_connections(self.max_peers).allow(ip, &connected) && !has_too_many_bans(ip, &self.banned_ips(now))
    }

    /// Returns the peers that may be dialled now, with listed peers first and penalized peers last. The order is otherwise random,
    /// because a peer can choose its id.
    fn candidates(&mut self, now: Instant) -> Vec<(PeerId, SocketAddrV4)> {
        let eligible = self.records.iter().filter(|(peer, record)| {
            let is_avoided = **peer == self.own || self.siblings.ids.contains(peer) || self.siblings.refused_by.contains(peer);
            let is_wanted = record.is_listed || !record.is_banned(now) && record.score(now) >= DISCONNECT_BELOW;
            record.link == ConnectionState::None && record.next_dial <= now && is_wanted && !is_avoided
        });
        let mut candidates: Vec<_> = eligible.collect();
        candidates.shuffle(&mut self.random);
        candidates.sort_by_key(|(_, record)| (!record.is_listed, record.score(now) < 0.0));
        candidates.into_iter().filter_map(|(peer, record)| Some((*peer, record.address?))).collect()
    }

    fn banned_ips(&self, now: Instant) -> Vec<Ipv4Addr> {
        self.unlisted_ips(|record| record.connected_ip.filter(|_| record.is_banned(now)))
    }

    fn unlisted_ips(&self, ip_of: impl Fn(&PeerRecord) -> Option<Ipv4Addr>) -> Vec<Ipv4Addr> {
        self.records.values().filter(|record| !record.is_listed).filter_map(ip_of).collect()
    }
}

fn has_too_many_bans(ip: Ipv4Addr, banned: &[Ipv4Addr]) -> bool {
    is_public(ip) && banned.iter().filter(|other| **other == ip).count() > MAX_BANS_PER_ADDRESS
}

#[cfg(test)]
mod tests;
