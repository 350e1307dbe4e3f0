//! Finds the replicas whose clock is wrong, and those whose L1 blocks arrive late.
//!
//! The measured offsets between the clocks decide if they can. Otherwise a replica's offset is estimated from the time at which it
//! first sees an L1 block, and a late endpoint then looks like a clock that is ahead.

use super::{ClusterBaseline, FitnessClass, FitnessProblem, HealthReport};

/// The offset from the other replicas' clocks above which a replica counts as degraded. Official peers tolerate only half a
/// second. The limit here is higher because neither the measured nor the estimated offset is that precise.
const CLOCK_DEGRADED_MS: u64 = 2_000;
/// The lowest plausible delay between an L1 block's timestamp and the time at which a replica first sees the block. A replica
/// that measures less has a clock that is behind.
const TOO_EARLY_MS: i64 = -500;
/// The offset from the other replicas' clocks above which a replica counts as unable to lead. If an L1 slot is longer than this,
/// its length is the limit instead.
const CLOCK_UNABLE_MS: u64 = 6_000;

/// Returns the median of the delays with which the replicas see L1's blocks.
pub(super) fn usual_delay_ms(mut delays: Vec<i64>) -> Option<i64> {
    delays.sort_unstable();
    match delays[..] {
        [] | [_] => None,
        // A block cannot be seen before its timestamp. The replica with the `early` delay has a clock that is behind, so use
        // the other replica's delay.
        [early, late] if early < TOO_EARLY_MS && late >= TOO_EARLY_MS => Some(late),
        // With an even count, take the lower median. Seeing a block late is more likely than having a clock that is behind.
        _ => delays.get((delays.len() - 1) / 2).copied(),
    }
}

/// Returns the median of the clocks' offsets, if most clocks agree with it.
pub(super) fn majority_offset_ms(mut offsets: Vec<i64>) -> Option<i64> {
    offsets.sort_unstable();
    let median = *offsets.get(offsets.len() / 2)?;
    let agreeing = offsets.iter().filter(|offset| offset.abs_diff(median) <= CLOCK_DEGRADED_MS).count();
    (agreeing * 2 > offsets.len()).then_some(median)
}

pub(super) fn wrong_clock(report: &HealthReport, baseline: &ClusterBaseline) -> Option<(FitnessClass, FitnessProblem)> {
    let measured = report.clock_offset_ms.zip(baseline.clock_offset_ms).map(|(own, right)| own.saturating_sub(right));
    let offset_ms = measured.or_else(|| extra_delay_ms(report, baseline))?;
    Some((class_of(offset_ms.unsigned_abs(), baseline)?, FitnessProblem::Clock { offset_ms }))
}

pub(super) fn late_l1(report: &HealthReport, baseline: &ClusterBaseline) -> Option<(FitnessClass, FitnessProblem)> {
    let late_ms = u64::try_from(extra_delay_ms(report, baseline)?).ok().filter(|_| wrong_clock(report, baseline).is_none())?;
    Some((class_of(late_ms, baseline)?, FitnessProblem::L1Late { late_ms }))
}

fn extra_delay_ms(report: &HealthReport, baseline: &ClusterBaseline) -> Option<i64> {
    Some(report.l1_head_delay_ms?.saturating_sub(baseline.l1_head_delay_ms?))
}

fn class_of(deviation_ms: u64, baseline: &ClusterBaseline) -> Option<FitnessClass> {
    if deviation_ms > CLOCK_UNABLE_MS.max(baseline.l1_slot_ms) {
        return Some(FitnessClass::Unable);
    }
    (deviation_ms > CLOCK_DEGRADED_MS).then_some(FitnessClass::Degraded)
}

#[cfg(test)]
mod tests {
    use super::FitnessProblem::{Clock, L1Late};
    use super::*;

    /// Returns the problem of each replica, given its clock's measured offset and the delay of its L1 blocks by that clock.
    fn problems<const N: usize>(replicas: [(Option<i64>, i64); N]) -> [Option<FitnessProblem>; N] {
        let reports = replicas.map(|(clock_offset_ms, delay_ms)| HealthReport {
            clock_offset_ms,
            l1_head_delay_ms: Some(delay_ms),
            ..HealthReport::default()
        });
        let baseline = ClusterBaseline::of(reports.iter(), 12_000, 100);
        reports.map(|report| wrong_clock(&report, &baseline).or(late_l1(&report, &baseline)).map(|(_, problem)| problem))
    }

    #[test]
    fn a_late_endpoint_counts_against_no_clock_and_no_other_replica() {
        let [timely, late] = [300, 9_300].map(|delay_ms| (Some(0), delay_ms));
        assert_eq!(problems([timely, late, late]), [None, None, None]);
        assert_eq!(problems([timely, timely, late]), [None, None, Some(L1Late { late_ms: 9_000 })]);
        assert_eq!(problems([timely, late]), [None, Some(L1Late { late_ms: 9_000 })]);
    }

    #[test]
    fn a_clock_that_is_behind_is_found_although_a_late_endpoint_hides_it() {
        let others = (Some(9_000), 300);
        assert_eq!(problems([(Some(0), 300), others, others]), [Some(Clock { offset_ms: -9_000 }), None, None]);
    }

    #[test]
    fn l1_decides_between_two_clocks_and_beside_a_replica_that_cannot_be_measured() {
        let right = (Some(0), 300);
        assert_eq!(problems([right, (Some(9_000), 9_300)]), [None, Some(Clock { offset_ms: 9_000 })]);
        assert_eq!(problems([right, right, (None, 9_300)]), [None, None, Some(Clock { offset_ms: 9_000 })]);
    }
}
