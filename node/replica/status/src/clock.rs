//! The warnings about the source of this replica's time (safety rule R7).

use ollin_clock::TimeSource;
use ollin_consensus::SlotDoubt;
use ollin_leader_policy::ChainHandles;
use ollin_schema::view::{StatusWarning, WarningCode};
use ollin_text::comma_separated;

/// Returns the verified time in Unix seconds, or the wall clock's while there is none.
pub(crate) fn best_time(chain: &ChainHandles) -> u64 {
    chain.horizon.advance().unwrap_or_else(ollin_clock::now).as_secs()
}

pub(crate) fn warnings(chain: &ChainHandles) -> Vec<StatusWarning> {
    let (reading, mut warnings) = (chain.horizon.read(), Vec::new());
    let mut warn = |code: WarningCode, message: String| warnings.push(StatusWarning { code, message });
    if !chain.horizon.is_schedule_confirmed() {
        let effect = match reading.time {
            Some(_) => "signs with another replica's time, and cannot close slots or change attesters",
            None => "cannot sign until L1 answers, because no other replica lends it a verified time",
        };
        warn(
            WarningCode::L1Missing,
            format!("L1 has not been usable since the start: this replica {effect}. See the log for the reason"),
        );
    } else if reading.doubt == Some(SlotDoubt::ClockJump) {
        let message = "this host's clock has jumped ahead by more than a slot, as after a restore from a snapshot. This replica grants \
                       nothing until the other replicas confirm its time, or eight slots have passed. Check all hosts' clocks";
        warn(WarningCode::ClockSkew, message.to_owned());
    } else if reading.is_outvoted {
        let message = "this host's clock is more than a slot from the time on which the other replicas agree, so this replica grants \
                       nothing. Set the clock, and check NTP";
        warn(WarningCode::ClockSkew, message.to_owned());
    } else if reading.source == TimeSource::Borrowed {
        let message = "L1 has not confirmed this host's clock: this replica signs with another replica's time, and cannot close \
                       slots or change attesters. Check that the L1 endpoints deliver new blocks";
        warn(WarningCode::TimeBorrowed, message.to_owned());
    } else if reading.source == TimeSource::OldBlock {
        let message = "this host's clock was set back, and only old L1 blocks agree with it: this replica cannot close slots or \
                       change attesters. Check the clock, and that the L1 endpoints deliver new blocks";
        warn(WarningCode::ClockSkew, message.to_owned());
    }
    if !reading.endpoints_ahead.is_empty() {
        // Warnings are public, so they name an endpoint by its position and not by its host.
        let positions = comma_separated(reading.endpoints_ahead.iter().map(|position| position + 1));
        let subject = match reading.endpoints_ahead.len() {
            1 => format!("endpoint {positions} of ETHEREUM_HOSTS is"),
            _ => format!("endpoints {positions} of ETHEREUM_HOSTS are"),
        };
        let effect = match reading.time {
            Some(_) => "Signing goes on with the other endpoints, but no slots can be closed and no attester can be changed",
            None => "Too few other endpoints agree with the clock, so this replica grants nothing",
        };
        let message = format!(
            "{subject} more than a slot ahead of this host's clock. {effect}. Check the clock, \
             above all after a restore from a snapshot. If it is right, remove each such endpoint"
        );
        warn(WarningCode::L1EndpointAhead, message);
    }
    warnings
}
