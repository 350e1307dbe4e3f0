//! Checks rule R28: with official nodes of versions 5 and 6, only one node builds a slot, and it signs no block after the slot's
//! checkpoint.

use std::collections::BTreeMap;

use ollin_guard::{Duty, DutyKind};

use crate::Violation;

/// A signature that an official node obtained and may send.
///
/// The test that drives the nodes collects these values. Outlet records cannot supply them, because the records do not name nodes
/// and the keys may be stored on the nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSignature {
    /// The name of the official node's process that obtained the signature. It is unique to the process, even if two nodes are
    /// configured with the same `VALIDATOR_HA_NODE_ID`.
    pub node: String,
    pub duty: Duty,
}

/// Returns a violation for each block or checkpoint that was signed by an official node other than the slot's first signer, and
/// for each block that was signed after its slot's checkpoint.
///
/// `signatures` are in the order in which the nodes obtained them. If a node has several requests in flight, a block takes the
/// place of its request instead.
pub fn one_builder(signatures: &[NodeSignature]) -> Vec<Violation> {
    let mut builders = BTreeMap::new();
    let mut violations = Vec::new();
    for NodeSignature { node, duty } in signatures {
        let is_checkpoint = duty.kind == DutyKind::CheckpointProposal;
        if !is_checkpoint && !matches!(duty.kind, DutyKind::BlockProposal { .. }) {
            continue;
        }
        let (builder, has_checkpoint) = builders.entry((duty.attester, duty.slot)).or_insert((node, false));
        if *builder != node {
            violations.push(Violation::TwoBuilders { duty: *duty, first: (*builder).clone(), second: node.clone() });
        } else if *has_checkpoint && !is_checkpoint {
            violations.push(Violation::BlockAfterCheckpoint { duty: *duty, node: node.clone() });
        }
        *has_checkpoint |= is_checkpoint;
    }
    violations
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use alloy_primitives::Address;
    use ollin_protocol::units::{BlockIndex, Slot};

    use super::*;

    const CHECKPOINT: DutyKind = DutyKind::CheckpointProposal;

    const fn block(index: u64) -> DutyKind {
        DutyKind::BlockProposal { index: BlockIndex::new(index) }
    }

    fn judged(history: &[(&str, u64, DutyKind)]) -> Vec<Violation> {
        let signature = |&(node, slot, kind): &(&str, u64, DutyKind)| NodeSignature {
            node: node.to_owned(),
            duty: Duty { slot: Slot::new(slot), kind, attester: Address::ZERO },
        };
        one_builder(&history.iter().map(signature).collect::<Vec<_>>())
    }

    #[test]
    fn two_nodes_may_build_different_slots_and_attest_to_each_others_slots() {
        let history =
            [("a", 1, block(0)), ("b", 2, block(0)), ("a", 1, block(1)), ("a", 1, CHECKPOINT), ("b", 1, DutyKind::Attestation)];
        assert_eq!(judged(&history), []);
    }

    #[test]
    fn a_second_builder_in_a_slot_or_a_block_after_the_checkpoint_is_a_violation() {
        for second in [block(0), block(1), CHECKPOINT] {
            assert_matches!(judged(&[("a", 1, block(0)), ("b", 1, second)])[..], [Violation::TwoBuilders { .. }]);
        }
        let late = judged(&[("a", 1, block(0)), ("a", 1, CHECKPOINT), ("a", 1, block(1))]);
        assert_matches!(late[..], [Violation::BlockAfterCheckpoint { .. }]);
    }
}
