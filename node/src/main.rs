//! The `ollin` binary. It runs one replica of a clustered Aztec sequencer, and provides the operator's commands.
//!
//! This crate only wires parts together, and each part is a crate of its own. `ollin start` goes through these steps, mostly in
//! [`start`]:
//!
//! 1. `Cli` parses the command line, and `NodeConfig` loads the settings.
//! 2. The keystore is loaded and the HTTP ports are bound (`StartupResources`), so that a bad setting is reported before anything slow
//!    happens.
//! 3. `SigningLog::open` starts Raft, and `RollupConnector` connects to L1 and finds the rollup. On the first start L1 comes first, so
//!    that wrong settings leave no store behind.
//! 4. `Engines` spawns the tasks that use L1 and the keys, and connects them by channels. A replica that builds blocks runs the
//!    archiver, the sequencer and the publisher. A replica that signs for official nodes serves the database port and the signer
//!    port.
//! 5. `StatusFeed` gathers the status that the HTTP ports show, and `ollin_admin_service::serve` carries out the commands that
//!    arrive on the admin port.
//! 6. `supervise` waits for a stop signal. If any task ends first, the replica exits with an error.
//! 7. After a signal, the replica hands leadership over and drains the ports for official nodes. It then stops the other tasks,
//!    and closes the signing log last.

// These macros panic if the reader has gone. `ollin_console` has the ones to use.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod cli;
mod companion;
mod documentation;
mod start;

use std::os::unix::process::CommandExt;
use std::process::ExitCode;

use clap::CommandFactory;
use cli::{Cli, OllinCommand};
use ollin_admin::refusal;
use ollin_config::NodeConfig;
use ollin_console::{errln, out, outln, output, secret};
use ollin_schema::RefusalCode;

// Cargo merges features across the crates of one build, and `chaos` turns on the planted faults and the simulator. A release gets
// them only if the feature `failpoints` asks for them.
const _: () = assert!(
    cfg!(any(debug_assertions, feature = "failpoints")) || !ollin_planted::IS_COMPILED_IN,
    "this release build would contain test hooks: run `cargo build --release` without --workspace, or add `--features \
     ollin/failpoints` for a test build"
);

fn main() -> ExitCode {
    // Install one crypto provider for all TLS in the process. An error only means that a provider is installed already.
    let _ = ollin_http::crypto_provider().install_default();
    let arguments = Vec::from_iter(std::env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned()));
    // Even the complaint about a service's command line goes to its log.
    if arguments.first().is_some_and(|command| ["start", "companion"].contains(&command.as_str())) {
        ollin_telemetry::set_json(ollin_config::StartRequest::default().wants_json_log(&ollin_config::environment()));
    }
    let cli = match Cli::read() {
        Ok(cli) => cli,
        Err(error) => return report_usage(error, &arguments),
    };
    let outcome = run(cli).and_then(|code| match output::failure() {
        Some(error) if code == ExitCode::SUCCESS => Err(anyhow::anyhow!("standard output cannot be written: {error}")),
        Some(_) | None => Ok(code),
    });
    ollin_telemetry::flush();
    match outcome {
        Ok(code) => code,
        Err(error) => {
            ollin_telemetry::print_last_message(format!("ollin: {}", secret::hide_arguments(&format!("{error:#}"))));
            ExitCode::FAILURE
        }
    }
}

/// Prints a command-line error, the help or the version, and returns the exit code. Help and version go to standard output and
/// exit with 0. A usage error exits with 2, or with 1 for `ollin status`, where 2 means that the quorum is lost.
fn report_usage(error: clap::Error, arguments: &[String]) -> ExitCode {
    if !error.use_stderr() {
        // If standard output cannot be written, there is nowhere to report the error.
        let _ = error.print();
        return ExitCode::SUCCESS;
    }
    let message = ollin_usage::message(error, &Cli::command(), arguments);
    if arguments.iter().any(|argument| argument == "--json") {
        outln!("{}", refusal::CliError::new(RefusalCode::Usage, &message).to_json());
    }
    ollin_telemetry::print_last_message(message);
    let is_status = arguments.first().is_some_and(|command| command == "status");
    ExitCode::from(if is_status { RefusalCode::Failed } else { RefusalCode::Usage }.exit().code())
}

