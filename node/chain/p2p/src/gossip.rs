//! Configures gossipsub to be compatible with official nodes.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/services/{encoding.ts,gossipsub,libp2p/libp2p_service.ts}`.

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use libp2p::gossipsub::{
    self, DataTransform, IdentTopic, MaxCountSubscriptionFilter, Message, MessageAuthenticity, MessageId, PeerScoreParams,
    PeerScoreThresholds, RawMessage, TopicHash, TopicScoreParams, ValidationMode, WhitelistSubscriptionFilter,
    score_parameter_decay,
};
use ollin_protocol::gossip::{GossipTopic, ProtocolVersion, message_id};

use crate::codec::{compress, decompress};
use crate::config::MeshConfig;

/// The maximum size of one gossipsub RPC, in bytes. It is the size that official nodes accept, plus space for the control
/// messages that they add when forwarding.
const MAX_RPC_BYTES: usize = (4 << 20) + (64 << 10);
/// The maximum size of the control part of a gossipsub RPC, in bytes. Official nodes announce up to 5,000 message ids at once,
/// which take 110 KB.
const MAX_CONTROL_BYTES: usize = 128 << 10;
/// The maximum compressed size of a message that this node publishes, in bytes. An official node stops gossiping with a peer that
/// sends an RPC above 4 MiB.
const MAX_PUBLISHED_BYTES: usize = 1 << 20;
/// The maximum compressed size of a message that this node forwards, in bytes. With its topic and framing, the message stays
/// below the 4 MiB that official nodes accept.
pub(crate) const MAX_FORWARDED_BYTES: usize = (4 << 20) - 256;
const MAX_MESSAGES_PER_RPC: usize = 500;
const MAX_SUBSCRIPTIONS_PER_RPC: usize = 16;
/// The maximum number of outgoing messages that gossipsub queues for one peer. They wait there only until the connection's task
/// moves them to a queue that is limited in bytes.
const QUEUED_PER_PEER: usize = 256;
/// The minimum time for which a message id is remembered to detect duplicates.
const MIN_DUPLICATE_CACHE_TTL: Duration = Duration::from_secs(120);

pub(crate) type Gossipsub = gossipsub::Behaviour<Snappy, MaxCountSubscriptionFilter<WhitelistSubscriptionFilter>>;

/// The four gossip topics, each paired with the name that it has on this node's Aztec network.
#[derive(Clone, Debug)]
pub(crate) struct Topics([(GossipTopic, IdentTopic); 4]);

/// A gossipsub transform that compresses outgoing messages, and decompresses incoming messages up to their topic's size limit.
#[derive(Clone, Debug)]
pub(crate) struct Snappy(Topics);

impl Topics {
    pub(crate) fn of(version: &ProtocolVersion) -> Self {
        Self(GossipTopic::ALL.map(|topic| (topic, IdentTopic::new(version.topic(topic)))))
    }

    pub(crate) fn named(&self, topic: GossipTopic) -> &IdentTopic {
        &self.0.iter().find(|(known, _)| *known == topic).expect("all topics are listed").1
    }

    pub(crate) fn find(&self, hash: &TopicHash) -> Option<GossipTopic> {
        self.0.iter().find(|(_, named)| named.hash() == *hash).map(|(topic, _)| *topic)
    }
}

impl DataTransform for Snappy {
    fn inbound_transform(&self, raw: RawMessage) -> io::Result<Message> {
        let topic = self.0.find(&raw.topic).ok_or_else(|| io::Error::other("the topic is not one of this network"))?;
        // Gossipsub forwards a message unchanged, and official nodes would penalize this node for a key field or an oversized
        // message. Returning an error lowers the sender's score without recording the message id, so a valid copy of the same
        // message is still accepted.
        if raw.key.is_some() || raw.data.len() > MAX_FORWARDED_BYTES {
            return Err(io::Error::other("the message names a key, or is too large to be forwarded"));
        }
        // Gossipsub would drop a message that fails to decompress without reporting its sender. The data is therefore replaced by
        // a message with an impossible length prefix, so that the sender is penalized for an undecodable message. The appended
        // hash gives each such message its own id.
        let undecodable = |_| [&u32::MAX.to_be_bytes()[..], &message_id("", &raw.data)].concat();
        let data = decompress(&raw.data, topic.max_bytes()).unwrap_or_else(undecodable);
        Ok(Message { source: raw.source, data, sequence_number: raw.sequence_number, topic: raw.topic })
    }

    fn outbound_transform(&self, _: &TopicHash, data: Vec<u8>) -> io::Result<Vec<u8>> {
        let compressed = compress(&data)?;
        if compressed.len() > MAX_PUBLISHED_BYTES {
            return Err(io::Error::other(format!("a message of {} bytes exceeds {MAX_PUBLISHED_BYTES}", compressed.len())));
        }
        Ok(compressed)
    }
}

