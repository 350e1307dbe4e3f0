//! Generates the runs in which one host's faults stay to the end, while the other two hosts are healthy.

use std::time::Duration;

use ollin_consensus::RaftTimers;
use rand::Rng;

use super::drop_in::{ENDPOINT_COUNT, EndpointFault, EndpointSelection, NEW_KEYS, OperatorCommand, RollupSchedules};
use super::fault::{DroppedTraffic, Outage, SimulatedFault, TrafficDirection};
use super::host::SLOT;
use super::l1::L1EndpointFault;
use super::mode::SimulatedMode;
use super::plan::{FaultGenerator, FaultSchedule, SimulationPlan, founding_hosts};
use super::trace::{HostId, SimulationTrace};

/// The duration of a fault that outlasts every run.
const FOREVER: Duration = Duration::from_secs(3600);

/// The only host of a run that has faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultyHost {
    pub host: HostId,
    /// The time at which its faults begin. The floor of the cluster's creation has passed by then.
    pub since: Duration,
    /// The time at which the run ends.
    pub until: Duration,
}

impl FaultyHost {
    /// Describes the kind of fault that this host has in `story`, and the host's role before it.
    pub fn describe(&self, story: &SimulationTrace) -> String {
        // A later fault is only the correction of a paused machine's clock.
        let is_initial = |at: &Duration| *at < self.since + Duration::from_millis(100);
        let faults = Vec::from_iter(story.faults().filter(|(at, _)| is_initial(at)).filter_map(|(_, fault)| kind_of(fault)));
        let kind = if let [only] = faults[..] { only } else { "two faults" };
        format!("{kind}, at {}", if self.host == HostId(1) { "the leader" } else { "a follower" })
    }
}

/// Names the kind of a lasting fault. Returns `None` for an operator's command.
#[allow(clippy::wildcard_enum_match_arm, reason = "runs with a faulty host have no other faults")]
fn kind_of(fault: &SimulatedFault) -> Option<&'static str> {
    Some(match fault {
        SimulatedFault::Cut { outage: Outage::Filter { drops: DroppedTraffic::LargerThan(_), .. }, .. } => {
            "large packets are lost"
        }
        SimulatedFault::Cut { outage: Outage::Filter { .. }, .. } => "a firewall",
        SimulatedFault::Cut { .. } => "a broken link",
        SimulatedFault::WrongClock { .. } => "a clock that jumps",
        SimulatedFault::Drift { .. } => "a clock that drifts",
        SimulatedFault::MachinePause { .. } => "a paused machine",
        SimulatedFault::SlowDisk { .. } => "a slow disk",
        SimulatedFault::L1 { .. } | SimulatedFault::Endpoints { .. } => "faulty L1 endpoints",
        _ => return None,
    })
}

impl FaultGenerator {
    /// Returns a plan with the default timers, in which one or two faults strike one host at the same moment.
    pub(super) fn plan_with_faulty_host(&mut self) -> SimulationPlan {
        let rollups = if self.random.random_ratio(1, 3) { RollupSchedules::SixBlocksPerSlot } else { RollupSchedules::default() };
        let slot = if self.mode == SimulatedMode::Native { SLOT } else { rollups.slot() };
        let since = slot * 3 + self.ms(3_000, 5_000);
        // Host 1 creates the cluster, and so leads it.
        let host = if self.coin() { HostId(1) } else { self.other(HostId(1)) };
        let faulty = FaultyHost { host, since, until: since + slot * 4 + Duration::from_secs(14) };
        let mut faults = FaultSchedule::new();
        let first = self.random.random_range(0..6);
        let second = self.random.random_range(0..18);
        for kind in [first].into_iter().chain((first != second).then_some(second)) {
            match kind {
                0 | 1 => faults.push((since, SimulatedFault::Cut { outage: self.lasting_outage(host), down: FOREVER })),
                2 | 3 => self.lasting_clock_fault(faulty, slot, &mut faults),
                4 => faults.push((since, self.lasting_l1_fault(host))),
                5 => faults.push((since, SimulatedFault::SlowDisk { host, sync: self.ms(20, 4_000), down: FOREVER })),
                _ => {}
            }
        }
        for key in NEW_KEYS {
            if self.mode == SimulatedMode::DropIn && self.random.random_ratio(2, 3) {
                faults.push((self.between(since - slot, faulty.until), SimulatedFault::Command(OperatorCommand::AddKey(key))));
            }
        }
        faults.sort_by_key(|(at, _)| *at);
        SimulationPlan {
            mode: self.mode,
            hosts: founding_hosts().collect(),
            rollups,
            faulty_host: Some(faulty),
            faults,
            sync: self.ms(1, 12),
            latency: self.ms(1, 12),
            timers: RaftTimers::SHARED_HOSTS,
            timer_scale: 4,
        }
    }

