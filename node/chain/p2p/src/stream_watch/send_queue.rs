//! Queues the gossip RPCs that wait to be written to one peer. The module does no IO and reads no clock.
//!
//! Gossipsub's own send queue is limited only by a number of messages, and keeps a proposal behind all earlier transactions. Its
//! RPCs are therefore moved to this queue at once.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use tokio::sync::{Semaphore, SemaphorePermit};

/// The room that each peer has for each kind of RPC, and that no other peer can take.
const RESERVED_BYTES: usize = 192 << 10;
/// The further room that all peers share for proposals and attestations. Transactions have a separate room of this size.
const SHARED_BYTES: usize = 32 << 20;
/// The smallest size with which an RPC is counted. It covers the RPC's entry in the queue.
const MIN_COUNTED_BYTES: usize = 128;
/// The time after which a waiting message is discarded. Official nodes penalize a peer that delivers messages of a past slot.
const MESSAGE_LIFETIME: Duration = Duration::from_secs(5);
/// The longest time for which a partly written RPC may keep shared room from the other peers.
pub(super) const SHARED_ROOM_TIMEOUT: Duration = Duration::from_secs(120);
/// The Protocol Buffers tag of a message in an RPC.
const MESSAGE_TAG: u8 = 0x12;
const TOPIC_PREFIX: &[u8] = b"/aztec/";
const TRANSACTION_TOPIC_PREFIX: &[u8] = b"/aztec/tx/";

/// The room that all connections of this process share.
pub(super) static SHARED_ROOM: SharedRoom = SharedRoom::new();

/// A queue that is limited in bytes, and that returns transactions only when nothing else waits.
pub(super) struct SendQueue {
    control: RpcQueue,
    consensus: RpcQueue,
    transactions: RpcQueue,
    shared: &'static SharedRoom,
}

/// The free bytes for messages that do not fit into their peer's reserved room.
pub(super) struct SharedRoom {
    consensus: Semaphore,
    transactions: Semaphore,
}

/// An encoded RPC. It keeps its shared room until it is dropped.
pub(super) struct QueuedRpc {
    pub(super) bytes: Box<[u8]>,
    queued_at: Instant,
    shared_room: Option<SemaphorePermit<'static>>,
}

/// The waiting RPCs of one kind, oldest first.
#[derive(Default)]
struct RpcQueue {
    rpcs: VecDeque<QueuedRpc>,
    used_reserved_bytes: usize,
    used_shared_bytes: usize,
}

impl SendQueue {
    pub(super) fn new(shared: &'static SharedRoom) -> Self {
        Self { control: RpcQueue::default(), consensus: RpcQueue::default(), transactions: RpcQueue::default(), shared }
    }

    /// Adds an RPC with its length prefix. Returns false if it is discarded for lack of room.
    pub(super) fn push(&mut self, rpc: Vec<u8>, now: Instant) -> bool {
        let (queue, shared) = match topic_of(&rpc) {
            None => (&mut self.control, None),
            Some(topic) if topic.starts_with(TRANSACTION_TOPIC_PREFIX) => {
                (&mut self.transactions, Some(&self.shared.transactions))
            }
            Some(_) => (&mut self.consensus, Some(&self.shared.consensus)),
        };
        queue.push(QueuedRpc::new(rpc, now), shared)
    }

    pub(super) fn pop(&mut self) -> Option<QueuedRpc> {
        self.control.pop().or_else(|| self.consensus.pop()).or_else(|| self.transactions.pop())
    }

    /// Discards the messages that have waited too long, and returns their number.
    pub(super) fn expire(&mut self, now: Instant) -> u64 {
        let mut expired = 0;
        for queue in [&mut self.consensus, &mut self.transactions] {
            while queue.rpcs.front().is_some_and(|rpc| now >= rpc.queued_at + MESSAGE_LIFETIME) {
                queue.pop();
                expired += 1;
            }
        }
        expired
    }
}

impl SharedRoom {
    const fn new() -> Self {
        Self { consensus: Semaphore::const_new(SHARED_BYTES), transactions: Semaphore::const_new(SHARED_BYTES) }
    }
}

impl QueuedRpc {
    pub(super) fn new(rpc: Vec<u8>, now: Instant) -> Self {
        Self { bytes: rpc.into(), queued_at: now, shared_room: None }
    }

    pub(super) fn has_held_shared_room_too_long(&self, now: Instant) -> bool {
        self.shared_room.is_some() && now >= self.queued_at + SHARED_ROOM_TIMEOUT
    }

    fn counted_bytes(&self) -> usize {
        self.bytes.len().max(MIN_COUNTED_BYTES)
    }
}

