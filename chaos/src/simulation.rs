//! A deterministic simulation of a whole cluster on one thread, with a seeded network, disks, clocks and L1.
//!
//! The simulation runs production code: the guard, state machine, store, role tracking, transport rules and openraft from
//! `ollin-consensus`, the decision logic of the sequencer and publisher, and in drop-in mode the verified clock. Tasks, time, randomness, disks, the network, L1 and
//! payload building are simulated. The seed determines the entire run, and [`run`] checks the result.

mod cluster;
mod drop_in;
mod duties;
mod evidence;
mod fault;
mod faulty_host;
pub(crate) mod host;
mod inject;
mod l1;
mod leader_policy;
mod mode;
pub(crate) mod network;
mod operator;
pub(crate) mod payload;
mod plan;
mod process;
mod publish;
mod slow_cluster;
mod slow_link;
mod supervisor;
mod trace;
pub mod verdict;

use std::time::Duration;

use ollin_protocol::units::Slot;

pub use drop_in::{EndpointFault, EndpointSelection, OperatorCommand, RollupSchedules};
pub use fault::{DroppedTraffic, Outage, Power, SimulatedFault, TrafficDirection};
pub use faulty_host::FaultyHost;
pub use l1::L1EndpointFault;
pub use mode::SimulatedMode;
pub use operator::SimulatedMemberChange;
pub use plan::{SimulationOptions, SimulationPlan};
pub use slow_cluster::{SlowCluster, SlownessCause, SlownessCourse};
pub use slow_link::{LinkFault, SlowLink};
pub use trace::{HostId, SimulationEvent, SimulationTrace, SlotLimits, TimedEvent};
pub use verdict::{SimulationViolation, judge_trace};

use cluster::SimulatedCluster;
pub use cluster::keep_panics_quiet;

/// The result of simulating one seed.
#[derive(Debug)]
pub struct SimulatedRun {
    pub seed: u64,
    pub story: SimulationTrace,
    pub findings: Vec<SimulationViolation>,
}

/// Generates a fault plan from `seed`, simulates it, and runs the oracles on the result.
pub fn run(seed: u64, switches: SimulationOptions) -> SimulatedRun {
    run_plan(seed, &SimulationPlan::generate(seed, switches))
}

/// Simulates `plan` and runs the oracles on the result. `seed` determines all choices that the plan does not fix.
pub fn run_plan(seed: u64, plan: &SimulationPlan) -> SimulatedRun {
    let story = SimulatedCluster::new(seed, plan).run(plan);
    let findings = judge_trace(&story);
    SimulatedRun { seed, story, findings }
}

