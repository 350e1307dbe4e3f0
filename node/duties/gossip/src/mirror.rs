//! Copies the board to the other full replicas, so that no duty is missed just because one replica has bad peers.
//!
//! The cluster's own signatures reach the followers in the same way. A mirrored message is validated by the gate like a message
//! from a peer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use ollin_link::{Inbox, Service, ServiceId, ServiceRequest};
use ollin_p2p::{PeerId, Siblings};
use ollin_protocol::gossip::{GossipTopic, wrap_message};
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use crate::board::{Board, MessageSource};
use crate::gate::Gate;
use crate::gossip::GossipState;

/// The service by which a replica copies its board to another replica.
pub(crate) const MIRROR: Service<MirrorBatch, MirrorStatus> = Service::new(ServiceId::GossipMirror);

/// The minimum interval between two batches of mirrored gossip messages to the same replica.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);
/// The maximum interval between two batches of mirrored gossip messages to the same replica. If there are no new messages, an
/// empty batch is sent as a heartbeat.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
/// The maximum total size of the gossip messages that are mirrored in one batch, in bytes. A single larger message is skipped,
/// because it would be a block too large for anyone to execute.
const MAX_BATCH_BYTES: usize = 1 << 20;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The time without a response after which another replica counts as unreachable.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of batches of gossip messages from other replicas that are validated concurrently.
const MAX_CONCURRENT_BATCHES: usize = 64;
/// The maximum number of p2p peers that a replica reports to the other replicas as having refused its authentication.
const MAX_REFUSED_BY: usize = 64;

/// The component that copies the board to the other full replicas and tracks their status.
pub(crate) struct Mirror {
    started_ns: u128,
    /// The latest response from each replica, with its arrival time. The lock is held for a single lookup or update.
    replicas: Mutex<BTreeMap<ReplicaId, (MirrorStatus, Instant)>>,
}

/// A request that carries new gossip messages from one replica to another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MirrorBatch {
    /// Encoded proposals and attestations, each with its length prefix.
    messages: Vec<(GossipTopic, Bytes)>,
    /// A wallet's transaction that the receiver should gossip, because the sender has no peers.
    publish: Option<TxHash>,
}

/// The status that a replica returns in response to each batch of mirrored messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MirrorStatus {
    /// The start time of the replica's process. A change means that the replica restarted and has an empty board.
    started_ns: u128,
    peer_id: Bytes,
    has_peers: bool,
    /// The ids of the p2p peers that have refused this replica's proof that it is a validator.
    refused_by: Vec<Bytes>,
}

/// The progress of copying the board to one other replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Cursor {
    /// The sequence number of the latest board message that the receiving replica has acknowledged.
    sent: u64,
    /// The sequence number of the last message that was on the board when a resend of the whole board began. Messages up to this
    /// number are sent even if they came from another replica. Later messages from another replica are skipped, because that
    /// replica delivers them itself.
    resend_until: u64,
}

impl Mirror {
    pub(crate) fn new() -> Self {
        Self { started_ns: ollin_clock::now().as_nanos(), replicas: Mutex::default() }
    }

    pub(crate) async fn run(&self, shared: &GossipState, gate: &Gate, questions: Inbox<MirrorBatch, MirrorStatus>) {
        tokio::join!(self.answer(shared, gate, questions), self.feed_all(shared));
    }

    /// Returns the reachable replicas whose p2p peer id is `peer`.
    pub(crate) fn replicas_with(&self, peer: PeerId) -> Vec<ReplicaId> {
        let present = self.reachable_replicas().into_iter();
        present.filter(|(_, presence)| presence.peer_id == peer.to_bytes()).map(|(replica, _)| replica).collect()
    }

    /// Passes a transaction to one replica that has peers, so that the replica gossips it.
    pub(crate) async fn delegate(&self, shared: &GossipState, hash: TxHash) {
        for (replica, _) in self.reachable_replicas().into_iter().filter(|(_, presence)| presence.has_peers) {
            if shared
                .link
                .ask(replica, &MirrorBatch { messages: Vec::new(), publish: Some(hash) }, RESPONSE_TIMEOUT)
                .await
                .is_ok()
            {
                return;
            }
        }
    }

