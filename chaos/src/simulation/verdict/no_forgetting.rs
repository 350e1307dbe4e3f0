//! Checks invariant S3: an acknowledged claim is never lost, and the floor, watermark and closed slot never decrease.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use alloy_primitives::Address;
use ollin_guard::{Duty, SetupPhase};
use ollin_protocol::units::Slot;

use super::SimulationViolation;
use crate::simulation::trace::{SimulationEvent, SimulationTrace, SlotLimits, StateSample};

/// Checks that every signed duty is still bound to its root at the end of the run, unless the watermark has passed its slot. Also
/// checks that the floor, watermark and closed slot never decrease along the log, on any machine.
///
/// If a quorum of disks lost data, the cluster may have lost a binding. The duty's slot must then be closed or at or below the
/// floor, so that it cannot be bound again.
///
/// A log that was rolled back to before the cluster's creation is accepted, because it is still sealed and binds nothing.
/// Creating the cluster again sets a floor that covers all slots that have begun (safety rule R9).
pub fn no_forgetting(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let mut findings = forgotten(story);
    let states = states(story);
    findings.extend(fallen("floor", &states, |lines| lines.floor));
    findings.extend(fallen("watermark", &states, |lines| lines.watermark));
    findings.extend(fallen("closed slot", &states, |lines| lines.closed));
    findings
}

fn forgotten(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let (mut is_open, mut bound, mut limits) = (None, BTreeMap::new(), BTreeMap::new());
    for told in &story.events {
        if let SimulationEvent::Final { phase, rollup, bound: duties, lines, .. } = &told.event {
            is_open = Some(*phase == SetupPhase::Open);
            bound.extend(duties.iter().map(|(duty, root)| ((*rollup, *duty), *root)));
            limits.insert(*rollup, *lines);
        }
    }
    let may_forget = story.quorum_lost_data_at().is_some();
    if is_open.is_none_or(|is_open| may_forget && !is_open) {
        return Vec::new();
    }
    let signed = story.events.iter().filter_map(|told| match &told.event {
        SimulationEvent::Signed { rollup, duty, root, .. } => Some(((*rollup, *duty), *root)),
        _ => None,
    });
    // If a quorum lost data, a missing binding is harmless where no new claim is granted. A lost rollup grants none at all.
    let must_be_kept = |(rollup, duty): &(Address, Duty)| match limits.get(rollup) {
        Some(lines) => Some(duty.slot) > lines.watermark.max(lines.closed.max(lines.floor).filter(|_| may_forget)),
        None => !may_forget,
    };
    let signed: BTreeSet<_> = signed.collect();
    let lost = signed.into_iter().filter(|(key, root)| must_be_kept(key) && bound.get(key) != Some(root));
    lost.map(|(key, root)| SimulationViolation::Forgotten { duty: key.1, root, bound: bound.get(&key).copied() }).collect()
}

/// Returns one sampled state per log index. Samples taken after a quorum may have lost entries are left out.
fn states(story: &SimulationTrace) -> BTreeMap<u64, StateSample> {
    let end = story.quorum_lost_data_at().unwrap_or(Duration::MAX);
    let states = story.events.iter().take_while(|told| told.at < end).filter_map(|told| match told.event {
        SimulationEvent::Sampled { state, .. } => Some((state.digest.index, state)),
        _ => None,
    });
    states.collect()
}

