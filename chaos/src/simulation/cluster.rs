//! The main loop of a simulated run. It starts the machines, injects the scheduled faults, repairs them, and records the final
//! state.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use ollin_consensus::simulation::{MemoryDisk, ProcessId, SimulatedWorld, SyncTimes};
use ollin_consensus::{RaftTimers, RollupView};
use ollin_protocol::units::ReplicaId;

use super::drop_in::{RollupSchedules, SigningReplicas, SimulatedEndpoints};
use super::duties::run_native_replica;
use super::evidence::DiskRegistry;
use super::fault::SimulatedFault;
use super::faulty_host::FaultyHost;
use super::host::{Boot, L1_SLOT, SharedLogCell, SimulatedHost, TrueTime, address};
use super::l1::SimulatedL1;
use super::mode::SimulatedMode;
use super::network::SimulatedNetwork;
use super::operator::OperatorView;
use super::payload::ROLLUP;
use super::plan::SimulationPlan;
use super::process::ProcessContext;
use super::trace::{HostId, SimulationEvent, SimulationTrace, SlotLimits, TraceRecorder};

/// The simulated machines and their environment, with the schedule of steps that have yet to run.
pub(super) struct SimulatedCluster {
    pub(super) mode: SimulatedMode,
    pub(super) rollups: RollupSchedules,
    pub(super) world: SimulatedWorld,
    pub(super) network: SimulatedNetwork,
    pub(super) recorder: TraceRecorder,
    pub(super) operator_view: OperatorView,
    pub(super) disks: DiskRegistry,
    pub(super) l1: SimulatedL1,
    pub(super) endpoints: SimulatedEndpoints,
    pub(super) signing_replicas: SigningReplicas,
    pub(super) calendar: TrueTime,
    replicas: Vec<ReplicaId>,
    pub(super) hosts: BTreeMap<HostId, SimulatedHost>,
    /// The pending steps, ordered by time. Steps with equal times run in the order in which they were scheduled.
    agenda: BTreeMap<(Duration, u64), ScheduledStep>,
    /// A counter that gives each scheduled step and network outage a unique number.
    pub(super) next: u64,
    pub(super) polls: u64,
    pub(super) sync: Duration,
    pub(super) latency: Duration,
    timers: RaftTimers,
    faulty_host: Option<FaultyHost>,
}

pub(super) enum ScheduledStep {
    Poll,
    Start(HostId),
    Inject(SimulatedFault),
    /// A fault that comes and goes begins again. The duration is its period.
    Repeat(SimulatedFault, Duration),
    /// A starved machine stands still again, for about this duration.
    Starve(HostId, Duration),
    Resume(HostId, ProcessId),
    MoveClocks {
        host: HostId,
        by_ms: i64,
    },
    EndOutage(u64),
    RestoreNetwork,
    RestoreDiskSpeed(HostId),
    RemoveClone(HostId),
    MakeBlock,
    RepairL1Connection(HostId),
    StopL1Drops,
    Heal,
}

impl SimulatedCluster {
    pub(super) fn new(seed: u64, plan: &SimulationPlan) -> Self {
        let (recorder, calendar) = (TraceRecorder::default(), TrueTime::default());
        let mut cluster = Self {
            mode: plan.mode,
            rollups: plan.rollups,
            world: SimulatedWorld::new(seed),
            network: SimulatedNetwork::new(plan.latency, recorder.clone()),
            recorder,
            operator_view: OperatorView::default(),
            disks: DiskRegistry::default(),
            l1: SimulatedL1::new(calendar.clone()),
            endpoints: SimulatedEndpoints::default(),
            signing_replicas: SigningReplicas::default(),
            calendar,
            replicas: plan.hosts.iter().map(|host| ReplicaId::new(host.0)).collect(),
            hosts: BTreeMap::new(),
            agenda: BTreeMap::new(),
            next: 0,
            polls: 0,
            sync: plan.sync,
            latency: plan.latency,
            timers: plan.timers,
            faulty_host: plan.faulty_host,
        };
        for id in &plan.hosts {
            cluster.add_host(*id, ReplicaId::new(id.0));
            cluster.hosts.get_mut(id).into_iter().for_each(|host| host.is_member = true);
            cluster.at(Duration::ZERO, ScheduledStep::Start(*id));
        }
        cluster
    }

