//! Copies the board to the other full replicas, so that one replica's bad peers cost no duty.
//!
//! Our own signatures travel in the same way. A mirrored message passes the same gate as one from a peer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use futures::{StreamExt, stream};
use ollin_link::{Audience, Question, Service};
use ollin_p2p::{PeerId, Siblings};
use ollin_protocol::gossip::{Topic, wrap_message};
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::board::{Board, Source};
use crate::gate::Gate;
use crate::gossip::Shared;

/// A [`Batch`], answered by a [`Presence`].
pub(crate) const MIRROR: Service = Service { number: 5, version: 1, audience: Audience::FullMembers, queue: 16 };

/// Shortest pause between two batches to one replica.
const BATCH_EVERY: Duration = Duration::from_millis(20);
/// Longest pause between two batches, which also tell that this replica is there.
const HEARTBEAT: Duration = Duration::from_millis(500);
/// Most bytes of messages in a batch. A larger message is a block that nobody could execute, and is left out.
const BATCH_BYTES: usize = 1 << 20;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Time after which a replica that has not answered counts as lost.
const LOST_AFTER: Duration = Duration::from_secs(3);
/// Batches that are judged at once.
const JUDGING: usize = 64;
/// Most peers that a replica names as having refused it.
const MAX_REFUSED_BY: usize = 64;

/// The other replicas, as the mirror knows them.
pub(crate) struct Mirror {
    started_ns: u128,
    /// The latest answer of each, with its time. The lock is held for one look-up or update.
    replicas: Mutex<BTreeMap<ReplicaId, (Presence, Instant)>>,
}

/// The news that one replica sends another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Batch {
    /// Proposals and attestations, each with its length in front.
    messages: Vec<(Topic, Bytes)>,
    /// A wallet's transaction that the sender cannot publish, because it has no peer.
    publish: Option<TxHash>,
}

/// A replica's account of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Presence {
    /// Start time of its process. A new process has an empty board.
    started_ns: u128,
    peer_id: Bytes,
    has_peers: bool,
    /// The peers that have refused its authentication.
    refused_by: Vec<Bytes>,
}

/// How much of the board one replica has been sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Cursor {
    /// Number of the latest post that it has taken.
    sent: u64,
    /// Posts up to this number are sent even if they came by the mirror. Later such posts have reached it from their first sender.
    whole_until: u64,
}

impl Mirror {
    pub(crate) fn new() -> Self {
        Self { started_ns: ollin_clock::now().as_nanos(), replicas: Mutex::default() }
    }

    pub(crate) async fn run(&self, shared: &Shared, gate: &Gate, questions: mpsc::Receiver<Question>) {
        tokio::join!(self.answer(shared, gate, questions), self.feed_all(shared));
    }

    /// Returns the replicas that have this peer id.
    pub(crate) fn replicas_with(&self, peer: PeerId) -> Vec<ReplicaId> {
        let present = self.present().into_iter();
        present.filter(|(_, presence)| presence.peer_id == peer.to_bytes()).map(|(replica, _)| replica).collect()
    }

    /// Asks one replica that has peers to publish a transaction.
    pub(crate) async fn delegate(&self, shared: &Shared, hash: TxHash) {
        for (replica, _) in self.present().into_iter().filter(|(_, presence)| presence.has_peers) {
            if ask(shared, replica, &Batch { messages: Vec::new(), publish: Some(hash) }).await.is_some() {
                return;
            }
        }
    }

    async fn answer(&self, shared: &Shared, gate: &Gate, mut questions: mpsc::Receiver<Question>) {
        let answer_one = |Question { from, bytes, reply }| async move {
            let Some(Batch { messages, publish }) = MIRROR.decode(&bytes) else {
                return tracing::debug!(%from, "a batch of the mirror is not understood");
            };
            drop(reply.send(MIRROR.encode(&self.presence(shared))));
            if let Some(hash) = publish {
                // If the queue is full, the transaction waits for a block of ours.
                let _ = shared.delegated.try_send(hash);
            }
            join_all(messages.into_iter().map(|(topic, message)| gate.judge(topic, message.into(), Source::Mirror))).await;
        };
        stream::poll_fn(|context| questions.poll_recv(context)).for_each_concurrent(JUDGING, answer_one).await;
    }

