//! The `chaos` binary, a command-line front end to Ollin's safety checks.
//!
//! 1. `main` parses the subcommand.
//! 2. `judge` reads the outlet records and L1 checkpoints of a finished run and passes them to the oracles. `model`, `simulate`,
//!    `io` and `museum` instead run the model checker, the seeded simulation, the disk fault tests and the planted faults. The
//!    drill subcommands are forwarded to `chaos-drill`.
//! 3. The subcommand prints its results. The exit code is 0 if the checks passed, 1 if they failed, and 2 if they could not be
//!    run.

mod drill;
mod exploration;
mod io_faults;
mod museum;
mod simulate;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::{Parser, Subcommand};
use ollin_chaos::{ChainFact, OutletHistory, SignerKind, Wake, judge};

use io_faults::{DirectoryArguments, IoArguments, ScriptedRunArguments};
use simulate::SimulateArguments;

#[derive(Parser)]
#[command(
    name = "chaos",
    version,
    about = "Judges runs of an Ollin cluster by what left its processes, and explores the model of its signing log"
)]
struct ChaosArguments {
    #[command(subcommand)]
    command: ChaosCommand,
}

#[derive(Subcommand)]
enum ChaosCommand {
    /// Check the outlet records of a run against the safety invariants. The exit code is 0 without violations, 1 with violations,
    /// and 2 if the evidence cannot be read.
    Judge {
        /// Directory of outlet records, one or more files per replica.
        #[arg(long)]
        outlets: PathBuf,
        /// JSON array of the cluster's checkpoints on L1.
        #[arg(long)]
        chain: PathBuf,
        /// JSON array of the replicas that were paused and resumed during the run, with the time at which each resumed.
        #[arg(long)]
        wakes: Option<PathBuf>,
        /// Allow different signatures for the same signing root, which some remote signers produce.
        #[arg(long)]
        varying_signatures: bool,
    },
    /// Model-check the signing log by visiting every state, and show what goes wrong without each safety rule.
    Model(exploration::ModelArguments),
    /// Plant each known bug in turn, and show which test or oracle catches it.
    Museum(museum::Museum),
    /// Simulate whole clusters under faults, one run per seed. The exit code is 0 without violations and 1 with violations.
    Simulate(SimulateArguments),
    /// Inject a fault into real replicas on a development L1, as many times as requested, and check their outlet records.
    Drill(drill::DrillArguments),
    /// Inject faults into real replicas while official signers use them, both with and without companions.
    Companion(drill::DrillArguments),
    /// List the available drills.
    Drills(drill::DrillArguments),
    /// Run all drills as a release check, and print one summary table.
    Gate(drill::DrillArguments),
    /// Print one summary table for the drills of several runs.
    Tally(drill::DrillArguments),
    /// Inject disk faults at each file operation of a replica and check the results. The exit code is 0 without violations and 1
    /// with violations.
    Io(IoArguments),
    /// Run the three replicas of one disk fault test through a fixed script. `chaos io` runs this as a child process.
    #[command(hide = true)]
    IoLife(ScriptedRunArguments),
    /// Open and summarize a replica's files once for each line of input. `chaos io` runs this as a child process.
    #[command(hide = true)]
    IoInspect(DirectoryArguments),
}

fn main() -> ExitCode {
    let result = match ChaosArguments::parse().command {
        ChaosCommand::Judge { outlets, chain, wakes, varying_signatures } => {
            let signer = if varying_signatures { SignerKind::Varying } else { SignerKind::Deterministic };
            run(&outlets, &chain, wakes.as_deref(), signer)
        }
        ChaosCommand::Model(exploration) => exploration.run(),
        ChaosCommand::Museum(museum) => museum.run(),
        ChaosCommand::Simulate(arguments) => simulate::simulate(&arguments),
        ChaosCommand::Drill(words) => words.run("drill"),
        ChaosCommand::Companion(words) => words.run("companion"),
        ChaosCommand::Drills(words) => words.run("drills"),
        ChaosCommand::Gate(words) => words.run("gate"),
        ChaosCommand::Tally(words) => words.run("tally"),
        ChaosCommand::Io(arguments) => io_faults::io(&arguments),
        ChaosCommand::IoLife(arguments) => io_faults::scripted_run(&arguments),
        ChaosCommand::IoInspect(arguments) => io_faults::serve_inspections(&arguments),
    };
    result.unwrap_or_else(|error| {
        eprintln!("{error:#}");
        ExitCode::from(2)
    })
}

fn run(outlets: &Path, chain: &Path, wakes: Option<&Path>, signer: SignerKind) -> anyhow::Result<ExitCode> {
    let history = OutletHistory::read(outlets).context("outlet records")?;
    let facts = ChainFact::read_all(chain).context("chain facts")?;
    let wakes = wakes.map_or(Ok(Vec::new()), read_wakes).context("pauses")?;
    let judgement = judge(&history, &facts, &wakes, signer);
    println!("{}", judgement.counts);
    for violation in &judgement.violations {
        println!("{violation}");
    }
    println!("{} violations", judgement.violations.len());
    Ok(if judgement.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn read_wakes(path: &Path) -> anyhow::Result<Vec<Wake>> {
    let bytes = std::fs::read(path).with_context(|| path.display().to_string())?;
    serde_json::from_slice(&bytes).with_context(|| path.display().to_string())
}