impl RpcQueue {
    fn push(&mut self, mut rpc: QueuedRpc, shared: Option<&'static Semaphore>) -> bool {
        let size = rpc.counted_bytes();
        if self.used_reserved_bytes + size > RESERVED_BYTES {
            // A peer gets no more shared room than is still free, so the slowest peers are refused first.
            let shared = shared.filter(|shared| self.used_shared_bytes + size <= shared.available_permits());
            let Some(room) = shared.and_then(|shared| shared.try_acquire_many(size.try_into().ok()?).ok()) else { return false };
            rpc.shared_room = Some(room);
        }
        *self.counter_of(&rpc) += size;
        self.rpcs.push_back(rpc);
        true
    }

    fn pop(&mut self) -> Option<QueuedRpc> {
        let rpc = self.rpcs.pop_front()?;
        *self.counter_of(&rpc) -= rpc.counted_bytes();
        Some(rpc)
    }

    const fn counter_of(&mut self, rpc: &QueuedRpc) -> &mut usize {
        if rpc.shared_room.is_some() { &mut self.used_shared_bytes } else { &mut self.used_reserved_bytes }
    }
}

/// Returns the topic of the message in an RPC, or `None` if the RPC has no message. Gossipsub sends each message in an RPC of its
/// own, and the topic is the last field of an unsigned message.
fn topic_of(rpc: &[u8]) -> Option<&[u8]> {
    let length_prefix_bytes = rpc.iter().position(|byte| *byte < 0x80)? + 1;
    let message = rpc[length_prefix_bytes..].strip_prefix(&[MESSAGE_TAG])?;
    message.windows(TOPIC_PREFIX.len()).rposition(|window| window == TOPIC_PREFIX).map(|start| &message[start..])
}

#[cfg(test)]
mod tests {
    use std::iter::from_fn;

    use super::*;

    const CONTROL: &[u8] = b"\x0c\x1a/aztec/tx/1";

    /// Returns an RPC of `size` bytes, whose data contains the names of other topics.
    fn message(topic: &str, size: usize) -> Vec<u8> {
        let (start, end) = (b"\x80\x01\x12/aztec/tx/1/aztec/block_proposal/1", format!("/aztec/{topic}/1"));
        [&start[..], &vec![0; size - start.len() - end.len()], end.as_bytes()].concat()
    }

    fn drain(queue: &mut SendQueue) -> Vec<Vec<u8>> {
        from_fn(|| queue.pop()).map(|rpc| rpc.bytes.into_vec()).collect()
    }

    #[test]
    fn proposals_and_attestations_are_sent_before_earlier_transactions() {
        let mut queue = SendQueue::new(&SHARED_ROOM);
        let mut rpcs = ["tx", "block_proposal", "checkpoint_proposal", "checkpoint_attestation"].map(|topic| message(topic, 99));
        assert!(rpcs.iter().all(|rpc| queue.push(rpc.clone(), Instant::now())));
        rpcs.rotate_left(1);
        assert_eq!(drain(&mut queue), rpcs);
    }

    #[test]
    fn peers_that_do_not_read_hold_a_bounded_number_of_bytes_and_leave_room_for_other_peers() {
        static ROOM: SharedRoom = SharedRoom::new();
        let fill =
            |queue: &mut SendQueue, rpc: &[u8]| (0..9_999).take_while(|_| queue.push(rpc.to_vec(), Instant::now())).count();
        let mut idle = [(); 7].map(|()| SendQueue::new(&ROOM));
        for topic in ["tx", "block_proposal"] {
            assert_eq!(idle.each_mut().map(|queue| fill(queue, &message(topic, 1 << 20))), [16, 8, 4, 2, 1, 1, 0]);
        }
        let ordinary = [message("tx", 128 << 10), message("checkpoint_attestation", 1 << 10), CONTROL.to_vec()];
        assert_eq!(ordinary.map(|rpc| fill(&mut SendQueue::new(&ROOM), &rpc)), [1, 192, 1_536]);
        drop(idle);
        assert_eq!([&ROOM.consensus, &ROOM.transactions].map(Semaphore::available_permits), [SHARED_BYTES; 2]);
    }

    #[test]
    fn a_message_expires_and_frees_its_room_but_a_control_rpc_stays() {
        static ROOM: SharedRoom = SharedRoom::new();
        let (mut queue, start) = (SendQueue::new(&ROOM), Instant::now());
        for rpc in [message("tx", 1 << 20), message("block_proposal", 600), CONTROL.to_vec()] {
            assert!(queue.push(rpc, start));
        }
        assert_eq!([MESSAGE_LIFETIME / 2, MESSAGE_LIFETIME].map(|age| queue.expire(start + age)), [0, 2]);
        assert_eq!((ROOM.transactions.available_permits(), queue.consensus.used_reserved_bytes), (SHARED_BYTES, 0));
        assert_eq!(drain(&mut queue), [CONTROL]);
    }
}
