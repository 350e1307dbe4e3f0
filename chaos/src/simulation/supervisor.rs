//! Polls the simulated machines from outside, to record their state and to restart failed processes as a supervisor would.

use std::collections::BTreeSet;
use std::time::Duration;

use ollin_consensus::ClusterView;
use ollin_consensus::simulation::ProcessId;

use super::cluster::{ScheduledStep, SimulatedCluster, take_panic_message};
use super::trace::{HostId, SimulationEvent, SlotLimits, StateSample};

/// The number of polls between samples of each replica's state, which the oracles later compare.
const POLLS_PER_SAMPLE: u64 = 10;
/// The delay before the supervisor restarts a stopped process.
const RESTART_DELAY: Duration = Duration::from_millis(300);

impl SimulatedCluster {
    pub(super) fn poll(&mut self) {
        self.polls += 1;
        let now = self.world.elapsed();
        let panicked: BTreeSet<ProcessId> = self.world.take_panics().into_iter().collect();
        for id in self.ids() {
            let Some(host) = self.hosts.get_mut(&id) else { continue };
            host.back_up(now);
            let Some(process) = host.process else { continue };
            if panicked.contains(&process) {
                let message = take_panic_message();
                self.record(SimulationEvent::Panicked { host: id, message });
            }
            if self.world.is_dead(process) {
                self.record(SimulationEvent::Stopped { host: id, reason: "the disk cannot be synced".to_owned() });
                self.crash(id, 0, RESTART_DELAY);
                continue;
            }
            self.sample(id);
            self.restart_if_stopped(id, process);
            self.run_operator_actions(id);
        }
        self.after(self.mode.poll_interval(), ScheduledStep::Poll);
    }

    fn sample(&mut self, id: HostId) {
        let Some(host) = self.hosts.get_mut(&id) else { return };
        let Some(log) = host.log() else { return };
        let view = log.view();
        let lines = SlotLimits::of(&view);
        if let Some(reason) = view.halted
            && !host.halted
        {
            host.halted = true;
            self.record(SimulationEvent::Halted { host: id, reason });
        }
        let is_due = self.polls.is_multiple_of(POLLS_PER_SAMPLE);
        if let Some(digest) = is_due.then(|| log.digest()).flatten() {
            self.record(SimulationEvent::Sampled { host: id, state: StateSample { digest, lines } });
        }
    }

    /// Restarts a process that has exited, for example because it could not open its store. If the disk has failed, reboots the
    /// machine instead.
    fn restart_if_stopped(&mut self, id: HostId, process: ProcessId) {
        let Some(host) = self.hosts.get(&id) else { return };
        let ended = self.world.is_idle(process);
        if host.disk.is_failing() && (host.halted || ended) {
            self.crash(id, 0, RESTART_DELAY);
        } else if ended {
            self.kill(id);
            self.after(RESTART_DELAY, ScheduledStep::Start(id));
        }
    }
}

impl SlotLimits {
    pub(super) fn of(view: &ClusterView) -> Self {
        Self { floor: view.floor, watermark: view.watermark, closed: view.closed }
    }
}
