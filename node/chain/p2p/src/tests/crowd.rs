//! Tests with peers that flood, pad, connect twice or stop reading.

use futures::future::join_all;
use libp2p::swarm::SwarmEvent;
use ollin_protocol::gossip::wrap_message;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::raw_peer::RawPeer;
use super::*;
use crate::limited_gossip::sample;

/// Starts a node, and `N` peers that are connected only to that node.
async fn star<const N: usize>() -> (Node, [Node; N]) {
    let middle = Node::start(&[], None);
    let peers = [(); N].map(|()| Node::start(&[&middle], None));
    tokio::join!(middle.meshed(N), join_all(peers.iter().map(|peer| peer.meshed(1))));
    (middle, peers)
}

/// Waits for the next message in a node's queue for a topic.
async fn receive(node: &mut Node, topic: GossipTopic) -> ReceivedGossip {
    let queue = match topic {
        GossipTopic::Tx => &mut node.inbound.transactions,
        GossipTopic::BlockProposal | GossipTopic::CheckpointProposal => &mut node.inbound.proposals,
        GossipTopic::CheckpointAttestation => &mut node.inbound.attestations,
    };
    tokio::time::timeout(MAX_WAIT, queue.recv()).await.unwrap().unwrap()
}

/// Publishes an attestation, and returns it once it has reached `receiver`, behind all earlier proposals of `sender`.
async fn deliver(sender: &Node, receiver: &mut Node, message: &[u8]) -> ReceivedGossip {
    sender.handle.publish(GossipTopic::CheckpointAttestation, message).await.unwrap();
    receiver.hear().await
}

#[tokio::test]
async fn a_proposal_that_was_dropped_behind_filler_still_arrives_from_another_peer() {
    let (mut node, [filler, honest]) = star().await;
    for message in (0..20).map(|number| vec![number]).chain([b"proposal".to_vec()]) {
        filler.handle.publish(GossipTopic::BlockProposal, &message).await.unwrap();
    }
    deliver(&filler, &mut node, b"after the filler").await;
    honest.handle.publish(GossipTopic::BlockProposal, b"proposal").await.unwrap();
    deliver(&honest, &mut node, b"after the proposal").await;

    node.inbound.proposals.recv().await.unwrap();
    let second = node.inbound.proposals.recv().await.unwrap();
    assert_eq!((unwrap_message(&second.bytes), second.ticket.peer()), (Ok(&b"proposal"[..]), honest.record().peer_id()));
}

#[tokio::test]
async fn a_flood_of_messages_that_are_never_rejected_lowers_the_senders_score() {
    let (node, [flooder]) = star().await;
    for number in 0..250 {
        flooder.handle.publish(GossipTopic::CheckpointProposal, &[number]).await.unwrap();
    }
    node.until(|view| view.peers.iter().any(|peer| peer.score < 0.0)).await;
}

#[tokio::test]
async fn every_padded_message_is_used_and_forwarded_in_its_original_form() {
    let (mut far, mut node) = RawPeer::with_node();
    far.join(&node).await;
    let padder = Node::start(&[&node], None);
    padder.meshed(1).await;
    let consensus = [
        (GossipTopic::BlockProposal, sample::with_transaction(&sample::block())),
        (GossipTopic::CheckpointProposal, sample::checkpoint()),
        (GossipTopic::CheckpointAttestation, sample::attestation(1)),
    ];
    for (topic, plain) in (0..20).map(|number| (GossipTopic::Tx, sample::transaction(number))).chain(consensus) {
        padder.handle.publish(topic, &[&plain[..], &[7]].concat()).await.unwrap();
        let received = receive(&mut node, topic).await;
        assert!(received.bytes == wrap_message(&plain), "{topic:?}");
        received.ticket.report(GossipVerdict::Accept);
        assert!(far.receive().await == received.bytes, "{topic:?}");
    }
}

#[tokio::test]
async fn padded_and_plain_copies_are_one_message_in_any_order() {
    let (mut node, [early, late, mut far]) = star().await;
    for (number, paddings) in [(1, [1, 0]), (2, [0, 1]), (3, [1, 2])] {
        let plain = sample::attestation(number);
        let [first, second] = paddings.map(|bytes| [plain.clone(), vec![7; bytes]].concat());
        let ticket = deliver(&early, &mut node, &first).await.ticket;
        late.handle.publish(GossipTopic::CheckpointAttestation, &second).await.unwrap();
        assert_eq!(deliver(&late, &mut node, &[number]).await.bytes, wrap_message(&[number]), "the second copy is not queued");
        ticket.report(GossipVerdict::Accept);
        assert_eq!(far.hear().await.bytes, wrap_message(&plain));
    }
}

#[tokio::test]
async fn a_proposal_overtakes_the_transactions_that_wait_for_a_peer() {
    const TRANSACTIONS: usize = 60;
    let (mut peer, node) = RawPeer::with_node();
    peer.join(&node).await;
    let (mut random, mut transactions) = (StdRng::seed_from_u64(1), vec![0; TRANSACTIONS << 16]);
    random.fill_bytes(&mut transactions);
    for transaction in transactions.chunks(1 << 16) {
        node.handle.publish(GossipTopic::Tx, transaction).await.unwrap();
    }
    node.handle.publish(GossipTopic::BlockProposal, b"proposal").await.unwrap();
    let mut earlier = 0;
    while peer.receive().await != wrap_message(b"proposal") {
        earlier += 1;
    }
    assert!(earlier < TRANSACTIONS, "the proposal has arrived last");
}

#[tokio::test]
async fn a_second_connection_is_closed_even_if_the_peer_is_listed() {
    let (mut peer, node) = RawPeer::with_node();
    peer.join(&node).await;
    peer.dial(&node);
    peer.until(|event| {
        matches!(event, SwarmEvent::ConnectionClosed { num_established: 1, .. } | SwarmEvent::OutgoingConnectionError { .. })
    })
    .await;
    assert_eq!(node.handle.view().borrow().peers.len(), 1);
}

#[tokio::test]
async fn a_peer_that_stops_reading_large_transactions_is_disconnected_and_a_reading_peer_stays() {
    let (mut idle, node) = RawPeer::with_node();
    idle.join(&node).await;
    let reading = Node::start(&[&node], None);
    node.until(|view| view.peers.len() == 2 && view.mesh[&GossipTopic::Tx] == 2).await;
    let (mut random, mut transaction) = (StdRng::seed_from_u64(1), vec![0; 400 << 10]);
    // The small messages fill the idle peer's buffer of events, so that it reads none of the large ones.
    for size in [32; 30].into_iter().chain([transaction.len(); 4]) {
        random.fill_bytes(&mut transaction[..size]);
        node.handle.publish(GossipTopic::Tx, &transaction[..size]).await.unwrap();
    }
    let remaining = [PeerView { id: reading.record().peer_id(), score: 0.0 }];
    node.until(|view| view.peers == remaining).await;
}
