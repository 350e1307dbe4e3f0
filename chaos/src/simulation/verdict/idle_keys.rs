//! Checks rule R37: a key is added only if no other signer of it has been on L1 for more than two slots.

use super::SimulationViolation;
use crate::simulation::drop_in::{OperatorCommand, first_checkpoint_time};
use crate::simulation::fault::SimulatedFault;
use crate::simulation::trace::{SimulationEvent, SimulationTrace, TimedEvent};

/// Checks each submitted addition of a key against the time at which the key's other signer really began.
pub fn idle_keys(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let schedule = story.rollups.first();
    let max_unnoticed_s = 2 * schedule.slot_duration + schedule.ethereum_slot_duration;
    let violation = |told: &TimedEvent| {
        let SimulationEvent::CommandSubmitted { host, command: OperatorCommand::AddKey(key), time, .. } = told.event else {
            return None;
        };
        let (since, _) = story.faults().find(|(_, fault)| **fault == SimulatedFault::OtherSigner { key })?;
        let is_old = first_checkpoint_time(schedule, since) + max_unnoticed_s < time.as_secs();
        is_old.then_some(SimulationViolation::KeyAtWork { key, host, at: told.at, since })
    };
    story.events.iter().filter_map(violation).collect()
}
