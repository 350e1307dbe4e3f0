//! Walks through the stages of the move and the way back, with an interruption after every effect and with faults between commands.

mod model;

use std::collections::BTreeSet;

use model::{Command, SiteModel};
use ollin_hosts::stage::ApplyScope;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

const SEEDS: u64 = 300;
const COMMANDS_PER_WALK: usize = 14;
/// The number of effects that no command exceeds.
const MAX_EFFECTS: usize = 12;

/// Ends the faults that pass by themselves, and takes the commands that the errors name until a node signs.
fn assert_leads_to_signing(mut site: SiteModel, history: &[String]) {
    site.run(Command::EndOutages, usize::MAX);
    let first_stage = site.stage();
    for _ in 0..4 {
        if site.signs() {
            return;
        }
        if site.stage().apply_scope() != ApplyScope::Nothing {
            site.run(Command::Apply, usize::MAX);
        }
        let own = if site.stage().back().is_some() { Command::MigrateBack } else { Command::Migrate };
        for command in [own, Command::RestartNodes, Command::Wait, Command::Wait] {
            site.run(command, usize::MAX);
            assert_eq!(site.doubly_open_slot(), None, "after {history:?}, and then {command:?}");
        }
    }
    panic!("{first_stage:?} is a dead end after {history:?}");
}

/// Returns the stages that the walk has seen.
fn walk(seed: u64) -> BTreeSet<String> {
    let mut random = StdRng::seed_from_u64(seed);
    let mut site = SiteModel::new(seed.is_multiple_of(2));
    let mut history = vec![format!("seed {seed}")];
    let mut stages = BTreeSet::new();
    for _ in 0..COMMANDS_PER_WALK {
        let command = *Command::WEIGHTED.choose(&mut random).unwrap();
        for effects in 0..MAX_EFFECTS {
            let mut interrupted = site.clone();
            interrupted.run(command, effects);
            let history = [&history[..], &[format!("{command:?} for {effects} effects")]].concat();
            assert_eq!(interrupted.doubly_open_slot(), None, "after {history:?}");
            stages.insert(format!("{:?}", interrupted.stage()));
            assert_leads_to_signing(interrupted, &history);
        }
        let effects = if random.random_bool(0.5) { usize::MAX } else { random.random_range(0..MAX_EFFECTS) };
        site.run(command, effects);
        history.push(format!("{command:?} for {effects} effects"));
    }
    stages
}

#[test]
fn no_slot_is_ever_open_in_two_places_and_no_stage_is_a_dead_end() {
    let seen = BTreeSet::from_iter((0..SEEDS).flat_map(walk));
    let forward = ["NotBegun", "Closed", "Imported", "Created"].map(|stage| format!("Forward({stage})"));
    let back =
        ["Intended", "Recorded", "Released", "Cleared", "Delivered", "Retiring", "Retired"].map(|stage| format!("Back({stage})"));
    for stage in forward.iter().chain(&back) {
        assert!(seen.contains(stage), "no walk has reached {stage}");
    }
}

#[test]
fn a_dry_run_has_no_effect_and_passes_only_if_the_real_run_can_finish() {
    for seed in 0..SEEDS {
        let mut random = StdRng::seed_from_u64(seed);
        let mut site = SiteModel::new(seed.is_multiple_of(2));
        for _ in 0..COMMANDS_PER_WALK {
            site.run(*Command::WEIGHTED.choose(&mut random).unwrap(), random.random_range(0..2 * MAX_EFFECTS));
            let first_runs = [(Command::Migrate, site.has_not_begun()), (Command::MigrateBack, site.stage().back().is_none())];
            for (command, _) in first_runs.into_iter().filter(|(_, is_first)| *is_first) {
                let mut tried = site.clone();
                let passes = tried.dry_run(command);
                assert!(tried == site, "seed {seed}: the dry run of {command:?} has had an effect");
                assert_eq!(passes, site.clone().run(command, usize::MAX), "seed {seed}: {command:?} at {:?}", site.stage());
            }
        }
    }
}

#[test]
fn a_fault_that_arises_during_the_question_stops_each_kind_of_move_before_its_first_step() {
    for has_table in [true, false] {
        let mut site = SiteModel::new(has_table);
        site.run(Command::StopNodes, usize::MAX);
        assert!(site.clone().run(Command::Migrate, usize::MAX));
        site.loses_l1_during_question = true;
        assert!(!site.run(Command::Migrate, usize::MAX) && site.has_not_begun());
    }
}
