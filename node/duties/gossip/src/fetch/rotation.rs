//! Chooses the peers that are asked for one block's transactions. The module does no IO and reads no clock.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ollin_p2p::{PeerId, PeerView};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// The number of peers that are asked at once, including the peer that delivered the block.
const CONCURRENT_REQUESTS: usize = 4;
/// The time without a response after which a further peer is asked. The first request stays open.
const OVERDUE_AFTER: Duration = Duration::from_secs(1);
/// The maximum number of open requests, including overdue ones. It bounds the memory and bandwidth that responses take.
const MAX_OPEN_REQUESTS: usize = 16;

/// The record of which peers have been asked for one block's transactions.
pub(super) struct PeerRotation {
    delivered_by: Option<PeerId>,
    times_asked: BTreeMap<PeerId, usize>,
    open: BTreeMap<PeerId, RequestStage>,
    random: StdRng,
}

enum RequestStage {
    SentAt(Instant),
    /// The response is being checked. Such a request is never overdue, because asking more peers would only add work.
    Answered,
}

impl PeerRotation {
    pub(super) fn new(delivered_by: Option<PeerId>, seed: u64) -> Self {
        Self { delivered_by, times_asked: BTreeMap::new(), open: BTreeMap::new(), random: StdRng::seed_from_u64(seed) }
    }

    /// Returns the peers to ask now. The peer that delivered the block is asked whenever it has no open request.
    ///
    /// The other peers take turns in a random order, because a peer can choose its id. In each round, penalized peers come last.
    /// They include every unlisted peer that has recently let a request time out.
    pub(super) fn choose(&mut self, connected: &[PeerView], now: Instant) -> Vec<PeerId> {
        let pinned = self.delivered_by.filter(|pinned| connected.iter().any(|peer| peer.id == *pinned));
        let is_overdue = |stage: &RequestStage| matches!(stage, RequestStage::SentAt(at) if now >= *at + OVERDUE_AFTER);
        let others = || self.open.iter().filter(|(peer, _)| Some(**peer) != pinned);
        let room = CONCURRENT_REQUESTS
            .saturating_sub(others().filter(|(_, stage)| !is_overdue(stage)).count())
            .min(MAX_OPEN_REQUESTS.saturating_sub(others().count()))
            .saturating_sub(pinned.is_some().into());

        let mut idle: Vec<_> =
            connected.iter().filter(|peer| Some(peer.id) != pinned && !self.open.contains_key(&peer.id)).collect();
        idle.sort_by_cached_key(|peer| (self.times_asked.get(&peer.id).copied(), peer.score < 0.0, self.random.random::<u64>()));
        let idle_pinned = pinned.filter(|peer| !self.open.contains_key(peer));
        let chosen: Vec<PeerId> = idle_pinned.into_iter().chain(idle.iter().take(room).map(|peer| peer.id)).collect();
        for peer in &chosen {
            *self.times_asked.entry(*peer).or_default() += 1;
            self.open.insert(*peer, RequestStage::SentAt(now));
        }
        chosen
    }

    pub(super) fn mark_answered(&mut self, peer: PeerId) {
        self.open.insert(peer, RequestStage::Answered);
    }

    /// Closes a peer's request, so that the peer can be chosen again.
    pub(super) fn finish(&mut self, peer: PeerId) {
        self.open.remove(&peer);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn peers(count: usize) -> Vec<PeerView> {
        (0..count).map(|_| PeerView { id: PeerId::random(), score: 0.0 }).collect()
    }

    #[test]
    fn concurrent_fetches_ask_distinct_peers_and_eventually_every_peer() {
        for peers in (0..12).map(peers) {
            for delivered_by in [None, peers.first().map(|peer| peer.id), Some(PeerId::random())] {
                let (mut rotation, mut asked) = (PeerRotation::new(delivered_by, 0), BTreeSet::new());
                for _ in 0..4 {
                    let round = BTreeSet::from_iter(rotation.choose(&peers, Instant::now()));
                    assert_eq!(round.len(), peers.len().min(CONCURRENT_REQUESTS));
                    assert!(peers.iter().all(|peer| Some(peer.id) != delivered_by || round.contains(&peer.id)));
                    round.iter().for_each(|peer| rotation.finish(*peer));
                    asked.extend(round);
                }
                assert_eq!(asked.len(), peers.len());
            }
        }
    }

    #[test]
    fn any_peer_may_be_asked_first_unless_it_has_timed_out() {
        let mut peers = peers(20);
        peers[..3].iter_mut().for_each(|peer| peer.score = -2.0);
        let first: BTreeSet<_> = (0..100).flat_map(|seed| PeerRotation::new(None, seed).choose(&peers, Instant::now())).collect();
        assert_eq!(first, peers[3..].iter().map(|peer| peer.id).collect());
    }

    #[test]
    fn further_peers_are_asked_after_each_second_of_silence_up_to_a_limit() {
        let (peers, start) = (peers(50), Instant::now());
        let mut rotation = PeerRotation::new(Some(peers[0].id), 0);
        let asked = [0, 999, 1_000, 2_000, 3_000, 4_000, 5_000]
            .map(|ms| rotation.choose(&peers, start + Duration::from_millis(ms)).len());
        assert_eq!(asked, [4, 0, 3, 3, 3, 3, 0]);
    }

    #[test]
    fn no_further_peer_is_asked_while_responses_are_being_checked() {
        let (peers, start, mut rotation) = (peers(50), Instant::now(), PeerRotation::new(None, 0));
        rotation.choose(&peers, start).into_iter().for_each(|peer| rotation.mark_answered(peer));
        assert_eq!(rotation.choose(&peers, start + 5 * OVERDUE_AFTER), []);
    }
}
