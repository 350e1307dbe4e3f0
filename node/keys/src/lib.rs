//! `ollin keys`: makes keystores, lists and checks them, and writes what registration asks for.
//!
//! Invariants:
//! - one mnemonic gives the keys and the staker output that `aztec validator-keys new --publisher-count 1` gives;
//! - no file is written over, and a command that fails leaves none of its own behind;
//! - the only secret that is ever printed is a fresh mnemonic, once; none is taken from the command line;
//! - nothing here needs a network.
//!
//! Reading keystores is left to `ollin-keystore`, so what passes the check starts a replica.

mod bls;
mod check;
mod error;
#[cfg(test)]
mod fuzz;
pub mod input;
mod key_file;
mod list;
mod mnemonic;
mod new;
mod new_files;
mod registration;

use std::process::ExitCode;

pub use error::KeysError;
pub use registration::Registration;

/// `ollin keys`.
#[derive(Debug, clap::Args)]
pub struct KeysArgs {
    #[command(subcommand)]
    command: Command,
    /// Print one JSON object, also for a refusal
    #[arg(long, global = true)]
    pub json: bool,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Make a mnemonic, and a keystore of attesters and publishers derived from it
    New(new::NewArgs),
    /// Show what a keystore holds, without a secret
    List(list::ListArgs),
    /// Name each fault of a keystore with file, field and remedy
    Check(check::CheckArgs),
}

/// Carries the command out and prints its answer.
///
/// # Errors
/// [`KeysError`].
pub fn run(arguments: &KeysArgs) -> Result<ExitCode, KeysError> {
    match &arguments.command {
        Command::New(new) => new::run(new, arguments.json).map(|()| ExitCode::SUCCESS),
        Command::List(list) => list::run(list, arguments.json).map(|()| ExitCode::SUCCESS),
        Command::Check(check) => check::run(check, arguments.json),
    }
}
