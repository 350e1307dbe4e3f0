//! Fixed schedules of faults in drop-in mode. Each asserts something that the oracles cannot demand of a random run.

use std::ops::Range;
use std::time::Duration;

use alloy_primitives::Address;
use ollin_guard::DutyKind;

use super::builder::{FAILING_BUILDER, HEALTHY_BUILDER};
use super::endpoints::ENDPOINT_COUNT;
use super::plan::restore_with_clocks;
use super::rollup::{FAST, FIRST, SLOW, START, UNNAMED};
use super::{EndpointFault, EndpointSelection, LEAVING_KEY, NEW_KEYS, OperatorCommand};
use crate::simulation::plan::founding_hosts;
use crate::simulation::verdict::{SimulationViolation, one_root};
use crate::simulation::{
    HostId, Outage, SimulatedFault, SimulatedMode, SimulationEvent, SimulationOptions, SimulationPlan, SimulationTrace,
    TimedEvent, run_plan,
};

const ALL_SEEDS: Range<u64> = 0..3;
/// A host that does not lead at first, because host 1 creates the cluster.
const FOLLOWER: HostId = HostId(3);
const ADD_KEY: SimulatedFault = SimulatedFault::Command(OperatorCommand::AddKey(NEW_KEYS[0]));

/// Runs the faults, each at its second, and returns the trace of each seed. No oracle may object, and no lagging time excuses a
/// second root.
fn play(faults: impl IntoIterator<Item = (u64, SimulatedFault)>) -> Vec<SimulationTrace> {
    play_seeds(seeds(), faults)
}

fn play_seeds(seeds: Range<u64>, faults: impl IntoIterator<Item = (u64, SimulatedFault)>) -> Vec<SimulationTrace> {
    let stories = play_with_excuses(seeds, faults);
    stories.iter().for_each(|story| assert_eq!(one_root(story), [], "two roots"));
    stories
}

/// Runs the faults like [`play`], but lets the oracles excuse a second root as they do in a random run.
fn play_with_excuses(seeds: Range<u64>, faults: impl IntoIterator<Item = (u64, SimulatedFault)>) -> Vec<SimulationTrace> {
    let options = SimulationOptions { mode: SimulatedMode::DropIn, ..SimulationOptions::default() };
    let faults = faults.into_iter().map(|(second, fault)| (Duration::from_secs(second), fault)).collect();
    let plan = SimulationPlan { faults, ..SimulationPlan::generate(0, options) };
    let checked = |seed| {
        let run = run_plan(seed, &plan);
        assert_eq!(run.findings, [], "seed {seed}");
        run.story
    };
    seeds.map(checked).collect()
}

/// Returns the seeds with which each script runs. The gate plays only the first, and the pooled test `simulation::scripts` all.
fn seeds() -> Range<u64> {
    if std::env::var("NEXTEST_PROFILE").is_ok_and(|profile| profile == "gate") { 0..1 } else { ALL_SEEDS }
}

fn endpoints(host: Option<HostId>, count: usize, fault: EndpointFault, seconds: u64) -> SimulatedFault {
    SimulatedFault::Endpoints { selection: EndpointSelection { host, count }, fault, down: Duration::from_secs(seconds) }
}

fn kill(host: HostId) -> SimulatedFault {
    SimulatedFault::Kill { host, down: Duration::from_millis(10) }
}

fn rolling_restart() -> impl Iterator<Item = (u64, SimulatedFault)> {
    founding_hosts().map(|host| (7 + 2 * host.0, kill(host)))
}

fn restore(second: u64, by_seconds: u64) -> impl Iterator<Item = (u64, SimulatedFault)> {
    restore_with_clocks(Duration::from_secs(by_seconds), Duration::from_millis(10)).into_iter().map(move |fault| (second, fault))
}

fn signs_during(story: &SimulationTrace, seconds: Range<u64>) -> bool {
    story.events.iter().any(|told| seconds.contains(&told.at.as_secs()) && matches!(told.event, SimulationEvent::Signed { .. }))
}

fn assert_key_added_without_closing(story: &SimulationTrace) {
    assert!(story.events.iter().any(|told| matches!(told.event, SimulationEvent::CommandDone(_))), "the key is not added");
    let being_built = story.rollups.slot_being_built(FIRST, START + Duration::from_secs(8));
    assert!(story.final_limits(FIRST).closed < Some(being_built), "slots are closed although no claim was lost");
    assert!(signs_during(story, 20..26));
}

