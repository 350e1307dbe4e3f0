//! Wraps gossipsub, so that it sees only the messages for which their sender has quota and room in a queue.
//!
//! Gossipsub remembers every message that it sees, and discards later copies. A message that is dropped before that point can
//! still arrive from another peer.
//!
//! A padded message is replaced by its plain form, as if the peer had sent that. Gossipsub and the consumers therefore treat the
//! padded copies and the honest copies as one message. The sender is not penalized, because official nodes forward padding.

mod padding;
#[cfg(test)]
pub(crate) mod sample;

use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::gossipsub::{self, MessageAcceptance, MessageId, RawMessage};
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
};
use libp2p::{Multiaddr, PeerId};
use ollin_protocol::gossip::GossipTopic;

use crate::codec::{compress, decompress};
use crate::gossip::{Gossipsub, MAX_FORWARDED_BYTES, Topics};
use crate::gossip_quota::{GossipQuotas, QuotaUse};
use crate::inbound::{GossipVerdict, PendingGossip, Queues};
use crate::peers::{PeerEvent, Penalty};

/// An event from one connection. Gossipsub does not export the name of this type.
type HandlerEvent = THandlerOutEvent<Gossipsub>;

/// The libp2p behaviour that puts gossip messages into the inbound queues, and forwards those that are accepted.
pub(crate) struct LimitedGossip {
    pub(crate) gossipsub: Gossipsub,
    pub(crate) queues: Queues,
    topics: Topics,
    quotas: GossipQuotas,
    /// The events and gossipsub's commands that the swarm has not taken yet.
    actions: VecDeque<ToSwarm<PeerEvent, THandlerInEvent<Gossipsub>>>,
}

/// The origin of a received message.
struct Origin<'a> {
    peer: PeerId,
    connection: ConnectionId,
    /// A function that builds the event for an RPC with just one message.
    event_with: &'a dyn Fn(RawMessage) -> HandlerEvent,
}

impl LimitedGossip {
    pub(crate) fn new(gossipsub: Gossipsub, topics: Topics, queues: Queues) -> Self {
        Self { gossipsub, queues, topics, quotas: GossipQuotas::new(), actions: VecDeque::new() }
    }

    /// Removes the accounting of idle peers.
    pub(crate) fn prune(&mut self, now: Instant) {
        self.quotas.prune(now);
        self.queues.prune();
    }

    /// Forwards or discards a message according to its verdict.
    pub(crate) fn apply_verdict(&mut self, PendingGossip { id, peer, topic, size }: PendingGossip, verdict: GossipVerdict) {
        let acceptance = match verdict {
            GossipVerdict::Ignore => MessageAcceptance::Ignore,
            GossipVerdict::Reject(_) => MessageAcceptance::Reject,
            GossipVerdict::Accept if self.quotas.forward(topic, size, Instant::now()) => MessageAcceptance::Accept,
            GossipVerdict::Accept => {
                count_refusal("forward_quota");
                MessageAcceptance::Ignore
            }
        };
        self.gossipsub.report_message_validation_result(&id, &peer, acceptance);
    }

    /// Counts a message against its sender's quota, and passes it on if it is within the quota.
    fn receive(&mut self, origin: &Origin<'_>, mut message: RawMessage) {
        // Gossipsub penalizes a message with a foreign topic, and does not remember it.
        let Some(topic) = self.topics.find(&message.topic) else { return drop(self.pass_to_gossipsub(origin, message)) };
        let size = declared_size(topic, &message);
        let quota = self.quotas.receive(origin.peer, topic, size.max(message.data.len()), Instant::now());
        if quota == QuotaUse::FarExceeded {
            self.actions.push_back(ToSwarm::GenerateEvent(PeerEvent::Penalized(origin.peer, Penalty::Mild)));
        }
        if quota != QuotaUse::Within {
            return count_refusal("gossip_quota");
        }
        // Gossipsub would cache a message of a topic that this node has not subscribed to, outside the limits of the queues.
        if !self.gossipsub.topics().any(|subscribed| *subscribed == message.topic) {
            return;
        }
        // Gossipsub forwards the compressed bytes as they arrived, and a wasteful compression can be six times the message's size.
        if message.data.len() > snap::raw::max_compress_len(size)
            && let Ok(compact) = decompress(&message.data, size).and_then(|bytes| compress(&bytes))
        {
            message.data = compact;
        }
        self.enqueue(origin, topic, message);
    }

