//! Fixed faults of one host, each of which asserts more than the oracles can demand of a random run.

use std::assert_matches;

use super::plan::{DRIFT_BESIDE_ANOTHER_FAULT, FOREVER};
use super::*;
use crate::simulation::drop_in::{ENDPOINT_COUNT, EndpointFault, EndpointSelection, RollupSchedules};
use crate::simulation::plan::FaultSchedule;
use crate::simulation::{SimulatedMode, SimulatedRun, SimulationOptions, SimulationPlan, TrafficDirection, run_plan};

const BUSY: FaultyHost = FaultyHost::from_second(10);
const IDLE: FaultyHost = FaultyHost { is_idle: true, duty_interval: Duration::from_secs(2), ..BUSY };
/// A firewall, and an MTU that lets heartbeats pass but no claims.
const FILTERS: [(TrafficDirection, DroppedTraffic); 2] =
    [(TrafficDirection::Incoming, DroppedTraffic::Requests), (TrafficDirection::Outgoing, DroppedTraffic::LargerThan(220))];

fn play_faults(faulty: FaultyHost, faults: FaultSchedule) -> SimulatedRun {
    let options = SimulationOptions { mode: SimulatedMode::DropIn, lasting: true, ..SimulationOptions::default() };
    let rollups = RollupSchedules::default();
    run_plan(0, &SimulationPlan { faults, rollups, faulty_host: Some(faulty), ..SimulationPlan::generate(0, options) })
}

fn play(hosts: &[u64], (direction, drops): (TrafficDirection, DroppedTraffic)) -> SimulatedRun {
    let cut =
        |host: &u64| SimulatedFault::Cut { outage: Outage::Filter { host: HostId(*host), direction, drops }, down: FOREVER };
    play_faults(BUSY, hosts.iter().map(|host| (BUSY.since, cut(host))).collect())
}

fn delay(host: u64, ms: u64) -> (Duration, SimulatedFault) {
    let fault = LinkFault::Delay(Duration::from_millis(ms));
    let link = SlowLink { host: HostId(host), direction: Some(TrafficDirection::Outgoing), fault };
    (BUSY.since, SimulatedFault::Slow { link, down: FOREVER })
}

/// Returns the seconds from the fault to each hand-over.
fn hand_overs(run: &SimulatedRun) -> Vec<u64> {
    let events = run.story.events.iter().filter(|told| matches!(told.event, SimulationEvent::HandsOver { .. }));
    events.map(|told| (told.at - BUSY.since).as_secs()).collect()
}

/// Returns each host that has become the active leader since the fault.
fn new_leaders(run: &SimulatedRun) -> Vec<u64> {
    let became_leader = |told: &TimedEvent| {
        let SimulationEvent::Role { host, role, .. } = told.event else { return None };
        role.active_term().map(|_| host.0)
    };
    run.story.events.iter().filter(|told| told.at >= BUSY.since).filter_map(became_leader).collect()
}

#[test]
fn a_leader_behind_a_firewall_or_a_small_mtu_gives_way_once_and_such_a_follower_deposes_nobody() {
    for filter in FILTERS {
        let run = play(&[1], filter);
        assert_eq!(run.findings, []);
        assert_matches!(hand_overs(&run)[..], [0..6], "{filter:?}: {:?}", hand_overs(&run));
        assert!(hand_overs(&play(&[3], filter)).is_empty(), "{filter:?}");
    }
}

#[test]
fn a_slow_spell_of_all_hosts_does_not_keep_a_leader_that_half_fails_afterwards() {
    let faulty = FaultyHost { until: Duration::from_secs(40), ..FaultyHost::from_second(26) };
    let spell = |host| {
        (
            BUSY.since,
            SimulatedFault::SlowDisk { host: HostId(host), sync: Duration::from_millis(2_500), down: Duration::from_secs(8) },
        )
    };
    for (direction, drops) in FILTERS {
        let mut faults = Vec::from([1, 2, 3].map(spell));
        faults.push((faulty.since - Duration::from_secs(2), SimulatedFault::Transfer { to: HostId(1) }));
        faults.push((
            faulty.since,
            SimulatedFault::Cut { outage: Outage::Filter { host: HostId(1), direction, drops }, down: FOREVER },
        ));
        assert_eq!(play_faults(faulty, faults).findings, [], "the signing pauses after a slow spell: {drops:?}");
    }
}

#[test]
fn a_leader_gives_way_if_only_its_heartbeats_and_the_smallest_responses_pass() {
    let run = play(&[1], (TrafficDirection::Incoming, DroppedTraffic::LargerThan(101)));
    assert_eq!(run.findings, []);
    assert_eq!(new_leaders(&run).len(), 1);
}