    pub(super) fn run(mut self, plan: &SimulationPlan) -> SimulationTrace {
        for (at, fault) in &plan.faults {
            self.at(*at, ScheduledStep::Inject(fault.clone()));
        }
        let lasts_until = plan.faulty_host.map(|faulty| faulty.until).or(plan.slow_cluster.map(|slow| slow.until));
        let ends_at = lasts_until.unwrap_or(self.mode.ends_at());
        match (self.mode, plan.faulty_host) {
            _ if lasts_until.is_none() => self.at(self.mode.healed_at(), ScheduledStep::Heal),
            (SimulatedMode::DropIn, Some(faulty)) => self.world.enter(|| self.start_attesting_node(faulty)),
            (SimulatedMode::DropIn, None) => self.world.enter(|| self.start_patient_node()),
            // L1 itself must lose no slot.
            (SimulatedMode::Native, _) => self.l1.heal(),
        }
        self.at(self.mode.poll_interval(), ScheduledStep::Poll);
        match self.mode {
            SimulatedMode::Native => self.at(L1_SLOT, ScheduledStep::MakeBlock),
            SimulatedMode::DropIn if plan.faulty_host.is_some_and(|faulty| faulty.is_idle) => {}
            SimulatedMode::DropIn if plan.slow_cluster.is_some_and(|slow| slow.is_idle) => {}
            SimulatedMode::DropIn if plan.has_failing_builder => self.world.enter(|| self.start_builders()),
            SimulatedMode::DropIn => self.world.enter(|| {
                self.start_bundle_nodes();
                self.start_erratic_nodes();
            }),
        }
        while let Some(((at, _), step)) = self.agenda.pop_first() {
            if let Err(livelock) = self.world.run_until(at.min(ends_at)) {
                self.record(SimulationEvent::Stuck { reason: livelock.to_string() });
                break;
            }
            if at >= ends_at {
                self.conclude();
                break;
            }
            let world = self.world.clone();
            world.enter(|| self.step(step));
        }
        let story = SimulationTrace {
            mode: self.mode,
            rollups: self.rollups,
            faulty_host: plan.faulty_host,
            slow_cluster: plan.slow_cluster,
            timer_scale: plan.timer_scale,
            slept: self.calendar.slept(),
            ..self.recorder.take()
        };
        // Drop the cluster inside its simulated runtime, which also ends any tasks that still run.
        let ended = catch_unwind(AssertUnwindSafe(|| self.world.clone().enter(|| drop(self))));
        assert!(ended.is_ok(), "the end of a world panicked");
        story
    }

    fn at(&mut self, time: Duration, step: ScheduledStep) {
        self.next += 1;
        self.agenda.insert((time, self.next), step);
    }

    pub(super) fn after(&mut self, wait: Duration, step: ScheduledStep) {
        self.at(self.world.elapsed() + wait, step);
    }

    pub(super) fn record(&self, event: SimulationEvent) {
        self.recorder.record(self.world.elapsed(), event);
    }

    /// Adds a machine with an empty disk.
    pub(super) fn add_host(&mut self, id: HostId, replica: ReplicaId) {
        let disk = MemoryDisk::new(id.to_string());
        self.hosts.insert(id, SimulatedHost::new(id, replica, disk, self.sync, self.calendar.clone()));
    }

