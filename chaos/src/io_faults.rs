//! The `chaos io` subcommand, which injects disk faults, and the two subcommands that it runs as child processes.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use clap::Args;
use ollin_chaos::io::scripted_run::{RunDirectories, RunScript, ScriptedFault, SubjectRole, run_script};
use ollin_chaos::io::{Campaign, DiskFaultPlan, FaultSampling, inspect};

/// The arguments of `chaos io`, which select the disk faults to inject.
#[derive(Args)]
pub(crate) struct IoArguments {
    /// Inject every fault at every file operation. By default, crashes are injected at each sync and the other faults are
    /// sampled.
    #[arg(long)]
    full: bool,
    /// Test the replica only in this role: leader, follower or recovering.
    #[arg(long)]
    role: Option<SubjectRole>,
    /// Inject only the fault with this name, as shown in the result table.
    #[arg(long)]
    fault: Option<String>,
    /// Inject faults only at the file operation with this index, and print the result of each.
    #[arg(long)]
    point: Option<usize>,
    /// The seed that selects the sampled faults and the flipped bits.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The sampling rate: inject one in this many of the sampled faults.
    #[arg(long, default_value_t = 100)]
    one_in: u64,
    /// The path of `libollin_faulty_disk.so`. By default it is in the same directory as this program.
    #[arg(long)]
    layer: Option<PathBuf>,
    /// The number of parallel workers. The default is the number of processors.
    #[arg(long)]
    threads: Option<usize>,
}

/// The directories in which the replicas of a disk fault test keep their stores and anchors.
#[derive(Args)]
pub(crate) struct DirectoryArguments {
    /// The directory that holds the replicas' stores.
    #[arg(long)]
    data: PathBuf,
    /// The memory-backed directory that holds the replicas' anchors.
    #[arg(long)]
    memory: PathBuf,
}

/// The arguments of `chaos io-life`, which runs the three replicas of one disk fault test through a fixed script.
#[derive(Args)]
pub(crate) struct ScriptedRunArguments {
    #[command(flatten)]
    place: DirectoryArguments,
    /// The role of the replica under test. If omitted, the replicas start on the existing files and repeat claims that were
    /// granted earlier.
    #[arg(long)]
    role: Option<SubjectRole>,
    /// A delay or snapshot corruption to inject: `write:SYNC:MS`, `sync:SYNC:MS` or `snapshot:BYTE:BIT`.
    #[arg(long, requires = "role")]
    mishap: Option<ScriptedFault>,
}

impl DirectoryArguments {
    fn place(&self) -> RunDirectories {
        RunDirectories { data: self.data.clone(), memory: self.memory.clone() }
    }
}

pub(crate) fn io(arguments: &IoArguments) -> anyhow::Result<ExitCode> {
    let started = Instant::now();
    let program = std::env::current_exe()?;
    let layer = arguments.layer.clone().unwrap_or_else(|| program.with_file_name("libollin_faulty_disk.so"));
    let sample = if arguments.full { FaultSampling::All } else { FaultSampling::OneIn(arguments.one_in.max(1)) };
    let plan = DiskFaultPlan {
        roles: arguments.role.map_or(SubjectRole::ALL.to_vec(), |role| vec![role]),
        fault: arguments.fault.clone(),
        point: arguments.point,
        seed: arguments.seed,
        sample,
    };
    let threads = match arguments.threads {
        Some(threads) => threads.max(1),
        None => std::thread::available_parallelism()?.get(),
    };
    let tally = Campaign { program, preload_library: layer, threads }.run(&plan)?;
    println!("{tally}");
    println!("seed {}, {:.1} s on {threads} threads", arguments.seed, started.elapsed().as_secs_f64());
    Ok(if tally.violations() == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

pub(crate) fn scripted_run(arguments: &ScriptedRunArguments) -> anyhow::Result<ExitCode> {
    let script = arguments.role.map_or(RunScript::Afterwards, |role| RunScript::Whole { role, mishap: arguments.mishap });
    run_script(&arguments.place.place(), script)?;
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn serve_inspections(arguments: &DirectoryArguments) -> anyhow::Result<ExitCode> {
    inspect::serve(&arguments.place())?;
    Ok(ExitCode::SUCCESS)
}
