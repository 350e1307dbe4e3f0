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
    let (mut table, now) = (PeerTable::new(peer(0), 100, seed), Instant::now());
    table.add_listed(peer(LISTED.into()), None, now);
    (table, now)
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

fn has_address(table: &PeerTable, number: u8) -> bool {
    table.records.get(&peer(number.into())).is_some_and(|record| record.address.is_some())
}

#[test]
fn forged_records_do_not_keep_a_subnets_nodes_out_even_if_the_forgers_are_connected() {
    let (mut table, now) = table(0);
    for number in 1..=20 {
        discover(&mut table, now, number, public(number));
        assert!(is_kept(&mut table, now, number, Ipv4Addr::LOCALHOST));
    }
    discover(&mut table, now, 21, public(21));
    assert_eq!(dialled(&mut table, now), [peer(21)]);
}

#[test]
fn a_new_candidate_replaces_no_peer_that_is_connected_or_being_dialled() {
    let (mut table, now) = table(0);
    (1..=2).for_each(|number| discover(&mut table, now, number, public(number)));
    assert!(is_kept(&mut table, now, 1, public(1)));
    assert_eq!(dialled(&mut table, now), [peer(2)]);
    (3..=250).for_each(|number| discover(&mut table, now, number, public(number)));
    assert_eq!([1, 2, 250].map(|number| has_address(&table, number)), [true; 3]);
}

#[test]
fn candidates_at_one_full_address_replace_only_each_other() {
    let (mut table, now) = table(0);
    (1..=250).for_each(|number| discover(&mut table, now, number, public(number.min(3))));
    assert_eq!([1, 2, 250].map(|number| has_address(&table, number)), [true; 3]);
    assert_eq!(table.unlisted_ips(PeerRecord::advertised_ip).len(), 2 + 16);
}

#[test]
fn a_known_peer_in_a_full_subnet_changes_its_port_or_host_without_replacing_another() {
    let (mut table, now) = table(0);
    (1..=20).for_each(|number| discover(&mut table, now, number, public(number)));
    for address in [public(1), public(99)].map(|ip| SocketAddrV4::new(ip, 2)) {
        table.step(now, PeerEvent::Discovered(peer(1), address));
        assert_eq!(table.records[&peer(1)].address, Some(address));
    }
    assert!((1..=20).all(|number| has_address(&table, number)));
}

#[test]
fn a_flood_of_new_ids_from_one_subnet_evicts_no_candidate_of_another_subnet() {
    let (mut table, start) = table(0);
    discover(&mut table, start, 1, Ipv4Addr::new(198, 51, 100, 1));
    let now = start + Duration::from_secs(1);
    for number in 1_000..1_600 {
        table.step(now, PeerEvent::Discovered(peer(number), SocketAddrV4::new(public(1), number)));
        table.step(now, PeerEvent::Connected(peer(1_000 + number), public(1)));
        table.step(now, PeerEvent::Disconnected(peer(1_000 + number)));
    }
    assert!(has_address(&table, 1));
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