    async fn answer(&self, shared: &GossipState, gate: &Gate, questions: Inbox<MirrorBatch, MirrorStatus>) {
        let answer_one = |request: ServiceRequest<MirrorBatch, MirrorStatus>| async move {
            let MirrorBatch { messages, publish } = request.message;
            request.reply.send(&self.status(shared));
            if let Some(hash) = publish {
                // If the queue is full, the transaction is not gossiped and waits in the pool until this cluster proposes a
                // block.
                let _ = shared.delegated.try_send(hash);
            }
            join_all(messages.into_iter().map(|(topic, message)| gate.validate(topic, message.into(), MessageSource::Mirror)))
                .await;
        };
        questions.handle(MAX_CONCURRENT_BATCHES, answer_one).await;
    }

    /// Copies the board to every connected replica, with one task for each. Also keeps the p2p layer updated with those replicas'
    /// peer ids.
    async fn feed_all(&self, shared: &GossipState) {
        let (mut fed, mut feeds, mut told) = (BTreeSet::new(), FuturesUnordered::new(), Siblings::default());
        let mut tick = tokio::time::interval(HEARTBEAT_INTERVAL / 2);
        loop {
            tokio::select! {
                Some(replica) = feeds.next() => fed.retain(|running| *running != replica),
                _ = tick.tick() => {}
            }
            for replica in shared.link.replicas().into_iter().filter(|replica| fed.insert(*replica)) {
                feeds.push(self.feed(shared, replica));
            }
            let siblings = self.siblings();
            if siblings != told {
                told = siblings.clone();
                shared.parts.network.set_siblings(siblings).await;
            }
        }
    }

    /// Sends the whole board to one replica and then each change, until the replica disconnects. Returns the replica's id.
    async fn feed(&self, shared: &GossipState, replica: ReplicaId) -> ReplicaId {
        let (mut board, mut cursor, mut process_and_term) = (shared.board.subscribe(), Cursor::default(), None);
        while shared.link.replicas().contains(&replica) {
            let (batch, sent) = next_batch(&board.borrow_and_update(), cursor);
            let Ok(presence) = shared.link.ask(replica, &batch, RESPONSE_TIMEOUT).await else {
                sleep(HEARTBEAT_INTERVAL).await;
                continue;
            };
            // The whole board is resent if the receiver restarted or the Raft term changed. A restarted process has an empty
            // board. A new leader may have dropped messages while it lagged, or missed the previous leader's last messages.
            let now = (presence.started_ns, shared.parts.log.view().term);
            let needs_whole_board = process_and_term.replace(now) != Some(now);
            self.replicas.lock().insert(replica, (presence, Instant::now()));
            cursor.sent = sent;
            if needs_whole_board {
                cursor =
                    Cursor { sent: 0, resend_until: board.borrow().posts().filter_map(|post| post.sequence).max().unwrap_or(0) };
            } else if batch.messages.is_empty() {
                drop(timeout(HEARTBEAT_INTERVAL, board.changed()).await);
            } else {
                sleep(BATCH_INTERVAL).await;
            }
        }
        replica
    }

    fn status(&self, shared: &GossipState) -> MirrorStatus {
        let view = shared.parts.network.view().borrow().clone();
        MirrorStatus {
            started_ns: self.started_ns,
            peer_id: view.record.peer_id().to_bytes().into(),
            has_peers: !view.peers.is_empty(),
            refused_by: view.refused_by.iter().take(MAX_REFUSED_BY).map(|peer| peer.to_bytes().into()).collect(),
        }
    }

    /// Returns the status of each replica that has responded within `UNREACHABLE_TIMEOUT`.
    fn reachable_replicas(&self) -> Vec<(ReplicaId, MirrorStatus)> {
        let mut replicas = self.replicas.lock();
        replicas.retain(|_, (_, at)| at.elapsed() < UNREACHABLE_TIMEOUT);
        replicas.iter().map(|(replica, (presence, _))| (*replica, presence.clone())).collect()
    }