    fn step(&mut self, step: ScheduledStep) {
        match step {
            ScheduledStep::Poll => self.poll(),
            ScheduledStep::Start(host) => self.start(host),
            ScheduledStep::Inject(fault) => self.inject(fault),
            ScheduledStep::Repeat(fault, period) => self.repeat(fault, period),
            ScheduledStep::Starve(host, stall) => self.starve(host, stall),
            ScheduledStep::Resume(host, process) => {
                if self.hosts.get(&host).is_some_and(|host| host.process == Some(process)) {
                    self.world.resume(process);
                }
            }
            ScheduledStep::MoveClocks { host, by_ms } => self.move_clocks(host, by_ms),
            ScheduledStep::EndOutage(number) => self.network.end_outage(number),
            ScheduledStep::RestoreNetwork => self.network.set_conditions(self.latency, 0),
            ScheduledStep::RestoreDiskSpeed(host) => self.set_sync(host, self.sync),
            ScheduledStep::RemoveClone(copy) => self.remove_clone(copy),
            ScheduledStep::MakeBlock => {
                for attempt in self.l1.make_block(&self.world) {
                    self.record(SimulationEvent::Included { attempt });
                }
                self.after(L1_SLOT, ScheduledStep::MakeBlock);
            }
            ScheduledStep::RepairL1Connection(host) => self.l1.set_trouble(host, None),
            ScheduledStep::StopL1Drops => self.l1.set_dropped(0),
            ScheduledStep::Heal => self.heal(),
        }
    }

    pub(super) fn with_host(&self, id: HostId, act: impl FnOnce(&SimulatedHost)) {
        if let Some(host) = self.hosts.get(&id) {
            act(host);
        }
    }

    pub(super) fn set_sync(&self, id: HostId, sync: Duration) {
        self.with_host(id, |host| host.disk.set_sync_times(SyncTimes { least: sync / 8, most: sync }));
    }

    pub(super) fn start(&mut self, id: HostId) {
        let world = self.world.clone();
        let Some(host) = self.hosts.get_mut(&id).filter(|host| host.process.is_none()) else { return };
        let process = world.process();
        world.set_clock_offset(process, host.uptime_offset_ms);
        if host.boot == Boot::Pending {
            let offset = Duration::from_millis(host.uptime_offset_ms.unsigned_abs());
            let now = world.elapsed();
            host.boot = Boot::At(if host.uptime_offset_ms < 0 { now.saturating_sub(offset) } else { now + offset });
            self.recorder.record(now, SimulationEvent::Booted { host: id });
        }
        if let Boot::At(boot_time) = host.boot {
            world.set_boot_time(process, boot_time);
        }
        host.process = Some(process);
        host.halted = false;
        host.log = SharedLogCell::default();
        let replica = host.replica;
        // A replica that was added later is configured with the founding replicas and itself.
        let mut replicas = self.replicas.clone();
        replicas.extend((!replicas.contains(&replica)).then_some(replica));
        let site = Arc::new(ProcessContext {
            host: id,
            replica,
            replicas,
            clock: host.clock.clone(),
            timers: self.timers,
            rollups: self.rollups,
            policy_slot: self.faulty_host.map_or(self.rollups.slot(), |faulty| faulty.policy_slot),
            idle_until: self.faulty_host.filter(|faulty| faulty.is_idle).map_or(Duration::ZERO, |faulty| faulty.first_duty),
            disk: host.disk.clone(),
            anchor: host.anchor.clone(),
            disks: self.disks.clone(),
            l1: self.l1.clone(),
            recorder: self.recorder.clone(),
            log: Arc::clone(&host.log),
            refused: Arc::clone(&host.refused),
            clone_acks: Arc::clone(&host.clone_acks),
        });
        self.operator_view.started(id, process, Arc::clone(&site.log));
        let plug = self.network.wire(id, replica, process);
        self.network.power_on(&address(replica));
        self.record(SimulationEvent::Started { host: id, replica });
        let (mode, replicas, endpoints) = (self.mode, self.signing_replicas.clone(), self.endpoints.clone());
        drop(world.spawn_in(process, async move {
            let Some(log) = site.open(plug).await else { return };
            match mode {
                SimulatedMode::Native => run_native_replica(site, log).await,
                SimulatedMode::DropIn => replicas.run(site, log, endpoints).await,
            }
        }));
    }

