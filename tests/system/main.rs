//! The system tests, which are the tests that run whole programs: scenarios, drills, planted faults, simulations and scripts.
//!
//! This target only lists and starts them. Nextest selects, schedules, times out and reports them, as `.config/nextest.toml` says.

mod command;
mod machines;
mod process;
mod scenario;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result, anyhow, ensure};
use futures::future::LocalBoxFuture;
use libtest_mimic::{Arguments, Completion, Trial};
use ollin_tests::catalogue::{self, CatalogueEntry};
use ollin_tests::failure;
use ollin_tests::scenario::{RunLength, ScenarioOptions};
use tokio::signal::unix::{SignalKind, signal};

const SEED_VARIABLE: &str = "OLLIN_TEST_SEED";

/// A system test that has not started yet.
struct SystemTest {
    entry: CatalogueEntry,
    start: TestStart,
}

type TestStart = Box<dyn FnOnce() -> LocalBoxFuture<'static, Result<()>> + Send>;

impl SystemTest {
    fn into_trial(self) -> Trial {
        Trial::test(self.entry.name, || {
            // The runtime has a single thread, because the kernel kills each child process when the thread that spawned it exits.
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on((self.start)()).map_err(|fault| format!("{fault:#}\n{}", failure::load()).into())
        })
    }

    /// Returns a trial that runs only with `--ignored` or `--include-ignored`.
    fn into_ignored_trial(self, arguments: &Arguments) -> Trial {
        if arguments.list || arguments.ignored || arguments.include_ignored {
            return self.into_trial().with_ignored_flag(true);
        }
        // libtest-mimic prints a reason only for a trial that starts and then reports itself as ignored.
        let CatalogueEntry { name, needs, .. } = self.entry;
        Trial::ignorable_test(name, move || Ok(Completion::ignored_with(format!("needs the build of tests/run ({needs})"))))
    }
}

/// Runs a test whose clusters lie in `directory`, and adds their last terms to its error. The SIGTERM with which nextest ends a
/// test that takes too long is an error too.
async fn with_terms_on_failure(directory: &Path, test: impl Future<Output = Result<()>>) -> Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let result = tokio::select! {
        result = test => result,
        _ = terminate.recv() => Err(anyhow!("the test was ended by SIGTERM")),
    };
    result.map_err(|fault| anyhow!("{fault:#}\n{}", failure::last_terms(directory)))
}

/// Gives each line of the catalogue its code. Fails if a scenario, a drill or a case has no line, because it would never run.
fn all_tests(options: ScenarioOptions) -> Result<Vec<SystemTest>> {
    let mut by_name =
        BTreeMap::from_iter(scenario::all(options).chain(command::single_drills(options)).chain(machines::all(options.seed)));
    let mut tests = Vec::new();
    for entry in catalogue::entries()? {
        let command = entry.command.map(|line| command::start(line.replace("SEED", &options.seed.to_string())));
        let start = command
            .or_else(|| by_name.remove(entry.path))
            .with_context(|| format!("{} has no command and no code", entry.path))?;
        tests.push(SystemTest { entry, start });
    }
    ensure!(by_name.is_empty(), "add these tests to tests/system/catalogue.txt: {:?}", by_name.keys());
    Ok(tests)
}

fn main() -> Result<ExitCode> {
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(std::io::stderr).init();
    ollin_http::crypto_provider().install_default().ok().context("a TLS provider is already installed")?;
    let mut arguments = Arguments::from_args();
    // Only nextest knows which tests may run side by side, and it starts a process for each.
    arguments.test_threads = Some(1);

    let form = form_of_profile();
    let options = ScenarioOptions { form: form.unwrap_or(RunLength::Push), seed: seed()? };
    let tests = all_tests(options)?.into_iter();
    let trials = tests.map(|test| if form.is_some() { test.into_trial() } else { test.into_ignored_trial(&arguments) });
    Ok(libtest_mimic::run(&arguments, trials.collect()).exit_code())
}

/// Returns the form in which nextest's profile runs the system tests, or `None` if it does not ask for them.
fn form_of_profile() -> Option<RunLength> {
    match std::env::var("NEXTEST_PROFILE").ok()?.as_str() {
        "quick" | "gate" | "pool" | "named" => Some(RunLength::Push),
        "full" => Some(RunLength::Full),
        _ => None,
    }
}

fn seed() -> Result<u64> {
    let Some(text) = std::env::var_os(SEED_VARIABLE) else { return Ok(rand::random::<u32>().into()) };
    let text = text.to_string_lossy();
    text.parse().with_context(|| format!("{SEED_VARIABLE} is '{text}', expected a whole number; unset it for a random seed"))
}