    fn siblings(&self) -> Siblings {
        let (present, read) = (self.reachable_replicas(), |bytes: &Bytes| PeerId::from_bytes(bytes).ok());
        let refused_by = present.iter().flat_map(|(_, presence)| presence.refused_by.iter().take(MAX_REFUSED_BY));
        Siblings {
            ids: present.iter().filter_map(|(_, presence)| read(&presence.peer_id)).collect(),
            refused_by: refused_by.filter_map(read).collect(),
        }
    }
}

/// Collects the oldest board messages that have not been sent to a replica yet, as many as fit in one batch. Also returns the
/// sequence number of the last message that the batch covers.
fn next_batch(board: &Board, cursor: Cursor) -> (MirrorBatch, u64) {
    let numbered = board.posts().filter_map(|post| Some((post.sequence.filter(|sequence| *sequence > cursor.sent)?, post)));
    let (mut batch, mut sent, mut room) = (MirrorBatch::default(), cursor.sent, MAX_BATCH_BYTES);
    for (sequence, post) in numbered.collect::<BTreeMap<_, _>>() {
        if post.source != MessageSource::Mirror || sequence <= cursor.resend_until {
            let message = wrap_message(&post.message.encode());
            if let Some(left) = room.checked_sub(message.len()) {
                room = left;
                batch.messages.push((post.message.topic(), message.into()));
            } else if !batch.messages.is_empty() {
                break;
            }
        }
        sent = sequence;
    }
    (batch, sent)
}

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;
    use ollin_protocol::field::Fr;
    use ollin_protocol::gossip::ConsensusMessage;

    use ollin_link::Message;

    use super::*;
    use crate::sample::{PROPOSER, attestation, block, recovered, terms};

    #[test]
    fn messages_received_from_the_mirror_are_mirrored_again_only_in_a_full_resend() {
        let mut board = Board::default();
        for (attester, source) in
            [(2, MessageSource::Outlet), (3, MessageSource::Mirror), (4, MessageSource::Peer(PeerId::random()))]
        {
            board.post(&recovered(attestation(attester, PROPOSER, terms(0))), source);
        }
        let sent = |sent, whole_until| {
            let (batch, sent) = next_batch(&board, Cursor { sent, resend_until: whole_until });
            (batch.messages.len(), sent)
        };
        assert_eq!([sent(0, 3), sent(0, 0), sent(1, 0), sent(3, 0)], [(3, 3), (2, 3), (1, 3), (0, 3)]);
    }

    #[test]
    fn mirror_batches_respect_the_size_limit_and_skip_oversized_messages() {
        let mut board = Board::default();
        for (index, transactions) in [(0, 20_000), (1, 20_000), (2, 40_000), (3, 1)] {
            board.post(
                &recovered(ConsensusMessage::Block(block(PROPOSER, index, vec![Fr::ZERO; transactions]))),
                MessageSource::Outlet,
            );
        }
        let batches = [0, 1, 2].map(|sent| next_batch(&board, Cursor { sent, resend_until: 0 }));
        assert_eq!(batches.map(|(batch, sent)| (batch.messages.len(), sent)), [(1, 1), (1, 2), (1, 4)]);
    }

    #[test]
    fn a_fuzzed_mirror_batch_is_rejected_or_survives_encoding_and_decoding() {
        let batch = MirrorBatch {
            messages: vec![(GossipTopic::BlockProposal, Bytes::from_static(b"block"))],
            publish: Some(TxHash::default()),
        };
        let seeds = [batch.to_message(), MirrorStatus::default().to_message()];
        Fuzz::new("mirror-batch").seeds(seeds.map(Vec::from)).bytes_per_byte(128).run(|bytes| {
            if let Some(batch) = MirrorBatch::from_message(bytes) {
                assert_eq!(MirrorBatch::from_message(&batch.to_message()), Some(batch));
            }
            let _ = MirrorStatus::from_message(bytes);
        });
    }
}
