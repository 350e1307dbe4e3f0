//! Makes tests of the shell scripts in `tests/`.

use std::path::Path;

use crate::SystemTest;
use crate::process::{self, ROOT};

/// The cases of `tests/containers`, each with the sentence that it shows.
const CONTAINERS: &[(&str, &str)] = &[
    ("demo", "The demo loses no slot when its leader is killed"),
    ("demo-official", "The demo with official nodes loses no slot when a replica is killed"),
    ("demo-committee", "The demo with official validators commits no offence when its leader is killed"),
    ("image", "The image is small, runs without root and holds no secret"),
    ("guide", "The official sequencer guide works with our image"),
    ("manual", "The commands of the manual set up and operate a cluster on three hosts"),
    ("manual-official", "The commands of the manual set up replicas and a companion for official nodes"),
    ("manual-certificates", "The commands of the manual replace the certificates"),
    ("package", "The Debian package runs a cluster under systemd"),
    ("cargo-install", "The program from cargo install has no test hooks and runs a cluster"),
    ("helm", "The pods of the Helm chart form a cluster"),
    ("refusals", "The demo and the test command name the remedy when the machine lacks something"),
];

/// The other scripts, each with the sentence that it shows.
const SCRIPTS: &[(&str, &str)] = &[
    ("lint", "The code, the scripts and the manual pass every lint"),
    ("doctests", "The examples in the Rust documentation pass"),
    ("profiles", "Every test belongs to a nextest profile"),
    ("resume", "An interrupted full run resumes without repeating the tests that passed"),
    ("chart", "The Helm chart refuses values that cannot work, and warns of doubtful ones"),
    ("offline", "Plain cargo test passes without a network or further programs"),
];

pub(crate) fn tests() -> impl Iterator<Item = SystemTest> {
    let containers = CONTAINERS.iter().map(|(case, shows)| {
        SystemTest::new(&format!("container::{case}"), shows, "a Docker engine", || run("containers", case))
    });
    let scripts = SCRIPTS.iter().map(|(name, shows)| {
        SystemTest::new(&format!("script::{name}"), shows, "the tools that tests/run installs", || run(name, ""))
    });
    containers.chain(scripts)
}

async fn run(script: &str, arguments: &str) -> anyhow::Result<()> {
    process::run(&Path::new(ROOT).join("tests").join(script), arguments).await
}