    /// Keeps one feed running for each replica that answers, and tells the network who they are.
    async fn feed_all(&self, shared: &Shared) {
        let (mut fed, mut feeds, mut told) = (BTreeSet::new(), FuturesUnordered::new(), Siblings::default());
        let mut tick = tokio::time::interval(HEARTBEAT / 2);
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

    /// Sends one replica the board and then its changes, until that replica is not heard any more. Returns the replica.
    async fn feed(&self, shared: &Shared, replica: ReplicaId) -> ReplicaId {
        let (mut board, mut cursor, mut process_and_term) = (shared.board.subscribe(), Cursor::default(), None);
        while shared.link.replicas().contains(&replica) {
            let (batch, sent) = next_batch(&board.borrow_and_update(), cursor);
            let Some(presence) = ask(shared, replica, &batch).await else {
                sleep(HEARTBEAT).await;
                continue;
            };
            // A new process has an empty board. A new leader may have dropped messages while it lagged, or missed its predecessor's last.
            let now = (presence.started_ns, shared.parts.log.view().term);
            let needs_whole_board = process_and_term.replace(now) != Some(now);
            self.replicas.lock().insert(replica, (presence, Instant::now()));
            cursor.sent = sent;
            if needs_whole_board {
                cursor =
                    Cursor { sent: 0, whole_until: board.borrow().posts().filter_map(|post| post.sequence).max().unwrap_or(0) };
            } else if batch.messages.is_empty() {
                drop(timeout(HEARTBEAT, board.changed()).await);
            } else {
                sleep(BATCH_EVERY).await;
            }
        }
        replica
    }

    fn presence(&self, shared: &Shared) -> Presence {
        let view = shared.parts.network.view().borrow().clone();
        Presence {
            started_ns: self.started_ns,
            peer_id: view.record.peer_id().to_bytes().into(),
            has_peers: !view.peers.is_empty(),
            refused_by: view.refused_by.iter().take(MAX_REFUSED_BY).map(|peer| peer.to_bytes().into()).collect(),
        }
    }

    /// Returns the replicas that have answered a moment ago.
    fn present(&self) -> Vec<(ReplicaId, Presence)> {
        let mut replicas = self.replicas.lock();
        replicas.retain(|_, (_, at)| at.elapsed() < LOST_AFTER);
        replicas.iter().map(|(replica, (presence, _))| (*replica, presence.clone())).collect()
    }

    fn siblings(&self) -> Siblings {
        let (present, read) = (self.present(), |bytes: &Bytes| PeerId::from_bytes(bytes).ok());
        let refused_by = present.iter().flat_map(|(_, presence)| presence.refused_by.iter().take(MAX_REFUSED_BY));
        Siblings {
            ids: present.iter().filter_map(|(_, presence)| read(&presence.peer_id)).collect(),
            refused_by: refused_by.filter_map(read).collect(),
        }
    }
}

async fn ask(shared: &Shared, replica: ReplicaId, batch: &Batch) -> Option<Presence> {
    MIRROR.decode(&shared.link.ask(replica, &MIRROR.encode(batch), ANSWER_TIMEOUT).await.ok()?)
}

/// Returns the oldest posts behind the cursor that fit into a batch, and the number of the last one.
fn next_batch(board: &Board, cursor: Cursor) -> (Batch, u64) {
    let numbered = board.posts().filter_map(|post| Some((post.sequence.filter(|sequence| *sequence > cursor.sent)?, post)));
    let (mut batch, mut sent, mut room) = (Batch::default(), cursor.sent, BATCH_BYTES);
    for (sequence, post) in numbered.collect::<BTreeMap<_, _>>() {
        if post.source != Source::Mirror || sequence <= cursor.whole_until {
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

    use super::*;
    use crate::sample::{PROPOSER, attestation, block, recovered, terms};

    #[test]
    fn a_new_process_gets_the_whole_board_and_a_known_one_only_what_was_heard_here() {
        let mut board = Board::default();
        for (attester, source) in [(2, Source::Outlet), (3, Source::Mirror), (4, Source::Peer(PeerId::random()))] {
            board.post(&recovered(attestation(attester, PROPOSER, terms(0))), source);
        }
        let sent = |sent, whole_until| {
            let (batch, sent) = next_batch(&board, Cursor { sent, whole_until });
            (batch.messages.len(), sent)
        };
        assert_eq!([sent(0, 3), sent(0, 0), sent(1, 0), sent(3, 0)], [(3, 3), (2, 3), (1, 3), (0, 3)]);
    }

    #[test]
    fn no_batch_exceeds_its_size_and_no_message_stops_the_feed() {
        let mut board = Board::default();
        for (index, transactions) in [(0, 20_000), (1, 20_000), (2, 40_000), (3, 1)] {
            board.post(&recovered(ConsensusMessage::Block(block(PROPOSER, index, vec![Fr::ZERO; transactions]))), Source::Outlet);
        }
        let batches = [0, 1, 2].map(|sent| next_batch(&board, Cursor { sent, whole_until: 0 }));
        assert_eq!(batches.map(|(batch, sent)| (batch.messages.len(), sent)), [(1, 1), (1, 2), (1, 4)]);
    }

    #[test]
    fn hostile_batches_are_refused_or_read_as_they_are_written() {
        let batch =
            Batch { messages: vec![(Topic::BlockProposal, Bytes::from_static(b"block"))], publish: Some(TxHash::default()) };
        let seeds = [MIRROR.encode(&batch), MIRROR.encode(&Presence::default())];
        Fuzz::new("mirror-batch").seeds(seeds.map(Vec::from)).bytes_per_byte(128).run(|bytes| {
            if let Some(batch) = MIRROR.decode::<Batch>(bytes) {
                assert_eq!(MIRROR.decode(&MIRROR.encode(&batch)), Some(batch));
            }
            let _ = MIRROR.decode::<Presence>(bytes);
        });
    }
}
