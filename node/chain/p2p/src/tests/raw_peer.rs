//! A peer with gossipsub and none of this crate's limits, which tests use to misbehave.

use futures::StreamExt;
use libp2p::core::upgrade::Version;
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::swarm::{self, SwarmEvent};
use libp2p::{Multiaddr, Swarm, Transport, gossipsub, noise, tcp, yamux};

use super::*;
use crate::gossip::{self, Gossipsub, Topics};

/// A peer that answers no handshake, so a node keeps it only as a listed peer.
pub(super) struct RawPeer(Swarm<Gossipsub>);

impl RawPeer {
    /// Starts a node, and a peer that the node lists but cannot dial.
    pub(super) fn with_node() -> (Self, Node) {
        let (key, topics) = (PeerKey::generate(), Topics::of(&version()));
        let mut gossip = gossip::behaviour(&topics, MeshConfig::default(), Duration::from_secs(12)).unwrap();
        for topic in GossipTopic::ALL {
            gossip.subscribe(topics.named(topic)).unwrap();
        }
        let transport = tcp::tokio::Transport::default()
            .upgrade(Version::V1)
            .authenticate(noise::Config::new(&key.keypair()).unwrap())
            .multiplex(yamux::Config::default());
        let config = swarm::Config::with_tokio_executor().with_idle_connection_timeout(10 * MAX_WAIT);
        let record = key.record(&version(), "127.0.0.1:0".parse().unwrap(), 1);
        (Self(Swarm::new(transport.boxed(), gossip, key.peer_id(), config)), Node::start_with(&[record], None))
    }

    pub(super) fn dial(&mut self, node: &Node) {
        let address: Multiaddr = format!("/ip4/127.0.0.1/tcp/{}", node.config.listen.port()).parse().unwrap();
        self.0.dial(DialOpts::unknown_peer_id().address(address).allocate_new_port().build()).unwrap();
    }

    /// Connects, and waits until each side knows the other's subscriptions.
    pub(super) async fn join(&mut self, node: &Node) {
        self.dial(node);
        self.until(|event| matches!(event, SwarmEvent::Behaviour(gossipsub::Event::Subscribed { .. }))).await;
        tokio::select! {
            () = self.until(|_| false) => {}
            () = node.until(|view| view.peers.len() == 1 && view.mesh.values().all(|peers| *peers == 1)) => {}
        }
    }

    /// Returns the decompressed bytes of the next message, including any padding.
    pub(super) async fn receive(&mut self) -> Vec<u8> {
        loop {
            let event = tokio::time::timeout(MAX_WAIT, self.0.select_next_some()).await.unwrap();
            if let SwarmEvent::Behaviour(gossipsub::Event::Message { message, .. }) = event {
                return message.data;
            }
        }
    }

    /// Handles events until one matches. Between two calls, the peer stops reading as soon as its small buffers are full.
    pub(super) async fn until(&mut self, is_awaited: impl Fn(&SwarmEvent<gossipsub::Event>) -> bool) {
        tokio::time::timeout(MAX_WAIT, async { while !is_awaited(&self.0.select_next_some().await) {} }).await.unwrap();
    }
}
