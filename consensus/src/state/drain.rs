//! The names of the official nodes that an operator has drained. The log only stores them, and refuses no claim because of them
//! (safety rule R33).

use std::collections::BTreeSet;

use super::ReplicatedState;
use super::holder::NodeId;
use crate::primitives::rules::RulesVersion;

/// The maximum number of official nodes that can be drained at the same time.
pub const MAX_DRAINED_NODES: usize = 256;

/// The reason why the log cannot record that a node is drained, or is no longer drained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DrainRefusal {
    #[error(
        "version {version} of the rules is in force, and draining a node needs version {}: run `ollin cluster upgrade --all` first",
        RulesVersion::ROLLUPS
    )]
    Rules { version: RulesVersion },
    #[error(
        "{MAX_DRAINED_NODES} nodes are drained, which is the limit: run `ollin node drain NAME --undo` for a node that is gone"
    )]
    TooMany,
}

impl ReplicatedState {
    pub(crate) fn drained(&self) -> &BTreeSet<NodeId> {
        &self.drained
    }

    pub(super) fn drain_node(&mut self, node: &NodeId, drained: bool) -> Result<(), DrainRefusal> {
        if self.rules < RulesVersion::ROLLUPS {
            return Err(DrainRefusal::Rules { version: self.rules });
        }
        if !drained {
            self.drained.remove(node);
        } else if self.drained.len() < MAX_DRAINED_NODES {
            self.drained.insert(node.clone());
        } else if !self.drained.contains(node) {
            return Err(DrainRefusal::TooMany);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::drop_in::tests::word;

    #[test]
    fn the_drained_nodes_need_rules_version_6_are_bounded_and_survive_a_snapshot() {
        let (version, node) = (RulesVersion::LOGINS_AND_TIME, |number: usize| word(&format!("node-{number}")));
        let mut state = ReplicatedState { rules: version, ..ReplicatedState::default() };
        assert_eq!(state.drain_node(&node(0), true), Err(DrainRefusal::Rules { version }));
        state.rules = RulesVersion::ROLLUPS;
        (1..=MAX_DRAINED_NODES).for_each(|number| state.drain_node(&node(number), true).unwrap());
        assert_eq!([0, 1].map(|number| state.drain_node(&node(number), true)), [Err(DrainRefusal::TooMany), Ok(())]);
        state.drain_node(&node(1), false).unwrap();
        state.drain_node(&node(0), true).unwrap();
        let restored = ReplicatedState::decode(&state.encode()).unwrap();
        assert_eq!([0, 1].map(|number| restored.drained().contains(&node(number))), [true, false]);
    }
}