    /// Queues a message without its padding, unless its sender has no room or the message is a duplicate.
    fn enqueue(&mut self, origin: &Origin<'_>, topic: GossipTopic, message: RawMessage) {
        let peer = origin.peer;
        let Some(place) = self.queues.reserve(peer, topic, declared_size(topic, &message)) else {
            return count_refusal("queue_full");
        };
        // Gossipsub must see the padded form too. It would otherwise request that form from peers that announce it, and penalize
        // them for never delivering it.
        let Some((id, bytes)) = self.pass_to_gossipsub(origin, message) else { return };
        let Some(plain) = padding::strip(topic, &bytes) else {
            self.actions.push_back(ToSwarm::GenerateEvent(PeerEvent::Delivered(peer)));
            return self.queues.push(PendingGossip { id, peer, topic, size: bytes.len() }, bytes, place);
        };
        count_refusal("padded");
        self.gossipsub.report_message_validation_result(&id, &peer, MessageAcceptance::Ignore);
        drop((place, bytes));
        if let Some(data) = compress(&plain).ok().filter(|data| data.len() <= MAX_FORWARDED_BYTES) {
            let hash = self.topics.named(topic).hash();
            let plain = RawMessage {
                source: None,
                data,
                sequence_number: None,
                topic: hash,
                signature: None,
                key: None,
                validated: false,
            };
            // The plain form has no padding, so the recursion ends there.
            self.enqueue(origin, topic, plain);
        }
    }

    /// Gives one message to gossipsub. Returns its id and its decompressed bytes if it is new.
    fn pass_to_gossipsub(&mut self, origin: &Origin<'_>, message: RawMessage) -> Option<(MessageId, Vec<u8>)> {
        self.gossipsub.on_connection_handler_event(origin.peer, origin.connection, (origin.event_with)(message));
        // No waker is needed, because the swarm polls this behaviour after each event from a connection.
        self.poll_gossipsub(&mut Context::from_waker(Waker::noop()))
    }

    /// Collects gossipsub's commands for the swarm, until gossipsub has no more or reports a new message.
    fn poll_gossipsub(&mut self, context: &mut Context<'_>) -> Option<(MessageId, Vec<u8>)> {
        while let Poll::Ready(action) = self.gossipsub.poll(context) {
            let ToSwarm::GenerateEvent(event) = action else {
                self.actions.push_back(action.map_out(|_| unreachable!("the action is not an event")));
                continue;
            };
            if let gossipsub::Event::Message { message_id, message, .. } = event {
                return Some((message_id, message.data));
            }
        }
        None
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
            let mut messages = std::mem::take(&mut rpc.messages);
            messages.sort_by_cached_key(|message| self.topics.find(&message.topic) == Some(GossipTopic::Tx));
            // Gossipsub does not export the type of an RPC, so a new RPC can only be made from a copy.
            let mut empty = rpc.clone();
            (empty.subscriptions, empty.control_msgs) = (Vec::new(), Vec::new());
            let event_with = |message| {
                let mut rpc = empty.clone();
                rpc.messages.push(message);
                HandlerEvent::Message { rpc, invalid_messages: Vec::new() }
            };
            for message in messages {
                self.receive(&Origin { peer, connection: id, event_with: &event_with }, message);
            }
        }
        self.gossipsub.on_connection_handler_event(peer, id, event);
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<ToSwarm<PeerEvent, THandlerInEvent<Self>>> {
        let message = self.poll_gossipsub(context);
        debug_assert!(message.is_none(), "gossipsub reports each new message as soon as it is given the message");
        self.actions.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}

/// Returns a message's size after decompression. It is 0 if the message declares no valid size, because such a message is never
/// decompressed.
fn declared_size(topic: GossipTopic, message: &RawMessage) -> usize {
    snap::raw::decompress_len(&message.data).ok().filter(|size| *size <= topic.max_bytes()).unwrap_or(0)
}

fn count_refusal(reason: &'static str) {
    metrics::counter!("ollin_p2p_refusals_total", "reason" => reason).increment(1);
}
