//! Limits the memory used by responses that peers have not yet read.

use std::collections::HashMap;
use std::time::Instant;

use libp2p::PeerId;

use crate::behaviour::INBOUND_REQUEST_TIMEOUT;

/// The limit on the bytes of responses that one peer has not read yet. A peer at the limit gets no further responses.
const MAX_BYTES_OF_PEER: usize = 4 << 20;
/// The limit on the bytes of unread responses, summed over all peers. At the limit, only peers that the operator has configured
/// get further responses. Memory use is higher, because each response is held both uncompressed and compressed.
const MAX_BYTES: usize = 32 << 20;

/// The responses that are still being written, by request id, each with its peer, size and start time.
#[derive(Debug)]
pub(crate) struct UnreadResponses<Id>(HashMap<Id, (PeerId, usize, Instant)>);

impl<Id: Eq + std::hash::Hash> UnreadResponses<Id> {
    pub(crate) fn new() -> Self {
        Self(HashMap::new())
    }

    /// Checks whether the limits on unread response bytes allow another response to `peer`. `is_listed` is true for a peer that
    /// the operator has configured, which is exempt from the limit on all peers together.
    pub(crate) fn has_capacity(&self, peer: PeerId, is_listed: bool) -> bool {
        let of_all: usize = self.0.values().map(|(_, bytes, _)| bytes).sum();
        let of_peer: usize = self.0.values().filter(|(to, ..)| *to == peer).map(|(_, bytes, _)| bytes).sum();
        of_peer < MAX_BYTES_OF_PEER && (is_listed || of_all < MAX_BYTES)
    }

    pub(crate) fn insert(&mut self, request: Id, peer: PeerId, bytes: usize, now: Instant) {
        self.0.insert(request, (peer, bytes, now));
    }

    /// Removes a response that the peer has read or that has failed.
    pub(crate) fn remove(&mut self, request: &Id) {
        self.0.remove(request);
    }

    /// Forgets the responses that are older than the request timeout. Without this, a response would be counted forever if its
    /// completion was reported before it was added here.
    pub(crate) fn prune(&mut self, now: Instant) {
        self.0.retain(|_, (.., since)| now < *since + INBOUND_REQUEST_TIMEOUT);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_responses_throttle_their_peer_but_never_block_another_configured_peer() {
        let (mut unread, now, honest) = (UnreadResponses::new(), Instant::now(), PeerId::random());
        let hostile = [(); 8].map(|()| PeerId::random());
        unread.insert(0, hostile[0], MAX_BYTES_OF_PEER, now);
        assert_eq!([unread.has_capacity(hostile[0], false), unread.has_capacity(honest, false)], [false, true]);
        hostile.iter().enumerate().for_each(|(request, peer)| unread.insert(request, *peer, MAX_BYTES_OF_PEER, now));
        assert_eq!([unread.has_capacity(honest, false), unread.has_capacity(honest, true)], [false, true]);
        unread.remove(&0);
        assert!(unread.has_capacity(hostile[0], false));
        unread.prune(now + INBOUND_REQUEST_TIMEOUT);
        assert!(unread.has_capacity(hostile[1], false));
    }
}
