//! Checks rules R7, R31 and R32: on every rollup, a key signs only after its floor, within the horizon and up to its release.
//!
//! The limits are computed from the commands and the schedules, and never read from the log.

use std::time::Duration;

use alloy_primitives::Address;
use ollin_guard::Duty;
use ollin_protocol::units::Slot;

use super::SimulationViolation;
use crate::simulation::drop_in::rollup::{START, UNNAMED};
use crate::simulation::drop_in::{EndpointFault, LEAVING_KEY, OperatorCommand};
use crate::simulation::fault::SimulatedFault;
use crate::simulation::trace::{SimulationEvent, SimulationTrace, TimedEvent};

/// Returns a violation for each signature outside the limits.
pub fn slot_limits(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let violation = |told: &TimedEvent| {
        let SimulationEvent::Signed { host, rollup, duty, .. } = told.event else { return None };
        let reason = if rollup == UNNAMED {
            "R32: the signature does not name its rollup"
        } else if duty.slot > story.rollups.slot_being_built(rollup, START + told.at) && !has_time_ahead(story, told.at) {
            "R7: the slot is beyond the horizon"
        } else if Some(duty.slot) <= floor(story, rollup, duty) {
            "R31: an earlier signer may have signed the duty"
        } else if last_slot(story, rollup, duty.attester, told.at).is_some_and(|last| duty.slot > last) {
            "R31: the key was released"
        } else {
            return None;
        };
        Some(SimulationViolation::OutsideLimits { reason, rollup, duty, host, at: told.at })
    };
    story.events.iter().filter_map(violation).collect()
}

/// Checks whether a clock or an endpoint has been ahead before `now`, by so little that it may pass for the true time.
fn has_time_ahead(story: &SimulationTrace, now: Duration) -> bool {
    use SimulatedFault::{Drift, Endpoints, WrongClock};
    let is_ahead = |fault: &SimulatedFault| {
        matches!(fault, Drift { .. } | WrongClock { by_ms: 1.., .. } | Endpoints { fault: EndpointFault::Ahead(..60), .. })
    };
    story.faults().any(|(at, fault)| at <= now && is_ahead(fault))
}

/// Returns the verified time and the slot of each submission of `wanted`. Any of them may be the one that has committed.
fn submissions(story: &SimulationTrace, wanted: OperatorCommand) -> impl Iterator<Item = (Duration, Slot)> {
    story.events.iter().filter_map(move |told| match told.event {
        SimulationEvent::CommandSubmitted { command, time, limit, .. } if command == wanted => Some((time, limit)),
        _ => None,
    })
}

/// Returns the last slot that another signer may have worked on when the cluster added the rollup or the duty's key.
fn floor(story: &SimulationTrace, rollup: Address, duty: Duty) -> Option<Slot> {
    let added_at = |command| submissions(story, command).map(|(time, _)| time).min();
    let key_added_at = added_at(OperatorCommand::AddKey(duty.attester)).filter(|_| duty.attester != LEAVING_KEY);
    // Another signer's clock may be a slot ahead.
    Some(
        story
            .rollups
            .slot_being_built(rollup, added_at(OperatorCommand::AddRollup(rollup)).max(key_added_at)? + story.rollups.slot()),
    )
}

/// Returns the last slot of `rollup` for a key that was released before `now`, unless a quorum may have forgotten the release.
fn last_slot(story: &SimulationTrace, rollup: Address, key: Address, now: Duration) -> Option<Slot> {
    let release = OperatorCommand::ReleaseKey(key);
    let done = story.events.iter().position(|told| told.at < now && told.event == SimulationEvent::CommandDone(release))?;
    let loses_data =
        |told: &TimedEvent| matches!(told.event, SimulationEvent::DiskLostData { .. } | SimulationEvent::CloneWasAhead { .. });
    if story.quorum_lost_data_at().is_some() && story.events[done..].iter().any(loses_data) {
        return None;
    }
    // The command's slot includes the one by which nodes build ahead, so it begins when the last slot of the present ends.
    let end = story.rollups.first().slot_start(submissions(story, release).map(|(_, limit)| limit).max()?) - 1;
    Some(story.rollups.of(rollup).slot_at(end)?.saturating_add(1))
}
