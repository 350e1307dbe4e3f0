//! The binary behind the `chaos` subcommands that run real replicas: `drill`, `drills`, `gate`, `tally` and `companion`.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail};
use clap::{Args, Parser, Subcommand, ValueEnum};
use ollin_tests::cluster::ClusterMode;
use ollin_tests::companion_drill;
use ollin_tests::drill::{DrillName, DrillReport, DrillRequest, DrillSize, PROFILE, load_reports, print_summary, run_drills};
use ollin_tests::failure;
use ollin_tests::network::which;
use ollin_tests::program::cache_directory;

/// The environment variable that marks a process as already running in its own network and mount namespaces.
const IN_NAMESPACE_VARIABLE: &str = "OLLIN_DRILL_APART";

#[derive(Debug, Parser)]
#[command(name = "chaos")]
struct ScenarioCli {
    #[command(subcommand)]
    command: DrillCommand,
}

#[derive(Debug, Subcommand)]
enum DrillCommand {
    /// Runs drills with the binaries of this build. The exit code is 0 if there was no violation and every replica recovered, 1
    /// otherwise, and 2 if the drills cannot run on this machine.
    Drill {
        /// The drills to run. `chaos drills` lists them.
        #[arg(required = true)]
        names: Vec<DrillName>,
        /// The number of rounds of each drill.
        #[arg(long, default_value_t = 3)]
        times: u32,
        /// The use of the cluster. In drop-in mode, two test nodes with companions request the duties.
        #[arg(long, value_enum, default_value_t)]
        mode: ClusterMode,
        #[command(flatten)]
        common: CommonDrillArgs,
    },
    /// Injects faults while official signers sign a steady stream of duties, with and without companions. OLLIN_OFFICIAL_NODE
    /// must be set to the path that deploy/setup/official-node prints. The exit codes are those of `drill`.
    Companion {
        #[command(flatten)]
        plan: companion_drill::CompanionDrillPlan,
        #[command(flatten)]
        common: CommonDrillArgs,
    },
    /// Lists the drills.
    Drills,
    /// Runs all drills and prints a summary table. For each kind of fault, it shows the numbers of faults, histories and
    /// violations, and an upper bound on the violation rate. The exit codes are those of `drill`.
    Gate {
        /// The size of the run, which sets the number of rounds of each drill.
        #[arg(long, default_value = "release")]
        form: DrillSize,
        /// The use of the cluster. Drills that make no sense in this mode are left out.
        #[arg(long, value_enum, default_value_t)]
        mode: ClusterMode,
        /// Skips this drill. May be repeated.
        #[arg(long)]
        without: Vec<DrillName>,
        #[command(flatten)]
        common: CommonDrillArgs,
    },
    /// Prints the results table for the saved results of earlier runs, so that a long series of drills can be split over several
    /// runs.
    Tally {
        /// The directory that the earlier runs were given as `--directory`.
        directory: PathBuf,
    },
}

#[derive(Debug, Args)]
struct CommonDrillArgs {
    /// The seed for all random choices. Chosen at random if absent.
    #[arg(long)]
    seed: Option<u64>,
    /// The directory that keeps histories and the files of failed test clusters. It must be on a real disk [default: drills in
    /// $OLLIN_CACHE, else in ~/.cache/ollin]
    #[arg(long)]
    directory: Option<PathBuf>,
}

// The runtime has a single thread, because the kernel kills each child process when the thread that spawned it exits.
#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(std::io::stderr).init();
    let result = match ScenarioCli::parse().command {
        DrillCommand::Drill { names, times, mode, common } => drill(&names, mode, |_| times, &common).await,
        DrillCommand::Gate { form, mode, without, common } => {
            let all = DrillName::value_variants().iter().copied();
            let names: Vec<DrillName> = all.filter(|name| name.runs_in(mode) && !without.contains(name)).collect();
            drill(&names, mode, |name| name.rounds(form), &common).await
        }
        DrillCommand::Companion { plan, common } => companion(&plan, &common).await,
        DrillCommand::Tally { directory } => load_reports(&directory).map(|reports| verdict(&reports)),
        DrillCommand::Drills => {
            list();
            Ok(ExitCode::SUCCESS)
        }
    };
    result.unwrap_or_else(|fault| {
        eprintln!("chaos: {fault:#}");
        ExitCode::from(2)
    })
}

fn list() {
    for name in DrillName::value_variants() {
        println!("{:<20} {}", name.cli_name(), name.description());
    }
}

async fn drill(
    names: &[DrillName],
    mode: ClusterMode,
    times: impl Fn(DrillName) -> u32,
    common: &CommonDrillArgs,
) -> Result<ExitCode> {
    if let Some(name) = names.iter().find(|name| !name.runs_in(mode)) {
        bail!("the drill {} needs replicas that publish: leave out --mode", name.cli_name());
    }
    enter_namespaces().await?;
    let seed = common.seed.unwrap_or_else(rand::random);
    println!("seed {seed}");
    let requests: Vec<DrillRequest> =
        names.iter().map(|name| DrillRequest { name: *name, mode, times: times(*name), seed }).collect();
    let reports = tokio::task::LocalSet::new().run_until(run_drills(&requests, &common.run_directory()?)).await?;
    Ok(verdict(&reports))
}

async fn companion(plan: &companion_drill::CompanionDrillPlan, common: &CommonDrillArgs) -> Result<ExitCode> {
    enter_namespaces().await?;
    let (seed, place) = (common.seed.unwrap_or_else(rand::random), common.run_directory()?);
    println!("seed {seed}; logs are in {}, and are kept if the drill fails", place.display());
    let print_terms = || println!("{}", failure::last_terms(&place));
    let outcome = companion_drill::run_drill(plan, seed, &place).await.inspect_err(|_| print_terms())?;
    print!("{outcome}");
    if !outcome.passed() {
        print_terms();
        return Ok(ExitCode::FAILURE);
    }
    std::fs::remove_dir_all(&place)?;
    Ok(ExitCode::SUCCESS)
}

fn verdict(reports: &[DrillReport]) -> ExitCode {
    if print_summary(reports) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

impl CommonDrillArgs {
    fn run_directory(&self) -> Result<PathBuf> {
        let directory = match &self.directory {
            Some(directory) => directory.clone(),
            None => cache_directory()?.join("drills"),
        };
        Ok(std::path::absolute(directory.join(std::process::id().to_string()))?)
    }
}

/// Re-executes this program under `unshare`, in new network and mount namespaces. Returns `Ok` only in the re-executed process.
async fn enter_namespaces() -> Result<()> {
    ollin_http::crypto_provider().install_default().ok().context("a TLS provider is already installed")?;
    if std::env::var_os(IN_NAMESPACE_VARIABLE).is_some() {
        return Ok(());
    }
    // Prepare the development L1 now, because the new namespace has no access to the outside network.
    ollin_dev_l1::prepare(PROFILE).await.context("the development L1")?;
    let mut unshare = Command::new(which("unshare")?);
    if !nix::unistd::geteuid().is_root() {
        unshare.arg("--map-root-user");
    }
    let program = std::env::current_exe()?;
    let words = std::env::args_os().skip(1);
    let fault = unshare.args(["--net", "--mount", "--"]).arg(program).args(words).env(IN_NAMESPACE_VARIABLE, "1").exec();
    Err(fault).context("unshare (util-linux)")
}
