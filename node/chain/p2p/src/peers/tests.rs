use std::collections::BTreeSet;

use ollin_fuzz::Fuzz;

use super::*;

const ADDRESS: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::LOCALHOST, 1);

pub(super) fn peer(number: u16) -> PeerId {
    PeerId::from_bytes(&[&[0, 2][..], &number.to_be_bytes()].concat()).unwrap()
}

/// A `PeerTable` under test, with a simulated clock that counts whole seconds. The table allows three peers, and starts with test
/// peer number 1 as a peer that the operator has configured.
struct Node {
    peers: PeerTable,
    start: Instant,
}

impl Node {
    fn new() -> Self {
        let (mut peers, start) = (PeerTable::new(peer(0), 3, 0), Instant::now());
        peers.add_listed(peer(1), Some(ADDRESS), start);
        Self { peers, start }
    }

    /// Applies an event and answers any pings. Returns the other actions, except those that set a score.
    fn at(&mut self, second: u64, event: PeerEvent) -> Vec<PeerAction> {
        let mut actions = self.peers.step(self.start + Duration::from_secs(second), event);
        for action in &actions {
            if let PeerAction::Ping(peer) = action {
                self.at(second, PeerEvent::AnsweredPing(*peer));
            }
        }
        actions.retain(|action| !matches!(action, PeerAction::SetScore(..) | PeerAction::Ping(_)));
        actions
    }

    fn connect(&mut self, second: u64, number: u16) {
        assert_eq!(self.at(second, PeerEvent::Connected(peer(number), *ADDRESS.ip())), [PeerAction::RequestStatus(peer(number))]);
        self.at(second, PeerEvent::Handshake(peer(number), Handshake::Passed));
    }

    fn penalize(&mut self, second: u64, number: u16, times: usize) {
        (0..times).for_each(|_| drop(self.at(second, PeerEvent::Penalized(peer(number), Penalty::Severe))));
    }

    /// Advances the simulated clock through `seconds`, failing every dial to test peer `number`. Returns the seconds at which
    /// that peer was dialled.
    fn failing_dials(&mut self, number: u16, seconds: std::ops::Range<u64>) -> Vec<u64> {
        let is_dialled = |second: &u64| {
            let is_dialled = self.at(*second, PeerEvent::Tick).contains(&PeerAction::Dial(peer(number), ADDRESS));
            self.at(*second, PeerEvent::DialFailed(peer(number)));
            is_dialled
        };
        seconds.filter(is_dialled).collect()
    }
}

#[test]
fn a_configured_peer_is_dialled_indefinitely_and_a_discovered_peer_three_times() {
    assert_eq!(Node::new().failing_dials(1, 0..40), [0, 1, 3, 7, 15, 23, 31, 39]);
    let mut node = Node::new();
    node.at(0, PeerEvent::Discovered(peer(2), ADDRESS));
    assert_eq!(node.failing_dials(2, 0..400), [0, 1, 3]);
}

#[test]
fn low_scoring_peers_are_disconnected_or_banned_and_a_repeat_ban_lasts_twice_as_long() {
    let mut node = Node::new();
    [1, 2, 3].into_iter().for_each(|number| node.connect(0, number));
    node.penalize(0, 2, 1);
    assert_eq!(node.at(0, PeerEvent::Tick), [], "one severe fault is forgiven");
    [(1, 9), (2, 1), (3, 3)].into_iter().for_each(|(number, times)| node.penalize(0, number, times));
    let goodbyes = [PeerAction::SayGoodbye(peer(2), Goodbye::LowScore), PeerAction::SayGoodbye(peer(3), Goodbye::Banned)];
    assert_eq!(node.at(0, PeerEvent::Tick), goodbyes, "the listed peer stays");
    let is_refused = |node: &mut Node, second| {
        node.at(second, PeerEvent::Disconnected(peer(3)));
        node.at(second, PeerEvent::Connected(peer(3), *ADDRESS.ip())) == [PeerAction::Disconnect(peer(3))]
    };
    assert_eq!([3_599, 3_600].map(|second| is_refused(&mut node, second)), [true, false]);
    node.penalize(3_600, 3, 3);
    node.at(3_600, PeerEvent::Tick);
    assert_eq!([10_799, 10_800].map(|second| is_refused(&mut node, second)), [true, false]);
    assert_eq!(node.peers.view(node.start + Duration::from_secs(10_800)), [PeerView { id: peer(1), score: 0.0 }]);
}

