//! The bounded queues that deliver gossip messages and peers' requests from the network's event loop to their consumers.

use std::collections::HashMap;
use std::sync::Arc;

use libp2p::PeerId;
use libp2p::gossipsub::MessageId;
use libp2p::request_response::{InboundRequestId, ResponseChannel};
use ollin_protocol::gossip::GossipTopic;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use crate::codec::{PeerResponse, RequestProtocol};
use crate::handle::NetworkCommand;
use crate::peers::Penalty;

/// The capacity of the queue of gossiped proposals, as (messages, bytes). The first `UNCOUNTED_BYTES` of each message do not
/// count towards the byte limit. Even with those bytes, this queue and the queues of attestations and transactions together take
/// less than 64 MiB.
const PROPOSAL_QUEUE_CAPACITY: (usize, usize) = (64, 30 << 20);
const ATTESTATION_QUEUE_CAPACITY: (usize, usize) = (1024, 0);
const TRANSACTION_QUEUE_CAPACITY: (usize, usize) = (256, 24 << 20);
/// The number of bytes of each gossip message that do not count towards its queue's byte limit. An attestation or an ordinary
/// proposal is smaller than this, so it can still be queued when large messages have used up the byte limit.
const UNCOUNTED_BYTES: usize = 8 << 10;
/// The divisors that limit one peer to a quarter of a queue's messages and a third of its bytes, so that it cannot crowd out
/// other peers.
const PEER_SHARE_DIVISORS: (usize, usize) = (4, 3);
/// The capacity of the queue of peers' requests that wait for a response.
const REQUEST_QUEUE_CAPACITY: usize = 64;
/// The capacity of the event loop's command channel. It is twice the number of gossip messages and requests that can be queued,
/// so that a reply to each of them fits, with as much space again for other commands.
pub(crate) const COMMAND_QUEUE_CAPACITY: usize =
    2 * (PROPOSAL_QUEUE_CAPACITY.0 + ATTESTATION_QUEUE_CAPACITY.0 + TRANSACTION_QUEUE_CAPACITY.0 + REQUEST_QUEUE_CAPACITY);

/// The receiving ends of the four queues for incoming proposals, attestations, transactions and requests.
#[derive(Debug)]
pub struct Inbound {
    /// The queue of gossiped block proposals and checkpoint proposals.
    pub proposals: mpsc::Receiver<ReceivedGossip>,
    pub attestations: mpsc::Receiver<ReceivedGossip>,
    pub transactions: mpsc::Receiver<ReceivedGossip>,
    /// The queue of peers' requests for transactions, and of authentication challenges from configured peers.
    pub requests: mpsc::Receiver<PeerRequest>,
}

/// A received gossip message that waits to be validated.
#[derive(Debug)]
pub struct ReceivedGossip {
    pub topic: GossipTopic,
    /// The decompressed message, including its length prefix.
    pub bytes: Vec<u8>,
    /// The ticket through which the consumer reports its verdict on the message.
    pub ticket: Ticket,
}

/// A handle for reporting the verdict on one gossip message. The message counts against its queue's capacity while the ticket
/// exists. Dropping the ticket without a verdict ignores the message.
#[derive(Debug)]
pub struct Ticket {
    message: Option<MessageId>,
    peer: PeerId,
    topic: GossipTopic,
    commands: mpsc::Sender<NetworkCommand>,
    _permits: [[OwnedSemaphorePermit; 2]; 2],
}

/// The result of validating a gossip message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GossipVerdict {
    /// The message is valid and is forwarded to other peers.
    Accept,
    /// The message is not forwarded, and its sender is not penalized.
    Ignore,
    /// The message is not forwarded, and its sender's score is lowered by the given penalty.
    Reject(Penalty),
}

/// A peer's request that the network's event loop cannot handle itself, and passes to a consumer.
#[derive(Debug)]
pub struct PeerRequest {
    pub peer: PeerId,
    pub protocol: RequestProtocol,
    pub bytes: Vec<u8>,
    pub(crate) id: InboundRequestId,
    pub(crate) channel: ResponseChannel<PeerResponse>,
}

/// The sending ends of the four queues for incoming proposals, attestations, transactions and requests.
pub(crate) struct Queues {
    proposals: Queue,
    attestations: Queue,
    transactions: Queue,
    pub(crate) requests: mpsc::Sender<PeerRequest>,
    commands: mpsc::Sender<NetworkCommand>,
}

struct Queue {
    sender: mpsc::Sender<ReceivedGossip>,
    capacity: QueueCapacity,
    /// The maximum number of messages and bytes that one peer may have in the queue.
    share: (usize, usize),
    peer_shares: HashMap<PeerId, QueueCapacity>,
}

/// The remaining capacity of a queue, or of one peer's share of it, in messages and in bytes.
struct QueueCapacity {
    messages: Arc<Semaphore>,
    bytes: Arc<Semaphore>,
}

impl Ticket {
    /// Returns the peer that has delivered the message.
    pub const fn peer(&self) -> PeerId {
        self.peer
    }

    /// Reports the result of validating the gossip message. Gossipsub caches a message for only six heartbeats, so a message that
    /// is accepted later than that is no longer forwarded.
    pub fn report(mut self, verdict: GossipVerdict) {
        self.send(verdict);
    }