#[test]
fn signing_goes_on_after_a_rolling_restart_without_l1() {
    for story in play(rolling_restart().chain([(8, endpoints(None, ENDPOINT_COUNT, EndpointFault::Down, 18))])) {
        assert!(signs_during(&story, 18..22));
    }
}

#[test]
fn signing_goes_on_beside_an_endpoint_that_is_an_hour_ahead() {
    for story in play([(8, endpoints(None, 1, EndpointFault::Ahead(3_600), 18))]) {
        assert!(signs_during(&story, 12..16));
    }
}

#[test]
fn restored_hosts_sign_nothing_twice_if_one_of_them_reaches_an_endpoint_with_the_true_time() {
    for informed in founding_hosts() {
        let others = founding_hosts().filter(|host| *host != informed);
        let down = others.map(|host| (16, endpoints(Some(host), ENDPOINT_COUNT, EndpointFault::Down, 10)));
        let restored = (16, endpoints(Some(informed), ENDPOINT_COUNT - 1, EndpointFault::FollowsClock, 10));
        play(down.chain([restored]).chain(restore(16, 8)));
    }
}

#[test]
fn hosts_that_are_restored_with_their_old_clocks_outwait_the_forgotten_slots() {
    // The clocks and L1 lag by more than a closing covers, and are never corrected before the forgotten slots are over.
    let restored = (12, endpoints(None, ENDPOINT_COUNT, EndpointFault::FollowsClock, 14));
    for restarts in [Vec::new(), Vec::from_iter(founding_hosts().map(|host| (14, kill(host))))] {
        // The nodes' clocks lag too, so a node may still ask for a forgotten slot when that is over by the true time.
        for story in play_with_excuses(seeds(), restore(12, 5).chain([restored.clone()]).chain(restarts)) {
            assert!(!signs_during(&story, 13..19), "a leader signs before its wait is over");
            assert!(signs_during(&story, 28..38));
        }
    }
}

#[test]
fn hosts_that_are_restored_with_their_memory_close_the_forgotten_slots_in_whatever_order_their_clocks_are_stepped() {
    // The second at which each host's clock is stepped. At 20, that happens before its process starts.
    for steps in [[20, 20, 20], [21, 23, 22]] {
        let restored = (20, SimulatedFault::AllRestoredWithMemory { by: Duration::from_secs(3) });
        let stepped = founding_hosts().zip(steps).map(|(host, second)| (second, SimulatedFault::WrongClock { host, by_ms: 0 }));
        for story in play([restored].into_iter().chain(stepped)) {
            let being_built = story.rollups.slot_being_built(FIRST, START + Duration::from_secs(20));
            assert!(story.final_limits(FIRST).closed >= Some(being_built), "a forgotten slot is open");
            assert!(signs_during(&story, 32..38));
        }
    }
}

#[test]
fn one_host_whose_clock_jumps_closes_no_slot_and_leads_again() {
    for host in founding_hosts() {
        let pause = (10, SimulatedFault::MachinePause { host, down: Duration::from_secs(4) });
        let correction = (15, SimulatedFault::WrongClock { host, by_ms: 0 });
        for story in play([(8, ADD_KEY), pause, correction, (20, SimulatedFault::Transfer { to: host })]) {
            assert_key_added_without_closing(&story);
            let leads = |told: &TimedEvent| matches!(told.event, SimulationEvent::Role { host: leader, role, .. } if leader == host && role.active_term().is_some());
            assert!(story.events.iter().any(|told| told.at.as_secs() >= 20 && leads(told)), "{host} does not lead again");
            assert!(signs_during(&story, 22..24));
        }
    }
}

#[test]
fn hosts_that_are_rebooted_one_after_another_wait_for_nothing_although_they_replay_a_closing() {
    let down = Duration::from_millis(10);
    let reboots = founding_hosts().map(|host| (18 + 2 * host.0, SimulatedFault::Crash { host, kept: 0, down }));
    for story in play(reboots.chain([(8, SimulatedFault::PowerCut { kept: 0, down })])) {
        assert!(story.final_limits(FIRST).closed.is_some(), "no closing is replayed");
        assert!(signs_during(&story, 25..27), "the hosts wait after their reboots");
    }
}