#[test]
fn the_newest_unconfigured_peer_is_disconnected_above_the_peer_limit() {
    let mut node = Node::new();
    [(0, 4), (1, 2), (2, 3), (3, 1)].into_iter().for_each(|(second, number)| node.connect(second, number));
    assert_eq!(node.at(4, PeerEvent::Tick), [PeerAction::SayGoodbye(peer(3), Goodbye::MaxPeers)]);
    assert_eq!(node.at(4, PeerEvent::Tick), [], "it is told once");
}

#[test]
fn a_peer_on_another_network_is_disconnected_even_if_it_is_configured() {
    let mut node = Node::new();
    node.at(0, PeerEvent::Connected(peer(1), *ADDRESS.ip()));
    assert_eq!(node.at(0, PeerEvent::Handshake(peer(1), Handshake::OtherNetwork)), [PeerAction::Disconnect(peer(1))]);
    node.at(0, PeerEvent::Disconnected(peer(1)));
    assert_eq!(node.failing_dials(1, 0..301), [300]);
}

#[test]
fn no_replica_dials_a_peer_for_an_hour_after_that_peer_rejects_authentication() {
    let mut refused = Node::new();
    refused.connect(0, 1);
    refused.at(0, PeerEvent::Challenged(peer(1)));
    refused.at(30, PeerEvent::Disconnected(peer(1)));
    let refused_by = refused.peers.refused_by(refused.start + Duration::from_secs(31));
    assert_eq!(refused.failing_dials(1, 30..3_631), [3_630]);
    let mut sibling = Node::new();
    sibling.at(0, PeerEvent::Siblings(Siblings { ids: BTreeSet::new(), refused_by: refused_by.into_iter().collect() }));
    assert!(sibling.failing_dials(1, 0..100).is_empty());
}

#[test]
fn a_disconnect_after_receiving_gossip_is_not_treated_as_failed_authentication() {
    let mut node = Node::new();
    node.connect(0, 1);
    node.at(0, PeerEvent::Challenged(peer(1)));
    node.at(1, PeerEvent::Delivered(peer(1)));
    node.at(2, PeerEvent::Disconnected(peer(1)));
    assert_eq!(node.at(3, PeerEvent::Tick), [PeerAction::Dial(peer(1), ADDRESS)]);
}

#[test]
fn a_connection_that_this_node_closes_is_no_refusal_of_its_authentication() {
    for cause in [PeerEvent::Closing, PeerEvent::SecondConnection] {
        let mut node = Node::new();
        node.connect(0, 1);
        node.at(0, PeerEvent::Challenged(peer(1)));
        node.at(0, cause(peer(1)));
        node.at(3, PeerEvent::Tick);
        node.at(3, PeerEvent::Disconnected(peer(1)));
        assert_eq!(node.peers.refused_by(node.start), []);
    }
}

#[test]
fn a_listed_peer_is_exempt_from_mild_penalties_only() {
    let scores = [Penalty::Mild, Penalty::Moderate].map(|penalty| {
        let mut node = Node::new();
        [1, 2].map(|number| {
            node.at(0, PeerEvent::Penalized(peer(number), penalty));
            node.peers.records[&peer(number)].score(node.start)
        })
    });
    assert_eq!(scores, [[0.0, -2.0], [-10.0, -10.0]]);
}

#[test]
fn a_discovered_peer_that_closes_each_connection_before_the_handshake_is_dialled_five_times() {
    let mut node = Node::new();
    node.at(0, PeerEvent::Discovered(peer(2), ADDRESS));
    let mut dials = Vec::new();
    for second in 0..400 {
        if node.at(second, PeerEvent::Tick).contains(&PeerAction::Dial(peer(2), ADDRESS)) {
            node.at(second, PeerEvent::Connected(peer(2), *ADDRESS.ip()));
            node.at(second, PeerEvent::Disconnected(peer(2)));
            dials.push(second);
        }
    }
    assert_eq!(dials, [0, 1, 3, 7, 15]);
}

#[test]
fn a_peer_is_redialled_within_a_second_after_each_side_has_closed_a_different_connection() {
    for events in [[PeerEvent::DialFailed, PeerEvent::Disconnected], [PeerEvent::Disconnected, PeerEvent::DialFailed]] {
        let mut node = Node::new();
        node.at(0, PeerEvent::Tick);
        node.at(0, PeerEvent::Connected(peer(1), *ADDRESS.ip()));
        for event in events {
            node.at(0, event(peer(1)));
        }
        assert_eq!(node.at(1, PeerEvent::Tick), [PeerAction::Dial(peer(1), ADDRESS)]);
    }
}

