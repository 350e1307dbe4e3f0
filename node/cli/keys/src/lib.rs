//! The `ollin keys` command, which creates, lists and checks keystores. It also writes the staker output, the file of public keys
//! that is needed to register an attester on L1.
//!
//! A call of `ollin keys new` goes through these steps:
//!
//! 1. [`run`] receives the parsed [`KeysArgs`] and selects the subcommand.
//! 2. `Mnemonic` generates a BIP-39 phrase, or parses the phrase that [`input`] read from a file. It derives the attester and
//!    publisher keys.
//! 3. With `--staker-output`, a `BlsKey` is derived for each attester. A [`Registration`] holds its public keys and proof of
//!    possession.
//! 4. With `--encrypted`, `Password` encrypts each key into a separate key file.
//! 5. `NewFiles` writes the files and prints the result. If a step fails, it removes the files again.
//!
//! Invariants:
//! - A mnemonic gives the same keys and staker output as with `aztec validator-keys new --publisher-count 1`.
//! - No file is overwritten, and a command that fails removes the files that it created.
//! - The only secret that is ever printed is a newly generated mnemonic, once. No secret is taken from the command line.
//! - No command needs a network, except that `ollin keys list` logs in to a hardware module if it is given one.
//!
//! Keystores are read by `ollin-keystore`, as in a replica. A keystore that passes `ollin keys check --sequencer` is therefore
//! also accepted at startup.

// These macros panic if the reader has gone. `ollin_console` has the ones to use.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod account_key;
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
mod token;

use std::process::ExitCode;

pub use account_key::AccountKey;
pub use error::KeysError;
pub use registration::Registration;

/// The arguments of `ollin keys`.
#[derive(Debug, clap::Args)]
pub struct KeysArgs {
    #[command(subcommand)]
    command: KeysCommand,
    /// Print the result, or the reason for a refusal, as one JSON object
    #[arg(long, global = true)]
    pub json: bool,
}

#[derive(Debug, clap::Subcommand)]
enum KeysCommand {
    /// Generate a mnemonic and create a keystore with attester and publisher keys derived from it
    New(new::NewArgs),
    /// List the attesters and publishers of a keystore, and the addresses in a token, without showing any secret
    List(list::KeysListArgs),
    /// Validate a keystore, and report each problem with its file, field and fix
    Check(check::CheckArgs),
}

/// Runs the selected subcommand and prints its result.
///
/// # Errors
/// [`KeysError`] if an input is invalid, or a file cannot be read or written.
pub fn run(arguments: &KeysArgs) -> Result<ExitCode, KeysError> {
    match &arguments.command {
        KeysCommand::New(new) => new::run(new, arguments.json).map(|()| ExitCode::SUCCESS),
        KeysCommand::List(list) => list::run(list, arguments.json).map(|()| ExitCode::SUCCESS),
        KeysCommand::Check(check) => check::run(check, arguments.json),
    }
}
