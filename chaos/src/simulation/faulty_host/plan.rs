//! Generates the runs with a faulty host.
//!
//! A fault that falls between two thresholds is found only if some run has that size. The sizes are therefore not chosen, but drawn
//! from a range that spans all timers.

use std::time::Duration;

use ollin_consensus::RaftTimers;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::FaultyHost;
use crate::simulation::drop_in::{ENDPOINT_COUNT, EndpointFault, EndpointSelection, NEW_KEYS, OperatorCommand, RollupSchedules};
use crate::simulation::fault::{DroppedTraffic, Outage, SimulatedFault, TrafficDirection};
use crate::simulation::host::SLOT;
use crate::simulation::l1::L1EndpointFault;
use crate::simulation::mode::SimulatedMode;
use crate::simulation::plan::{FaultGenerator, FaultSchedule, SimulationPlan, founding_hosts};
use crate::simulation::slow_link::{LinkFault, SlowLink};
use crate::simulation::trace::HostId;

/// The duration of a fault that outlasts every run.
pub(in crate::simulation) const FOREVER: Duration = Duration::from_secs(3600);
/// The size of the largest fault, in milliseconds. The smallest is one millisecond.
const MAX_SIZE_MS: u64 = 20_000;
/// A clock that drifts beside another fault gains one second in this many. A leader without a lease must stay silent until the
/// others have started an election, and measures that time with its own clock, which may thus be at most 50 % too fast.
pub(super) const DRIFT_BESIDE_ANOTHER_FAULT: u32 = 3;
/// The longest sync or round trip in a slow spell of all hosts, in milliseconds.
const MAX_SPELL_MS: u64 = 2_500;
const MAX_LOST_PERCENT: u64 = 90;
const MAINNET_SLOT: Duration = Duration::from_secs(72);
/// The host that creates the cluster, and so leads it at first.
const FOUNDER: HostId = HostId(1);
/// The kinds of lasting fault, each with how often it is drawn.
const KINDS: [(FaultKind, u32); 8] = [
    (FaultKind::Outage, 2),
    (FaultKind::Clock, 2),
    (FaultKind::L1, 1),
    (FaultKind::Disk, 1),
    (FaultKind::Link, 3),
    (FaultKind::Stall, 1),
    (FaultKind::Recurring, 2),
    (FaultKind::Files, 1),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum FaultKind {
    Outage,
    Clock,
    L1,
    Disk,
    Link,
    Stall,
    Recurring,
    Files,
}

impl FaultGenerator {
    /// Returns a plan with the default timers, in which one or two faults strike one host at the same moment.
    pub(in crate::simulation) fn plan_with_faulty_host(&mut self) -> SimulationPlan {
        let rollups = if self.random.random_ratio(1, 3) { RollupSchedules::SixBlocksPerSlot } else { RollupSchedules::default() };
        let slot = if self.mode == SimulatedMode::Native { SLOT } else { rollups.slot() };
        let mut faults = FaultSchedule::new();
        let mut since = slot * 3 + self.ms(3_000, 5_000);
        let mut leader = FOUNDER;
        while self.random.random_ratio(1, 3) {
            let (event, took) = self.harmless_event(&mut leader);
            faults.push((since, event));
            since += took + self.ms(1, 2_000);
        }
        let host = if self.random.random_ratio(2, 3) { leader } else { self.other(leader) };
        let faulty = self.faulty_host(host, since, rollups);
        let first = self.kind();
        let second = Some(self.kind()).filter(|second| self.random.random_ratio(1, 4) && *second != first);
        for kind in [first].into_iter().chain(second) {
            self.lasting_fault(kind, faulty, slot, &mut faults);
        }
        for (_, fault) in &mut faults {
            if let (SimulatedFault::Drift { one_in, .. }, Some(_)) = (fault, second) {
                *one_in = DRIFT_BESIDE_ANOTHER_FAULT;
            }
        }
        for key in NEW_KEYS {
            if self.mode == SimulatedMode::DropIn && !faulty.is_idle && self.random.random_ratio(2, 3) {
                faults.push((self.between(since - slot, faulty.until), SimulatedFault::Command(OperatorCommand::AddKey(key))));
            }
        }
        faults.sort_by_key(|(at, _)| *at);
        let mut plan = SimulationPlan {
            mode: self.mode,
            hosts: founding_hosts().collect(),
            rollups,
            has_failing_builder: false,
            faulty_host: Some(faulty),
            slow_cluster: None,
            faults,
            sync: self.ms(1, 12),
            latency: self.ms(1, 12),
            timers: RaftTimers::SHARED_HOSTS,
            timer_scale: 4,
        };
        if self.random.random_ratio(1, 4) {
            let (size, lasts) = (self.ms(200, MAX_SPELL_MS), self.ms(2_000, 8_000));
            let spell = |host| SimulatedFault::SlowDisk { host, sync: size, down: lasts };
            let link = |host| SlowLink { host, direction: Some(TrafficDirection::Outgoing), fault: LinkFault::Delay(size / 2) };
            let is_of_disks = self.coin();
            let faults = founding_hosts()
                .map(|host| if is_of_disks { spell(host) } else { SimulatedFault::Slow { link: link(host), down: lasts } });
            // The entries that the spell has delayed are committed before the fault.
            put_before_the_fault(&mut plan, faults, lasts + size * 2 + self.ms(3_000, 6_000));
        }
        plan
    }

    fn faulty_host(&mut self, host: HostId, since: Duration, rollups: RollupSchedules) -> FaultyHost {
        let is_native = self.mode == SimulatedMode::Native;
        let slot = if is_native { SLOT } else { rollups.slot() };
        let is_idle = self.random.random_ratio(1, 3);
        let first_duty = if is_idle { self.between(since, since + slot * 3) } else { since };
        FaultyHost {
            host,
            since,
            until: first_duty + slot + Duration::from_secs(18),
            is_idle,
            first_duty,
            duty_interval: if is_idle { self.ms(1_000, 3_000) } else { self.ms(200, 1_000) },
            policy_slot: if is_native || self.coin() { rollups.slot() } else { MAINNET_SLOT },
        }
    }

    /// Returns an event that costs no duty, and the time until it is over. `leader` becomes the host that most likely leads then.
    fn harmless_event(&mut self, leader: &mut HostId) -> (SimulatedFault, Duration) {
        let before = *leader;
        let likely_successor = if before == FOUNDER { HostId(2) } else { FOUNDER };
        // This is one block of Ethereum, which is longer than the leader policy's debounce.
        let down = Duration::from_secs(12);
        let endpoints_down = |count| {
            let selection = EndpointSelection { host: Some(before), count };
            (SimulatedFault::Endpoints { selection, fault: EndpointFault::Down, down }, down)
        };
        match self.random.random_range(0..if self.mode == SimulatedMode::Native { 2 } else { 5 }) {
            0 => {
                *leader = self.other(before);
                (SimulatedFault::Transfer { to: *leader }, Duration::from_secs(1))
            }
            1 => {
                let host = self.host();
                *leader = if host == before { likely_successor } else { before };
                (SimulatedFault::Kill { host, down: self.ms(20, 1_000) }, Duration::from_secs(4))
            }
            2 => endpoints_down(1),
            _ => {
                *leader = likely_successor;
                endpoints_down(ENDPOINT_COUNT)
            }
        }
    }

    fn kind(&mut self) -> FaultKind {
        KINDS.choose_weighted(&mut self.random, |(_, weight)| *weight).expect("the weights are positive").0
    }

    fn lasting_fault(&mut self, kind: FaultKind, faulty: FaultyHost, slot: Duration, faults: &mut FaultSchedule) {
        let host = faulty.host;
        let fault = match kind {
            FaultKind::Outage => SimulatedFault::Cut { outage: self.lasting_outage(host), down: FOREVER },
            FaultKind::Clock => return self.lasting_clock_fault(faulty, slot, faults),
            FaultKind::L1 => self.lasting_l1_fault(host),
            FaultKind::Disk => SimulatedFault::SlowDisk { host, sync: self.size(), down: FOREVER },
            FaultKind::Stall | FaultKind::Recurring if has_pause(faults) => return,
            FaultKind::Stall => SimulatedFault::Pause { host, down: self.size() },
            FaultKind::Recurring => self.recurring_fault(host),
            FaultKind::Files if self.mode == SimulatedMode::DropIn => SimulatedFault::OldLoginKeys { host },
            FaultKind::Link | FaultKind::Files => SimulatedFault::Slow { link: self.slow_link(host), down: FOREVER },
        };
        faults.push((faulty.since, fault));
    }

    /// Draws the size of a fault. Each order of magnitude is equally likely.
    fn size(&mut self) -> Duration {
        Duration::from_millis(self.logarithmic(MAX_SIZE_MS))
    }

    /// Draws a number from 1 to `most`, such that each doubling is about equally likely.
    pub(in crate::simulation) fn logarithmic(&mut self, most: u64) -> u64 {
        loop {
            let least = 1 << self.random.random_range(0..=most.ilog2());
            let number = self.random.random_range(least..least * 2);
            if number <= most {
                return number;
            }
        }
    }

    fn direction(&mut self) -> TrafficDirection {
        if self.coin() { TrafficDirection::Incoming } else { TrafficDirection::Outgoing }
    }

    fn slow_link(&mut self, host: HostId) -> SlowLink {
        let fault = match self.random.random_range(0..4) {
            0 | 1 => LinkFault::Delay(self.size()),
            2 => LinkFault::Jitter(self.size()),
            _ => LinkFault::Loss { percent: self.logarithmic(MAX_LOST_PERCENT) },
        };
        SlowLink { host, direction: self.random.random_ratio(2, 3).then(|| self.direction()), fault }
    }

    /// Returns a fault that comes and goes. Stalls with short gaps are what a starved processor looks like.
    fn recurring_fault(&mut self, host: HostId) -> SimulatedFault {
        let down = self.size();
        let fault = match self.random.random_range(0..4) {
            0 | 1 => SimulatedFault::Pause { host, down },
            2 => SimulatedFault::Cut { outage: Outage::Alone(host), down },
            _ => SimulatedFault::Slow { link: self.slow_link(host), down },
        };
        SimulatedFault::Recurring { fault: Box::new(fault), period: down + self.size() }
    }

    fn lasting_outage(&mut self, host: HostId) -> Outage {
        let direction = self.direction();
        let drops = match self.random.random_range(0..10) {
            0 => return Outage::Alone(host),
            1 if direction == TrafficDirection::Incoming => return Outage::OneWay { from: self.other(host), to: host },
            1 => return Outage::OneWay { from: host, to: self.other(host) },
            2..5 => DroppedTraffic::Requests,
            5 | 6 => DroppedTraffic::NewConnections,
            // The lowest of these limits stop heartbeats too, and the highest let most entries pass.
            _ => DroppedTraffic::LargerThan(self.random.random_range(100..500)),
        };
        Outage::Filter { host, direction, drops }
    }

    fn lasting_clock_fault(&mut self, FaultyHost { host, since, .. }: FaultyHost, slot: Duration, faults: &mut FaultSchedule) {
        // The rules for clocks count in slots, so half of these faults have that scale.
        let by = if self.coin() { self.between(slot / 4, slot * 6) } else { self.size() };
        let by_ms = i64::try_from(by.as_millis()).unwrap_or(i64::MAX);
        match self.random.random_range(0..5) {
            0 => faults.push((since, SimulatedFault::WrongClock { host, by_ms: if self.coin() { by_ms } else { -by_ms } })),
            1 | 2 => faults.push((since, SimulatedFault::Drift { host, by, one_in: 1 })),
            _ if has_pause(faults) => {}
            _ => {
                faults.push((since, SimulatedFault::MachinePause { host, down: by }));
                if self.coin() {
                    // A time service corrects the wall clock, but not the uptime.
                    faults.push((since + by + self.ms(1, 3_000), SimulatedFault::WrongClock { host, by_ms: 0 }));
                }
            }
        }
    }

    fn lasting_l1_fault(&mut self, host: HostId) -> SimulatedFault {
        let blocks = self.random.random_range(1..30);
        if self.mode == SimulatedMode::Native {
            let trouble = if self.coin() { L1EndpointFault::Gone } else { L1EndpointFault::Lags(blocks) };
            return SimulatedFault::L1 { host, trouble, down: FOREVER };
        }
        let fault =
            [EndpointFault::Down, EndpointFault::Lags(blocks), EndpointFault::Ahead(3_600)][self.random.random_range(0..3)];
        let selection = EndpointSelection { host: Some(host), count: self.random.random_range(1..=ENDPOINT_COUNT) };
        SimulatedFault::Endpoints { selection, fault, down: FOREVER }
    }
}

/// Lets the harmless `events` begin when the lasting faults would have, and puts those off by `delay`.
fn put_before_the_fault(plan: &mut SimulationPlan, events: impl Iterator<Item = SimulatedFault>, delay: Duration) {
    let Some(faulty) = &mut plan.faulty_host else { return };
    let start = faulty.since;
    let later = plan.faults.iter_mut().map(|(at, _)| at).filter(|at| **at >= start);
    later.chain([&mut faulty.since, &mut faulty.first_duty, &mut faulty.until]).for_each(|at| *at += delay);
    plan.faults.extend(events.map(|event| (start, event)));
    plan.faults.sort_by_key(|(at, _)| *at);
}

/// Checks whether a fault may pause the host already. A process cannot be paused twice at once.
fn has_pause(faults: &FaultSchedule) -> bool {
    use SimulatedFault::{MachinePause, Pause, Recurring};
    faults.iter().any(|(_, fault)| matches!(fault, MachinePause { .. } | Pause { .. } | Recurring { .. }))
}
