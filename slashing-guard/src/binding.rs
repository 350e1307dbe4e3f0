//! The chain, rollup and attesters that a cluster signs for, and the phases of the cluster's setup.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};

/// The chain, rollup and attesters that a cluster signs for. The chain and rollup are set once and never change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    pub chain_id: u64,
    pub rollup: Address,
    /// The attesters, each with its mode (native or drop-in).
    pub attesters: BTreeMap<Address, Usage>,
}

/// An attester's mode, which determines whether Ollin or official nodes build its payloads. The mode is fixed when the attester
/// is added, because the two modes could build different valid payloads for the same duty (safety rule R26).
///
/// The position of a variant is part of the log's and the snapshot's format: append, never reorder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "snake_case")]
#[display(rename_all = "kebab-case")]
pub enum Usage {
    /// Ollin's own sequencer and validator build the payloads that the attester signs.
    #[default]
    Native,
    /// Official nodes build the payloads, and use the cluster's drop-in ports to have them signed.
    DropIn,
}

/// The stage that a cluster's setup has reached. Setup consists of the commands `Bind`, at most one `Import`, and `Open`, in this
/// order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[display(rename_all = "snake_case")]
pub enum SetupPhase {
    /// No chain, rollup or attesters are set yet.
    #[default]
    Unbound,
    /// The chain, rollup and attesters are set. `Import` or `Open` comes next.
    Bound,
    /// The signing history of an earlier signer has been imported. `Open` comes next.
    Imported,
    /// Setup is complete, and claims can be granted.
    Open,
}

impl Binding {
    /// Creates a binding in which all attesters are in native mode.
    pub fn native(chain_id: u64, rollup: Address, attesters: impl IntoIterator<Item = Address>) -> Self {
        let attesters = attesters.into_iter().map(|attester| (attester, Usage::Native)).collect();
        Self { chain_id, rollup, attesters }
    }
}
