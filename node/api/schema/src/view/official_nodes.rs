//! The section of the cluster status about the official nodes that sign through the cluster.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_protocol::official::Family;
use serde::{Deserialize, Serialize};

use super::StatusWarning;

/// The cluster's drop-in attesters, and the activity at this replica's database and signer ports since it started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfficialNodesSection {
    /// The family of the official nodes, or `null` until the first drop-in attester is bound.
    pub family: Option<Family>,
    /// The versions of the official node, within the cluster's family, whose SQL statements the database port supports.
    pub releases: Option<String>,
    /// The database name that the official nodes must use in their database URL.
    pub database: String,
    /// The drop-in attesters, whose duties the official nodes perform.
    pub attesters: Vec<Address>,
    /// True if this replica currently accepts connections from official nodes.
    pub ports_open: bool,
    /// The reason why the database and signer ports are closed, if they are.
    pub closed_because: Option<String>,
    /// True if the ports are closed because no leader confirms this replica's requests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_leader: bool,
    /// The official nodes that have sent requests to this replica, most recent first. *Admin only.*
    pub nodes: Vec<OfficialNode>,
    /// The logins that have reached this replica in the last ten seconds. A reader without the admin key gets a hash of each name.
    #[serde(default)]
    pub reaching_logins: BTreeSet<String>,
    /// The official nodes that any replica has heard, and whose login still exists.
    pub liveness: Vec<KnownNode>,
    /// The attesters for which no live node may sign, or `null` if this replica cannot tell.
    pub without_node: Option<AttestersWithoutNode>,
    /// The names of the official nodes that an operator has drained. *Admin only.*
    pub drained: Vec<String>,
    /// The official nodes whose claims for block 0 and for votes wait for another node at this replica. *Admin only.*
    pub standby: Vec<StandbyNode>,
    /// The requests that this replica refused, grouped by reason. *Admin only.*
    pub refusals: Vec<OfficialRefusal>,
    /// The number of milliseconds by which an official node's recent claim arrived too early, judged by this replica's clock.
    pub asked_early_ms: Option<u64>,
    /// True if this replica watches L1 for foreign signatures, that is, signatures by our attesters that have no claim in the
    /// signing log.
    pub looks_for_foreign: bool,
    /// The same list as the `advice` of the whole status.
    pub advice: Vec<StatusWarning>,
}

impl OfficialNodesSection {
    /// Checks whether some attester may lack a live node although this replica counts none, as on a witness.
    pub fn are_nodes_unjudged(&self) -> bool {
        !self.attesters.is_empty() && self.without_node.is_none()
    }
}

/// An official node that has sent a request to this replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfficialNode {
    /// The node's name, from its `VALIDATOR_HA_NODE_ID` setting.
    pub node: String,
    /// The Unix time of the node's last request, in milliseconds.
    pub last_asked_ms: u64,
}

/// An official node that some replica has heard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownNode {
    /// The node's name, from its `VALIDATOR_HA_NODE_ID` setting. *Only with the admin key or the metrics key.*
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The node's name in the secrets file. *Admin only.*
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<String>,
    /// True if the node was heard within three of its periods. That shows a running process, and not that it is in sync.
    pub alive: bool,
    pub drained: bool,
    /// The Unix time of the node's last request, in seconds. It is *only shown with a key*, because it reveals a current claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heard_at: Option<u64>,
    /// The interval of the statement that the node sends even without duties.
    pub period_s: u64,
    /// The rollups on which the node runs. A node that has named none yet counts for all.
    pub rollups: Vec<Address>,
    /// The number of the node's peers, if its companion reports them.
    pub peers: Option<u32>,
    /// The reason why the node cannot work although it is alive, with the remedy.
    pub problem: Option<String>,
    /// The machine-readable code of that reason: `not_answering`, `behind_l1`, `stuck_state` or `no_peers`.
    pub problem_code: Option<String>,
}

/// The unreleased drop-in attesters that lack a working node, on a rollup with their stake or their duties.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttestersWithoutNode {
    pub count: usize,
    /// The number of those that are on a current or a next committee.
    pub on_committee: usize,
    /// The rollups that lack a node for some of them, although that attester has a node on another rollup.
    pub rollups: Vec<Address>,
    /// Their addresses. *Admin only.*
    pub attesters: Vec<Address>,
}

/// An official node that is on standby.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StandbyNode {
    /// The node's name, from its `VALIDATOR_HA_NODE_ID` setting.
    pub node: String,
    /// The machine-readable code of the reason: `drained`, `not_attesting`, `cannot_work`, `unfinished_slot` or `not_landed`.
    pub reason: String,
    /// The human-readable reason, with the remedy.
    pub message: String,
}

/// A summary of the official nodes' requests that were refused for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfficialRefusal {
    /// The machine-readable code of the reason.
    pub reason: String,
    pub count: u64,
    /// The human-readable message of the latest refusal.
    pub last: String,
    /// The Unix time of the latest refusal, in milliseconds.
    pub last_ms: u64,
}
