//! The warning about a replica that waits for the processor. Such a replica misses its own timeouts, and would otherwise blame the
//! network or L1 for that.

use ollin_consensus::Slowness;
use ollin_schema::view::{ClusterStatus, L1Section, RestartEffect, StatusWarning, WarningCause, WarningCode};

/// The greatest age of L1's head, in seconds, that waits for the processor explain. An older head is a fault of its own.
const MAX_EXPLAINED_HEAD_AGE_S: i64 = 60;

/// Checks whether waits for the processor explain late blocks and failed requests to L1.
pub(crate) fn explains_l1_delays(slowness: &Slowness, l1: &L1Section) -> bool {
    slowness.waits_for_processor && l1.clock_skew_s.is_some_and(|age_s| (0..=MAX_EXPLAINED_HEAD_AGE_S).contains(&age_s))
}

/// Puts one warning in the place of those that it explains, if this replica waits for the processor. A fault behind them may be real,
/// so the new warning holds a restart of the other replicas if one of them did.
pub(crate) fn replace_warnings(status: &mut ClusterStatus, slowness: &Slowness) {
    if !slowness.waits_for_processor {
        return;
    }
    let is_l1_explained = explains_l1_delays(slowness, &status.l1);
    let explained = Vec::from_iter(status.warnings.extract_if(.., |StatusWarning { code, .. }| {
        let causes = code.meaning().explained_by;
        causes.contains(&WarningCause::BusyHost) || (is_l1_explained && causes.contains(&WarningCause::BusyHostAtL1))
    }));
    let holds_restart = explained.iter().any(|warning| warning.code.meaning().restart == RestartEffect::HoldsRestart);
    let code = if holds_restart { WarningCode::StarvedHost } else { WarningCode::BusyHost };
    // Without its warning `unreachable`, a member that does not answer needs its own line among the reasons.
    status.unreachable_members.clear();
    let message = format!(
        "this replica waits for the processor again and again, for about {} ms, so its duties take longer: give it a larger share \
         of the processor, or move other work off its host",
        slowness.stall.as_millis()
    );
    status.warnings.insert(0, StatusWarning { code, message });
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::WarningCode::{
        BusyHost, Frozen, L1Endpoint, NotReached, PathFails, PortsClosed, StarvedHost, TimeBorrowed, Unreachable,
    };
    use super::*;
    use ollin_judgement::sample::well;

    const BUSY: Slowness =
        Slowness { round_trip: None, sync: None, stall: Duration::from_millis(450), waits_for_processor: true };

    fn shown(codes: &[WarningCode], slowness: &Slowness, head_age_s: Option<i64>) -> Vec<WarningCode> {
        let mut status = well();
        status.l1.clock_skew_s = head_age_s;
        status.warnings.extend(codes.iter().map(|code| StatusWarning { code: code.clone(), message: String::new() }));
        replace_warnings(&mut status, slowness);
        status.warnings.into_iter().map(|warning| warning.code).collect()
    }

    #[test]
    fn a_busy_replica_shows_one_warning_in_place_of_those_that_blame_the_network_or_l1() {
        let blaming = [PathFails, NotReached, Unreachable, L1Endpoint, TimeBorrowed];
        assert_eq!(shown(&blaming, &BUSY, Some(14)), [StarvedHost], "a restart must still wait");
        assert_eq!(shown(&[], &BUSY, Some(14)), [BusyHost]);
        assert_eq!(shown(&blaming, &Slowness { waits_for_processor: false, ..BUSY }, Some(14)), blaming);
    }

    #[test]
    fn a_busy_replica_still_warns_of_an_outage_of_l1_and_of_what_stops_its_signing() {
        for head_age_s in [None, Some(61), Some(-30)] {
            assert_eq!(shown(&[L1Endpoint], &BUSY, head_age_s), [BusyHost, L1Endpoint]);
        }
        assert_eq!(shown(&[Frozen, PortsClosed], &BUSY, Some(0)), [BusyHost, Frozen, PortsClosed]);
    }
}