    /// Kills a host's process. Its written data and the anchor in the machine's memory survive.
    pub(super) fn kill(&mut self, id: HostId) {
        let Some(process) = self.end_process(id) else { return };
        self.network.unplug(&self.world, process);
        self.record(SimulationEvent::Killed { host: id, lost_batches: 0 });
    }

    /// Cuts a machine's power. Its disk keeps the synced data and the first `kept` unsynced write batches.
    pub(super) fn power_off(&mut self, id: HostId, kept: usize) {
        let process = self.end_process(id);
        let Some(host) = self.hosts.get_mut(&id) else { return };
        host.boot = Boot::Pending;
        let lost_batches = host.disk.unsynced().saturating_sub(kept);
        host.disk.crash(kept);
        host.anchor.reboot();
        if let Some(process) = process {
            self.network.power_off(process, &address(host.replica));
            self.record(SimulationEvent::Killed { host: id, lost_batches });
        }
    }

    fn end_process(&mut self, id: HostId) -> Option<ProcessId> {
        let host = self.hosts.get_mut(&id)?;
        let process = host.process.take()?;
        drop(host.log.lock().take());
        self.operator_view.ended(id);
        self.signing_replicas.ended(id);
        self.world.kill(process);
        Some(process)
    }

    pub(super) fn crash(&mut self, id: HostId, kept: usize, down: Duration) {
        self.power_off(id, kept);
        self.after(down, ScheduledStep::Start(id));
    }

    pub(super) fn ids(&self) -> Vec<HostId> {
        self.hosts.keys().copied().collect()
    }

    fn heal(&mut self) {
        self.network.end_all_outages();
        self.l1.heal();
        self.endpoints.heal();
        self.network.set_conditions(self.latency, 0);
        let copies: Vec<HostId> = self.hosts.values().filter(|host| host.is_copy()).map(|host| host.id).collect();
        for copy in copies {
            self.step(ScheduledStep::RemoveClone(copy));
        }
        for id in self.ids() {
            if self.hosts.get(&id).is_some_and(|host| host.disk.is_failing()) {
                self.power_off(id, 0);
            }
            self.set_sync(id, self.sync);
            self.with_host(id, |host| {
                host.clock.set_wrong_by(0);
                host.process.into_iter().for_each(|process| self.world.resume(process));
            });
            self.start(id);
        }
        self.record(SimulationEvent::Healed);
    }

    /// Records the active leader's final state on each rollup, and the slots whose checkpoints reached L1.
    ///
    /// A recently deposed leader may still consider itself active, so the leader with the highest term is used.
    fn conclude(&mut self) {
        let acting = self.hosts.values().filter_map(|host| {
            let log = host.log()?;
            let term = log.role().borrow().active_term()?;
            Some((term, host.id, log))
        });
        let Some((_, host, log)) = acting.max_by_key(|(term, host, _)| (*term, *host)) else { return };
        let view = self.world.enter(|| log.view());
        let (rollup, lines) = (ROLLUP, SlotLimits::of(&view));
        self.record(SimulationEvent::Final { host, phase: view.phase, rollup, bound: log.duties(), lines });
        for RollupView { address: rollup, floor, watermark, closed, .. } in log.rollups().into_iter().skip(1) {
            let bound = log.on_rollup(rollup).map(|log| log.duties()).unwrap_or_default();
            let lines = SlotLimits { floor, watermark, closed };
            self.record(SimulationEvent::Final { host, phase: view.phase, rollup, bound, lines });
        }
        if self.mode == SimulatedMode::Native {
            self.record(SimulationEvent::Landed { slots: self.l1.landed() });
        }
    }
}

thread_local! {
    static PANIC: std::cell::RefCell<String> = const { std::cell::RefCell::new(String::new()) };
}

/// Installs a panic hook that saves the panic messages of simulated tasks for the event trace instead of printing them.
pub fn keep_panics_quiet() {
    std::panic::set_hook(Box::new(|panic| PANIC.set(panic.to_string())));
}

pub(super) fn take_panic_message() -> String {
    PANIC.take()
}
