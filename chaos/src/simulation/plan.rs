//! Generates the fault schedule of a simulated run from its seed.

use std::time::Duration;

use ollin_consensus::RaftTimers;
use ollin_protocol::units::ReplicaId;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::drop_in::RollupSchedules;
use super::fault::{Outage, Power, SimulatedFault};
use super::faulty_host::FaultyHost;
use super::l1::L1EndpointFault;
use super::mode::SimulatedMode;
use super::operator::SimulatedMemberChange;
use super::slow_cluster::SlowCluster;
use super::trace::HostId;

/// The number of machines that a simulated cluster starts with.
const HOST_COUNT: u64 = 3;

/// Faults with their start times.
pub(super) type FaultSchedule = Vec<(Duration, SimulatedFault)>;

/// The options that restrict which faults a generated plan may contain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SimulationOptions {
    pub mode: SimulatedMode,
    /// True if no fault may roll back, copy or wipe a disk.
    pub honest_disks: bool,
    /// True if only one host has faults, and they stay to the end.
    pub lasting: bool,
    /// True if every quorum is slow to the end.
    pub slow: bool,
}

/// The schedule of faults for one simulated run, with the run's machines and timing parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SimulationPlan {
    pub mode: SimulatedMode,
    pub hosts: Vec<HostId>,
    pub rollups: RollupSchedules,
    /// The host whose faults stay to the end. Without one, all faults are repaired before the run ends.
    pub faulty_host: Option<FaultyHost>,
    /// The slowness of all quorums, which stays to the end too.
    pub slow_cluster: Option<SlowCluster>,
    /// True if the only official nodes are two that race for whole slots, of which the faster one lands nothing.
    pub has_failing_builder: bool,
    /// The faults with their start times, in chronological order.
    pub faults: FaultSchedule,
    /// The maximum duration of a sync on a healthy disk.
    pub sync: Duration,
    /// The maximum one-way delay of a frame on a healthy network.
    pub latency: Duration,
    /// The Raft heartbeat interval and election timeouts.
    pub timers: RaftTimers,
    /// The factor by which this run's Raft timers are longer than those of the `one-region` timer profile.
    pub timer_scale: u32,
}

/// The machines whose disks a run's faults may roll back, copy or wipe. The oracles relax some checks once more than one of the
/// three disks has lost data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LossyDisks {
    Nobody,
    One(HostId),
    Anybody,
}

impl SimulationPlan {
    /// Generates a random plan from `seed`.
    pub fn generate(seed: u64, switches: SimulationOptions) -> Self {
        let mode = switches.mode;
        let mut draw = FaultGenerator::new(seed, mode);
        if switches.slow {
            return draw.plan_with_slow_cluster();
        }
        if switches.lasting {
            return draw.plan_with_faulty_host();
        }
        if !switches.honest_disks {
            draw.dishonest = draw.dishonest();
        }
        let mut faults = Vec::new();
        let mut count = draw.random.random_range(1..=8);
        if mode == SimulatedMode::DropIn {
            draw.commands(&mut faults);
            if !switches.honest_disks && draw.coin() {
                draw.restore_of_all(&mut faults);
                // With many further faults, few restored clusters would sign again before their forgotten slots are over.
                count /= 3;
            }
        }
        for _ in 0..count {
            let at = draw.fault_time();
            draw.fault(at, &mut faults);
        }
        if draw.random.random_range(0..4) == 0 {
            let at = draw.between(mode.faults_start_at(), mode.healed_at() / 2);
            faults.push((at, SimulatedFault::Members(draw.change())));
        }
        faults.sort_by_key(|(at, _)| *at);
        let sync = draw.ms(1, 12);
        let way = draw.ms(1, 12);
        let mut timers = RaftTimers::ONE_REGION;
        // Simulated slots are short, so relative to a slot the longer timers resemble those of a multi-region cluster. The
        // shortest timers are chosen least often, because they produce the most frames and so cost the most to simulate.
        let factors = match mode {
            SimulatedMode::Native => [1, 2, 2, 3, 3, 4, 4, 4],
            SimulatedMode::DropIn => [3, 4, 4, 5, 5, 6, 8, 8],
        };
        let slowness = factors[draw.random.random_range(0..8)];
        for timer in [&mut timers.heartbeat, &mut timers.election_timeout_min, &mut timers.election_timeout_max] {
            *timer *= slowness;
        }
        if mode == SimulatedMode::Native && draw.random.random_range(0..8) == 0 {
            let at = draw.fault_time();
            faults.push((at, SimulatedFault::Standstill { slots: draw.random.random_range(1..100) }));
            faults.sort_by_key(|(at, _)| *at);
        }
        Self {
            mode,
            hosts: founding_hosts().collect(),
            rollups: RollupSchedules::default(),
            faulty_host: None,
            slow_cluster: None,
            has_failing_builder: false,
            faults,
            sync,
            latency: way,
            timers,
            timer_scale: slowness,
        }
    }
}

