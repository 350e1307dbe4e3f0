//! Limits the gossip that each peer may send, and the gossip that this node forwards. The module reads no clock.
//!
//! Gossipsub limits its caches of message ids and of forwarded messages only by time. Limits on the rates therefore bound the size
//! of both.

use std::time::{Duration, Instant};

use libp2p::PeerId;
use ollin_protocol::gossip::GossipTopic;

use crate::inbound::ORDINARY_PROPOSAL_BYTES;
use crate::quota::{Quotas, SECOND};

/// The time whose quota a peer may use at once. It is long because a slot's attestations arrive together.
const RECEIVE_BURST: Duration = Duration::from_secs(16);
/// The multiple of its quota that a peer may send on top of the quota without a penalty.
const TOLERATED_EXCESS: u32 = 3;
const FORWARDED_TRANSACTION_BYTES_PER_SECOND: u32 = 4 << 20;
/// The rate at which proposals above `ORDINARY_PROPOSAL_BYTES` are forwarded.
const FORWARDED_PROPOSAL_BYTES_PER_SECOND: u32 = 2 << 20;
/// The time whose quota may be forwarded at once. It covers the largest proposal, and all transactions that fit into the shared
/// places of their inbound queue.
const FORWARD_BURST: Duration = Duration::from_secs(8);

#[derive(Debug)]
pub(crate) struct GossipQuotas(Quotas<QuotaKey>);

/// The result of counting a message against its sender's quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QuotaUse {
    Within,
    Exceeded,
    /// The peer deserves a penalty. This is reported at most once a second for each peer.
    FarExceeded,
}

#[derive(Debug, PartialEq, Eq, Hash)]
enum QuotaKey {
    Received(PeerId, GossipTopic),
    Excess(PeerId, GossipTopic),
    Penalties(PeerId),
    ForwardedTransactions,
    ForwardedProposals,
}

impl GossipQuotas {
    pub(crate) fn new() -> Self {
        Self(Quotas::new())
    }

    /// Counts a received message against its sender's quota.
    pub(crate) fn receive(&mut self, peer: PeerId, topic: GossipTopic, bytes: usize, now: Instant) -> QuotaUse {
        let (messages_per_second, bytes_per_second) = match topic {
            GossipTopic::Tx => (32, 8 << 20),
            GossipTopic::BlockProposal => (8, 2 << 20),
            GossipTopic::CheckpointProposal => (2, 2 << 20),
            GossipTopic::CheckpointAttestation => (16, 128 << 10),
        };
        let cost = transfer_time(bytes, bytes_per_second).max(SECOND / messages_per_second);
        if self.0.spend(QuotaKey::Received(peer, topic), cost, RECEIVE_BURST, now) {
            return QuotaUse::Within;
        }
        let is_tolerated = self.0.spend(QuotaKey::Excess(peer, topic), cost / TOLERATED_EXCESS, RECEIVE_BURST, now);
        if !is_tolerated && self.0.take(QuotaKey::Penalties(peer), 1, now) { QuotaUse::FarExceeded } else { QuotaUse::Exceeded }
    }

    /// Counts a valid message against the quota for forwarding, and returns false if it must not be forwarded. Attestations and
    /// ordinary proposals are always forwarded.
    pub(crate) fn forward(&mut self, topic: GossipTopic, bytes: usize, now: Instant) -> bool {
        let (key, bytes_per_second) = if topic == GossipTopic::Tx {
            (QuotaKey::ForwardedTransactions, FORWARDED_TRANSACTION_BYTES_PER_SECOND)
        } else if bytes > ORDINARY_PROPOSAL_BYTES {
            (QuotaKey::ForwardedProposals, FORWARDED_PROPOSAL_BYTES_PER_SECOND)
        } else {
            return true;
        };
        self.0.spend(key, transfer_time(bytes, bytes_per_second), FORWARD_BURST, now)
    }

    pub(crate) fn prune(&mut self, now: Instant) {
        self.0.prune(now);
    }
}

fn transfer_time(bytes: usize, bytes_per_second: u32) -> Duration {
    SECOND * u32::try_from(bytes).unwrap_or(u32::MAX) / bytes_per_second
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    /// Sends block proposals at a constant rate for 100 s. Returns the numbers of messages within the quota, and of penalties.
    fn send(per_second: u32, bytes: usize) -> [usize; 2] {
        let (mut quotas, peer, start) = (GossipQuotas::new(), PeerId::random(), Instant::now());
        let times = (0..=100 * per_second).map(|number| start + SECOND * number / per_second);
        let uses: Vec<_> = times.map(|now| quotas.receive(peer, GossipTopic::BlockProposal, bytes, now)).collect();
        [QuotaUse::Within, QuotaUse::FarExceeded].map(|kind| uses.iter().filter(|one| **one == kind).count())
    }

    #[test]
    fn a_peer_is_held_to_its_quota_of_messages_and_bytes_and_penalized_only_far_above_it() {
        assert_eq!(send(8, 600), [801, 0]);
        assert_eq!(send(32, 600), [8 * 116, 0]);
        assert_eq!(send(4, 1 << 20), [2 * 116, 0]);
        assert_matches!(send(1_000, 600), [928, 99..=100]);
    }

    #[test]
    fn a_flood_uses_up_no_quota_of_another_peer_or_topic() {
        let (mut quotas, flooder, now) = (GossipQuotas::new(), PeerId::random(), Instant::now());
        let mut taken = |peer, topic| (0..2_000).filter(|_| quotas.receive(peer, topic, 600, now) == QuotaUse::Within).count();
        assert_eq!(GossipTopic::ALL.map(|topic| taken(flooder, topic)), [512, 128, 32, 256]);
        assert_eq!(taken(PeerId::random(), GossipTopic::Tx), 512);
    }

    #[test]
    fn forwarded_bytes_are_limited_except_for_attestations_and_ordinary_proposals() {
        let (mut quotas, now) = (GossipQuotas::new(), Instant::now());
        let mut forwarded = |topic, bytes| (0..100).filter(|_| quotas.forward(topic, bytes, now)).count();
        assert_eq!([forwarded(GossipTopic::Tx, 512 << 10), forwarded(GossipTopic::BlockProposal, 10 << 20)], [64, 1]);
        assert_eq!(forwarded(GossipTopic::Tx, 600), 0, "a small transaction is not exempt");
        assert_eq!([forwarded(GossipTopic::BlockProposal, 33_000), forwarded(GossipTopic::CheckpointAttestation, 520)], [100; 2]);
    }

    #[test]
    fn a_burst_of_256_ordinary_transactions_is_forwarded_and_then_32_a_second() {
        let (mut quotas, start) = (GossipQuotas::new(), Instant::now());
        let forwarded = |now| (0..999).filter(|_| quotas.forward(GossipTopic::Tx, 128 << 10, now)).count();
        assert_eq!([start, start + SECOND].map(forwarded), [256, 32]);
    }
}
