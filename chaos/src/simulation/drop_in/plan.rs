//! Generates the faults and commands that only a run in drop-in mode has.
//!
//! Some faults are dangerous only together, such as a restore and a clock that lags. Those are drawn in groups, with random times.

use std::time::Duration;

use rand::RngExt;

use super::endpoints::ENDPOINT_COUNT;
use super::rollup::{FAST, RollupSchedules, SLOW, UNNAMED};
use super::{EndpointFault, EndpointSelection, LEAVING_KEY, NEW_KEYS, OperatorCommand};
use crate::simulation::fault::SimulatedFault;
use crate::simulation::mode::SimulatedMode;
use crate::simulation::plan::{FaultGenerator, FaultSchedule, founding_hosts};

const MODE: SimulatedMode = SimulatedMode::DropIn;

/// Returns the faults with which all hosts are restored from a backup that is `by` old, together with their clocks.
pub(super) fn restore_with_clocks(by: Duration, down: Duration) -> Vec<SimulatedFault> {
    let by_ms = -i64::try_from(by.as_millis()).unwrap_or(i64::MAX);
    let clocks = founding_hosts().map(|host| SimulatedFault::WrongClock { host, by_ms });
    clocks.chain([SimulatedFault::AllRolledBack { by, down }]).collect()
}

impl FaultGenerator {
    /// Adds the operator's commands. Most rollups are added early, so that backups contain them.
    pub(in crate::simulation) fn commands(&mut self, faults: &mut FaultSchedule) {
        for rollup in [FAST, SLOW] {
            if self.random.random_ratio(2, 3) {
                faults.push((self.ms(2_000, 5_000), SimulatedFault::Command(OperatorCommand::AddRollup(rollup))));
            }
        }
        let [add, release] = [OperatorCommand::AddKey, OperatorCommand::ReleaseKey].map(|command| command(LEAVING_KEY));
        for command in [FAST, SLOW, UNNAMED].map(OperatorCommand::AddRollup).into_iter().chain([release, add]) {
            if self.random.random_ratio(1, 3) {
                faults.push((self.fault_time(), SimulatedFault::Command(command)));
            }
        }
        for key in NEW_KEYS {
            let at = self.fault_time();
            faults.push((at, SimulatedFault::Command(OperatorCommand::AddKey(key))));
            if self.random.random_ratio(1, 3) {
                faults.push((at.saturating_sub(self.ms(0, 12_000)), SimulatedFault::OtherSigner { key }));
                let seconds = self.random.random_range(2..20);
                let fault = if self.coin() { EndpointFault::Lags(seconds) } else { EndpointFault::LogsLag(seconds) };
                let selection = EndpointSelection { host: None, count: 1 };
                faults.push((
                    at.saturating_sub(self.ms(1, 2_000)),
                    SimulatedFault::Endpoints { selection, fault, down: self.ms(2_000, 9_000) },
                ));
            }
        }
    }

    /// Adds a restore of all hosts from one backup. Most often their clocks and some of their L1 endpoints go back too, and the
    /// clocks are corrected a little later.
    pub(in crate::simulation) fn restore_of_all(&mut self, faults: &mut FaultSchedule) {
        let (at, by, down) = (self.ms(13_000, 21_000), self.ms(3_000, 10_000), self.ms(20, 500));
        if self.random.random_ratio(1, 4) {
            return faults.push((at, SimulatedFault::AllRolledBack { by, down }));
        }
        let count = if self.random.random_ratio(3, 4) { ENDPOINT_COUNT } else { ENDPOINT_COUNT - 1 };
        let selection = EndpointSelection { host: None, count };
        faults.push((at, SimulatedFault::Endpoints { selection, fault: EndpointFault::FollowsClock, down: MODE.healed_at() }));
        faults.extend(restore_with_clocks(by, down).into_iter().map(|fault| (at, fault)));
        let corrected_at = at + self.ms(1_500, 4_500);
        self.correction(corrected_at, faults);
        if self.random.random_ratio(1, 3) {
            // The endpoints catch up only so far that they still agree with the corrected clocks.
            let fault = EndpointFault::Lags(RollupSchedules::default().slot().as_secs());
            faults.push((corrected_at, SimulatedFault::Endpoints { selection, fault, down: MODE.healed_at() }));
        }
    }

    /// Adds the correction of the clocks. The operator may stop all processes for it, the leader may die, or the hosts may be
    /// corrected and rebooted one by one.
    fn correction(&mut self, at: Duration, faults: &mut FaultSchedule) {
        let (way, down) = (self.random.random_range(0..4), self.ms(20, 300));
        if way == 0 {
            faults.push((at, SimulatedFault::KillLeader { down: self.ms(3_000, 6_000) }));
        }
        for host in founding_hosts() {
            let at = if way == 1 { at + self.ms(0, 3_000) } else { at };
            faults.push((at, SimulatedFault::WrongClock { host, by_ms: 0 }));
            match way {
                1 if self.coin() => faults.push((at, SimulatedFault::Crash { host, kept: 0, down })),
                2 => faults.push((at, SimulatedFault::Kill { host, down })),
                _ => {}
            }
        }
    }

    pub(in crate::simulation) fn endpoint_fault(&mut self) -> SimulatedFault {
        let host = self.coin().then(|| self.host());
        let selection = EndpointSelection { host, count: self.random.random_range(1..=ENDPOINT_COUNT) };
        let seconds = self.random.random_range(1..12);
        let fault = match self.random.random_range(0..7) {
            0 | 1 => EndpointFault::Down,
            2 => EndpointFault::Lags(seconds),
            3 => EndpointFault::LogsLag(seconds),
            4 => EndpointFault::Ahead(seconds),
            5 => EndpointFault::Ahead(3_600),
            _ => EndpointFault::FollowsClock,
        };
        SimulatedFault::Endpoints { selection, fault, down: self.ms(500, 12_000) }
    }
}
