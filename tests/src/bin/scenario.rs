//! The binary that runs whole-cluster scenarios. The `tests/run` script builds and starts it.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::{Parser, ValueEnum};
use ollin_chaos::TestShard;
use ollin_tests::report::print_summary;
use ollin_tests::scenario::{RunLength, ScenarioName, ScenarioOptions, run_all};

/// Runs whole-cluster scenarios with the binaries of this build.
#[derive(Debug, Parser)]
struct ScenarioCli {
    /// The scenarios to run. All run if none is named.
    names: Vec<ScenarioName>,
    /// The size of the run, which sets how much work each scenario does.
    #[arg(long, default_value = "push")]
    form: RunLength,
    /// The seed that decides the order of failpoints and random timings. Chosen at random if absent.
    #[arg(long)]
    seed: Option<u64>,
    /// Skips this scenario. May be repeated.
    #[arg(long)]
    without: Vec<ScenarioName>,
    /// Runs the scenarios required for every commit, plus a tenth of the others. The value, 0 to 9, selects which tenth.
    #[arg(long, conflicts_with = "names")]
    sample: Option<TestShard>,
    /// Runs only the scenarios that need an idle machine (true), or only the others (false). With this option, an empty selection
    /// counts as success.
    #[arg(long)]
    idle: Option<bool>,
    /// The directory for the test clusters' files. It must be on a real disk.
    #[arg(long)]
    directory: PathBuf,
}

// The runtime has a single thread, because the kernel kills each child process when the thread that spawned it exits.
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode> {
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(std::io::stderr).init();
    rustls::crypto::ring::default_provider().install_default().ok().context("a TLS provider is already installed")?;
    let arguments = ScenarioCli::parse();
    let seed = arguments.seed.unwrap_or_else(rand::random);
    println!("seed {seed}");
    let in_order = ScenarioName::value_variants().iter().copied();
    let drawn: Option<Vec<ScenarioName>> = arguments
        .sample
        .map(|sample| sample.of(in_order.clone().filter(|name| !name.is_always_run() && !name.is_never_sampled())).collect());
    let wanted = |name: &ScenarioName| match &drawn {
        Some(drawn) => name.is_always_run() || drawn.contains(name),
        None => arguments.names.is_empty() || arguments.names.contains(name),
    };
    let mut names: Vec<ScenarioName> = in_order.filter(|name| wanted(name) && !arguments.without.contains(name)).collect();
    if let Some(idle) = arguments.idle {
        names.retain(|name| name.needs_idle_machine() == idle);
        if names.is_empty() {
            return Ok(ExitCode::SUCCESS);
        }
    }
    let directory = arguments.directory.join(format!("{}", std::process::id()));
    let outcomes = run_all(&names, ScenarioOptions { form: arguments.form, seed }, &directory).await;
    Ok(if print_summary(&outcomes) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
