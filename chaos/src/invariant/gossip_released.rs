//! Checks rule R4: a signature is gossiped only after a keystore has released it.

use std::collections::BTreeMap;

use crate::{GossipLine, LineOrigin, OutletHistory, Violation};

/// Checks that every gossip line has an earlier keystore line with the same duty, root and signature.
///
/// The keystore line may be any replica's, because a follower gossips what its leader has signed. `history` must therefore hold
/// the records of all replicas. Over only some of them, [`one_root`](super::one_root) still finds gossip that contradicts a
/// keystore line.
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
