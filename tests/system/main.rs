//! The system tests, which are the tests that run whole programs: scenarios, drills, planted faults, simulations and scripts.
//!
//! This target only lists and starts them. Nextest selects, schedules, times out and reports them, as `.config/nextest.toml` says.

mod command;
mod process;
mod scenario;
mod table;

use std::process::ExitCode;

use anyhow::{Context, Result};
use futures::future::LocalBoxFuture;
use libtest_mimic::{Arguments, Completion, Trial};
use ollin_tests::scenario::{RunLength, ScenarioOptions};
use ollin_tests::suite::{Prerequisite, TestSuite, TestWeight};

/// A system test that has not started yet.
struct SystemTest {
    name: String,
    /// The test's prerequisites, which `cargo test` shows as the reason for ignoring it.
    needs: Vec<Prerequisite>,
    start: Box<dyn FnOnce() -> LocalBoxFuture<'static, Result<()>> + Send>,
}

impl SystemTest {
    fn new<F>(name: String, needs: &[Prerequisite], start: impl FnOnce() -> F + Send + 'static) -> Self
    where
        F: Future<Output = Result<()>> + 'static,
    {
        Self { name, needs: needs.to_vec(), start: Box::new(|| Box::pin(start())) }
    }

    fn into_trial(self) -> Trial {
        Trial::test(self.name, || {
            // The runtime has a single thread, because the kernel kills each child process when the thread that spawned it exits.
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on((self.start)()).map_err(|fault| format!("{fault:#}").into())
        })
    }

    /// Returns a trial that runs only with `--ignored` or `--include-ignored`.
    fn into_ignored_trial(self, arguments: &Arguments) -> Trial {
        if arguments.list || arguments.ignored || arguments.include_ignored {
            return self.into_trial().with_ignored_flag(true);
        }
        // libtest-mimic prints a reason only for a trial that starts and then reports itself as ignored.
        let needs: String = self.needs.iter().map(|need| format!(", {need:?}")).collect();
        Trial::ignorable_test(self.name, move || Ok(Completion::ignored_with(format!("needs the build of tests/run{needs}"))))
    }
}

/// Returns the name `KIND::NAME::SUITE::WEIGHT::what_it_shows`, by which nextest selects and schedules a test. `path` is
/// `KIND::NAME`.
fn test_name(path: &str, suite: TestSuite, weight: TestWeight, shows: &str) -> String {
    format!("{path}::{suite:?}::{weight:?}::{}", shows.replace(',', "").replace([' ', '-'], "_")).to_lowercase()
}

fn main() -> Result<ExitCode> {
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(std::io::stderr).init();
    rustls::crypto::ring::default_provider().install_default().ok().context("a TLS provider is already installed")?;
    let mut arguments = Arguments::from_args();
    // Only nextest knows which tests may run side by side, and it starts a process for each.
    arguments.test_threads = Some(1);

    let form = form_of_profile();
    let options = ScenarioOptions { form: form.unwrap_or(RunLength::Push), seed: seed()? };
    let tests = scenario::tests(options).chain(command::tests(options));
    let trials = tests.map(|test| if form.is_some() { test.into_trial() } else { test.into_ignored_trial(&arguments) });
    Ok(libtest_mimic::run(&arguments, trials.collect()).exit_code())
}

/// Returns the form in which nextest's profile runs the system tests, or `None` if it does not ask for them.
fn form_of_profile() -> Option<RunLength> {
    match std::env::var("NEXTEST_PROFILE").ok()?.as_str() {
        "quick" | "ci" | "clusters" | "release" | "named" => Some(RunLength::Push),
        "full" => Some(RunLength::Full),
        _ => None,
    }
}

fn seed() -> Result<u64> {
    let Some(text) = std::env::var_os("OLLIN_TEST_SEED") else { return Ok(rand::random::<u32>().into()) };
    let text = text.to_string_lossy();
    text.parse().with_context(|| format!("OLLIN_TEST_SEED is '{text}', expected a whole number; unset it for a random seed"))
}
