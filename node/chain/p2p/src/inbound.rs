//! The bounded queues that deliver gossip messages and peers' requests from the network's event loop to their consumers.

mod priority;
mod receiver;
mod room;

use libp2p::PeerId;
use libp2p::gossipsub::MessageId;
use libp2p::request_response::{InboundRequestId, ResponseChannel};
use ollin_protocol::gossip::GossipTopic;
use priority::ConsensusBacklog;
pub use receiver::GossipReceiver;
pub(crate) use room::QueuePlace;
use room::{QueueLimits, QueueRoom};
use tokio::sync::mpsc;

use crate::codec::{PeerResponse, RequestProtocol};
use crate::handle::NetworkCommand;
use crate::peers::Penalty;

/// A size that a proposal with 1,024 transaction hashes and no embedded transactions stays below.
pub(crate) const ORDINARY_PROPOSAL_BYTES: usize = 40 << 10;
/// The limits of the queue of proposals. Together, the three gossip queues hold less than 64 MiB in their shared places, and less
/// than half a MiB in each peer's reserved places.
const PROPOSAL_QUEUE: QueueLimits = QueueLimits {
    shared_places: 64,
    shared_bytes: 30 << 20,
    reserved_places_per_peer: 4,
    reserved_place_bytes: ORDINARY_PROPOSAL_BYTES,
};
const ATTESTATION_QUEUE: QueueLimits =
    QueueLimits { shared_places: 1024, shared_bytes: 0, reserved_places_per_peer: 64, reserved_place_bytes: 1 << 10 };
const TRANSACTION_QUEUE: QueueLimits =
    QueueLimits { shared_places: 256, shared_bytes: 24 << 20, reserved_places_per_peer: 1, reserved_place_bytes: 256 << 10 };
/// The maximum number of peers for which places are reserved, however high the peer limit is.
const MAX_PEERS_WITH_PLACES: usize = 10_000;
/// The capacity of the queue of peers' requests that wait for a response.
const REQUEST_QUEUE_CAPACITY: usize = 64;

/// The receiving ends of the four queues for incoming proposals, attestations, transactions and requests.
#[derive(Debug)]
pub struct Inbound {
    /// The queue of gossiped block proposals and checkpoint proposals.
    pub proposals: GossipReceiver,
    pub attestations: GossipReceiver,
    pub transactions: GossipReceiver,
    /// The queue of peers' requests for transactions, and of authentication challenges from configured peers.
    pub requests: mpsc::Receiver<PeerRequest>,
}

/// A received gossip message that waits to be validated.
#[derive(Debug)]
pub struct ReceivedGossip {
    pub topic: GossipTopic,
    /// The decompressed message, with its length prefix and without padding.
    pub bytes: Vec<u8>,
    /// The ticket through which the consumer reports its verdict on the message.
    pub ticket: Ticket,
}

/// A handle for reporting the verdict on one gossip message. The message counts against its queue's capacity while the ticket
/// exists. Dropping the ticket without a verdict ignores the message.
#[derive(Debug)]
pub struct Ticket {
    message: Option<Box<PendingGossip>>,
    peer: PeerId,
    commands: mpsc::Sender<NetworkCommand>,
    _place: QueuePlace,
}

/// The facts about a gossip message that are needed to apply its verdict.
#[derive(Debug)]
pub(crate) struct PendingGossip {
    pub(crate) id: MessageId,
    pub(crate) peer: PeerId,
    pub(crate) topic: GossipTopic,
    /// The uncompressed size of the message, in bytes.
    pub(crate) size: usize,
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
    backlog: ConsensusBacklog,
    pub(crate) requests: mpsc::Sender<PeerRequest>,
    pub(crate) commands: mpsc::Sender<NetworkCommand>,
}

struct Queue {
    sender: mpsc::Sender<ReceivedGossip>,
    room: QueueRoom,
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
        metrics::counter!("ollin_p2p_messages_total", "topic" => message.topic.name(), "verdict" => word).increment(1);
        // Sending fails if the event loop has stopped or is far behind. That is harmless, because gossipsub expires the message
        // by itself.
        drop(self.commands.try_send(NetworkCommand::ReportVerdict { message: *message, verdict }));
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.send(GossipVerdict::Ignore);
    }
}