#[test]
fn two_nodes_that_keep_refusing_each_other_redial_further_and_further_apart() {
    let start = Instant::now();
    let redial_delay = |own: u16, other: u16, seed: u64, refusals: u32| {
        let mut peers = PeerTable::new(peer(own), 3, seed);
        for _ in 0..refusals {
            peers.record(peer(other), start).next_dial = start;
            peers.step(start, PeerEvent::Connected(peer(other), *ADDRESS.ip()));
            peers.step(start, PeerEvent::Disconnected(peer(other)));
        }
        peers.record(peer(other), start).next_dial - start
    };
    for (refusals, least_ms) in [(2, 500), (3, 2500), (4, 6500)] {
        for seed in 0..20 {
            let apart = redial_delay(2, 1, seed, refusals).saturating_sub(redial_delay(1, 2, seed + 1, refusals));
            assert!(apart >= Duration::from_millis(least_ms), "after {refusals} refusals, the redials are {apart:?} apart");
        }
    }
}

#[test]
fn replicas_redial_silent_peers_after_losing_a_replica_and_never_peer_with_each_other() {
    let mut node = Node::new();
    let siblings = |numbers: &[u16]| {
        PeerEvent::Siblings(Siblings { ids: numbers.iter().copied().map(peer).collect(), ..Siblings::default() })
    };
    node.at(0, siblings(&[8, 9]));
    assert_eq!(node.at(0, PeerEvent::Connected(peer(9), *ADDRESS.ip())), [PeerAction::Disconnect(peer(9))]);
    for number in [1, 2] {
        node.connect(0, number);
        node.at(0, PeerEvent::Challenged(peer(number)));
    }
    node.at(0, PeerEvent::Delivered(peer(2)));
    node.at(5, siblings(&[9]));
    assert_eq!([5, 15].map(|second| node.at(second, PeerEvent::Tick)), [vec![], vec![PeerAction::Disconnect(peer(1))]]);
    node.at(15, PeerEvent::Disconnected(peer(1)));
    assert_eq!(node.at(16, PeerEvent::Tick), [PeerAction::Dial(peer(1), ADDRESS)], "our own disconnect is no refusal");
    node.connect(16, 1);
    node.at(16, PeerEvent::Challenged(peer(1)));
    node.at(17, siblings(&[]));
    assert_eq!([60, 80].map(|second| node.at(second, PeerEvent::Tick).len()), [0, 1], "at most once a minute");
}

#[test]
fn a_flood_of_discovered_peers_does_not_evict_a_ban_record() {
    let mut node = Node::new();
    node.penalize(0, 2, 3);
    node.at(0, PeerEvent::Tick);
    (10..1_200).for_each(|number| drop(node.at(1, PeerEvent::Discovered(peer(number), ADDRESS))));
    assert_eq!(node.peers.records.len(), MAX_DISCONNECTED_PEERS + 1);
    assert_eq!(node.at(2, PeerEvent::Connected(peer(2), *ADDRESS.ip())), [PeerAction::Disconnect(peer(2))]);
}

#[test]
fn fuzzed_peer_events_never_dial_a_banned_peer_or_exceed_the_peer_limit() {
    Fuzz::new("peer-events").seeds([vec![1, 0, 0, 0], vec![3, 2, 6, 2, 6, 2, 6, 2, 0, 9]]).max_input_bytes(512).run(|bytes| {
        let (mut node, mut second) = (Node::new(), 0);
        for [kind, value] in bytes.as_chunks::<2>().0 {
            let id = peer((value % 8).into());
            let event = match kind % 11 {
                0 => PeerEvent::Tick,
                1 => PeerEvent::Discovered(id, ADDRESS),
                2 => PeerEvent::DialFailed(id),
                3 => PeerEvent::Connected(id, *ADDRESS.ip()),
                4 => PeerEvent::Disconnected(id),
                5 => PeerEvent::Handshake(
                    id,
                    [Handshake::Passed, Handshake::Failed, Handshake::OtherNetwork][usize::from(kind % 3)],
                ),
                6 => PeerEvent::Penalized(id, Penalty::Severe),
                7 => PeerEvent::Challenged(id),
                8 => PeerEvent::SaidGoodbye(id),
                9 => PeerEvent::SecondConnection(id),
                _ => PeerEvent::Siblings(Siblings { ids: [id].into(), ..Siblings::default() }),
            };
            let is_tick = matches!(event, PeerEvent::Tick);
            second += if is_tick { u64::from(*value) } else { 0 };
            for action in node.at(second, event) {
                if let PeerAction::Dial(dialled, _) = action {
                    assert!(
                        dialled != peer(0) && !node.peers.records[&dialled].is_banned(node.start + Duration::from_secs(second))
                    );
                }
            }
            assert!(!is_tick || node.peers.connections().count() <= 3);
        }
    });
}
