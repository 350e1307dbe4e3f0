//! Tests with peers that restart, or that dial each other at the same time.

use std::net::{Ipv4Addr, SocketAddrV4};

use futures::future::join_all;
use futures::{AsyncReadExt, AsyncWriteExt, StreamExt, stream};
use libp2p::core::Endpoint;
use libp2p::core::muxing::StreamMuxerExt;
use libp2p::core::transport::{DialOpts, PortUse};
use libp2p::core::upgrade::Version;
use libp2p::{Transport, noise, tcp, yamux};
use tokio::runtime::{Builder, Runtime};

use super::*;

/// Checks that gossip arrives in both directions between two nodes that have no other peer.
async fn exchange_gossip(mut nodes: [Node; 2]) {
    join_all(nodes.iter().map(|node| node.meshed(1))).await;
    for number in 0..20 {
        nodes[0].handle.publish(GossipTopic::CheckpointAttestation, &[number]).await.unwrap();
        assert_eq!(unwrap_message(&nodes[1].hear().await.bytes), Ok(&[number][..]));
        nodes.reverse();
    }
}

fn record_at(key: &PeerKey, port: u16) -> NodeRecord {
    key.record(&version(), SocketAddrV4::new(Ipv4Addr::LOCALHOST, port), 1)
}

/// Restarts the peer with `key` on another port, while its first connection stays open at a node that lists `listed`.
fn restart_without_closing(key: &PeerKey, listed: &[NodeRecord]) {
    let running = Runtime::new().unwrap();
    let node = running.block_on(async { Node::start_with(listed, None) });
    let start_peer = || Node::start_as(key, NetworkConfig::on_loopback(free_port(), records(&[&node])));
    // This runtime runs its tasks only within `block_on`. Afterwards its sockets stay open and silent, as after a power loss.
    let crashed = Builder::new_current_thread().enable_all().build().unwrap();
    crashed.block_on(async {
        let peer = start_peer();
        tokio::join!(peer.meshed(1), node.meshed(1));
    });
    let restarted = running.block_on(async {
        let peer = start_peer();
        // The periodic pings alone would close the first connection only after 50 s.
        tokio::time::timeout(Duration::from_secs(40), peer.meshed(1)).await.unwrap();
        peer
    });
    running.block_on(exchange_gossip([node, restarted]));
}

#[test]
fn an_unlisted_peer_that_restarts_without_closing_its_connection_can_connect_again() {
    restart_without_closing(&PeerKey::generate(), &[]);
}

#[test]
fn a_listed_peer_that_restarts_without_closing_its_connection_can_connect_again() {
    let key = PeerKey::generate();
    restart_without_closing(&key, &[record_at(&key, 0)]);
}

#[tokio::test]
async fn nodes_that_dial_each_other_at_the_same_time_lose_no_gossip() {
    let start_pair = || {
        let (keys, ports) = ([(); 2].map(|()| PeerKey::generate()), [(); 2].map(|()| free_port()));
        let start = |own: usize, other: usize| {
            Node::start_as(&keys[own], NetworkConfig::on_loopback(ports[own], vec![record_at(&keys[other], ports[other])]))
        };
        [start(0, 1), start(1, 0)]
    };
    join_all((0..4).map(|_| exchange_gossip(start_pair()))).await;
}

/// An official node behaves like this peer while it still holds a connection from before this node's restart.
#[tokio::test]
async fn a_peer_that_accepts_gossip_but_opens_no_gossip_stream_is_disconnected() {
    let key = PeerKey::generate();
    let node = Node::start_with(&[record_at(&key, 0)], None);
    let mut transport = tcp::tokio::Transport::default()
        .upgrade(Version::V1)
        .authenticate(noise::Config::new(&key.keypair()).unwrap())
        .multiplex(yamux::Config::default());
    let address = format!("/ip4/127.0.0.1/tcp/{}", node.config.listen.port()).parse().unwrap();
    let (_, mut muxer) =
        transport.dial(address, DialOpts { role: Endpoint::Dialer, port_use: PortUse::New }).unwrap().await.unwrap();
    let streams = stream::poll_fn(|context| muxer.poll_inbound_unpin(context).map(Result::ok));
    // Repeating a stream's bytes accepts its protocol, and answers pings.
    let until_closed = streams.for_each_concurrent(None, |stream| async {
        let (reader, mut writer) = stream.split();
        drop(futures::io::copy(reader, &mut writer).await);
        drop(writer.close().await);
    });
    let (closed, ()) = tokio::join!(tokio::time::timeout(MAX_WAIT, until_closed), node.until(|view| view.peers.len() == 1));
    closed.unwrap();
}
