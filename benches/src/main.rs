//! Benchmarks for Ollin: claim latency, failover time, resource use and more, with etcd and the official software measured in the
//! same run for comparison.
//!
//! `./benches/run` builds and runs this program. The benchmark of claims is typical:
//!
//! 1. `main` empties the working directory that `BenchSettings` names, and runs each selected `Benchmark`.
//! 2. The benchmark starts a `Fleet`, a cluster of child processes. Each child is this program again, and runs the real signing
//!    log (RocksDB and mutual TLS) and the real keystore.
//! 3. The `Fleet` sends a `BenchRequest` to the leader as one line of JSON. Tasks inside the leader's process then claim and sign
//!    duties, as the sequencer and the validator do, and the leader returns the latency of each call.
//! 4. The same load runs against the reference systems: the Linux distribution's etcd, and the official signer from npm on the
//!    distribution's PostgreSQL.
//! 5. The lower bound on a claim's latency (one disk sync plus one round trip) is measured in the same round as the figures that
//!    are compared with it.
//! 6. `Rounds` takes the median of each figure over all rounds. A `ReportSection` formats the result as Markdown, which is
//!    printed and can be written to `docs/benchmarks.md`.

#![allow(clippy::print_stdout, reason = "a program that prints figures")]

mod drop_in;
mod fleet;
mod lower_bound;
mod peer;
mod plot;
mod process;
mod proxy;
mod question;
mod replica;
mod report;
mod request;
mod rounds;
mod sample;
mod setting;
mod slow_disk;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::{Parser, ValueEnum};

use question::Benchmark;
use setting::{BenchSettings, OfficialPaths, load_average, machine};

#[derive(Parser)]
#[command(about = "Measures Ollin's signing log, and its peers in the same run")]
enum BenchCli {
    /// Run the named benchmarks, or all of them if none is named.
    Run(BenchRunArgs),
    /// Run one replica that takes requests on standard input. `run` starts this command itself.
    #[command(hide = true)]
    Replica { spec: String },
}

#[derive(clap::Args)]
struct BenchRunArgs {
    questions: Vec<Benchmark>,
    /// Working directory for the stores. It must be on a real disk and accessible to the user `postgres`. Its contents are
    /// deleted.
    #[arg(long, default_value = "/var/tmp/ollin-bench")]
    directory: PathBuf,
    /// The `node_modules` directory with the official packages. Without it, neither etcd nor the official software is measured.
    #[arg(long)]
    official: Option<PathBuf>,
    /// Path of `benches/official.mjs`, the script that drives the official signer.
    #[arg(long, default_value = "benches/official.mjs")]
    driver: PathBuf,
    /// Write the tables into `benchmarks.md` in this directory, and the plots next to it.
    #[arg(long)]
    docs: Option<PathBuf>,
    /// Do a very short run that only checks that every benchmark works.
    #[arg(long)]
    smoke: bool,
}

fn main() -> ExitCode {
    let done = match BenchCli::parse() {
        BenchCli::Run(run) => run_benchmarks(run),
        BenchCli::Replica { spec } => replica_process(&spec),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn replica_process(spec: &str) -> Result<()> {
    let filter = tracing_subscriber::EnvFilter::try_from_env("OLLIN_BENCH_LOG").unwrap_or_else(|_| "warn".into());
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).init();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(replica::run(serde_json::from_str(spec)?))
}

fn run_benchmarks(run: BenchRunArgs) -> Result<()> {
    let peers = run.official.map(|modules| OfficialPaths { modules, driver: run.driver });
    let setting = BenchSettings { directory: run.directory, peers, smoke: run.smoke };
    let questions = if run.questions.is_empty() { Benchmark::value_variants().to_vec() } else { run.questions };
    for question in questions {
        setting.prepare()?;
        let before = load_average();
        let mut section = question.run(&setting).with_context(|| format!("{question:?}"))?;
        section.line("");
        section.line(format!("{}; load average {before} before, {} after.", machine(&setting.directory), load_average()));
        println!("== {question:?}\n\n{}", section.text());
        if let Some(docs) = &run.docs {
            section.write(docs)?;
        }
        std::fs::remove_dir_all(&setting.directory)?;
    }
    Ok(())
}