#[test]
fn a_fault_that_all_hosts_share_does_not_make_leadership_circle() {
    let seconds = hand_overs(&play(&[1, 2, 3], FILTERS[1]));
    assert!(seconds.iter().all(|second| *second < 10), "{seconds:?}");
    assert!(hand_overs(&play(&[1, 2, 3], (TrafficDirection::Incoming, DroppedTraffic::NewConnections))).is_empty());
    for ms in [125, 250] {
        let run = play_faults(IDLE, [1, 2, 3].map(|host| delay(host, ms)).into());
        assert!(new_leaders(&run).iter().all(|leader| *leader == 1), "{ms} ms: {:?}", new_leaders(&run));
    }
}

#[test]
fn a_leader_with_a_long_round_trip_keeps_working_or_is_replaced() {
    for ms in [150, 250, 346, 400, 600, 900] {
        for faulty in [IDLE, BUSY] {
            assert_eq!(play_faults(faulty, vec![delay(1, ms)]).findings, [], "{ms} ms, {faulty:?}");
        }
    }
    // In this seed, a native leader signs all the time, but needs more than a slot for each, and so skips one in ten.
    let lasting = SimulationOptions { lasting: true, ..SimulationOptions::default() };
    assert_eq!(crate::simulation::run(13_200_185, lasting).findings, []);
}

#[test]
fn a_leader_is_replaced_although_its_delayed_appends_arrive_while_it_is_silent() {
    for ms in [1_660, 2_500, 4_000] {
        let fault = LinkFault::Jitter(Duration::from_millis(ms));
        let link = SlowLink { host: HostId(1), direction: Some(TrafficDirection::Outgoing), fault };
        let run = play_faults(IDLE, vec![(IDLE.since, SimulatedFault::Slow { link, down: FOREVER })]);
        assert_eq!(run.findings, [], "{ms} ms");
        assert_matches!(new_leaders(&run).last(), Some(2 | 3), "{ms} ms");
    }
    // This seed has such a link in native mode.
    assert_eq!(
        crate::simulation::run(8_001_266, SimulationOptions { lasting: true, ..SimulationOptions::default() }).findings,
        []
    );
}

#[test]
fn a_follower_with_a_long_round_trip_is_no_successor() {
    for (slow, near, ms) in [(2, 3, 250), (3, 2, 250), (2, 3, 700)] {
        let selection = EndpointSelection { host: Some(HostId(1)), count: ENDPOINT_COUNT };
        let loses_l1 = SimulatedFault::Endpoints { selection, fault: EndpointFault::Down, down: FOREVER };
        let run = play_faults(IDLE, vec![delay(slow, ms), (IDLE.since, loses_l1)]);
        let is_chosen = |told: &TimedEvent| matches!(told.event, SimulationEvent::HandsOver { to, .. } if to.get() == slow);
        assert!(!run.story.events.iter().any(is_chosen), "replica {slow} is chosen");
        assert_eq!(new_leaders(&run), [near]);
    }
}

#[test]
fn stalls_of_500_ms_cause_no_election() {
    for hosts in [[1].as_slice(), &[2, 3], &[1, 2, 3]] {
        // The period is no multiple of the heartbeat interval, so the stalls begin at every moment between two heartbeats.
        let stalls = hosts.iter().map(|host| {
            let fault = Box::new(SimulatedFault::Pause { host: HostId(*host), down: Duration::from_millis(500) });
            (IDLE.since, SimulatedFault::Recurring { fault, period: Duration::from_millis(1_513) })
        });
        assert_eq!(new_leaders(&play_faults(IDLE, stalls.collect())), [0; 0], "{hosts:?}");
    }
}

#[test]
fn a_leader_gives_way_if_it_answers_its_followers_probes_but_loses_their_claims() {
    let outage =
        Outage::Filter { host: HostId(1), direction: TrafficDirection::Incoming, drops: DroppedTraffic::LargerThan(131) };
    // With mainnet's slots, no check of the paths is due.
    let faulty = FaultyHost { policy_slot: Duration::from_secs(72), ..IDLE };
    assert_eq!(play_faults(faulty, vec![(faulty.since, SimulatedFault::Cut { outage, down: FOREVER })]).findings, []);
}

#[test]
fn a_leader_that_hears_nobody_is_replaced_although_its_clock_runs_fast() {
    let link = SlowLink { host: HostId(1), direction: Some(TrafficDirection::Incoming), fault: LinkFault::Delay(FOREVER) };
    let drift = SimulatedFault::Drift { host: HostId(1), by: Duration::from_secs(20), one_in: DRIFT_BESIDE_ANOTHER_FAULT };
    let run = play_faults(BUSY, vec![(BUSY.since, SimulatedFault::Slow { link, down: FOREVER }), (BUSY.since, drift)]);
    assert_eq!(run.findings, []);
}