/// Returns the machines that a simulated cluster starts with.
pub(super) fn founding_hosts() -> impl Iterator<Item = HostId> {
    (1..=HOST_COUNT).map(HostId)
}

#[cfg(test)]
impl SimulationPlan {
    /// Returns a plan with the same machines, but with fast disks, network and timers, and without faults.
    pub(crate) fn without_faults(self) -> Self {
        let (sync, way) = (Duration::from_millis(1), Duration::from_millis(1));
        Self { faults: Vec::new(), sync, latency: way, timers: RaftTimers::ONE_REGION, timer_scale: 1, ..self }
    }
}

pub(super) struct FaultGenerator {
    pub(super) random: StdRng,
    pub(super) mode: SimulatedMode,
    dishonest: LossyDisks,
}

impl FaultGenerator {
    pub(super) fn new(seed: u64, mode: SimulatedMode) -> Self {
        Self { random: StdRng::seed_from_u64(seed ^ 0x6f6c_6c69_6e00_0000), mode, dishonest: LossyDisks::Nobody }
    }

    fn dishonest(&mut self) -> LossyDisks {
        match self.random.random_range(0..10) {
            0..4 => LossyDisks::Nobody,
            4..8 => LossyDisks::One(self.host()),
            _ => LossyDisks::Anybody,
        }
    }

    /// Adds one random fault to `faults`. A fault that loses disk data sometimes gets a second fault on another machine, which
    /// makes recovery harder.
    fn fault(&mut self, at: Duration, faults: &mut FaultSchedule) {
        let forgets = self.random.random_range(0..3) == 0;
        let host = match self.dishonest {
            LossyDisks::One(host) if forgets => host,
            LossyDisks::Anybody if forgets => self.host(),
            LossyDisks::Nobody | LossyDisks::One(_) | LossyDisks::Anybody => {
                faults.push((at, self.honest()));
                return;
            }
        };
        if self.random.random_range(0..3) == 0 {
            // Crash or isolate another machine shortly before this disk loses data.
            let other = self.other(host);
            let fault = if self.coin() { self.crash(other) } else { self.outage_of(Outage::Alone(other)) };
            faults.push((at.saturating_sub(self.ms(0, 300)), fault));
        }
        faults.push((at, self.forgetting(host)));
    }

    fn honest(&mut self) -> SimulatedFault {
        let host = self.host();
        let down = self.ms(20, 3000);
        match self.random.random_range(0..18) {
            14.. if self.mode == SimulatedMode::DropIn => self.endpoint_fault(),
            0 | 1 => SimulatedFault::Kill { host, down },
            2 | 3 => self.crash(host),
            4 | 5 => SimulatedFault::Pause { host, down },
            6 | 7 => {
                let outage = self.outage();
                self.outage_of(outage)
            }
            8 => SimulatedFault::Weather { lost_percent: self.random.random_range(1..50), late: self.ms(1, 400), down },
            9 => SimulatedFault::SlowDisk { host, sync: self.ms(20, 1500), down },
            10 => SimulatedFault::FailingDisk { host, down },
            11 => SimulatedFault::WrongClock { host, by_ms: self.random.random_range(-5000..5000) },
            12 => SimulatedFault::Transfer { to: host },
            13 => SimulatedFault::PowerCut { kept: self.kept(), down },
            14 | 15 => self.l1(host),
            16 => SimulatedFault::L1Drops { percent: self.random.random_range(10..90), down },
            _ => SimulatedFault::Reorg { depth: self.random.random_range(1..4) },
        }
    }

