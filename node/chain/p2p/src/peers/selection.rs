//! Selects the discovered peers that are remembered and dialled, and the addresses with which connections are kept.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Instant;

use libp2p::PeerId;
use rand::seq::SliceRandom;

use super::address::{AddressLimits, is_public};
use super::record::{ConnectionState, PeerRecord};
use super::{DISCONNECT_BELOW, PeerAction, PeerTable};
use crate::behaviour::MAX_DIALS;

/// The number of banned peers at one public IP address above which all peers at that address are refused.
const MAX_BANS_PER_ADDRESS: usize = 5;

impl PeerTable {
    /// Remembers a discovered peer's address, unless enough peers are known at that address or in its subnet.
    pub(super) fn add_candidate(&mut self, peer: PeerId, address: SocketAddrV4, now: Instant) {
        let known = self.unlisted_ips(PeerRecord::advertised_ip);
        if self.is_listed(&peer) {
            // A configured address takes precedence over a discovered one.
            self.record(peer, now).address.get_or_insert(address);
        } else if AddressLimits::of_candidates(self.max_peers).allow(*address.ip(), &known) {
            self.record(peer, now).address = Some(address);
        }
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
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use super::*;
    use crate::peers::tests::peer;
    use crate::peers::{PeerEvent, Penalty};

    const LISTED: u8 = 255;

    /// Returns an address in a subnet that is reserved for documentation. Nothing connects to it.
    fn public(host: u8) -> Ipv4Addr {
        Ipv4Addr::new(203, 0, 113, host)
    }

    fn table(seed: u64) -> (PeerTable, Instant) {
        let now = Instant::now();
        (PeerTable::new(peer(0), 100, [(peer(LISTED.into()), None)].into_iter(), (now, seed)), now)
    }

    fn discover(table: &mut PeerTable, now: Instant, number: u8, ip: Ipv4Addr) {
        table.step(now, PeerEvent::Discovered(peer(number.into()), SocketAddrV4::new(ip, 1)));
    }

    fn is_kept(table: &mut PeerTable, now: Instant, number: u8, ip: Ipv4Addr) -> bool {
        table.step(now, PeerEvent::Connected(peer(number.into()), ip)) == [PeerAction::RequestStatus(peer(number.into()))]
    }

    fn dialled(table: &mut PeerTable, now: Instant) -> Vec<PeerId> {
        let actions = table.step(now, PeerEvent::Tick).into_iter();
        actions.filter_map(|action| if let PeerAction::Dial(peer, _) = action { Some(peer) } else { None }).collect()
    }

    #[test]
    fn any_peer_without_a_penalty_may_be_dialled_first_whatever_its_id() {
        let first_dials = (0..40).flat_map(|seed| {
            let (mut table, now) = table(seed);
            (1..=40).for_each(|number| discover(&mut table, now, number, Ipv4Addr::LOCALHOST));
            table.step(now, PeerEvent::Penalized(peer(1), Penalty::Mild));
            dialled(&mut table, now)
        });
        assert_eq!(first_dials.collect::<BTreeSet<_>>(), (2..=40).map(peer).collect());
    }

    #[test]
    fn inbound_and_outbound_connections_share_the_limits_of_an_address_and_its_subnet() {
        let (mut table, now) = table(0);
        assert_eq!((1..=9).filter(|number| is_kept(&mut table, now, *number, public(1))).count(), 8);
        table.step(now, PeerEvent::Disconnected(peer(9)));
        (10..200).for_each(|number| discover(&mut table, now, number, public(number)));
        assert_eq!(table.unlisted_ips(PeerRecord::advertised_ip).len(), 20);
        assert_eq!([dialled(&mut table, now).len(), dialled(&mut table, now).len()], [2, 0]);
        assert_eq!((200..210).filter(|number| is_kept(&mut table, now, *number, public(*number))).count(), 2);

        assert!(is_kept(&mut table, now, LISTED, public(1)));
        assert!(is_kept(&mut table, now, 210, Ipv4Addr::new(198, 51, 100, 1)));
        assert!((211..250).all(|number| is_kept(&mut table, now, number, Ipv4Addr::new(10, 0, 0, 1))));
    }

    #[test]
    fn an_address_with_six_banned_peers_is_avoided_until_their_bans_end() {
        let (mut table, now) = table(0);
        for number in 1..=6 {
            assert!(is_kept(&mut table, now, number, public(1)));
            (0..3).for_each(|_| drop(table.step(now, PeerEvent::Penalized(peer(number.into()), Penalty::Severe))));
            table.step(now, PeerEvent::Tick);
            table.step(now, PeerEvent::Disconnected(peer(number.into())));
        }
        assert_eq!([is_kept(&mut table, now, 7, public(1)), is_kept(&mut table, now, 8, public(2))], [false, true]);
        discover(&mut table, now, 9, public(1));
        assert_eq!([0, 3_600].map(|second| dialled(&mut table, now + Duration::from_secs(second)).len()), [0, 1]);
    }

    #[test]
    fn two_nodes_that_lose_a_connection_at_the_same_time_redial_at_different_times() {
        let [one, other] = [1, 2].map(|seed| {
            let (mut table, now) = table(seed);
            assert!(is_kept(&mut table, now, LISTED, public(1)));
            table.step(now, PeerEvent::Disconnected(peer(LISTED.into())));
            table.records[&peer(LISTED.into())].next_dial - now
        });
        assert_ne!(one, other);
    }
}
