//! Benchmarks for Ollin: claim latency, failover time, resource use and more, with etcd and the official software measured in the
//! same run for comparison.
//!
//! `./benches/run` runs a development build of this program, which drives the package's program. The benchmark of claims is typical:
//!
//! 1. `main` empties the working directory that `BenchSettings` names, and runs each selected `Benchmark`.
//! 2. The benchmark starts a development L1 and three `ollin` processes, with the harness of the scenario tests (`TestChain` and
//!    `TestCluster` in `ollin-tests`).
//! 3. A `Load` of test clients claims and signs duties at the leader's ports, as official nodes do, and times each call.
//! 4. The same load runs against the reference system, which here is the Linux distribution's etcd.
//! 5. `Rounds` takes the median of each figure over all rounds. A `ReportSection` formats the result as Markdown, which is
//!    printed and can be written to `docs/benchmarks.md`.

#![allow(clippy::print_stdout, reason = "a program that prints figures")]

mod drop_in;
mod load;
mod peer;
mod plot;
mod process;
mod question;
mod revision;
mod rounds;
mod sample;
mod setting;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, ensure};
use clap::{Parser, ValueEnum};
use ollin_tests::program::program;

use question::{Benchmark, Measured};
use setting::{BenchSettings, OfficialPaths, load_average, machine};

#[derive(Parser)]
#[command(about = "Measures Ollin, and etcd and the official software in the same run")]
struct BenchCli {
    /// The benchmarks to run. All of them run if none is named.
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
    /// A directory with another program `ollin`, which is measured too.
    #[arg(long)]
    peer: Option<PathBuf>,
    /// Write the tables into `benchmarks.md` in this directory, and the plots next to it.
    #[arg(long, conflicts_with = "smoke")]
    docs: Option<PathBuf>,
    /// Do a very short run that only checks that every benchmark works.
    #[arg(long)]
    smoke: bool,
}

fn main() -> ExitCode {
    match run_benchmarks(BenchCli::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run_benchmarks(run: BenchCli) -> Result<()> {
    let peers = run.official.map(|modules| OfficialPaths { modules, driver: run.driver });
    let peer_program = run.peer.as_ref().map(|directory| directory.join("ollin"));
    let setting = BenchSettings { directory: run.directory, peers, peer_program, smoke: run.smoke };
    let questions = if run.questions.is_empty() { Benchmark::value_variants().to_vec() } else { run.questions };
    let own_build = revision::describe_program(&program("ollin")?)?;
    let peer_build = setting.peer_program.as_deref().map(revision::describe_program).transpose()?;
    let checkout = revision::describe_checkout();
    for question in questions {
        setting.prepare()?;
        let before = load_average();
        let mut section = question.run(&setting).with_context(|| format!("{question:?}"))?;
        let builds = match (question.measured(), &peer_build) {
            (Measured::Libraries, _) => revision::describe_libraries(),
            (Measured::BothPrograms, Some(peer_build)) => format!("{own_build}, beside the peer {peer_build}"),
            (Measured::BothPrograms, None) | (Measured::OneProgram, _) => own_build.clone(),
        };
        section.line(format!("\n{builds}, measured with the benchmarks of {checkout}."));
        section.line(format!("{}; load average {before} before, {} after.", machine(&setting.directory), load_average()));
        println!("== {question:?}\n\n{}", section.text());
        if let Some(docs) = &run.docs {
            section.write(docs)?;
        }
        std::fs::remove_dir_all(&setting.directory)?;
        if let (Measured::OneProgram, Some(peer)) = (question.measured(), &run.peer) {
            repeat_with(peer, question, &setting)?;
        }
    }
    Ok(())
}

/// Repeats a benchmark with the program in `directory`, and only prints the result. This takes a new process, because the harness
/// finds its programs through the environment.
fn repeat_with(directory: &Path, question: Benchmark, setting: &BenchSettings) -> Result<()> {
    println!("The peer follows.\n");
    let name = question.to_possible_value().context("a benchmark has no name")?;
    let mut command = Command::new(std::env::current_exe()?);
    command.env("OLLIN_TEST_PROGRAMS", directory).arg(name.get_name()).arg("--directory").arg(&setting.directory);
    if let Some(OfficialPaths { modules, driver }) = &setting.peers {
        command.arg("--official").arg(modules).arg("--driver").arg(driver);
    }
    if setting.smoke {
        command.arg("--smoke");
    }
    ensure!(command.status()?.success(), "{question:?} has failed with the peer (above)");
    Ok(())
}