    fn lasting_outage(&mut self, host: HostId) -> Outage {
        let direction = if self.coin() { TrafficDirection::Incoming } else { TrafficDirection::Outgoing };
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
        let by = self.between(slot / 4, slot * 6);
        let by_ms = i64::try_from(by.as_millis()).unwrap_or(i64::MAX);
        match self.random.random_range(0..5) {
            0 => faults.push((since, SimulatedFault::WrongClock { host, by_ms: if self.coin() { by_ms } else { -by_ms } })),
            1 | 2 => faults.push((since, SimulatedFault::Drift { host, by })),
            // A machine cannot be paused twice at once.
            _ if faults.iter().any(|(_, fault)| matches!(fault, SimulatedFault::MachinePause { .. })) => {}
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulation::{LinkFault, SimulatedRun, SimulationEvent, SimulationOptions, SlowLink, run_plan};

    const FAULTY: FaultyHost = FaultyHost { host: HostId(1), since: Duration::from_secs(10), until: Duration::from_secs(36) };
    /// A firewall, and an MTU that lets heartbeats pass but no claims.
    const FILTERS: [(TrafficDirection, DroppedTraffic); 2] =
        [(TrafficDirection::Incoming, DroppedTraffic::Requests), (TrafficDirection::Outgoing, DroppedTraffic::LargerThan(220))];

    fn play(hosts: &[u64], (direction, drops): (TrafficDirection, DroppedTraffic)) -> SimulatedRun {
        let cut =
            |host: &u64| SimulatedFault::Cut { outage: Outage::Filter { host: HostId(*host), direction, drops }, down: FOREVER };
        play_faults(hosts.iter().map(|host| (FAULTY.since, cut(host))).collect())
    }

    fn play_faults(faults: FaultSchedule) -> SimulatedRun {
        let options = SimulationOptions { mode: SimulatedMode::DropIn, lasting: true, ..SimulationOptions::default() };
        let rollups = RollupSchedules::default();
        run_plan(0, &SimulationPlan { faults, rollups, faulty_host: Some(FAULTY), ..SimulationPlan::generate(0, options) })
    }

    /// Returns the seconds from the fault to each hand-over.
    fn hand_overs(run: &SimulatedRun) -> Vec<u64> {
        let events = run.story.events.iter().filter(|told| matches!(told.event, SimulationEvent::HandsOver { .. }));
        events.map(|told| (told.at - FAULTY.since).as_secs()).collect()
    }

    #[test]
    fn a_leader_behind_a_firewall_or_a_small_mtu_gives_way_once_and_such_a_follower_deposes_nobody() {
        for filter in FILTERS {
            let run = play(&[1], filter);
            assert_eq!(run.findings, []);
            assert!(matches!(hand_overs(&run)[..], [0..6]), "{filter:?}: {:?}", hand_overs(&run));
            assert!(hand_overs(&play(&[3], filter)).is_empty(), "{filter:?}");
        }
    }

    #[test]
    fn a_leader_gives_way_if_only_its_heartbeats_and_the_smallest_responses_pass() {
        let run = play(&[1], (TrafficDirection::Incoming, DroppedTraffic::LargerThan(101)));
        assert_eq!(run.findings, []);
        assert!(matches!(hand_overs(&run)[..], [0..8]), "{:?}", hand_overs(&run));
    }

    #[test]
    fn a_fault_that_all_hosts_share_does_not_make_leadership_circle() {
        let seconds = hand_overs(&play(&[1, 2, 3], FILTERS[1]));
        assert!(seconds.iter().all(|second| *second < 10), "{seconds:?}");
        assert!(hand_overs(&play(&[1, 2, 3], (TrafficDirection::Incoming, DroppedTraffic::NewConnections))).is_empty());
    }

    #[test]
    fn a_leader_with_a_long_round_trip_keeps_working_or_is_replaced() {
        for ms in [150, 250, 400, 600, 900] {
            let link = SlowLink {
                host: FAULTY.host,
                direction: Some(TrafficDirection::Outgoing),
                fault: LinkFault::Delay(Duration::from_millis(ms)),
            };
            assert_eq!(play_faults(vec![(FAULTY.since, SimulatedFault::Slow { link, down: FOREVER })]).findings, [], "{ms} ms");
        }
    }
}
