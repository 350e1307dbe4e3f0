//! The results of the probes of each node.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;

use crate::bypass::Bypass;
use crate::fallback::Fallback;

/// The results of a command's probes. Each is repeated only when its node has changed, because the hosts are read before every step.
#[derive(Default)]
pub struct BypassCache(pub(super) BTreeMap<String, ProbedNode>);

pub(super) struct ProbedNode {
    pub(super) state: ProbedState,
    /// The way in which the running node bypasses the cluster.
    pub(super) bypass: Option<Bypass>,
    pub(super) examination: Examination,
}

/// The facts of a node on which the results of the probes depend.
#[derive(PartialEq, Eq)]
pub(super) struct ProbedState {
    pub(super) database: Option<String>,
    pub(super) runs_without_cluster: bool,
    pub(super) needs_examination: bool,
    pub(super) has_been_moved: bool,
    /// The release that would run the probe. A host without Ollin's files runs none.
    pub(super) release: Option<String>,
}

/// The result of a look at a node's own files.
#[derive(Clone, Default)]
pub(super) struct Examination {
    pub(super) fallback: Fallback,
    /// All attesters for which the node could sign by itself, if they are known. The cluster may get further ones later.
    pub(super) attesters: Option<BTreeSet<Address>>,
}
