//! End-to-end tests that run complete p2p nodes on the loopback address.

mod crowd;
mod raw_peer;
mod reconnection;

use std::time::Duration;

use ollin_protocol::gossip::{GossipTopic, ProtocolVersion, unwrap_message};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::*;

const MAX_WAIT: Duration = Duration::from_secs(60);

struct Node {
    handle: NetworkHandle,
    inbound: Inbound,
    config: NetworkConfig,
    _running: DropGuard,
}

fn version() -> ProtocolVersion {
    ProtocolVersion::new(31_337, [7; 20].into(), 1)
}

fn records(nodes: &[&Node]) -> Vec<NodeRecord> {
    nodes.iter().map(|node| node.record()).collect()
}

fn open(key: &PeerKey, config: &NetworkConfig) -> Result<(P2pNetwork, NetworkHandle, Inbound), NetworkError> {
    P2pNetwork::open(config, key, (version(), Duration::from_secs(12)), &GossipTopic::ALL)
}

fn free_port() -> u16 {
    ollin_ports::free_address().unwrap().port()
}

impl Node {
    fn start(listed: &[&Self], bootnodes: Option<&[&Self]>) -> Self {
        Self::start_with(&records(listed), bootnodes)
    }

    fn start_with(listed: &[NodeRecord], bootnodes: Option<&[&Self]>) -> Self {
        let discovery = bootnodes.map(|bootnodes| DiscoveryConfig {
            bootnodes: records(bootnodes),
            dials_bootnodes: false,
            checks_bootnodes: true,
            interval: Duration::from_millis(100),
            limits_subnets: false,
        });
        Self::start_as(
            &PeerKey::generate(),
            NetworkConfig { discovery, ..NetworkConfig::on_loopback(free_port(), listed.to_vec()) },
        )
    }

    fn start_as(key: &PeerKey, config: NetworkConfig) -> Self {
        let (network, handle, inbound) = open(key, &config).unwrap();
        let shutdown = CancellationToken::new();
        tokio::spawn(network.run(shutdown.clone()));
        Self { handle, inbound, config, _running: shutdown.drop_guard() }
    }

    fn record(&self) -> NodeRecord {
        self.handle.view().borrow().record.clone()
    }

    async fn until(&self, holds: impl Fn(&NetworkView) -> bool) {
        tokio::time::timeout(MAX_WAIT, self.handle.view().wait_for(|view| holds(view))).await.unwrap().unwrap();
    }

    async fn meshed(&self, peers: usize) {
        self.until(|view| view.peers.len() == peers && view.mesh.get(&GossipTopic::CheckpointAttestation) == Some(&peers)).await;
    }

    async fn hear(&mut self) -> ReceivedGossip {
        tokio::time::timeout(MAX_WAIT, self.inbound.attestations.recv()).await.unwrap().unwrap()
    }
}

#[tokio::test]
async fn only_accepted_gossip_is_forwarded_and_a_peer_sending_invalid_gossip_is_disconnected() {
    let mut middle = Node::start(&[], None);
    assert_eq!(middle.handle.publish(GossipTopic::CheckpointAttestation, b"alone").await, Err(PublishError::NoPeers));
    let (sender, mut far) = (Node::start(&[&middle], None), Node::start(&[&middle], None));
    tokio::join!(sender.meshed(1), far.meshed(1), middle.meshed(2));
    for (message, verdict) in [(&b"ignored"[..], GossipVerdict::Ignore), (b"accepted", GossipVerdict::Accept)] {
        sender.handle.publish(GossipTopic::CheckpointAttestation, message).await.unwrap();
        middle.hear().await.ticket.report(verdict);
    }
    assert_eq!(unwrap_message(&far.hear().await.bytes), Ok(&b"accepted"[..]));

    for filler in 0..3 {
        sender.handle.publish(GossipTopic::CheckpointAttestation, &[filler; 6 << 10]).await.unwrap();
    }
    for oversized in [middle.hear().await, middle.hear().await, middle.hear().await] {
        assert!(unwrap_message(&oversized.bytes).is_err() && oversized.bytes.len() < 100, "it is never decompressed");
        oversized.ticket.report(GossipVerdict::Reject(Penalty::Severe));
    }
    middle.until(|view| view.peers == [PeerView { id: far.record().peer_id(), score: 0.0 }]).await;
}

#[tokio::test]
async fn a_p2p_request_reaches_the_peers_inbound_queue_and_its_response_is_returned() {
    let mut server = Node::start(&[], None);
    let client = Node::start(&[&server], None);
    client.meshed(1).await;
    let asked = client.handle.request_block_txs(server.record().peer_id(), vec![1, 2]);
    let answered = async {
        let request = server.inbound.requests.recv().await.unwrap();
        assert_eq!((request.protocol, &request.bytes[..]), (RequestProtocol::BlockTxs, &[1, 2][..]));
        server.handle.respond(request, PeerResponse::Success(vec![9; 300_000])).await;
    };
    assert_eq!(tokio::join!(asked, answered).0, Ok(PeerResponse::Success(vec![9; 300_000])));
    assert_eq!(client.handle.request_block_txs(PeerId::random(), vec![1]).await, Err(RequestError::NoAnswer));
}

#[tokio::test]
async fn two_nodes_that_know_one_bootnode_find_each_other() {
    let bootnode = Node::start(&[], Some(&[]));
    let [first, second] = [(); 2].map(|()| Node::start(&[], Some(&[&bootnode])));
    first.until(|view| view.peers.iter().any(|peer| peer.id == second.record().peer_id())).await;
}

#[tokio::test]
async fn a_port_in_use_is_refused_with_the_setting_to_change() {
    let refused = open(&PeerKey::generate(), &Node::start(&[], None).config).err().unwrap();
    assert!(refused.to_string().contains("Set P2P_PORT"), "{refused}");
}
