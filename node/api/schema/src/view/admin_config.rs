//! The result of `nodeAdmin_getConfig`, limited to the official settings that Ollin has.

use serde::{Deserialize, Serialize};

/// The sequencer settings that `nodeAdmin_getConfig` returns, under their official names. No secret may be added here.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/interfaces/configs.ts`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AdminConfig {
    /// The minimum number of transactions in a block, unless an empty checkpoint may be built.
    pub min_txs_per_block: u64,
    /// True if a checkpoint is built even for a slot without transactions.
    pub build_checkpoint_if_empty: bool,
    /// The number of seconds of a slot that are reserved for inclusion on L1.
    pub l1_publishing_time: u64,
    /// The time allowed for one message to propagate between peers, in seconds.
    pub attestation_propagation_time: u64,
}
