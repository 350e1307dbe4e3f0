//! The receiving end of a queue of gossip messages.

use std::collections::{HashMap, VecDeque};

use libp2p::PeerId;
use ollin_protocol::gossip::GossipTopic;
use tokio::sync::mpsc;

use super::ReceivedGossip;
use super::priority::ConsensusBacklog;

/// A receiver that serves the peers in turn, so that a peer's next message waits for at most one message of each other peer.
/// A transaction also waits for the proposals and attestations in the other queues.
///
/// The messages that it buffers keep their places in the queue, which bounds their number.
#[derive(Debug)]
pub struct GossipReceiver {
    arrivals: mpsc::Receiver<ReceivedGossip>,
    waiting: HashMap<PeerId, VecDeque<ReceivedGossip>>,
    /// The peers with waiting messages, in the order in which they are served.
    turns: VecDeque<PeerId>,
    backlog: ConsensusBacklog,
}

impl GossipReceiver {
    pub(super) fn new(arrivals: mpsc::Receiver<ReceivedGossip>, backlog: ConsensusBacklog) -> Self {
        Self { arrivals, waiting: HashMap::new(), turns: VecDeque::new(), backlog }
    }

    /// Waits for the next message, and returns `None` once the network has stopped. Cancelling the call loses no message.
    pub async fn recv(&mut self) -> Option<ReceivedGossip> {
        if self.turns.is_empty() {
            let message = self.arrivals.recv().await?;
            self.buffer(message);
        }
        while let Ok(message) = self.arrivals.try_recv() {
            self.buffer(message);
        }
        let next = self.waiting.get(self.turns.front()?)?.front()?;
        if next.topic == GossipTopic::Tx {
            self.backlog.wait_until_empty().await;
        } else {
            self.backlog.decrement();
        }
        self.take_next()
    }

    fn buffer(&mut self, message: ReceivedGossip) {
        let waiting = self.waiting.entry(message.ticket.peer()).or_default();
        if waiting.is_empty() {
            self.turns.push_back(message.ticket.peer());
        }
        waiting.push_back(message);
    }

    fn take_next(&mut self) -> Option<ReceivedGossip> {
        let peer = self.turns.pop_front()?;
        let waiting = self.waiting.get_mut(&peer).expect("a peer has a turn only while it has waiting messages");
        let message = waiting.pop_front();
        if waiting.is_empty() {
            self.waiting.remove(&peer);
        } else {
            self.turns.push_back(peer);
        }
        message
    }
}
