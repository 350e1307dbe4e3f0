//! Makes tests of the scripts in `tests/` and of the commands of `chaos`.

use std::path::Path;

use anyhow::Result;
use clap::ValueEnum;
use ollin_tests::cluster::ClusterMode;
use ollin_tests::drill::{DrillName, DrillSize};
use ollin_tests::program::program;
use ollin_tests::scenario::ScenarioOptions;
use ollin_tests::suite::{Prerequisite, TestSuite, TestWeight};

use crate::process::{self, ROOT};
use crate::table::COMMAND_TESTS;
use crate::{SystemTest, test_name};

/// A test that passes if a command exits with 0.
pub(crate) struct CommandTest {
    /// The start of the test's name, in the form `KIND::NAME`.
    pub(crate) name: &'static str,
    pub(crate) suite: TestSuite,
    pub(crate) weight: TestWeight,
    pub(crate) needs: &'static [Prerequisite],
    /// The sentence that holds if the test passes, without a full stop.
    pub(crate) shows: &'static str,
    /// The program `chaos` or a script, with its arguments. `SEED` stands for the seed of the run.
    pub(crate) command: &'static str,
}

pub(crate) fn tests(options: ScenarioOptions) -> impl Iterator<Item = SystemTest> {
    let listed = COMMAND_TESTS.iter().map(move |test| {
        let command = test.command.replace("SEED", &options.seed.to_string());
        SystemTest::new(test_name(test.name, test.suite, test.weight, test.shows), test.needs, || run(command))
    });
    let single_drills = [ClusterMode::Native, ClusterMode::DropIn].into_iter().flat_map(move |mode| {
        let drills = DrillName::value_variants().iter().filter(move |drill| drill.runs_in(mode));
        drills.map(move |drill| single_drill(*drill, mode, options))
    });
    listed.chain(single_drills)
}

/// Returns the test that plays one drill on a cluster of its own.
fn single_drill(drill: DrillName, mode: ClusterMode, ScenarioOptions { form, seed }: ScenarioOptions) -> SystemTest {
    let name = drill.cli_name();
    let rounds = drill.rounds(form.pick(DrillSize::Push, DrillSize::Full));
    let (prefix, mode) = match mode {
        ClusterMode::Native => ("", "native"),
        ClusterMode::DropIn => ("drop-in-", "drop-in"),
    };
    let shows = "The cluster recovers from this fault and signs nothing twice";
    SystemTest::new(
        test_name(&format!("drill::{prefix}{name}"), TestSuite::Soak, TestWeight::Light, shows),
        &[Prerequisite::DevelopmentL1, Prerequisite::Faketime, Prerequisite::Iptables, Prerequisite::Namespaces],
        move || run(format!("chaos drill {name} --mode {mode} --times {rounds} --seed {seed}")),
    )
}

async fn run(command: String) -> Result<()> {
    let (name, arguments) = command.split_once(' ').unwrap_or((&command, ""));
    let path = if name == "chaos" { program(name)? } else { Path::new(ROOT).join(name) };
    process::run(&path, arguments).await
}
