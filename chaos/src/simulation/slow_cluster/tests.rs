//! The slow clusters at the limits that the manual states, and what must still hold in them.

use std::time::Duration;

use super::SlownessCause::{Disks, Links, Stalls};
use super::SlownessCourse::{LeaderKilled, Steady};
use super::plan::with_five_voters;
use super::{SlowCluster, SlownessCause, SlownessCourse};
use crate::simulation::drop_in::rollup::{FIRST, START};
use crate::simulation::drop_in::{ENDPOINT_COUNT, NEW_KEYS};
use crate::simulation::plan::{FaultGenerator, founding_hosts};
use crate::simulation::{
    EndpointFault, EndpointSelection, HostId, OperatorCommand, SimulatedFault, SimulatedMode, SimulationEvent, SimulationPlan,
    run_plan,
};

fn plan(mode: SimulatedMode, cause: SlownessCause, course: SlownessCourse) -> SimulationPlan {
    let plan = FaultGenerator::new(0, mode).slow_plan(cause, course, cause.usual_limit(course));
    SimulationPlan { slow_cluster: plan.slow_cluster.map(|slow| SlowCluster { is_idle: true, ..slow }), ..plan }
}

#[test]
fn a_slow_cluster_signs_at_the_stated_limits() {
    for (cause, course) in [(Links, LeaderKilled), (Disks, Steady), (Stalls, Steady)] {
        assert_eq!(run_plan(0, &plan(SimulatedMode::DropIn, cause, course)).findings, [], "{cause:?}, {course:?}");
    }
}

/// Plays `plan` for 15 s after the judging has begun. Returns the last leader, and the number of elections since the first one.
fn last_leader(mut plan: SimulationPlan) -> (HostId, u64) {
    plan.slow_cluster = plan.slow_cluster.map(|slow| SlowCluster { until: slow.judged_from + Duration::from_secs(15), ..slow });
    let run = run_plan(0, &plan);
    assert_eq!(run.findings, []);
    let leaders = Vec::from_iter(run.story.events.iter().filter_map(|told| {
        let SimulationEvent::Role { host, role, .. } = told.event else { return None };
        Some((host, role.active_term()?.get()))
    }));
    let (last, term) = leaders[leaders.len() - 1];
    (last, term - leaders[0].1)
}

#[test]
fn distant_voters_let_a_near_one_replace_a_killed_leader_without_a_split_vote() {
    let mut plan = with_five_voters(plan(SimulatedMode::DropIn, Links, LeaderKilled));
    // The distant voters have the lowest numbers, which would put them first in line.
    for ((_, fault), host) in plan.faults.iter_mut().zip([2, 3]) {
        *fault = Links.fault(HostId(host), Duration::from_millis(550));
    }
    assert_eq!(last_leader(plan), (HostId(4), 1));
}

#[test]
fn five_voters_with_slow_disks_await_the_successor_of_a_hand_over() {
    let mut plan = with_five_voters(plan(SimulatedMode::DropIn, Disks, Steady));
    let before_judging = plan.slow_cluster.unwrap().judged_from - Duration::from_secs(2);
    plan.faults.push((before_judging, SimulatedFault::Transfer { to: HostId(5) }));
    assert_eq!(last_leader(plan), (HostId(5), 1));
}

/// Runs the faults, each at its second, in a drop-in cluster whose round trips take a second from just after its creation. A key is
/// added at `added_at`. Returns true if the slot that was being built then ends up closed.
fn closes_after_floor(added_at: u64, faults: impl IntoIterator<Item = (u64, SimulatedFault)>) -> bool {
    let seconds = Duration::from_secs;
    let mut plan = plan(SimulatedMode::DropIn, Links, Steady);
    plan.slow_cluster = plan.slow_cluster.map(|slow| SlowCluster { until: seconds(added_at + 40), ..slow });
    plan.faults.iter_mut().for_each(|(at, _)| *at = seconds(8));
    let add_key = (added_at, SimulatedFault::Command(OperatorCommand::AddKey(NEW_KEYS[0])));
    plan.faults.extend(faults.into_iter().chain([add_key]).map(|(second, fault)| (seconds(second), fault)));
    let story = run_plan(0, &plan).story;
    assert!(story.events.iter().any(|told| matches!(told.event, SimulationEvent::CommandDone(_))), "the key is not added");
    story.final_limits(FIRST).closed >= Some(story.rollups.slot_being_built(FIRST, START + seconds(added_at)))
}

fn endpoints(host: Option<HostId>, fault: EndpointFault, seconds: u64) -> SimulatedFault {
    let selection = EndpointSelection { host, count: ENDPOINT_COUNT };
    SimulatedFault::Endpoints { selection, fault, down: Duration::from_secs(seconds) }
}

#[test]
fn a_slow_cluster_corrects_a_lagging_floor_although_only_a_rebooted_follower_gets_the_right_time() {
    let (informed, down) = (HostId(3), Duration::from_millis(10));
    let mut faults = Vec::new();
    for host in founding_hosts() {
        let l1_lags_for = if host == informed { 48 } else { 600 };
        faults.push((20, SimulatedFault::WrongClock { host, by_ms: -14_000 }));
        faults.push((20, endpoints(Some(host), EndpointFault::FollowsClock, l1_lags_for)));
        faults.push((56, SimulatedFault::Kill { host, down }));
    }
    // After the reboot, that host has neither a record of the floor nor one of its clock's jump.
    faults.push((68, SimulatedFault::Crash { host: informed, kept: 0, down }));
    faults.push((68, SimulatedFault::WrongClock { host: informed, by_ms: 0 }));
    assert!(closes_after_floor(50, faults), "the last slot is open");
}

#[test]
fn a_slow_cluster_corrects_the_floor_of_a_lagging_leader_while_l1_is_late() {
    let lagging = SimulatedFault::WrongClock { host: HostId(1), by_ms: -14_000 };
    let faults =
        [(20, endpoints(None, EndpointFault::Lags(14), 600)), (30, SimulatedFault::Transfer { to: HostId(1) }), (39, lagging)];
    assert!(closes_after_floor(40, faults), "no slot is closed");
}

#[test]
fn a_slow_cluster_outvotes_a_follower_whose_clocks_drift_ahead() {
    let drift = SimulatedFault::Drift { host: HostId(3), by: Duration::from_secs(24), one_in: 1 };
    let faults = [(20, drift), (20, endpoints(Some(HostId(3)), EndpointFault::Down, 600))];
    assert!(!closes_after_floor(48, faults), "slots are closed although no claim was lost");
}

#[test]
fn a_slow_cluster_closes_nothing_for_a_follower_whose_machine_is_paused_after_a_floor() {
    let pause = SimulatedFault::MachinePause { host: HostId(3), down: Duration::from_secs(12) };
    let correction = SimulatedFault::WrongClock { host: HostId(3), by_ms: 0 };
    assert!(!closes_after_floor(24, [(30, pause), (43, correction)]), "slots are closed although no claim was lost");
}