    fn send(&mut self, verdict: GossipVerdict) {
        let Some(message) = self.message.take() else { return };
        let word = match verdict {
            GossipVerdict::Accept => "accepted",
            GossipVerdict::Ignore => "ignored",
            GossipVerdict::Reject(_) => "rejected",
        };
        metrics::counter!("ollin_p2p_messages_total", "topic" => self.topic.name(), "verdict" => word).increment(1);
        // Sending fails if the event loop has stopped or is far behind. That is harmless, because gossipsub expires the message
        // by itself.
        drop(self.commands.try_send(NetworkCommand::ReportVerdict { message, peer: self.peer, verdict }));
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.send(GossipVerdict::Ignore);
    }
}

impl Queues {
    pub(crate) fn new(commands: mpsc::Sender<NetworkCommand>) -> (Self, Inbound) {
        let (proposals, attestations, transactions) =
            (Queue::new(PROPOSAL_QUEUE_CAPACITY), Queue::new(ATTESTATION_QUEUE_CAPACITY), Queue::new(TRANSACTION_QUEUE_CAPACITY));
        let requests = mpsc::channel(REQUEST_QUEUE_CAPACITY);
        (
            Self {
                proposals: proposals.0,
                attestations: attestations.0,
                transactions: transactions.0,
                requests: requests.0,
                commands,
            },
            Inbound { proposals: proposals.1, attestations: attestations.1, transactions: transactions.1, requests: requests.1 },
        )
    }

    /// Adds a message to the queue for its topic. Returns `None` if the queue or the peer's share of it is full.
    pub(crate) fn push(&mut self, peer: PeerId, message: MessageId, topic: GossipTopic, bytes: Vec<u8>) -> Option<()> {
        let queue = match topic {
            GossipTopic::BlockProposal | GossipTopic::CheckpointProposal => &mut self.proposals,
            GossipTopic::CheckpointAttestation => &mut self.attestations,
            GossipTopic::Tx => &mut self.transactions,
        };
        let room = queue.reserve(peer, bytes.len())?;
        let ticket = Ticket { message: Some(message), peer, topic, commands: self.commands.clone(), _permits: room };
        queue.sender.try_send(ReceivedGossip { topic, bytes, ticket }).ok()
    }

    /// Removes the per-peer accounting of peers that have no queued messages.
    pub(crate) fn prune(&mut self) {
        for queue in [&mut self.proposals, &mut self.attestations, &mut self.transactions] {
            queue.peer_shares.retain(|_, share| Arc::strong_count(&share.messages) > 1);
        }
    }
}

impl Queue {
    fn new((messages, bytes): (usize, usize)) -> (Self, mpsc::Receiver<ReceivedGossip>) {
        let (sender, receiver) = mpsc::channel(messages);
        let share = (messages / PEER_SHARE_DIVISORS.0, bytes / PEER_SHARE_DIVISORS.1);
        (Self { sender, capacity: QueueCapacity::new((messages, bytes)), share, peer_shares: HashMap::new() }, receiver)
    }

    fn reserve(&mut self, peer: PeerId, bytes: usize) -> Option<[[OwnedSemaphorePermit; 2]; 2]> {
        let counted = bytes.saturating_sub(UNCOUNTED_BYTES).try_into().ok()?;
        let share = self.peer_shares.entry(peer).or_insert_with(|| QueueCapacity::new(self.share));
        Some([share.take(counted)?, self.capacity.take(counted)?])
    }
}

impl QueueCapacity {
    fn new((messages, bytes): (usize, usize)) -> Self {
        Self { messages: Arc::new(Semaphore::new(messages)), bytes: Arc::new(Semaphore::new(bytes)) }
    }

    fn take(&self, bytes: u32) -> Option<[OwnedSemaphorePermit; 2]> {
        Some([Arc::clone(&self.messages).try_acquire_owned().ok()?, Arc::clone(&self.bytes).try_acquire_many_owned(bytes).ok()?])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gossip_flood_does_not_crowd_out_other_topics_or_peers() {
        let (mut queues, mut inbound) = Queues::new(mpsc::channel(COMMAND_QUEUE_CAPACITY).0);
        let [flooder, honest, third] = [(); 3].map(|()| PeerId::random());
        let mut taken = |peer, topic, count: usize, bytes: usize| {
            (0..count).filter_map(|_| queues.push(peer, MessageId::new(&[]), topic, vec![0; bytes])).count()
        };
        assert_eq!(taken(flooder, GossipTopic::Tx, 1_000, 10), 64);
        assert_eq!(taken(honest, GossipTopic::Tx, 1, 10), 1);
        assert_eq!(taken(third, GossipTopic::Tx, 64, 512 << 10), 16, "a peer's bytes are bounded too");
        let largest =
            [flooder, third, PeerId::random(), PeerId::random()].map(|peer| taken(peer, GossipTopic::BlockProposal, 9, 10 << 20));
        assert_eq!(largest, [1, 1, 1, 0]);
        assert_eq!(
            taken(honest, GossipTopic::CheckpointProposal, 16, 8_000),
            16,
            "no bytes are left, and ordinary proposals need none"
        );
        assert_eq!(taken(honest, GossipTopic::CheckpointAttestation, 1, GossipTopic::CheckpointAttestation.max_bytes()), 1);
        inbound.transactions.try_recv().unwrap().ticket.report(GossipVerdict::Accept);
        assert_eq!(taken(flooder, GossipTopic::Tx, 9, 10), 1, "a verdict frees the message's place");
    }
}
