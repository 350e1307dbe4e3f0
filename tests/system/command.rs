//! Makes tests of the scripts in `tests/` and of the commands of `chaos`.

use std::path::Path;

use anyhow::Result;
use clap::ValueEnum;
use ollin_tests::cluster::ClusterMode;
use ollin_tests::drill::{DrillName, DrillSize};
use ollin_tests::program::program;
use ollin_tests::scenario::ScenarioOptions;

use crate::TestStart;
use crate::process::{self, ROOT};

/// Returns a test that passes if `command` exits with 0.
pub(crate) fn start(command: String) -> TestStart {
    Box::new(|| Box::pin(run(command)))
}

/// Returns the tests that each play one drill on a cluster of their own.
pub(crate) fn single_drills(ScenarioOptions { form, seed }: ScenarioOptions) -> impl Iterator<Item = (String, TestStart)> {
    [(ClusterMode::Native, "", "native"), (ClusterMode::DropIn, "drop-in-", "drop-in")].into_iter().flat_map(
        move |(mode, prefix, flag)| {
            DrillName::value_variants().iter().filter(move |drill| drill.runs_in(mode)).map(move |drill| {
                let name = drill.cli_name();
                let rounds = drill.rounds(form.pick(DrillSize::Push, DrillSize::Full));
                (
                    format!("drill::{prefix}{name}"),
                    start(format!("chaos drill {name} --mode {flag} --times {rounds} --seed {seed}")),
                )
            })
        },
    )
}

async fn run(command: String) -> Result<()> {
    let (name, arguments) = command.split_once(' ').unwrap_or((&command, ""));
    let path = if name == "chaos" { program(name)? } else { Path::new(ROOT).join(name) };
    process::run(&path, arguments).await
}
