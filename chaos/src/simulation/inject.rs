//! Applies each kind of fault to the simulated cluster.

use std::time::Duration;

use ollin_consensus::simulation::{DiskImage, MemoryDisk, SyncTimes};

use super::cluster::{ScheduledStep, SimulatedCluster};
use super::fault::{Power, SimulatedFault};
use super::host::{DiskReplacement, SimulatedHost};
use super::trace::{HostId, SimulationEvent};

/// The amount by which a drifting clock is moved at a time.
const DRIFT_STEP_MS: u32 = 20;
/// The time after which a machine that is restored with its memory runs again.
const RESUME_DELAY: Duration = Duration::from_millis(10);

/// The disk contents with which a machine restarts after a fault.
enum ReplacementContents {
    /// The disk is rolled back in time by this duration.
    Backup(Duration),
    Nothing,
}

impl SimulatedCluster {
    pub(super) fn inject(&mut self, fault: SimulatedFault) {
        self.record(SimulationEvent::FaultInjected(fault.clone()));
        self.apply(fault);
    }

    /// Applies a fault now, and again after each `period`.
    pub(super) fn repeat(&mut self, fault: SimulatedFault, period: Duration) {
        self.apply(fault.clone());
        self.after(period, ScheduledStep::Repeat(fault, period));
    }

    fn apply(&mut self, fault: SimulatedFault) {
        match fault {
            SimulatedFault::Recurring { fault, period } => self.repeat(*fault, period),
            SimulatedFault::OldLoginKeys { host } => self.signing_replicas.outdate_login_keys(host),
            SimulatedFault::Kill { host, down } => {
                self.kill(host);
                self.after(down, ScheduledStep::Start(host));
            }
            SimulatedFault::KillLeader { down } => {
                let leads = |host: &&SimulatedHost| host.log().is_some_and(|log| log.role().borrow().active_term().is_some());
                for host in self.hosts.values().filter(leads).map(|host| host.id).collect::<Vec<_>>() {
                    self.kill(host);
                    self.after(down, ScheduledStep::Start(host));
                }
            }
            SimulatedFault::Crash { host, kept, down } => self.crash(host, kept, down),
            SimulatedFault::PowerCut { kept, down } => {
                for host in self.ids() {
                    self.crash(host, kept, down);
                }
            }
            SimulatedFault::Pause { host, down } => self.pause(host, down),
            SimulatedFault::MachinePause { host, down } => {
                let by_ms = -i64::try_from(down.as_millis()).unwrap_or(i64::MAX);
                self.after(down, ScheduledStep::MoveClocks { host, by_ms });
                self.pause(host, down);
            }
            SimulatedFault::Drift { host, by, one_in } => {
                let gains = (1..).map(|step| Duration::from_millis(DRIFT_STEP_MS.into()) * step);
                for gain in gains.take_while(|gain| *gain <= by) {
                    self.after(gain * one_in, ScheduledStep::MoveClocks { host, by_ms: DRIFT_STEP_MS.into() });
                }
            }
            SimulatedFault::Cut { outage, down } => {
                let number = self.next;
                self.network.cut(number, outage);
                self.after(down, ScheduledStep::EndOutage(number));
            }
            SimulatedFault::Slow { link, down } => {
                let number = self.next;
                self.network.slow_down(number, link);
                self.after(down, ScheduledStep::EndOutage(number));
            }
            SimulatedFault::Weather { lost_percent, late, down } => {
                self.network.set_conditions(late, lost_percent);
                self.after(down, ScheduledStep::RestoreNetwork);
            }
            SimulatedFault::SlowDisk { host, sync, down } => {
                self.set_sync(host, sync);
                self.after(down, ScheduledStep::RestoreDiskSpeed(host));
            }
            SimulatedFault::SlowSyncs { host, sync } => {
                self.with_host(host, |host| host.disk.set_sync_times(SyncTimes { least: sync, most: sync }));
            }
            SimulatedFault::Starved { host, stall } => self.starve(host, stall),
            SimulatedFault::FailingDisk { host, .. } => self.with_host(host, |host| host.disk.fail("no medium")),
            SimulatedFault::WrongClock { host, by_ms } => self.with_host(host, |host| host.clock.set_wrong_by(by_ms)),
            SimulatedFault::RolledBack { host, by, down, power } => {
                self.restart_with_disk(host, &ReplacementContents::Backup(by), down, power)
            }
            SimulatedFault::AllRolledBack { by, down } => {
                for host in self.ids() {
                    self.restart_with_disk(host, &ReplacementContents::Backup(by), down, Power::Lost);
                }
            }
            SimulatedFault::AllRestoredWithMemory { by } => {
                for host in self.ids() {
                    self.restore_with_memory(host, by);
                }
            }
            SimulatedFault::Wiped { host, down, power } => {
                self.restart_with_disk(host, &ReplacementContents::Nothing, down, power)
            }
            SimulatedFault::Cloned { host, by, lives, paused } => {
                if let Some(more) = paused {
                    self.pause(host, lives + more);
                }
                self.clone_host(host, by, lives);
            }
            SimulatedFault::Transfer { to } => self.transfer(to),
            SimulatedFault::L1 { host, trouble, down } => {
                self.l1.set_trouble(host, Some(trouble));
                self.after(down, ScheduledStep::RepairL1Connection(host));
            }
            SimulatedFault::L1Drops { percent, down } => {
                self.l1.set_dropped(percent);
                self.after(down, ScheduledStep::StopL1Drops);
            }
            SimulatedFault::PlainTransaction => self.l1.add_plain_transaction(),
            SimulatedFault::Reorg { depth } => self.l1.reorg(&self.world, depth),
            SimulatedFault::Standstill { slots } => self.calendar.sleep(slots),
            SimulatedFault::Members(change) => self.change_members(change),
            SimulatedFault::Endpoints { selection, fault, down } => {
                self.endpoints.strike(selection, fault, self.world.elapsed() + down)
            }
            SimulatedFault::OtherSigner { key } => {
                self.endpoints.other_signers.lock().entry(key).or_insert(self.world.elapsed());
            }
            SimulatedFault::Command(command) => self.send_command(command),
        }
    }

