//! Tells which release of Aztec a rollup runs. A rollup's version number is a hash, and says nothing about its release.

use alloy::primitives::{B256, address};

use crate::registry::RollupId;

/// The known rollups of later releases, each on mainnet and on testnet. Source: aztec-labs-eng/aztec-node, `networks.md` of those
/// releases.
const LATER_ROLLUPS: [(RollupId, &str); 4] = [
    (RollupId { chain_id: 1, address: address!("0x91fF8bbD8Ebb07893010D50A48A1609e5EBd8E34") }, "5.x"),
    (RollupId { chain_id: 11_155_111, address: address!("0xD73A91bdcF6891C7642F3e460036e1ef2CC23178") }, "5.x"),
    (RollupId { chain_id: 1, address: address!("0xE37A2663Cc9c119BA41572C40fAb0bbb23a5402f") }, "6.0.0"),
    (RollupId { chain_id: 11_155_111, address: address!("0x1f435a7F2dA358caF887A470FAeEE7d5D5f4eFBA") }, "6.0.0"),
];

/// An error for a rollup whose circuits are not those of 4.1.2, so that Ollin's own sequencer cannot build for it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the rollup {} on chain {} runs {}, and Ollin's own sequencer builds only for 4.1.2: start without --sequencer to sign for \
     official nodes (docs/official-nodes.md), or set ROLLUP_VERSION to a rollup of 4.1.2",
    .rollup.address, .rollup.chain_id, self.release()
)]
pub struct OtherRelease {
    pub(crate) rollup: RollupId,
    /// The rollup's verification key tree root and protocol contracts hash.
    pub(crate) circuits: [B256; 2],
}

impl OtherRelease {
    fn release(&self) -> String {
        let [root, hash] = self.circuits;
        later_release(self.rollup).map_or_else(
            || format!("an unknown release of Aztec (vk tree root {root:#}, protocol contracts hash {hash:#})"),
            |release| format!("Aztec {release}"),
        )
    }
}

/// Returns the release of a known rollup of version 5 or 6.
pub(crate) fn later_release(rollup: RollupId) -> Option<&'static str> {
    LATER_ROLLUPS.into_iter().find(|(known, _)| *known == rollup).map(|(_, release)| release)
}