/// Builds the gossipsub behaviour without subscribing to any topic. The error explains why gossipsub rejected the mesh settings.
pub(crate) fn behaviour(topics: &Topics, mesh: MeshConfig, slot: Duration) -> Result<Gossipsub, String> {
    let config = gossipsub::ConfigBuilder::default()
        .validation_mode(ValidationMode::Anonymous)
        // Without this, messages would be forwarded before validation, and this node would be penalized for other peers' invalid
        // messages.
        .validate_messages()
        .message_id_fn(|message| MessageId::new(&message_id(message.topic.as_str(), &message.data)))
        // This node sends its own messages directly to every peer, because a forwarding peer could strip the last block from a
        // checkpoint proposal.
        .flood_publish(true)
        .heartbeat_initial_delay(mesh.heartbeat)
        .heartbeat_interval(mesh.heartbeat)
        .mesh_n(mesh.target)
        .mesh_n_low(mesh.low)
        .mesh_n_high(mesh.high)
        .mesh_outbound_min(mesh.low.min(mesh.target / 2).min(2))
        .gossip_lazy(mesh.lazy)
        .history_length(6)
        .history_gossip(3)
        // Each request for a message puts another copy into the send queue of the peer that asks.
        .gossip_retransimission(1)
        .duplicate_cache_time(MIN_DUPLICATE_CACHE_TTL.max(slot * 3))
        .max_transmit_size(MAX_RPC_BYTES)
        .max_control_message_size(MAX_CONTROL_BYTES)
        .max_publish_messages(MAX_MESSAGES_PER_RPC)
        .connection_handler_queue_len(QUEUED_PER_PEER)
        .build()
        .map_err(|error| error.to_string())?;
    let filter = MaxCountSubscriptionFilter {
        filter: WhitelistSubscriptionFilter(topics.0.iter().map(|(_, named)| named.hash()).collect()),
        max_subscribed_topics: GossipTopic::ALL.len(),
        max_subscriptions_per_request: MAX_SUBSCRIPTIONS_PER_RPC,
    };
    let mut behaviour = Gossipsub::new_with_subscription_filter_and_transform(
        MessageAuthenticity::Anonymous,
        config,
        filter,
        Snappy(topics.clone()),
    )?;
    let thresholds = PeerScoreThresholds {
        gossip_threshold: -500.0,
        publish_threshold: -1000.0,
        graylist_threshold: -2000.0,
        accept_px_threshold: 100.0,
        opportunistic_graft_threshold: 5.0,
    };
    behaviour.with_peer_score(peer_scores(topics, slot), thresholds)?;
    Ok(behaviour)
}

fn peer_scores(topics: &Topics, slot: Duration) -> PeerScoreParams {
    let topics: HashMap<_, _> = topics.0.iter().map(|(topic, named)| (named.hash(), topic_scores(*topic, slot))).collect();
    PeerScoreParams {
        topics,
        topic_score_cap: 10.0,
        app_specific_weight: 10.0,
        // The peer table limits the peers at a public address. A penalty here would only hit peers that share a private address,
        // such as a container's gateway, and would silence all of them.
        ip_colocation_factor_weight: 0.0,
        behaviour_penalty_weight: -10.0,
        behaviour_penalty_threshold: 0.0,
        behaviour_penalty_decay: 0.2,
        decay_interval: Duration::from_secs(1),
        retain_score: Duration::from_secs(3600),
        // A slow peer is not penalized, because it may be honest, and this node's own link may be the cause.
        slow_peer_weight: 0.0,
        ..PeerScoreParams::default()
    }
}

/// Returns a topic's gossipsub scoring parameters. The rewards and the penalty for invalid messages are those of official nodes.
///
/// The official penalty for delivering too few messages is omitted. It would empty this node's mesh whenever the whole network
/// has no proposals.
fn topic_scores(topic: GossipTopic, slot: Duration) -> TopicScoreParams {
    let is_rewarded = matches!(topic, GossipTopic::CheckpointProposal | GossipTopic::CheckpointAttestation);
    let reward = |weight: f64| if is_rewarded { weight } else { 0.0 };
    TopicScoreParams {
        topic_weight: 1.0,
        time_in_mesh_weight: reward(0.16),
        time_in_mesh_quantum: Duration::from_secs(72),
        time_in_mesh_cap: 50.0,
        first_message_deliveries_weight: reward(0.55),
        first_message_deliveries_decay: score_parameter_decay(slot * 2),
        first_message_deliveries_cap: 45.0,
        mesh_message_deliveries_weight: 0.0,
        mesh_failure_penalty_weight: 0.0,
        invalid_message_deliveries_weight: -20.0,
        invalid_message_deliveries_decay: score_parameter_decay(slot * 4),
        ..TopicScoreParams::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gossip_message_that_is_oversized_or_has_a_key_field_is_refused() {
        let topics = Topics::of(&ProtocolVersion::new(1, [1; 20].into(), 1));
        let is_taken = |key: Option<Vec<u8>>, data: Vec<u8>| {
            let topic = topics.named(GossipTopic::BlockProposal).hash();
            let raw = RawMessage { source: None, data, sequence_number: None, topic, signature: None, key, validated: false };
            Snappy(topics.clone()).inbound_transform(raw).is_ok()
        };
        let small = compress(b"block").unwrap();
        assert_eq!([is_taken(None, small.clone()), is_taken(Some(vec![1]), small)], [true, false]);
        assert_eq!([MAX_FORWARDED_BYTES, 4 << 20].map(|bytes| is_taken(None, vec![0; bytes])), [true, false]);
    }
}
