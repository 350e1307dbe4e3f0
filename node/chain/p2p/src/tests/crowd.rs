//! Tests with peers that flood, pad, connect twice or stop reading.

use futures::future::join_all;
use libp2p::swarm::SwarmEvent;
use rand::rngs::StdRng;
use rand::{RngCore, SeedableRng};

use super::raw_peer::RawPeer;
use super::*;

/// Starts a node, and `N` peers that are connected only to that node.
async fn star<const N: usize>() -> (Node, [Node; N]) {
    let middle = Node::start(&[], None);
    let peers = [(); N].map(|()| Node::start(&[&middle], None));
    tokio::join!(middle.meshed(N), join_all(peers.iter().map(|peer| peer.meshed(1))));
    (middle, peers)
}

/// Publishes an attestation, and returns it once it has reached `receiver`, behind all earlier messages of `sender`.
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
async fn a_padded_message_is_forwarded_plain_even_if_a_plain_copy_awaits_validation() {
    let (mut node, [padder, honest, mut far]) = star().await;
    for (plain, has_copy) in [(&b"first"[..], false), (b"second", true)] {
        let mut padded = deliver(&padder, &mut node, &[plain, b" and padding"].concat()).await.ticket;
        let copy = if has_copy { Some(deliver(&honest, &mut node, plain).await) } else { None };
        padded.replace_padded(plain);
        padded.report(GossipVerdict::Accept);
        drop(copy);
        assert_eq!(unwrap_message(&far.hear().await.bytes), Ok(plain));
    }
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