fn run(cli: Cli) -> anyhow::Result<ExitCode> {
    match cli.command {
        OllinCommand::Start(arguments) => {
            ollin_telemetry::set_json(arguments.request().wants_json_log(&ollin_config::environment()));
            let config = load_settings(&arguments.request())?;
            if arguments.print_config {
                config.network.warnings.iter().for_each(|warning| errln!("ollin: warning: {warning}"));
                out!("{}", config.print());
                return Ok(ExitCode::SUCCESS);
            }
            ollin_telemetry::init(&config.log)?;
            raise_open_file_limit();
            let (http, p2p) = (side_runtime("http")?, config.p2p.as_ref().map(|_| side_runtime("p2p")).transpose()?);
            let ended =
                runtime()?.block_on(start::run(config, http.handle().clone(), p2p.as_ref().map(|p2p| p2p.handle().clone())));
            // The replica has stopped, so do not wait for HTTP or p2p requests that are still in progress.
            p2p.into_iter().chain([http]).for_each(tokio::runtime::Runtime::shutdown_background);
            if ended? == start::ShutdownReason::Restart {
                ollin_telemetry::flush();
                return Err(restart_process().into());
            }
        }
        OllinCommand::Companion(arguments) => companion::run(&arguments)?,
        OllinCommand::Operator(command) => return Ok(runtime()?.block_on(command.run())),
        OllinCommand::Keys(arguments) => {
            return Ok(report_outcome(ollin_keys::run(&arguments), ollin_keys::KeysError::code, arguments.json));
        }
        OllinCommand::Sequencer(arguments) => {
            return Ok(report_outcome(
                runtime()?.block_on(ollin_stake::run(&arguments)),
                ollin_stake::StakeError::code,
                arguments.json,
            ));
        }
        OllinCommand::Completions { shell } => documentation::print_completions(shell),
        OllinCommand::ManPages { directory } => documentation::write_man_pages(&directory)?,
        OllinCommand::Doctor(arguments) => return Ok(runtime()?.block_on(doctor(&arguments))),
    }
    Ok(ExitCode::SUCCESS)
}

async fn doctor(arguments: &ollin_doctor::DoctorArgs) -> ExitCode {
    if !arguments.names_local_replica()
        && let Some(code) = ollin_admin::examine_folder(arguments.wants_json()).await
    {
        return code;
    }
    ollin_doctor::run(arguments).await
}

/// Raises the soft limit on open files for a replica or a companion. The usual limit of 1,024 leaves little room for clients, and
/// slows down reads from a large archive.
fn raise_open_file_limit() {
    if let Err(error) = ollin_tcp::open_files::raise_limit() {
        tracing::warn!(%error, "the limit on open files could not be raised, so the ports keep fewer connections");
    }
}

/// Loads a replica's settings, which may include downloading the network's file.
fn load_settings(request: &ollin_config::StartRequest) -> anyhow::Result<NodeConfig> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let config = runtime.block_on(NodeConfig::resolve(request, &ollin_config::environment()));
    // A DNS lookup may outlive the download's timeout, and must not delay the start.
    runtime.shutdown_background();
    Ok(config?)
}

/// Reports the error of a command that has its own error type, and returns the exit code. An error for which `code` returns a
/// value counts as a refusal, and any other as a failure.
fn report_outcome<E: Into<anyhow::Error>>(
    outcome: Result<ExitCode, E>,
    code: fn(&E) -> Option<RefusalCode>,
    json: bool,
) -> ExitCode {
    let refusal = |error| match code(&error) {
        Some(code) => refusal::CliError::new(code, format!("{:#}", error.into())),
        None => refusal::CliError::from(error.into()),
    };
    refusal::exit(json, outcome.map_err(refusal))
}

/// Replaces this process with a new run of the same program, with the same arguments and environment. Returns only if `exec`
/// fails. A reset of the admin key is not repeated, because that would invalidate the key that the operator was just shown.
fn restart_process() -> std::io::Error {
    match std::env::current_exe() {
        // After a package upgrade, Linux appends " (deleted)" to the running program's path. The new binary is at the path
        // without that suffix.
        Ok(program) => std::process::Command::new(
            program.to_str().and_then(|path| path.strip_suffix(" (deleted)")).map_or(program.as_path(), std::path::Path::new),
        )
        .args(std::env::args_os().skip(1).filter(|argument| !argument.to_string_lossy().starts_with("--reset-admin-api-key")))
        // The settings file may also request a reset of the admin key. This variable overrides the file.
        .env("AZTEC_RESET_ADMIN_API_KEY", "false")
        .exec(),
        Err(error) => error,
    }
}

/// Creates a separate runtime for work that untrusted clients or peers cause, so that this work never delays Raft's heartbeats.
fn side_runtime(name: &str) -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).thread_name(name).enable_all().build()
}

fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().enable_all().build()
}
