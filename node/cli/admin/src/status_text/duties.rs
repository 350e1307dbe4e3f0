//! Formats the coming and the last duties, for `ollin status` and `ollin duties next`.

use ollin_schema::view::{ClusterStatus, ComingDuty, EpochDuties, NextDuties, SlotDuties};
use ollin_stake::display::date;

use super::Verbosity;
use super::builder::StatusTextBuilder;

/// The number of slots with a missed duty that the short status names.
const MISSES_SHOWN: usize = 3;

/// Appends the next and the last duties.
pub(super) fn overview(text: &mut StatusTextBuilder, status: &ClusterStatus, verbosity: Verbosity) {
    match &status.next_duties {
        Some(next) => first_duties(text, next),
        None => text.line("next duties", "shown with the admin key or the metrics key"),
    }
    text.line("last duties", &last_duties(&status.last_duties));
    let misses = status.last_duties.iter().rev().filter(|slot| slot.missed > 0).map(|slot| {
        let time = slot.slot_starts_at.map(|at| format!(" at {}", date(at))).unwrap_or_default();
        format!("{} missed in slot {}{time}", slot.missed, slot.slot)
    });
    match verbosity {
        Verbosity::Short => {
            let latest = Vec::from_iter(misses.take(MISSES_SHOWN));
            if !latest.is_empty() {
                text.line("", &format!("{}; see `ollin duties missed`", latest.join(", ")));
            }
        }
        Verbosity::Verbose => misses.for_each(|miss| text.line("", &miss)),
    }
}

/// Renders the output of `ollin duties next`.
pub(crate) fn render_next_duties(next: &NextDuties) -> String {
    let mut text = StatusTextBuilder::default();
    first_duties(&mut text, next);
    for rollup in &next.rollups {
        text.0.push('\n');
        text.line("rollup", &rollup.rollup.to_string());
        rollup.error.iter().for_each(|error| text.line("cannot be read", error));
        epoch(&mut text, "current epoch", &rollup.current, "this replica has not read L1 or the signing log yet");
        epoch(&mut text, "next epoch", &rollup.next, "it is usually decided by the current epoch's first checkpoint");
        let proposals = [&rollup.current, &rollup.next].into_iter().flat_map(|epoch| epoch.proposals.iter().flatten());
        let row = |duty: &ComingDuty| {
            vec![duty.slot.to_string(), date(duty.work_starts_at), date(duty.slot_starts_at), duty.attester.to_string()]
        };
        text.table("proposals", &["slot", "work begins", "slot begins", "attester"], &Vec::from_iter(proposals.map(row)));
    }
    text.0
}

fn first_duties(text: &mut StatusTextBuilder, next: &NextDuties) {
    let outlook = match next.no_duty_until {
        Some(until) => format!("none until {}", date(until)),
        None if next.rollups.is_empty() => "unknown, because this replica does not read L1".to_owned(),
        None if next.attestation.is_some() => "the cluster may be needed now".to_owned(),
        None => "unknown, so the cluster may be needed now".to_owned(),
    };
    text.line("next duties", &outlook);
    for (kind, duty) in [("attestation", next.attestation), ("proposal", next.proposal)] {
        duty.iter().for_each(|duty| {
            text.line("", &format!("{kind} in slot {}, with work from {}", duty.slot, date(duty.work_starts_at)))
        });
    }
}

fn epoch(text: &mut StatusTextBuilder, label: &str, epoch: &EpochDuties, why_unknown: &str) {
    text.line(label, &format!("{}, with work from {} to {}", epoch.epoch, date(epoch.work_starts_at), date(epoch.ends_at)));
    match epoch.attesters.as_deref() {
        None => text.line("", &format!("the committee is unknown: {why_unknown}")),
        Some([]) => text.line("", "none of the cluster's attesters is on the committee"),
        Some(attesters) => attesters.iter().for_each(|attester| text.line("", &format!("{attester} is on the committee"))),
    }
}

fn last_duties(slots: &[SlotDuties]) -> String {
    let Some(last) = slots.last() else { return "none since this replica started".to_owned() };
    let total = |count: fn(&SlotDuties) -> u64| slots.iter().map(count).fold(0, u64::saturating_add);
    format!("{} done and {} missed up to slot {}", total(|slot| slot.done), total(|slot| slot.missed), last.slot)
}