fn fallen(
    name: &'static str,
    states: &BTreeMap<u64, StateSample>,
    line: fn(&SlotLimits) -> Option<Slot>,
) -> Option<SimulationViolation> {
    let pairs = states.iter().zip(states.iter().skip(1));
    let fell = pairs.into_iter().find(|((_, before), (_, after))| line(&after.lines) < line(&before.lines));
    fell.map(|((earlier, before), (later, after))| SimulationViolation::SlotLimitDecreased {
        line: name,
        earlier: *earlier,
        before: line(&before.lines),
        later: *later,
        after: line(&after.lines),
    })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::fixture::{duty, root, sampled, signed, story, taken};
    use super::*;
    use crate::simulation::payload::ROLLUP;
    use crate::simulation::trace::HostId;

    fn end(bound: Vec<(u64, u8)>, watermark: Option<u64>, closed: Option<u64>) -> SimulationEvent {
        let bound = bound.into_iter().map(|(slot, byte)| (duty(slot), root(byte))).collect();
        let lines = SlotLimits { floor: None, watermark: watermark.map(Slot::new), closed: closed.map(Slot::new) };
        SimulationEvent::Final { host: HostId(1), rollup: ROLLUP, phase: SetupPhase::Open, bound, lines }
    }

    #[test]
    fn a_signed_root_missing_from_the_final_state_is_a_violation_unless_it_was_pruned() {
        let left = |end| story([(1, signed(1, 7, 0xaa)), (2, end)]);
        assert_eq!(no_forgetting(&left(end(vec![(7, 0xaa)], None, None))), []);
        assert_eq!(no_forgetting(&left(end(Vec::new(), Some(7), None))), []);
        for bad in [end(Vec::new(), None, None), end(Vec::new(), Some(6), None), end(vec![(7, 0xbb)], None, None)] {
            assert_matches!(no_forgetting(&left(bad))[..], [SimulationViolation::Forgotten { .. }]);
        }
        let closed = no_forgetting(&left(end(Vec::new(), None, Some(7))));
        assert_matches!(closed[..], [SimulationViolation::Forgotten { .. }], "closing excuses nobody whose disks were honest");
    }

    #[test]
    fn a_claim_lost_by_a_quorum_is_a_violation_unless_the_closed_slot_or_floor_covers_it() {
        let left = |hosts: [u64; 2], end| {
            let [first, second] = hosts.map(|host| taken(host, host));
            story([(1, signed(1, 7, 0xaa)), (2, first), (3, second), (4, end)])
        };
        assert_eq!(no_forgetting(&left([1, 2], end(Vec::new(), None, Some(7)))), []);
        let anew = |floor| {
            let lines = SlotLimits { floor: Some(Slot::new(floor)), watermark: None, closed: None };
            no_forgetting(&left(
                [1, 2],
                SimulationEvent::Final { host: HostId(1), rollup: ROLLUP, phase: SetupPhase::Open, bound: Vec::new(), lines },
            ))
        };
        assert_eq!((anew(7).len(), anew(6).len()), (0, 1), "the cluster was created anew above what it had signed, or not");
        let open = no_forgetting(&left([1, 2], end(Vec::new(), None, Some(6))));
        assert_matches!(open[..], [SimulationViolation::Forgotten { .. }], "it could be bound anew");
        let one = no_forgetting(&left([1, 1], end(Vec::new(), None, Some(7))));
        assert_matches!(one[..], [SimulationViolation::Forgotten { .. }], "a quorum remembered it");
    }

    #[test]
    fn a_claim_missing_from_an_unopened_guard_is_allowed_only_if_a_quorum_lost_its_disks() {
        let left = |phase, hosts: [u64; 2]| {
            let [first, second] = hosts.map(|host| taken(host, host));
            let end = SimulationEvent::Final {
                host: HostId(1),
                rollup: ROLLUP,
                phase,
                bound: Vec::new(),
                lines: SlotLimits::default(),
            };
            no_forgetting(&story([(1, signed(1, 7, 0xaa)), (2, first), (3, second), (4, end)]))
        };
        for sealed in [SetupPhase::Unbound, SetupPhase::Bound, SetupPhase::Imported] {
            assert_eq!(left(sealed, [1, 2]), []);
            assert_matches!(
                left(sealed, [1, 1])[..],
                [SimulationViolation::Forgotten { .. }],
                "a quorum remembered that it was created"
            );
        }
        assert_matches!(left(SetupPhase::Open, [1, 2])[..], [SimulationViolation::Forgotten { .. }], "it could be bound anew");
    }

    #[test]
    fn a_decreasing_floor_slot_is_a_violation_unless_a_quorum_lost_its_disks() {
        let rises = story([(1, sampled(1, 5, 1, 3)), (2, sampled(2, 9, 2, 4)), (3, sampled(1, 5, 1, 3))]);
        assert_eq!(no_forgetting(&rises), []);
        let falls = || [(1, sampled(1, 9, 1, 3)), (6, sampled(2, 5, 2, 4))];
        assert_matches!(
            no_forgetting(&story(falls()))[..],
            [SimulationViolation::SlotLimitDecreased { line: "floor", earlier: 5, later: 9, .. }]
        );
        let [first, second] = falls();
        let forgotten = story([first, (2, taken(1, 1)), (3, taken(2, 2)), second]);
        assert_eq!(no_forgetting(&forgotten), [], "another history");
    }
}
