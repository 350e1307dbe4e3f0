//! Runs one test or simulation, with or without a planted fault, and classifies the result.

use std::ops::Range;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use ollin_planted::Fault;
use tokio::process::Command;

use super::artifacts::Artifacts;
use super::exhibit::{Catcher, Seeds};

/// The time limit for one test or simulation, which is needed because a planted fault may make it hang. An unoptimised
/// simulation takes about a second for each seed.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(240);
const MAX_SHOWN_LINES: usize = 12;

/// The raw result of running one test or simulation.
#[derive(Debug)]
pub(crate) struct Trial {
    pub(crate) passed: bool,
    pub(crate) output: String,
}

/// The museum's verdict on whether a test caught a planted fault. Each variant holds the test's output or an error message.
#[derive(Debug)]
pub(crate) enum TrialOutcome {
    /// The test failed with the expected text.
    Caught(String),
    /// The test passed despite the fault.
    Missed(String),
    /// The test failed, but without the expected text.
    OtherReason(String),
    /// The test fails even without the fault.
    FailsWithoutFault(String),
    /// The test could not be run.
    NotRun(String),
}

impl TrialOutcome {
    /// Classifies a run with a planted fault. The fault counts as caught only if the run failed and its output contains `says`.
    pub(crate) fn of(trial: Trial, says: &str) -> Self {
        match trial {
            Trial { passed: true, output } => Self::Missed(output),
            Trial { output, .. } if output.contains(says) => Self::Caught(output),
            Trial { output, .. } => Self::OtherReason(output),
        }
    }

    pub(crate) const fn is_caught(&self) -> bool {
        matches!(self, Self::Caught(_))
    }

    pub(crate) const fn label(&self) -> &'static str {
        match self {
            Self::Caught(_) => "caught",
            Self::Missed(_) => "NOT CAUGHT",
            Self::OtherReason(_) => "OTHER REASON",
            Self::FailsWithoutFault(_) => "RED WITHOUT",
            Self::NotRun(_) => "NOT RUN",
        }
    }

    /// Returns a few lines of the test's output, starting at the panic message. Without a panic, returns the last lines.
    pub(crate) fn details(&self) -> String {
        let (Self::Caught(text)
        | Self::Missed(text)
        | Self::OtherReason(text)
        | Self::FailsWithoutFault(text)
        | Self::NotRun(text)) = self;
        let lines: Vec<_> = text.lines().filter(|line| !line.trim().is_empty()).collect();
        let told =
            lines.iter().position(|line| line.contains("panicked at")).unwrap_or(lines.len().saturating_sub(MAX_SHOWN_LINES));
        lines.iter().skip(told).take(MAX_SHOWN_LINES).copied().collect::<Vec<_>>().join("\n")
    }
}

/// Runs a test or simulation, with `fault` switched on if given, and captures its output. A timeout counts as a failure.
pub(crate) async fn run(catcher: &Catcher, fault: Option<Fault>, artifacts: &Artifacts) -> anyhow::Result<Trial> {
    let mut command = match catcher {
        Catcher::Test(suite, test, _) => {
            let binary = artifacts.binary(*suite)?;
            let mut command = Command::new(&binary.executable);
            command.args([test, "--exact", "--nocapture", "--test-threads=1"]).current_dir(&binary.directory);
            command
        }
        Catcher::Seeds(Seeds { end }, _) => simulation(&["--mode=native"], &(0..*end))?,
        Catcher::DropInSeeds(seeds, _) => simulation(&["--mode=drop-in"], seeds)?,
        Catcher::LastingSeeds(seeds, _) => simulation(&["--mode=drop-in", "--lasting"], seeds)?,
    };
    command.env_remove("OLLIN_PLANTED").env_remove("RUST_BACKTRACE").stdin(Stdio::null()).kill_on_drop(true);
    if let Some(fault) = fault {
        command.env("OLLIN_PLANTED", fault.name());
    }
    let Ok(ended) = tokio::time::timeout(TRIAL_TIMEOUT, command.output()).await else {
        return Ok(Trial { passed: false, output: format!("did not end within {} s", TRIAL_TIMEOUT.as_secs()) });
    };
    let ended = ended.with_context(|| format!("{command:?}"))?;
    let output = [ended.stdout, ended.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat();
    if matches!(catcher, Catcher::Test(..)) {
        ensure!(output.contains("running 1 test"), "there is no such test: {}", catcher.name());
    }
    Ok(Trial { passed: ended.status.success(), output })
}

fn simulation(flags: &[&str], seeds: &Range<u64>) -> anyhow::Result<Command> {
    let mut command = Command::new(std::env::current_exe().context("this program")?);
    command.args(["simulate", "--threads=1", "--max-failures=1", "--seeds", &format!("{seeds:?}")]).args(flags);
    Ok(command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_planted_fault_counts_as_caught_only_if_the_test_fails_with_the_expected_message() {
        let trial = |passed, output: &str| Trial { passed, output: output.to_owned() };
        assert!(TrialOutcome::of(trial(false, "seed 3: S1: two roots"), "S1:").is_caught());
        assert!(!TrialOutcome::of(trial(true, "S1:"), "S1:").is_caught());
        assert_eq!(TrialOutcome::of(trial(false, "no such file"), "S1:").label(), "OTHER REASON");
    }

    #[test]
    fn the_details_of_a_caught_fault_start_at_the_panic_message() {
        let said = "running 1 test\n\nthread 'x' panicked at a.rs:1:2:\nassertion failed\ntest x ... FAILED";
        assert!(TrialOutcome::Caught(said.to_owned()).details().starts_with("thread 'x' panicked"));
    }
}
