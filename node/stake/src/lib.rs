//! `ollin sequencer`: an attester's stake on L1, from registration to exit. Needs an L1 endpoint and no replica.
//!
//! Invariants:
//! - a transaction is sent only after it was simulated from its sender, explained, and confirmed;
//! - each command reads what L1 has before it plans, so one that broke off may be given again;
//! - the only key that signs here is that of `--key-file`, and no publisher's: their nonces belong to the cluster.

mod call;
mod checkpoint;
mod connection;
mod entry;
mod error;
mod exit;
mod performance;
mod status;
mod status_text;
mod wallet;
pub mod words;

use std::io::Write;
use std::process::ExitCode;

pub use error::StakeError;
pub use status::PUBLISHER_BALANCE_MIN_WEI;

/// `ollin sequencer`.
#[derive(Debug, clap::Args)]
pub struct SequencerArgs {
    #[command(subcommand)]
    command: Command,
    /// Print one JSON object, also for a refusal
    #[arg(long, global = true)]
    pub json: bool,
    #[command(flatten)]
    connection: connection::ConnectionArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Show an attester's state, stake, funds and performance
    Status(status::StatusArgs),
    /// Deposit the stake for the attesters of a staker output; they join the entry queue
    Register(entry::RegisterArgs),
    /// Admit attesters from the entry queue, as far as this epoch allows; anybody may
    Flush(wallet::WalletArgs),
    /// Leave the set and name who gets the stake; only the withdrawer may
    Exit(exit::ExitArgs),
    /// Pay the stake out when the exit's delay is over; anybody may
    Finalize(exit::FinalizeArgs),
}

/// Carries the command out and prints its answer.
///
/// # Errors
/// [`StakeError`].
pub async fn run(arguments: &SequencerArgs) -> Result<ExitCode, StakeError> {
    let rollup = arguments.connection.connect().await?;
    match &arguments.command {
        Command::Status(status) => print(&status::read(&rollup, status).await?, arguments.json),
        Command::Register(register) => print(&entry::register(&rollup, register).await?, arguments.json),
        Command::Flush(wallet) => print(&entry::flush(&rollup, wallet).await?, arguments.json),
        Command::Exit(exit) => print(&exit::initiate(&rollup, exit).await?, arguments.json),
        Command::Finalize(finalize) => print(&exit::finalize(&rollup, finalize).await?, arguments.json),
    }
    .map(|()| ExitCode::SUCCESS)
    .map_err(StakeError::Output)
}

fn print(answer: &(impl serde::Serialize + std::fmt::Display), json: bool) -> std::io::Result<()> {
    let text = if json { serde_json::to_string_pretty(answer)? } else { answer.to_string() };
    writeln!(std::io::stdout(), "{}", text.trim_end())
}