#[test]
fn the_slots_that_had_begun_when_a_key_was_added_by_a_lagging_clock_are_closed() {
    let lagging = founding_hosts().map(|host| (10, SimulatedFault::WrongClock { host, by_ms: -4_000 }));
    let add_key = (24, SimulatedFault::Command(OperatorCommand::AddKey(NEW_KEYS[0])));
    for story in play(lagging.chain([(10, endpoints(None, ENDPOINT_COUNT, EndpointFault::FollowsClock, 16)), add_key])) {
        let being_built = story.rollups.slot_being_built(FIRST, START + Duration::from_secs(24));
        assert!(story.final_limits(FIRST).closed >= Some(being_built), "the previous signer's last slot is open");
    }
}

#[test]
fn a_floor_from_a_lagging_leader_is_corrected_while_l1_is_late_for_the_right_clocks() {
    let lagging = SimulatedFault::WrongClock { host: HostId(1), by_ms: -4_000 };
    let late = endpoints(None, ENDPOINT_COUNT, EndpointFault::Lags(4), 18);
    // The clock goes back when the late blocks are new again, so that the leader can add the key before it hands over.
    for story in play([(8, late), (13, lagging), (14, ADD_KEY)]) {
        let shows_closing = |told: &TimedEvent| {
            matches!(&told.event, SimulationEvent::Sampled { state, .. } if state.lines.closed.is_some())
                && told.at.as_secs() < 20
        };
        assert!(story.events.iter().any(shows_closing), "no slot is closed while L1 is late");
    }
}

#[test]
fn a_follower_whose_clocks_drift_ahead_costs_no_slot_with_or_without_l1() {
    let drift = (8, SimulatedFault::Drift { host: FOLLOWER, by: Duration::from_secs(8), one_in: 1 });
    for (second, host) in [(8, Some(FOLLOWER)), (18, None)] {
        let outage = (second, endpoints(host, ENDPOINT_COUNT, EndpointFault::Down, 20));
        play([drift.clone(), (17, ADD_KEY), outage]).iter().for_each(assert_key_added_without_closing);
    }
}

#[test]
fn a_follower_whose_clocks_drift_ahead_costs_no_slot_although_one_of_its_paths_is_broken() {
    let drift = (8, SimulatedFault::Drift { host: FOLLOWER, by: Duration::from_secs(8), one_in: 1 });
    for outage in [Outage::OneWay { from: FOLLOWER, to: HostId(2) }, Outage::OneWay { from: HostId(2), to: FOLLOWER }] {
        let cut = (8, SimulatedFault::Cut { outage, down: Duration::from_secs(20) });
        play([drift.clone(), cut, (17, ADD_KEY)]).iter().for_each(assert_key_added_without_closing);
    }
}

#[test]
fn a_follower_whose_machine_is_paused_after_a_floor_costs_no_slot() {
    // The floor of the cluster's creation expires at the other replicas during the longer pause.
    for seconds in [4, 12] {
        let pause = (10, SimulatedFault::MachinePause { host: FOLLOWER, down: Duration::from_secs(seconds) });
        let correction = (11 + seconds, SimulatedFault::WrongClock { host: FOLLOWER, by_ms: 0 });
        play([(8, ADD_KEY), pause, correction]).iter().for_each(assert_key_added_without_closing);
    }
}

#[test]
fn right_clocks_cause_no_closing_after_a_floor_and_restarts() {
    play(rolling_restart().chain([(8, ADD_KEY)])).iter().for_each(assert_key_added_without_closing);
}

#[test]
fn every_rollup_with_named_signatures_signs_after_a_restore_and_a_release() {
    use OperatorCommand::{AddKey, AddRollup, ReleaseKey};
    let commands =
        [(3, AddRollup(FAST)), (3, AddRollup(UNNAMED)), (4, AddKey(NEW_KEYS[0])), (7, AddRollup(SLOW)), (13, AddRollup(SLOW))];
    let commands = commands.into_iter().chain([(15, ReleaseKey(LEAVING_KEY)), (18, AddKey(LEAVING_KEY))]);
    let backup = (12, SimulatedFault::AllRolledBack { by: Duration::from_secs(6), down: Duration::from_millis(10) });
    let faults = commands.map(|(second, command)| (second, SimulatedFault::Command(command))).chain([backup]);
    // One seed alone does not show the new key signing on every rollup.
    let stories = play_seeds(ALL_SEEDS, faults);
    for wanted in [FIRST, FAST, SLOW] {
        let is_of_new_key = |event: &SimulationEvent| matches!(event, SimulationEvent::Signed { rollup, duty, .. } if (*rollup, duty.attester) == (wanted, NEW_KEYS[0]));
        let mut events = stories.iter().flat_map(|story| &story.events);
        assert!(
            events.any(|told| told.at.as_secs() >= 20 && is_of_new_key(&told.event)),
            "the new key does not sign on {wanted}"
        );
    }
}

