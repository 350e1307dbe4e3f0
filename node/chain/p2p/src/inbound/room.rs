//! Accounts for the room in one queue of gossip messages.
//!
//! Each peer has a few reserved places, which no other peer can take. A message that does not fit there takes a shared place.

use std::collections::HashMap;
use std::sync::Arc;

use libp2p::PeerId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The number of bytes of each gossip message that do not count towards its queue's byte limit. An attestation or a proposal
/// with 200 transaction hashes is smaller, so it can still take a shared place when large messages have used up the byte limit.
const UNCOUNTED_BYTES: usize = 8 << 10;
/// The divisors that limit one peer to a quarter of a queue's shared places and a third of their bytes.
const PEER_SHARE_DIVISORS: (usize, usize) = (4, 3);

#[derive(Clone, Copy, Debug)]
pub(super) struct QueueLimits {
    pub(super) shared_places: usize,
    /// The total size of the messages in the shared places, without the first `UNCOUNTED_BYTES` of each.
    pub(super) shared_bytes: usize,
    pub(super) reserved_places_per_peer: usize,
    /// The size of the largest message that fits into a reserved place.
    pub(super) reserved_place_bytes: usize,
}

/// The room that is left in one queue, in total and for each peer.
pub(super) struct QueueRoom {
    limits: QueueLimits,
    total: FreePlaces,
    by_peer: HashMap<PeerId, FreePlaces>,
}

/// The room for one message in a queue. Dropping the value frees the room.
#[derive(Debug)]
pub(crate) struct QueuePlace {
    _permits: Vec<OwnedSemaphorePermit>,
}

struct FreePlaces {
    reserved: Arc<Semaphore>,
    shared: Arc<Semaphore>,
    shared_bytes: Arc<Semaphore>,
}

impl QueueLimits {
    /// Returns the number of messages that the queue holds for this many peers.
    pub(super) const fn places(self, peers: usize) -> usize {
        self.shared_places + self.reserved_places_per_peer * peers
    }
}

impl QueueRoom {
    pub(super) fn new(limits: QueueLimits, peers: usize) -> Self {
        let total = FreePlaces::new(limits.reserved_places_per_peer * peers, limits.shared_places, limits.shared_bytes);
        Self { limits, total, by_peer: HashMap::new() }
    }

    /// Takes a place for a message of this size. Returns `None` if the peer has no room.
    pub(super) fn take(&mut self, peer: PeerId, bytes: usize) -> Option<QueuePlace> {
        let (limits, total) = (self.limits, &self.total);
        let own = self.by_peer.entry(peer).or_insert_with(|| {
            let (places, bytes) = (limits.shared_places / PEER_SHARE_DIVISORS.0, limits.shared_bytes / PEER_SHARE_DIVISORS.1);
            FreePlaces::new(limits.reserved_places_per_peer, places, bytes)
        });
        let counted = bytes.saturating_sub(UNCOUNTED_BYTES).try_into().ok()?;
        let reserved = [(&own.reserved, 1), (&total.reserved, 1)];
        let shared = [(&own.shared, 1), (&total.shared, 1), (&own.shared_bytes, counted), (&total.shared_bytes, counted)];
        let permits = if bytes <= limits.reserved_place_bytes { acquire_all(&reserved) } else { None };
        Some(QueuePlace { _permits: permits.or_else(|| acquire_all(&shared))? })
    }

    /// Forgets the peers that hold no place.
    pub(super) fn prune(&mut self) {
        self.by_peer.retain(|_, own| Arc::strong_count(&own.reserved) > 1 || Arc::strong_count(&own.shared) > 1);
    }
}

impl FreePlaces {
    fn new(reserved: usize, shared: usize, shared_bytes: usize) -> Self {
        let [reserved, shared, shared_bytes] = [reserved, shared, shared_bytes].map(|count| Arc::new(Semaphore::new(count)));
        Self { reserved, shared, shared_bytes }
    }
}

fn acquire_all(needs: &[(&Arc<Semaphore>, u32)]) -> Option<Vec<OwnedSemaphorePermit>> {
    needs.iter().map(|(semaphore, count)| Arc::clone(semaphore).try_acquire_many_owned(*count).ok()).collect()
}
