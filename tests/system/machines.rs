//! Makes a test of each case on an operator's machines, and two of the cases that begin after the move.

use anyhow::{Context, Result, ensure};
use ollin_tests::machines::case::{self, CASES, CaseStart, MachineCase};
use ollin_tests::program::cache_directory;
use tokio::process::Command;

use crate::{SEED_VARIABLE, TestStart, with_terms_on_failure};

/// The variable that names the test's directory for the process in the new namespaces.
const DIRECTORY_VARIABLE: &str = "OLLIN_TEST_MACHINES";
/// The cases after the move that `machines::all-changes` leaves to `machines::further-changes`, because CI has other tests of the
/// same features: `foreign-certificate` and `bad-companion`, and `outdated-copy`.
const FURTHER_CHANGES: [&str; 2] = ["wrong-replica-hosts", "restored-backup"];

pub(crate) fn all(seed: u64) -> impl Iterator<Item = (String, TestStart)> {
    let after_the_move = CASES.iter().filter(|case| case.start == CaseStart::Moved);
    let (further, most): (Vec<_>, Vec<_>) = after_the_move.partition(|case| FURTHER_CHANGES.contains(&case.name));
    let series = [("all-changes", most), ("further-changes", further)];
    CASES.iter().map(|case| (case.name, vec![case])).chain(series).map(move |(name, cases)| {
        let start: TestStart = Box::new(move || Box::pin(run(name, cases, seed)));
        (format!("machines::{name}"), start)
    })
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
