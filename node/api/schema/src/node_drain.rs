//! The request and the response of `POST /nodes/drain`, which keeps an official node from building slots.

use serde::{Deserialize, Serialize};

/// A request about the drain of one official node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeDrainRequest {
    /// The node's name, from its `VALIDATOR_HA_NODE_ID` setting.
    pub node: String,
    pub action: NodeDrainAction,
}

/// The change that a [`NodeDrainRequest`] makes. Only the leader makes changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeDrainAction {
    /// The node is drained, provided that a replica has heard it recently. This catches a mistyped name.
    Drain,
    /// The node is drained, whether or not it has been heard.
    DrainUnseen,
    Undo,
    /// Nothing is changed.
    Show,
}

/// The state of an official node after a [`NodeDrainRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeDrainState {
    pub node: String,
    pub drained: bool,
    /// The time until all slots have ended in which the node holds block 0 or a vote, or `null` if there is no such slot.
    pub busy_for_s: Option<u64>,
}
