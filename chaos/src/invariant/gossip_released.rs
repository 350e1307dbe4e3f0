//! Checks rule R4: a signature is gossiped only after a keystore has released it.

use std::collections::BTreeMap;

use crate::{GossipLine, LineOrigin, OutletHistory, Violation};

/// Checks that every gossiped signature had left a keystore earlier, with the same duty, root and signature bytes.
///
/// The keystore may be any replica's, because a follower gossips what its leader has signed. `history` must therefore hold the
/// outlet records of all replicas. If some are missing, use [`one_root`](super::one_root), which still finds gossip that
/// contradicts a keystore's signature.
pub fn gossip_released(history: &OutletHistory) -> Vec<Violation> {
    let mut releases: BTreeMap<_, Vec<&LineOrigin>> = BTreeMap::new();
    for (origin, signature) in history.signatures() {
        releases.entry((signature.key, signature.root, signature.bytes)).or_default().push(origin);
    }
    let judge_line = |GossipLine { origin, signature }: &GossipLine| {
        let mut matching = releases.get(&(signature.key, signature.root, signature.bytes)).into_iter().flatten();
        let is_released = matching.any(|release| release.precedes(origin));
        (!is_released).then(|| Violation::UnreleasedGossip { key: signature.key, root: signature.root, origin: origin.clone() })
    };
    history.gossip.iter().filter_map(judge_line).collect()
}