    /// Kills a host's process, replaces its disk with `contents`, and schedules a restart after `down`.
    fn restart_with_disk(&mut self, id: HostId, contents: &ReplacementContents, down: Duration, power: Power) {
        let now = self.world.elapsed();
        match power {
            Power::Stays => self.kill(id),
            Power::Lost => self.power_off(id, 0),
        }
        let Some(host) = self.hosts.get(&id) else { return };
        let image = match contents {
            ReplacementContents::Backup(by) => host.backup(now, *by),
            ReplacementContents::Nothing => DiskImage::default(),
        };
        self.swap_disk(id, image);
        self.after(down, ScheduledStep::Start(id));
    }

    fn restore_with_memory(&mut self, id: HostId, by: Duration) {
        let now = self.world.elapsed();
        let Some(snapshot) = self.hosts.get(&id).and_then(|host| host.snapshot(now, by)).cloned() else { return };
        self.kill(id);
        self.swap_disk(id, snapshot.disk);
        self.move_clocks(id, -i64::try_from((now - snapshot.at).as_millis()).unwrap_or(i64::MAX));
        self.hosts.entry(id).and_modify(|host| host.anchor = snapshot.anchor.snapshot());
        self.after(RESUME_DELAY, ScheduledStep::Start(id));
    }

    /// Replaces the contents of a machine's disk with `image`, and records an event if that loses or restores acknowledged data.
    pub(super) fn swap_disk(&mut self, id: HostId, image: DiskImage) {
        let Some(host) = self.hosts.get_mut(&id) else { return };
        let (replica, given) = (host.replica, host.replace_disk(image));
        self.set_sync(id, self.sync);
        match given {
            DiskReplacement::LostData => {
                self.disks.record_removal(id);
                self.record(SimulationEvent::DiskLostData { host: id, replica });
            }
            DiskReplacement::RestoredData => self.record(SimulationEvent::DiskRestored { host: id, replica }),
            DiskReplacement::Unchanged => {}
        }
    }

    /// Moves the wall clock, the monotonic clock and the uptime of a machine.
    pub(super) fn move_clocks(&mut self, id: HostId, by_ms: i64) {
        let Some(host) = self.hosts.get_mut(&id) else { return };
        host.clock.move_by(by_ms);
        host.uptime_offset_ms += by_ms;
        if let Some(process) = host.process {
            self.world.set_clock_offset(process, host.uptime_offset_ms);
        }
    }

    /// Pauses a machine's process once, and schedules the next pause.
    pub(super) fn starve(&mut self, host: HostId, stall: Duration) {
        let around = |time: Duration| time * (50 + u32::try_from(self.world.below(100)).unwrap_or_default()) / 100;
        let (down, up) = (around(stall), around(stall / 4));
        self.pause(host, down);
        self.after(down + up, ScheduledStep::Starve(host, stall));
    }

    fn pause(&mut self, id: HostId, down: Duration) {
        if let Some(process) = self.hosts.get(&id).and_then(|host| host.process) {
            self.world.pause(process);
            self.after(down, ScheduledStep::Resume(id, process));
        }
    }

    fn clone_host(&mut self, id: HostId, by: Duration, lives: Duration) {
        let now = self.world.elapsed();
        let Some((replica, image, has_more)) = self.hosts.get(&id).map(|host| {
            let image = host.backup(now, by);
            let has_more = host.exceeds(&image);
            (host.replica, image, has_more)
        }) else {
            return;
        };
        let copy = HostId(self.hosts.keys().last().map_or(0, |last| last.0) + 10);
        let disk = MemoryDisk::of(copy.to_string(), image);
        self.hosts.insert(copy, SimulatedHost::new(copy, replica, disk, self.sync, self.calendar.clone()));
        if has_more {
            self.record(SimulationEvent::DiskLostData { host: copy, replica });
        }
        self.start(copy);
        self.after(lives, ScheduledStep::RemoveClone(copy));
    }

    /// Stops and removes a cloned machine. If the clone acknowledged new votes or entries, records that the original machine
    /// lacks them.
    pub(super) fn remove_clone(&mut self, copy: HostId) {
        self.kill(copy);
        let Some(gone) = self.hosts.remove(&copy) else { return };
        let promised = gone.disk.image().durable_state();
        let Some(original) = self.hosts.values().find(|host| host.replica == gone.replica) else { return };
        if gone.initial_image.durable_state() != promised {
            original.clone_acks.lock().extend(promised);
            self.record(SimulationEvent::CloneWasAhead { host: original.id, replica: gone.replica });
        }
    }

    /// Requests a hand-over to the replica on host `to` from every replica that is an active leader.
    fn transfer(&mut self, to: HostId) {
        let Some(to) = self.hosts.get(&to).map(|host| host.replica) else { return };
        for host in self.hosts.values() {
            if let (Some(log), Some(process)) = (host.log(), host.process)
                && log.role().borrow().active_term().is_some()
            {
                drop(self.world.spawn_in(process, async move { drop(log.leadership().hand_over(to).await) }));
            }
        }
    }
}
