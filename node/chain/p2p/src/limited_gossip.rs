//! Wraps gossipsub, so that it sees only the messages for which their sender has quota and room in a queue.
//!
//! Gossipsub remembers every message that it sees, and discards later copies. A message that is dropped before that point can
//! still arrive from another peer.

use std::collections::VecDeque;
use std::task::{Context, Poll};
use std::time::Instant;

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::gossipsub::{self, Message, MessageAcceptance, MessageId, RawMessage};
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
};
use libp2p::{Multiaddr, PeerId};
use ollin_protocol::gossip::{GossipTopic, message_id};

use crate::codec::{compress, decompress};
use crate::gossip::{Gossipsub, Topics};
use crate::gossip_quota::{GossipQuotas, QuotaUse};
use crate::inbound::{GossipVerdict, PendingGossip, QueuePlace, Queues};
use crate::peers::{PeerEvent, Penalty};

/// An event from one connection. Gossipsub does not export the name of this type.
type HandlerEvent = THandlerOutEvent<Gossipsub>;

/// The libp2p behaviour that puts gossip messages into the inbound queues, and forwards those that are accepted.
pub(crate) struct LimitedGossip {
    pub(crate) gossipsub: Gossipsub,
    pub(crate) queues: Queues,
    topics: Topics,
    quotas: GossipQuotas,
    /// The places of the messages that gossipsub has been given and has not reported yet, in the order of their arrival.
    admitted: VecDeque<(PeerId, GossipTopic, QueuePlace)>,
    events: VecDeque<PeerEvent>,
}

impl LimitedGossip {
    pub(crate) fn new(gossipsub: Gossipsub, topics: Topics, queues: Queues) -> Self {
        Self { gossipsub, queues, topics, quotas: GossipQuotas::new(), admitted: VecDeque::new(), events: VecDeque::new() }
    }

    /// Removes the accounting of idle peers.
    pub(crate) fn prune(&mut self, now: Instant) {
        self.quotas.prune(now);
        self.queues.prune();
    }

    /// Forwards or discards a message according to its verdict.
    pub(crate) fn apply_verdict(
        &mut self,
        PendingGossip { id, peer, topic, size, plain }: PendingGossip,
        verdict: GossipVerdict,
    ) {
        let acceptance = match (verdict, plain) {
            (GossipVerdict::Ignore, _) => MessageAcceptance::Ignore,
            (GossipVerdict::Reject(_), _) => MessageAcceptance::Reject,
            (GossipVerdict::Accept, _) if !self.quotas.forward(topic, size, Instant::now()) => {
                count_refusal("forward_quota");
                MessageAcceptance::Ignore
            }
            (GossipVerdict::Accept, None) => MessageAcceptance::Accept,
            (GossipVerdict::Accept, Some(plain)) => {
                count_refusal("padded");
                self.publish_plain(peer, topic, plain);
                MessageAcceptance::Ignore
            }
        };
        self.gossipsub.report_message_validation_result(&id, &peer, acceptance);
    }

    /// Publishes the plain encoding of a valid message that `peer` has delivered with padding.
    fn publish_plain(&mut self, peer: PeerId, topic: GossipTopic, plain: Vec<u8>) {
        if !self.quotas.republish(plain.len(), self.gossipsub.peer_protocol().count(), Instant::now()) {
            return count_refusal("forward_quota");
        }
        let topic = self.topics.named(topic).hash();
        let id = MessageId::new(&message_id(topic.as_str(), &plain));
        match self.gossipsub.publish(topic, plain) {
            Ok(_) => {}
            // The same bytes have arrived from a peer meanwhile. Their consumer will ignore them because it knows their content,
            // so they are accepted here.
            Err(gossipsub::PublishError::Duplicate) => {
                self.gossipsub.report_message_validation_result(&id, &peer, MessageAcceptance::Accept);
            }
            Err(error) => tracing::debug!(%error, "cannot publish a message without its padding"),
        }
    }