    fn forgetting(&mut self, host: HostId) -> SimulatedFault {
        let (by, down) = (self.ms(50, 4000), self.ms(20, 3000));
        let power = if self.coin() { Power::Stays } else { Power::Lost };
        let kinds = if self.dishonest == LossyDisks::Anybody { 5 } else { 4 };
        match self.random.random_range(0..kinds) {
            0 | 1 => SimulatedFault::RolledBack { host, by, down, power },
            2 => {
                let by = self.ms(0, 4000);
                let paused = if self.coin() { Some(self.ms(0, 500)) } else { None };
                SimulatedFault::Cloned { host, by, lives: down, paused }
            }
            3 => SimulatedFault::Wiped { host, down, power },
            _ => SimulatedFault::AllRolledBack { by, down },
        }
    }

    fn change(&mut self) -> SimulatedMemberChange {
        let (replica, time) = (ReplicaId::new(self.host().0), self.ms(100, 2000));
        match self.random.random_range(0..3) {
            0 => SimulatedMemberChange::Visit(time),
            1 => SimulatedMemberChange::Replace(replica),
            _ => SimulatedMemberChange::Rest(replica, time),
        }
    }

    fn l1(&mut self, host: HostId) -> SimulatedFault {
        let (trouble, most_ms) = match self.random.random_range(0..4) {
            0 => (L1EndpointFault::Gone, 3000),
            1 => (L1EndpointFault::Lags(self.random.random_range(1..12)), 3000),
            2 => (L1EndpointFault::AllFinal, 3000),
            // Keep this fault short. If a nonce is reported as spent for long, the publisher reasonably concludes that someone
            // else spent it and gives it up.
            _ => (L1EndpointFault::AllSpent, 2000),
        };
        SimulatedFault::L1 { host, trouble, down: self.ms(20, most_ms) }
    }

    fn crash(&mut self, host: HostId) -> SimulatedFault {
        SimulatedFault::Crash { host, kept: self.kept(), down: self.ms(20, 3000) }
    }

    fn outage_of(&mut self, outage: Outage) -> SimulatedFault {
        SimulatedFault::Cut { outage, down: self.ms(20, 3000) }
    }

    fn outage(&mut self) -> Outage {
        let from = self.host();
        match self.random.random_range(0..7) {
            0..3 => Outage::Alone(from),
            3 | 4 => Outage::OneWay { from, to: self.other(from) },
            5 => Outage::Bridge(from),
            _ => Outage::All,
        }
    }

    pub(super) fn host(&mut self) -> HostId {
        HostId(self.random.random_range(1..=HOST_COUNT))
    }

    pub(super) fn other(&mut self, than: HostId) -> HostId {
        HostId((than.0 + self.random.random_range(0..HOST_COUNT - 1)) % HOST_COUNT + 1)
    }

    fn kept(&mut self) -> usize {
        self.random.random_range(0..4)
    }

    pub(super) fn coin(&mut self) -> bool {
        self.random.random_range(0..2) == 0
    }

    pub(super) fn ms(&mut self, least: u64, most: u64) -> Duration {
        Duration::from_millis(self.random.random_range(least..=most))
    }

    pub(super) fn fault_time(&mut self) -> Duration {
        self.between(self.mode.faults_start_at(), self.mode.healed_at())
    }

    pub(super) fn between(&mut self, from: Duration, to: Duration) -> Duration {
        from + Duration::from_micros(self.random.random_range(0..u64::try_from((to - from).as_micros()).unwrap_or(u64::MAX)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn forgets(fault: &SimulatedFault) -> Option<HostId> {
        if let SimulatedFault::RolledBack { host, .. }
        | SimulatedFault::Wiped { host, .. }
        | SimulatedFault::Cloned { host, .. } = fault
        {
            return Some(*host);
        }
        matches!(fault, SimulatedFault::AllRolledBack { .. }).then_some(HostId(0))
    }

    #[test]
    fn fault_plans_lose_data_on_zero_one_or_several_disks_unless_disk_loss_is_disabled() {
        let forgetful = |seed, honest_disks| {
            let plan = SimulationPlan::generate(seed, SimulationOptions { honest_disks, ..SimulationOptions::default() });
            plan.faults.iter().filter_map(|(_, fault)| forgets(fault)).collect::<std::collections::BTreeSet<_>>().len()
        };
        let counts: Vec<usize> = (0..200).map(|seed| forgetful(seed, false)).collect();
        let times = |count| counts.iter().filter(|found| **found == count).count();
        assert!(times(0) > 60 && times(1) > 40 && counts.len() - times(0) - times(1) > 5, "{counts:?}");
        assert!((0..200).all(|seed| forgetful(seed, true) == 0));
    }
}
