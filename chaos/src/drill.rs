//! Forwards the subcommands `drill`, `drills`, `gate`, `tally` and `companion` to the `chaos-drill` binary in the same directory.
//!
//! Drills need whole replicas and a development L1. The crates that provide them depend on this crate's oracles, so linking them
//! here would create a dependency cycle.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use anyhow::{Context, ensure};
use clap::Args;

const PROGRAM: &str = "chaos-drill";

/// Command-line arguments that are forwarded unchanged to `chaos-drill`.
#[derive(Args)]
#[command(disable_help_flag = true)]
pub(crate) struct DrillArguments {
    /// The arguments of the subcommand. See `chaos drill --help`.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<OsString>,
}

impl DrillArguments {
    /// Replaces this process with `chaos-drill`, running the subcommand `command`.
    ///
    /// # Errors
    /// Fails if `chaos-drill` has not been built or cannot be started.
    pub(crate) fn run(self, command: &str) -> anyhow::Result<ExitCode> {
        let own = std::env::current_exe()?;
        let program = own.parent().context("this program has no directory")?.join(PROGRAM);
        ensure!(program.is_file(), "{} was not built: cargo build --workspace --features ollin/failpoints", program.display());
        let fault = Command::new(&program).arg(command).args(self.words).exec();
        Err(fault).with_context(|| format!("starting {}", program.display()))
    }
}