/// Returns the stopped keys of each host at the end, with the number of provisional stops among them.
fn final_stops(story: &SimulationTrace) -> Vec<(Vec<Address>, usize)> {
    let stops_of = |wanted| {
        story.events.iter().rev().find_map(|told| {
            let SimulationEvent::StopsProposals { host, keys, provisional } = &told.event else { return None };
            (*host == wanted).then(|| (keys.clone(), *provisional))
        })
    };
    founding_hosts().map(|host| stops_of(host).unwrap_or_default()).collect()
}

#[test]
fn another_signer_stops_its_key_although_the_leader_dies_and_first_provisionally_while_only_one_endpoint_answers() {
    let spares_down = (8, endpoints(None, ENDPOINT_COUNT - 1, EndpointFault::Down, 14));
    for story in play([spares_down, (10, SimulatedFault::OtherSigner { key: LEAVING_KEY }), (12, kill(HostId(1)))]) {
        let is_provisional = |told: &TimedEvent| matches!(told.event, SimulationEvent::StopsProposals { provisional: 1, .. });
        assert!(story.events.iter().any(is_provisional), "the key is not stopped while two endpoints are down");
        assert_eq!(final_stops(&story), vec![(vec![LEAVING_KEY], 0); 3]);
    }
}

#[test]
fn one_host_alone_stops_no_key_and_the_others_opinions_follow_their_deaths() {
    let blind = [HostId(1), HostId(2)].map(|host| (8, endpoints(Some(host), ENDPOINT_COUNT, EndpointFault::LogsLag(60), 600)));
    let death = (12, SimulatedFault::Kill { host: HostId(2), down: Duration::from_secs(8) });
    for story in play(blind.into_iter().chain([(10, SimulatedFault::OtherSigner { key: LEAVING_KEY }), death])) {
        let until_healed = || story.events.iter().take_while(|told| told.event != SimulationEvent::Healed);
        assert!(!until_healed().any(|told| matches!(told.event, SimulationEvent::StopsProposals { .. })));
        let heard = |told: &TimedEvent| {
            let SimulationEvent::HearsOpinions { host: FOLLOWER, can_sign } = &told.event else { return None };
            (told.at.as_secs() >= 12).then_some(can_sign.len())
        };
        assert_eq!(Vec::from_iter(story.events.iter().filter_map(heard)), [1, 2]);
    }
}

#[test]
fn a_node_on_standby_still_gets_a_first_block_that_no_other_node_claims() {
    let is_granted_on_standby = |pair: &[TimedEvent]| {
        matches!((&pair[0].event, &pair[1].event), (SimulationEvent::StandbyClaimDecided { .. }, SimulationEvent::Signed { .. }))
            && pair[0].at == pair[1].at
    };
    let options = SimulationOptions { mode: SimulatedMode::DropIn, ..SimulationOptions::default() };
    let mut stories = (0..10).map(|seed| run_plan(seed, &SimulationPlan::generate(seed, options)).story);
    assert!(stories.any(|story| story.events.windows(2).any(is_granted_on_standby)), "no claim on standby is granted");
}

#[test]
fn a_builder_that_lands_nothing_loses_one_slot_although_a_replica_restarts_and_an_endpoint_lags() {
    let options = SimulationOptions { mode: SimulatedMode::DropIn, ..SimulationOptions::default() };
    let faults = [(3, endpoints(Some(FOLLOWER), 1, EndpointFault::LogsLag(30), 30)), (16, kill(HostId(2)))];
    let faults = faults.into_iter().map(|(second, fault)| (Duration::from_secs(second), fault)).collect();
    let run = run_plan(0, &SimulationPlan { faults, has_failing_builder: true, ..SimulationPlan::generate(0, options) });
    // These nodes only propose, so nobody asks for the last slots' attestations.
    assert!(run.findings.iter().all(|finding| matches!(finding, SimulationViolation::StuckSlot { .. })), "{:?}", run.findings);
    let builder = |told: &TimedEvent| {
        let SimulationEvent::NodeSigned { node, duty, .. } = told.event else { return None };
        (duty.kind == DutyKind::FIRST_BLOCK).then_some(node)
    };
    let builders = Vec::from_iter(run.story.events.iter().filter_map(builder));
    assert_eq!(builders[..5], [FAILING_BUILDER, HEALTHY_BUILDER, HEALTHY_BUILDER, HEALTHY_BUILDER, HEALTHY_BUILDER]);
}