/// Returns the slots whose whole duration, from build start to slot end, falls between `from` and `to` on a correct clock.
pub(crate) fn whole_slots_between(from: Duration, to: Duration) -> impl Iterator<Item = Slot> {
    let first = host::slot_at(from + host::L1_SLOT).get() + 1;
    (first..host::slot_at(to).get()).map(Slot::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a fault plan in which machine 2 is paused, and a clone of it runs in its place and acknowledges the leader's
    /// entries.
    ///
    /// The clone and the leader (machine 1) then stop, and machine 2 resumes with only machine 3 left. `of_the_third` adds faults
    /// of machine 3, each with its start time in milliseconds.
    fn a_copy_that_ends_with_the_leader(of_the_third: &[(u64, SimulatedFault)]) -> SimulationPlan {
        let ms = Duration::from_millis;
        let copy = SimulatedFault::Cloned { host: HostId(2), by: Duration::ZERO, lives: ms(3320), paused: Some(ms(5)) };
        let others = [(550, copy), (3860, SimulatedFault::Kill { host: HostId(1), down: ms(4000) })];
        let mut faults: Vec<_> = others.iter().chain(of_the_third).map(|(at, fault)| (ms(*at), fault.clone())).collect();
        faults.sort_by_key(|(at, _)| *at);
        SimulationPlan { faults, ..SimulationPlan::generate(0, SimulationOptions::default()).without_faults() }
    }

    fn seeds_of_both_modes() -> impl Iterator<Item = (u64, SimulationOptions)> {
        let of_mode =
            |mode| (0..4).map(move |seed| (seed, SimulationOptions { mode, lasting: seed == 3, ..SimulationOptions::default() }));
        [SimulatedMode::Native, SimulatedMode::DropIn].into_iter().flat_map(of_mode)
    }

    fn wrong(plan: &SimulationPlan) -> Vec<(u64, Vec<SimulationViolation>)> {
        let runs = (0..12).map(|seed| run_plan(seed, plan));
        runs.filter(|run| !run.findings.is_empty()).map(|run| (run.seed, run.findings)).collect()
    }

    #[test]
    fn invariants_hold_when_a_paused_replica_resumes_and_the_peer_that_saw_its_clone_has_restarted() {
        let cut = SimulatedFault::Cut { outage: Outage::Alone(HostId(3)), down: Duration::from_millis(880) };
        let restart = SimulatedFault::Kill { host: HostId(3), down: Duration::from_millis(10) };
        let wrong = wrong(&a_copy_that_ends_with_the_leader(&[(3000, cut), (3050, restart)]));
        assert!(wrong.is_empty(), "{wrong:?}");
    }

    #[test]
    fn invariants_hold_when_a_paused_replica_resumes_and_a_peer_was_partitioned_from_its_clone() {
        let cut = SimulatedFault::Cut { outage: Outage::Alone(HostId(3)), down: Duration::from_millis(2820) };
        let wrong = wrong(&a_copy_that_ends_with_the_leader(&[(1060, cut)]));
        assert!(wrong.is_empty(), "{wrong:?}");
    }

    #[test]
    fn a_leader_does_not_give_way_for_an_append_that_was_lost_while_it_had_no_quorum() {
        let ms = Duration::from_millis;
        let faults = vec![
            (ms(2440), SimulatedFault::Cut { outage: Outage::Alone(HostId(2)), down: ms(2250) }),
            (ms(2460), SimulatedFault::Wiped { host: HostId(3), down: ms(2200), power: fault::Power::Lost }),
        ];
        let plan = SimulationPlan::generate(0, SimulationOptions::default()).without_faults();
        let wrong = wrong(&SimulationPlan { faults, timer_scale: 3, ..plan });
        assert!(wrong.is_empty(), "{wrong:?}");
    }

    #[test]
    fn checkpoints_land_although_a_plain_transaction_of_the_publisher_stays_in_the_pool() {
        let is_cancellation = |told: &TimedEvent| matches!(told.event, SimulationEvent::Included { attempt } if attempt.request.content.is_cancellation());
        let mut cancelled = 0;
        for seed in 0..8 {
            let mut plan = SimulationPlan::generate(seed, SimulationOptions::default());
            plan.faults.push((Duration::from_millis(700 * seed), SimulatedFault::PlainTransaction));
            plan.faults.sort_by_key(|(at, _)| *at);
            let run = run_plan(seed, &plan);
            assert_eq!(run.findings, [], "seed {seed}");
            cancelled += usize::from(run.story.events.iter().any(is_cancellation));
        }
        // The other faults of a seed may leave the cluster nothing to publish.
        assert!(cancelled >= 4, "only {cancelled} runs have met the plain transaction");
    }

    #[test]
    fn every_replica_learns_the_hashes_of_the_transactions_that_the_first_leader_and_its_successor_send() {
        let faults = vec![(Duration::from_secs(2), SimulatedFault::Kill { host: HostId(1), down: Duration::from_secs(1) })];
        let run =
            run_plan(0, &SimulationPlan { faults, ..SimulationPlan::generate(0, SimulationOptions::default()).without_faults() });
        assert_eq!(run.findings, []);
        let (mut senders, mut told) = (Vec::new(), std::collections::BTreeSet::new());
        for TimedEvent { event, .. } in &run.story.events {
            if let SimulationEvent::Sent { host, attempt } = event {
                senders.push((*attempt, *host));
            } else if let SimulationEvent::KnowsTransaction { host, attempt } = event {
                told.extend(senders.iter().filter(|(sent, _)| sent == attempt).map(|(_, sender)| (*sender, *host)));
            }
        }
        let is_heard_by_all = |sender| (1..=3).all(|host| host == sender || told.contains(&(HostId(sender), HostId(host))));
        assert!((1..=3).filter(|sender| is_heard_by_all(*sender)).count() >= 2, "{told:?}");
    }

    #[test]
    fn old_duties_are_pruned_after_the_whole_cluster_is_suspended_for_80_slots() {
        let faults = vec![(Duration::from_millis(3200), SimulatedFault::Standstill { slots: 80 })];
        let run =
            run_plan(0, &SimulationPlan { faults, ..SimulationPlan::generate(0, SimulationOptions::default()).without_faults() });
        assert_eq!(run.findings, []);
        let (mut first_signed, mut watermark, mut oldest) = (None, None, None);
        for told in &run.story.events {
            if let SimulationEvent::Signed { duty, .. } = &told.event {
                first_signed.get_or_insert(duty.slot);
            } else if let SimulationEvent::Final { bound, lines, .. } = &told.event {
                (watermark, oldest) = (lines.watermark, bound.iter().map(|(duty, _)| duty.slot).min());
            }
        }
        assert!(
            first_signed.is_some() && first_signed <= watermark && watermark < oldest,
            "{first_signed:?} {watermark:?} {oldest:?}"
        );
    }

    #[test]
    fn signing_an_old_grant_after_a_long_cluster_suspension_violates_no_invariant() {
        let ms = Duration::from_millis;
        let (mut late, mut findings) = (0, Vec::new());
        for host in [1, 2, 3].map(HostId) {
            // Pause the host while it signs for the first slot, so that the other replicas continue without it.
            let faults = vec![
                (ms(1780), SimulatedFault::Pause { host, down: ms(2700) }),
                (ms(2700), SimulatedFault::Standstill { slots: 80 }),
            ];
            let plan = SimulationPlan { faults, ..SimulationPlan::generate(0, SimulationOptions::default()).without_faults() };
            for run in (0..12).map(|seed| run_plan(seed, &plan)) {
                let is_late = |told: &&TimedEvent| matches!(&told.event, SimulationEvent::Signed { duty, .. } if told.at > ms(4400) && duty.slot < Slot::new(110));
                late += run.story.events.iter().filter(is_late).count();
                findings.extend(run.findings);
            }
        }
        assert!(late > 0, "nobody signed late: this proves nothing");
        assert_eq!(findings, []);
    }

    #[test]
    fn a_simulation_is_deterministic_for_a_seed_violates_no_invariant_and_leaks_no_recorder() {
        for (seed, options) in seeds_of_both_modes() {
            let first = run(seed, options);
            assert_eq!(first.findings, [], "seed {seed}");
            assert!(first.story.signatures() > 0, "seed {seed}: the logs did nothing");

            let plan = SimulationPlan::generate(seed, options);
            let cluster = SimulatedCluster::new(seed, &plan);
            let recorder = cluster.recorder.clone();
            let again = cluster.run(&plan);
            assert_eq!(recorder.count(), 1, "seed {seed}: a process's log is still there, and with it its way to the network");

            let told = first.story.events.iter().zip(&again.events);
            let parted = told.into_iter().find(|(first, again)| first != again);
            assert!(parted.is_none(), "seed {seed} had two courses: {parted:?}");
            let frames = [&first.story, &again].map(|story| (story.events.len(), story.frame_count, story.frame_hash));
            assert_eq!(frames[0], frames[1], "seed {seed} had two courses");
        }
    }
}
