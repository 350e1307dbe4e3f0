//! The result of `nodeAdmin_getConfig`, limited to the official settings that Ollin has.

use std::collections::BTreeSet;

use alloy_primitives::Address;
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
    /// True if transactions need real proofs.
    pub real_proofs: bool,
    /// The governance payload that the cluster signals for. Absent if none was ever named.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub governance_proposer_payload: Option<Address>,
    /// The validators that the cluster votes to slash, even without an offence.
    pub slash_validators_always: BTreeSet<Address>,
    /// The validators that the cluster never votes to slash, in addition to its own attesters.
    pub slash_validators_never: BTreeSet<Address>,
}