impl Queues {
    /// Creates the queues for up to `peers` peers, and the event loop's command channel. That channel has room for a reply to each
    /// queued message and request, and as much again for other commands.
    pub(crate) fn new(peers: usize) -> (Self, Inbound, mpsc::Receiver<NetworkCommand>) {
        let (peers, limits) = (peers.min(MAX_PEERS_WITH_PLACES), [PROPOSAL_QUEUE, ATTESTATION_QUEUE, TRANSACTION_QUEUE]);
        let places: usize = limits.iter().map(|limits| limits.places(peers)).sum();
        let backlog = ConsensusBacklog::default();
        let [proposals, attestations, transactions] = limits.map(|limits| {
            let (sender, receiver) = mpsc::channel(limits.places(peers));
            (Queue { sender, room: QueueRoom::new(limits, peers) }, GossipReceiver::new(receiver, backlog.clone()))
        });
        let (requests, commands) = (mpsc::channel(REQUEST_QUEUE_CAPACITY), mpsc::channel(2 * (places + REQUEST_QUEUE_CAPACITY)));
        (
            Self {
                proposals: proposals.0,
                attestations: attestations.0,
                transactions: transactions.0,
                backlog,
                requests: requests.0,
                commands: commands.0,
            },
            Inbound { proposals: proposals.1, attestations: attestations.1, transactions: transactions.1, requests: requests.1 },
            commands.1,
        )
    }

    /// Takes a place for a message of this size in the queue for its topic. Returns `None` if the peer has no room there.
    pub(crate) fn reserve(&mut self, peer: PeerId, topic: GossipTopic, bytes: usize) -> Option<QueuePlace> {
        self.queue(topic).room.take(peer, bytes)
    }

    /// Adds a message to the queue for its topic.
    pub(crate) fn push(&mut self, message: PendingGossip, bytes: Vec<u8>, place: QueuePlace) {
        let (peer, topic) = (message.peer, message.topic);
        let ticket = Ticket { message: Some(Box::new(message)), peer, commands: self.commands.clone(), _place: place };
        if topic != GossipTopic::Tx {
            self.backlog.increment();
        }
        // The channel has room for every place, so sending fails only if the consumer has stopped.
        drop(self.queue(topic).sender.try_send(ReceivedGossip { topic, bytes, ticket }));
    }

    /// Removes the per-peer accounting of peers that have no queued messages.
    pub(crate) fn prune(&mut self) {
        for queue in [&mut self.proposals, &mut self.attestations, &mut self.transactions] {
            queue.room.prune();
        }
    }

    const fn queue(&mut self, topic: GossipTopic) -> &mut Queue {
        match topic {
            GossipTopic::BlockProposal | GossipTopic::CheckpointProposal => &mut self.proposals,
            GossipTopic::CheckpointAttestation => &mut self.attestations,
            GossipTopic::Tx => &mut self.transactions,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    /// Offers `count` messages of `size` bytes, and returns how many are queued.
    fn offer(queues: &mut Queues, peer: PeerId, topic: GossipTopic, (count, size): (usize, usize)) -> usize {
        queues.prune();
        let push = |_| {
            let place = queues.reserve(peer, topic, size)?;
            queues.push(PendingGossip { id: MessageId::new(&[]), peer, topic, size }, Vec::new(), place);
            Some(())
        };
        (0..count).filter_map(push).count()
    }

    #[tokio::test]
    async fn a_gossip_flood_does_not_crowd_out_other_topics_or_peers() {
        let (mut queues, mut inbound, _) = Queues::new(100);
        let [flooder, honest, third] = [(); 3].map(|()| PeerId::random());
        let mut taken = |peer, topic, count, size| offer(&mut queues, peer, topic, (count, size));
        assert_eq!(taken(flooder, GossipTopic::Tx, 1_000, 10), 65);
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
        inbound.transactions.recv().await.unwrap().ticket.report(GossipVerdict::Accept);
        assert_eq!(taken(flooder, GossipTopic::Tx, 9, 10), 1, "a verdict frees the message's place");
    }

    #[tokio::test]
    async fn every_peer_has_reserved_places_in_a_full_queue_and_is_served_in_turn() {
        let (mut queues, mut inbound, _) = Queues::new(6);
        let peers = [(); 7].map(|()| PeerId::random());
        let taken = peers.map(|peer| offer(&mut queues, peer, GossipTopic::BlockProposal, (100, 600)));
        assert_eq!(taken, [20, 20, 20, 20, 4, 4, 0], "new peer ids cannot make the queue grow beyond its limit");
        for peer in peers[..6].iter().cycle().take(24) {
            assert_eq!(inbound.proposals.recv().await.unwrap().ticket.peer(), *peer);
        }
    }

    #[tokio::test]
    async fn a_transaction_waits_for_later_proposals_and_attestations_but_not_forever() {
        let ((mut queues, mut inbound, _), peer) = (Queues::new(1), PeerId::random());
        for topic in [GossipTopic::BlockProposal, GossipTopic::CheckpointProposal, GossipTopic::CheckpointAttestation] {
            offer(&mut queues, peer, GossipTopic::Tx, (2, 600));
            offer(&mut queues, peer, topic, (1, 600));
            assert!(inbound.transactions.recv().await.is_some(), "the wait ends although the other message is still queued");
            assert!(inbound.transactions.recv().now_or_never().is_none());
            assert!(inbound.proposals.recv().now_or_never().or_else(|| inbound.attestations.recv().now_or_never()).is_some());
            assert!(inbound.transactions.recv().now_or_never().is_some());
        }
    }
}
