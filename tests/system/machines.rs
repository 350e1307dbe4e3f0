//! Makes a test of each case on an operator's machines, and of each chain of cases.

use anyhow::{Context, Result, ensure};
use ollin_tests::catalogue;
use ollin_tests::machines::case::{self, CASES, CHAINS, CaseStart, MachineCase};
use ollin_tests::program::cache_directory;
use tokio::process::Command;

use crate::{SEED_VARIABLE, TestStart, with_terms_on_failure};

/// The variable that names the test's directory for the process in the new namespaces.
const DIRECTORY_VARIABLE: &str = "OLLIN_TEST_MACHINES";

/// Returns a test for each case and for each chain.
///
/// # Panics
/// When a chain is invalid, or when no suite would run a case.
pub(crate) fn all(seed: u64) -> impl Iterator<Item = (String, TestStart)> {
    assert_each_case_is_in_a_suite();
    let chains = CHAINS.iter().map(|(name, cases)| (*name, cases_of_chain(cases)));
    CASES.iter().map(|case| (case.name, vec![case])).chain(chains).map(move |(name, cases)| {
        let start: TestStart = Box::new(move || Box::pin(run(name, cases, seed)));
        (format!("machines::{name}"), start)
    })
}

fn cases_of_chain(names: &[&str]) -> Vec<&'static MachineCase> {
    let cases = Vec::from_iter(names.iter().filter_map(|name| CASES.iter().find(|case| case.name == *name)));
    assert_eq!(cases.len(), names.len(), "one of {names:?} is no case");
    for [earlier, later] in cases.array_windows() {
        assert!(later.can_follow(earlier), "the case {} cannot begin where {} ends", later.name, earlier.name);
    }
    cases
}

/// Checks that a suite runs each case exactly once, either by itself or in a chain.
fn assert_each_case_is_in_a_suite() {
    // The caller reports a catalogue that cannot be read.
    let Ok(entries) = catalogue::entries() else { return };
    let is_soak = |name: &str| entries.iter().any(|entry| entry.name.starts_with(&format!("machines::{name}::soak::")));
    for MachineCase { name, .. } in CASES {
        let chains = CHAINS.iter().filter(|(_, cases)| cases.contains(name)).map(|(chain, _)| chain);
        let tests = Vec::from_iter(chains.chain([name]).filter(|test| !is_soak(test)));
        assert_eq!(tests.len(), 1, "the suites run machines::{name} in {tests:?}: correct CHAINS or the catalogue");
    }
}

async fn run(name: &str, cases: Vec<&MachineCase>, seed: u64) -> Result<()> {
    match std::env::var_os(DIRECTORY_VARIABLE) {
        Some(directory) => case::run(&cases, seed, directory.as_ref()).await,
        None => repeat_in_namespaces(name, cases[0].start, seed).await,
    }
}

/// Runs this test again in namespaces of its own, so that none of its processes, mounts and network devices outlives it.
async fn repeat_in_namespaces(name: &str, start: CaseStart, seed: u64) -> Result<()> {
    ensure!(nix::unistd::geteuid().is_root(), "the test machines have several users, so run this test as root");
    // The new network namespace cannot download the development L1.
    ollin_dev_l1::prepare(start.rollup()).await.context("the development L1")?;
    let directory = cache_directory()?.join(format!("scenarios/machines-{name}-{:08x}", rand::random::<u32>()));
    println!("seed {seed}; the machines' files and logs are in {}, and are kept if the test fails", directory.display());
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare", "--net", "--ipc", "--pid", "--mount-proc", "--kill-child"]);
    command.arg(std::env::current_exe()?).args(["--include-ignored", "--quiet", &format!("machines::{name}::")]);
    command.env(DIRECTORY_VARIABLE, &directory).env(SEED_VARIABLE, seed.to_string());
    let run = async {
        let status = command.status().await.context("setpriv (util-linux)")?;
        ensure!(status.success(), "the test ended with {status}");
        Ok(())
    };
    with_terms_on_failure(&directory, run).await?;
    std::fs::remove_dir_all(&directory).with_context(|| format!("removing {}", directory.display()))
}
