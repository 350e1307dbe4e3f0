//! Makes tests of the commands of `chaos`: drills, planted faults, the simulation, disk faults and the models.

use std::ops::Range;
use std::path::Path;

use anyhow::{Context, Result};
use clap::ValueEnum;
use ollin_planted::Fault;
use ollin_tests::cluster::ClusterMode;
use ollin_tests::drill::{DrillName, DrillSize};
use ollin_tests::program::program;
use ollin_tests::scenario::ScenarioOptions;

use crate::SystemTest;
use crate::process::{self, ROOT};

/// The number of tests that run seeds of the simulation in each mode.
const SIMULATION_TESTS: usize = 20;
const NATIVE_SEEDS_PER_TEST: usize = 100;
/// The number of seeds of one test in drop-in mode, whose runs are longer.
const DROP_IN_SEEDS_PER_TEST: usize = 30;

const NEEDS_BUILD: &str = "a build of the workspace with the feature ollin/failpoints";

pub(crate) fn tests(options: ScenarioOptions) -> Result<Vec<SystemTest>> {
    let mut tests = Vec::new();
    for mode in [ClusterMode::Native, ClusterMode::DropIn] {
        tests
            .extend(DrillName::value_variants().iter().filter(|name| name.runs_in(mode)).map(|name| drill(*name, mode, options)));
    }
    tests.extend(["shared-hosts", "multi-region"].map(|timers| companion_drill(timers, options.seed)));
    tests.extend(fault_names()?.iter().map(|name| planted_fault(name)));
    for (mode, seeds) in [(ClusterMode::Native, NATIVE_SEEDS_PER_TEST), (ClusterMode::DropIn, DROP_IN_SEEDS_PER_TEST)] {
        tests.extend((0..SIMULATION_TESTS).map(|number| simulation(mode, number * seeds..(number + 1) * seeds)));
    }
    tests.extend(["leader", "follower", "recovering"].map(disk_faults));
    tests.push(chaos("model::all-states", "No reachable state violates a safety property", NEEDS_BUILD, "model --full".into()));
    Ok(tests)
}

/// Returns the prefix of a test's name and the flag of `chaos` for a mode.
const fn prefix_and_flag(mode: ClusterMode) -> (&'static str, &'static str) {
    match mode {
        ClusterMode::Native => ("", "--mode native"),
        ClusterMode::DropIn => ("drop-in-", "--mode drop-in"),
    }
}

fn drill(drill: DrillName, mode: ClusterMode, ScenarioOptions { form, seed }: ScenarioOptions) -> SystemTest {
    let (name, rounds) = (drill.cli_name(), drill.rounds(form.pick(DrillSize::Push, DrillSize::Full)));
    let (prefix, flag) = prefix_and_flag(mode);
    chaos(
        &format!("drill::{prefix}{name}"),
        "The cluster recovers from this fault and signs nothing twice",
        "the development L1, network namespaces and libfaketime",
        format!("drill {name} {flag} --times {rounds} --seed {seed}"),
    )
}

fn companion_drill(timers: &str, seed: u64) -> SystemTest {
    let faults = "--kills 10 --freezes 3 --vanished-hosts 3 --rolling-restarts 1 --shared-causes 1";
    chaos(
        &format!("companion-drill::{timers}"),
        "Official signers with companions lose no duty while replicas fail",
        "the development L1, network namespaces and the official node",
        format!("companion --timers {timers} {faults} --seed {seed}"),
    )
}

fn planted_fault(name: &str) -> SystemTest {
    chaos(&format!("museum::{name}"), "A test catches this planted fault", NEEDS_BUILD, format!("museum --only {name}"))
}

fn simulation(mode: ClusterMode, Range { start: first, end }: Range<usize>) -> SystemTest {
    let (prefix, flag) = prefix_and_flag(mode);
    let shows = "Simulated clusters stay safe and live under random faults";
    chaos(
        &format!("simulation::{prefix}seeds-{first}-to-{}", end - 1),
        shows,
        NEEDS_BUILD,
        format!("simulate {flag} --seeds {first}..{end}"),
    )
}

fn disk_faults(role: &str) -> SystemTest {
    let shows = "A disk fault never silently loses a granted claim or a vote";
    chaos(&format!("io::{role}"), shows, NEEDS_BUILD, format!("io --role {role}"))
}

/// Returns the names of all planted faults, which are switches in the code or patch files.
fn fault_names() -> Result<Vec<String>> {
    let mut names: Vec<String> = Fault::ALL.iter().map(|fault| fault.name().to_owned()).collect();
    for entry in Path::new(ROOT).join("chaos/patches").read_dir().context("reading chaos/patches")? {
        names.extend(entry?.file_name().to_string_lossy().strip_suffix(".patch").map(str::to_owned));
    }
    Ok(names)
}

fn chaos(path: &str, shows: &str, needs: &'static str, arguments: String) -> SystemTest {
    SystemTest::new(path, shows, needs, || async move { process::run(&program("chaos")?, &arguments).await })
}