    /// Takes quota and a place in a queue for a message. Returns false if the message must be dropped.
    fn admit(&mut self, peer: PeerId, message: &mut RawMessage, now: Instant) -> bool {
        // Gossipsub penalizes a message with a foreign topic, and does not remember it.
        let Some(topic) = self.topics.find(&message.topic) else { return true };
        // A message that declares no valid size is never decompressed.
        let size = snap::raw::decompress_len(&message.data).ok().filter(|size| *size <= topic.max_bytes()).unwrap_or(0);
        let quota = self.quotas.receive(peer, topic, size.max(message.data.len()), now);
        if quota != QuotaUse::Within {
            self.events.extend((quota == QuotaUse::FarExceeded).then_some(PeerEvent::Penalized(peer, Penalty::Mild)));
            count_refusal("gossip_quota");
            return false;
        }
        let Some(place) = self.queues.reserve(peer, topic, size) else {
            count_refusal("queue_full");
            return false;
        };
        self.admitted.push_back((peer, topic, place));
        // Gossipsub forwards the compressed bytes as they arrived, and a wasteful compression can be six times the message's size.
        if message.data.len() > snap::raw::max_compress_len(size)
            && let Ok(compact) = decompress(&message.data, size).and_then(|bytes| compress(&bytes))
        {
            message.data = compact;
        }
        true
    }

    fn on_gossipsub_event(&mut self, event: gossipsub::Event) {
        if let gossipsub::Event::Message { propagation_source: peer, message_id, message } = event {
            self.events.push_back(PeerEvent::Delivered(peer));
            self.enqueue(peer, message_id, message);
        } else if let gossipsub::Event::SlowPeer { peer_id: peer, .. } = event
            && !self.quotas.tolerate_slowness(peer, Instant::now())
        {
            self.events.push_back(PeerEvent::Slow(peer));
        }
    }

    /// Queues a new message in the first admitted place that fits. Gossipsub reports messages in the order of their arrival, so
    /// that is the message's own place or that of an earlier duplicate.
    fn enqueue(&mut self, peer: PeerId, id: MessageId, Message { topic, data, .. }: Message) {
        let wanted = (peer, self.topics.find(&topic));
        let position =
            self.admitted.iter().position(|(peer, topic, place)| (*peer, Some(*topic)) == wanted && place.fits(data.len()));
        if let Some((_, topic, place)) = position.and_then(|position| self.admitted.remove(position)) {
            self.queues.push(PendingGossip { id, peer, topic, size: data.len(), plain: None }, data, place);
        }
    }
}

impl NetworkBehaviour for LimitedGossip {
    type ConnectionHandler = THandler<Gossipsub>;
    type ToSwarm = PeerEvent;

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.gossipsub.handle_established_inbound_connection(id, peer, local, remote)
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        remote: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.gossipsub.handle_established_outbound_connection(id, peer, remote, role, port)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        self.gossipsub.on_swarm_event(event);
    }

    fn on_connection_handler_event(&mut self, peer: PeerId, id: ConnectionId, mut event: HandlerEvent) {
        if let HandlerEvent::Message { rpc, .. } = &mut event {
            let now = Instant::now();
            rpc.messages.retain_mut(|message| self.admit(peer, message, now));
        }
        self.gossipsub.on_connection_handler_event(peer, id, event);
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<ToSwarm<PeerEvent, THandlerInEvent<Self>>> {
        while let Poll::Ready(action) = self.gossipsub.poll(context) {
            let ToSwarm::GenerateEvent(event) = action else {
                return Poll::Ready(action.map_out(|_| unreachable!("the action is not an event")));
            };
            self.on_gossipsub_event(event);
        }
        // Gossipsub has reported all new messages, so the remaining places are those of messages that it has discarded.
        self.admitted.clear();
        self.events.pop_front().map_or(Poll::Pending, |event| Poll::Ready(ToSwarm::GenerateEvent(event)))
    }
}

fn count_refusal(reason: &'static str) {
    metrics::counter!("ollin_p2p_refusals_total", "reason" => reason).increment(1);
}
