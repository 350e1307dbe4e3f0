//! The `ollin` binary: one replica of a clustered Aztec sequencer, and the commands for its operator.
//!
//! Wiring only. Each part is its own crate; [`start`] builds them, connects them by channels and supervises their tasks.

mod admin;
mod cli;
mod companion;
mod doctor;
mod p2p;
mod start;
mod status;
mod telemetry;
mod transactions;

use std::os::unix::process::CommandExt;
use std::process::ExitCode;

use cli::{Cli, Command};
use ollin_command::refusal;
use ollin_config::NodeConfig;
use ollin_text::secret;

fn main() -> ExitCode {
    // One crypto provider for every TLS of the process; another part may have installed it.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let cli = match Cli::read() {
        Ok(cli) => cli,
        Err(error) => return misunderstood(&error),
    };
    match run(cli) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("ollin: {}", secret::hide_arguments(&format!("{error:#}")));
            ExitCode::FAILURE
        }
    }
}

/// Help and version go to standard output and are no failure. A usage error ends with 2, but for `ollin status`: there it means that no quorum
/// is left.
fn misunderstood(error: &clap::Error) -> ExitCode {
    if error.use_stderr() {
        eprint!("{}", secret::hide_arguments(&error.to_string()));
    } else {
        // Nobody is left to be told.
        let _ = error.print();
    }
    let is_status = std::env::args_os().nth(1).is_some_and(|command| command == "status");
    match error.use_stderr() {
        false => ExitCode::SUCCESS,
        true if is_status => ExitCode::from(1),
        true => ExitCode::from(2),
    }
}

fn run(cli: Cli) -> anyhow::Result<ExitCode> {
    match cli.command {
        Command::Start(arguments) => {
            let config = NodeConfig::load(&arguments.request(), &ollin_config::environment())?;
            if arguments.print_config {
                print!("{}", config.print());
                return Ok(ExitCode::SUCCESS);
            }
            telemetry::init(&config.log)?;
            let (http, p2p) = (side_runtime("http")?, config.p2p.as_ref().map(|_| side_runtime("p2p")).transpose()?);
            let ended =
                runtime()?.block_on(start::run(config, http.handle().clone(), p2p.as_ref().map(|p2p| p2p.handle().clone())));
            // A request under way is nobody's any more.
            p2p.into_iter().chain([http]).for_each(tokio::runtime::Runtime::shutdown_background);
            if ended? == start::Ended::StartAnew {
                return Err(start_anew().into());
            }
        }
        Command::Companion(arguments) => companion::run(&arguments)?,
        Command::Operator(command) => return runtime()?.block_on(command.run()),
        Command::Keys(arguments) => {
            return Ok(answered(ollin_keys::run(&arguments), ollin_keys::KeysError::code, arguments.json));
        }
        Command::Sequencer(arguments) => {
            return Ok(answered(
                runtime()?.block_on(ollin_stake::run(&arguments)),
                ollin_stake::StakeError::code,
                arguments.json,
            ));
        }
        Command::Doctor(arguments) => return Ok(runtime()?.block_on(doctor::run(&arguments))),
    }
    Ok(ExitCode::SUCCESS)
}

/// The exit code of a command with errors of its own: one that has a `code` is a refusal, any other a failure.
fn answered<E: Into<anyhow::Error>>(outcome: Result<ExitCode, E>, code: fn(&E) -> Option<&'static str>, json: bool) -> ExitCode {
    let refusal = |error| match code(&error) {
        Some(code) => refusal::Refusal::of(code, format!("{:#}", error.into())),
        None => refusal::Refusal::from(error.into()),
    };
    refusal::exit(json, outcome.map_err(refusal))
}

/// Becomes a new process of the same program, with the same arguments and environment; returns only if that fails. The admin key was reset
/// once: another one would make the one that was shown worthless.
fn start_anew() -> std::io::Error {
    match std::env::current_exe() {
        // After an upgrade of the package Linux calls the running file so; the new one is in its place.
        Ok(program) => std::process::Command::new(
            program.to_str().and_then(|path| path.strip_suffix(" (deleted)")).map_or(program.as_path(), std::path::Path::new),
        )
        .args(std::env::args_os().skip(1).filter(|argument| !argument.to_string_lossy().starts_with("--reset-admin-api-key")))
        // The file may say so as well; this comes before it.
        .env("AZTEC_RESET_ADMIN_API_KEY", "false")
        .exec(),
        Err(error) => error,
    }
}

/// Makes a runtime for work that strangers cause, so that it never keeps Raft's heartbeats waiting.
fn side_runtime(name: &str) -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).thread_name(name).enable_all().build()
}

fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().enable_all().build()
}
