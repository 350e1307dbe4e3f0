//! Checks rule R28 on each rollup, with the oracle that also judges real runs.

use std::collections::BTreeMap;
use std::time::Duration;

use ollin_guard::DutyKind;

use super::SimulationViolation;
use crate::invariant::{self, NodeSignature};
use crate::simulation::trace::{SimulationEvent, SimulationTrace};

/// Checks that one node has built each slot, and that no block was granted that it requested after it had signed the checkpoint.
///
/// A block that was asked for earlier may be answered later, for example after a retry. The rule permits that.
pub fn one_builder(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let mut signatures = BTreeMap::<_, Vec<_>>::new();
    for told in &story.events {
        if let SimulationEvent::NodeSigned { node, rollup, duty, asked_at } = told.event {
            let time = if duty.kind == DutyKind::CheckpointProposal { told.at } else { asked_at };
            signatures.entry(rollup).or_default().push((time, NodeSignature { node: node.to_owned(), duty }));
        }
    }
    let of_rollup = |(rollup, mut signatures): (_, Vec<(Duration, NodeSignature)>)| {
        signatures.sort_by_key(|(time, _)| *time);
        let signatures: Vec<_> = signatures.into_iter().map(|(_, signature)| signature).collect();
        invariant::one_builder(&signatures).into_iter().map(move |violation| SimulationViolation::Builders { rollup, violation })
    };
    signatures.into_iter().flat_map(of_rollup).collect()
}
