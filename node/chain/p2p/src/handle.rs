//! The [`NetworkHandle`] through which other tasks use the p2p network, and the types that it returns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use libp2p::PeerId;
use ollin_protocol::gossip::{GossipTopic, wrap_message};
use ollin_protocol::request::StatusMessage;
use tokio::sync::{mpsc, oneshot, watch};

use crate::codec::PeerResponse;
use crate::identity::NodeRecord;
use crate::inbound::{GossipVerdict, PeerRequest, PendingGossip};
use crate::peers::{PeerEvent, Penalty};

/// A handle for sending commands to the p2p network and reading its state. Clones refer to the same network.
#[derive(Clone, Debug)]
pub struct NetworkHandle {
    pub(crate) commands: mpsc::Sender<NetworkCommand>,
    pub(crate) view: watch::Receiver<Arc<NetworkView>>,
    pub(crate) status: watch::Sender<StatusMessage>,
}

/// A snapshot of this node's peers and gossip meshes.
#[derive(Clone, Debug, PartialEq)]
pub struct NetworkView {
    /// This node's own discv5 record (ENR).
    pub record: NodeRecord,
    /// The connected peers that have completed the handshake.
    pub peers: Vec<PeerView>,
    /// The number of peers in the mesh of each subscribed topic.
    pub mesh: BTreeMap<GossipTopic, usize>,
    /// The peers that have refused this node's authentication within the last hour. Peers that connect only to validators require
    /// such authentication.
    pub refused_by: Vec<PeerId>,
    /// The peers configured by the operator that have refused this node's authentication within the last hour. Only their
    /// refusals are worth reporting to the operator, because any unknown peer can pretend to refuse.
    pub refused_by_listed: Vec<PeerId>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PeerView {
    pub id: PeerId,
    /// The score that this node gives the peer. It starts at 0 and becomes negative with penalties.
    pub score: f64,
}

/// The p2p information reported by the other reachable replicas of this cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Siblings {
    /// The other replicas' peer ids. Replicas do not connect to each other over p2p.
    pub ids: BTreeSet<PeerId>,
    /// The peers that have refused another replica's authentication. This replica avoids them too, because more failed attempts
    /// could make them ban the IP address that the replicas share.
    pub refused_by: BTreeSet<PeerId>,
}

/// The reason why a message was not published.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PublishError {
    /// No peer is currently subscribed to the topic. Publishing can be retried later.
    #[error("no peer is subscribed to the topic")]
    NoPeers,
    #[error("{0}")]
    Failed(String),
}

/// The reason why a request to a peer got no response.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The request was not sent, because it would exceed the peer's rate limit.
    #[error("the peer has been asked too often")]
    Throttled,
    /// The peer disconnected or did not respond in time.
    #[error("the peer does not answer")]
    NoAnswer,
}

pub(crate) enum NetworkCommand {
    Publish { topic: GossipTopic, bytes: Vec<u8>, outcome: oneshot::Sender<Result<(), PublishError>> },
    ReportVerdict { message: PendingGossip, verdict: GossipVerdict },
    RequestBlockTxs { peer: PeerId, bytes: Vec<u8>, answer: oneshot::Sender<Result<PeerResponse, RequestError>> },
    Respond { request: PeerRequest, response: PeerResponse },
    PeerEvent(PeerEvent),
}

impl NetworkHandle {
    /// Publishes a message to every peer that subscribes to its topic. Publishing a message that was already sent or received
    /// counts as success.
    ///
    /// # Errors
    /// [`PublishError`].
    pub async fn publish(&self, topic: GossipTopic, message: &[u8]) -> Result<(), PublishError> {
        let (outcome, published) = oneshot::channel();
        self.send(NetworkCommand::Publish { topic, bytes: wrap_message(message), outcome }).await;
        published.await.unwrap_or_else(|_| Err(PublishError::Failed("the network has stopped".to_owned())))
    }

    /// Requests a block's transactions from a connected peer. The encoded request must be shorter than 16 KiB.
    ///
    /// # Errors
    /// [`RequestError`], after ten seconds at the latest.
    pub async fn request_block_txs(&self, peer: PeerId, bytes: Vec<u8>) -> Result<PeerResponse, RequestError> {
        let (answer, answered) = oneshot::channel();
        self.send(NetworkCommand::RequestBlockTxs { peer, bytes, answer }).await;
        answered.await.unwrap_or(Err(RequestError::NoAnswer))
    }

    pub async fn respond(&self, request: PeerRequest, response: PeerResponse) {
        self.send(NetworkCommand::Respond { request, response }).await;
    }

    /// Lowers a peer's score for something other than a gossip message.
    pub async fn penalize(&self, peer: PeerId, penalty: Penalty) {
        self.send(NetworkCommand::PeerEvent(PeerEvent::Penalized(peer, penalty))).await;
    }

    /// Updates the network's information about the other replicas of this cluster.
    pub async fn set_siblings(&self, siblings: Siblings) {
        self.send(NetworkCommand::PeerEvent(PeerEvent::Siblings(siblings))).await;
    }

    /// Sets the status that this node sends in handshakes.
    pub fn set_status(&self, status: StatusMessage) {
        self.status.send_replace(status);
    }

    /// Returns the status that this node sends in handshakes.
    pub fn status(&self) -> StatusMessage {
        self.status.borrow().clone()
    }

    /// Subscribes to snapshots of the network, which are updated when peers or their subscriptions change.
    pub fn view(&self) -> watch::Receiver<Arc<NetworkView>> {
        self.view.clone()
    }

    /// Sends a command to the event loop. If the loop has stopped, the command is dropped, and the caller notices because its
    /// reply channel closes.
    async fn send(&self, command: NetworkCommand) {
        drop(self.commands.send(command).await);
    }
}
