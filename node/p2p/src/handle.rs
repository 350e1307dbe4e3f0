//! The means by which other tasks use the network.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use libp2p::PeerId;
use libp2p::gossipsub::MessageId;
use ollin_protocol::gossip::{Topic, wrap_message};
use ollin_protocol::request::Status;
use tokio::sync::{mpsc, oneshot, watch};

use crate::codec::Response;
use crate::identity::NodeRecord;
use crate::inbound::{Request, Verdict};
use crate::peers::{Event, Penalty};

/// A handle of the network. Clones use the same one.
#[derive(Clone, Debug)]
pub struct Handle {
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) view: watch::Receiver<Arc<NetworkView>>,
    pub(crate) status: watch::Sender<Status>,
}

/// The network as this node sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct NetworkView {
    /// This node's own record.
    pub record: NodeRecord,
    /// The peers whose handshake has passed.
    pub peers: Vec<PeerView>,
    /// Number of peers in the mesh of each subscribed topic.
    pub mesh: BTreeMap<Topic, usize>,
    /// The peers that have refused our authentication within the last hour.
    pub refused_by: Vec<PeerId>,
    /// The listed peers among them. Any stranger can pose as a refusing node, so only these deserve a warning.
    pub refused_by_listed: Vec<PeerId>,
}

/// A connected peer.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PeerView {
    /// The peer's id.
    pub id: PeerId,
    /// The score that we give it: 0, or less after penalties.
    pub score: f64,
}

/// The other replicas of this cluster, as far as they answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Siblings {
    /// Their peer ids. Replicas do not peer with each other.
    pub ids: BTreeSet<PeerId>,
    /// The peers that have refused their authentication. Further attempts could shut out the address that the replicas share.
    pub refused_by: BTreeSet<PeerId>,
}

/// The reason why a message was not published.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PublishError {
    /// No peer takes the topic's messages now. It may be published again later.
    #[error("no peer is subscribed to the topic")]
    NoPeers,
    /// The message cannot be sent.
    #[error("{0}")]
    Failed(String),
}

/// The reason why a request has no answer.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The request was not sent, because the peer would count it as one too many.
    #[error("the peer has been asked too often")]
    Throttled,
    /// The peer is gone, or has not answered.
    #[error("the peer does not answer")]
    NoAnswer,
}

pub(crate) enum Command {
    Publish { topic: Topic, bytes: Vec<u8>, outcome: oneshot::Sender<Result<(), PublishError>> },
    Judge { message: MessageId, peer: PeerId, verdict: Verdict },
    AskBlockTxs { peer: PeerId, bytes: Vec<u8>, answer: oneshot::Sender<Result<Response, RequestError>> },
    Respond { request: Request, response: Response },
    Tell(Event),
}

impl Handle {
    /// Sends a message to every peer of its topic. A message that was published or heard before counts as sent.
    ///
    /// # Errors
    /// [`PublishError`].
    pub async fn publish(&self, topic: Topic, message: &[u8]) -> Result<(), PublishError> {
        let (outcome, published) = oneshot::channel();
        self.send(Command::Publish { topic, bytes: wrap_message(message), outcome }).await;
        published.await.unwrap_or_else(|_| Err(PublishError::Failed("the network has stopped".to_owned())))
    }

    /// Asks a connected peer for transactions of a block. The request must be shorter than 16 KiB.
    ///
    /// # Errors
    /// [`RequestError`], after ten seconds at the latest.
    pub async fn ask_block_txs(&self, peer: PeerId, bytes: Vec<u8>) -> Result<Response, RequestError> {
        let (answer, answered) = oneshot::channel();
        self.send(Command::AskBlockTxs { peer, bytes, answer }).await;
        answered.await.unwrap_or(Err(RequestError::NoAnswer))
    }

    /// Answers a peer's request.
    pub async fn respond(&self, request: Request, response: Response) {
        self.send(Command::Respond { request, response }).await;
    }

    /// Lowers a peer's score for something other than a gossip message.
    pub async fn penalize(&self, peer: PeerId, penalty: Penalty) {
        self.send(Command::Tell(Event::Penalized(peer, penalty))).await;
    }

    /// Tells the network who the other replicas are.
    pub async fn set_siblings(&self, siblings: Siblings) {
        self.send(Command::Tell(Event::Siblings(siblings))).await;
    }

    /// Sets the status with which handshakes are answered.
    pub fn set_status(&self, status: Status) {
        self.status.send_replace(status);
    }

    /// Returns the status with which handshakes are answered.
    pub fn status(&self) -> Status {
        self.status.borrow().clone()
    }

    /// Returns the view of the network, which changes with its peers and their subscriptions.
    pub fn view(&self) -> watch::Receiver<Arc<NetworkView>> {
        self.view.clone()
    }

    /// Sends a command. If the loop has ended, the command is dropped with its reply channel, which tells the caller.
    async fn send(&self, command: Command) {
        drop(self.commands.send(command).await);
    }
}
