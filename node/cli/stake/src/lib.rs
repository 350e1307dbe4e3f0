//! The `ollin sequencer` command, which manages an attester's stake on L1 from registration to exit. It needs an L1 endpoint, but
//! no running replica.
//!
//! A call of `ollin sequencer register` goes through these steps:
//!
//! 1. [`run`] uses the `ConnectionArgs` to connect to L1, find the rollup and read its staking parameters.
//! 2. `entry::register` reads the staker output and skips attesters that already have a deposit. It builds a `StakeCall` for each
//!    deposit, preceded by a token approval if needed.
//! 3. `StakeWallet` simulates the calls. With `--key-file` it then explains each call, asks for confirmation, sends it and waits
//!    for the receipt. With `--print` it sends nothing.
//! 4. The resulting `StakePlan` is printed as text or JSON.
//!
//! Invariants:
//! - A transaction is sent only after it was simulated from its sender's address, explained to the operator, and confirmed.
//! - Each command reads the current L1 state before it plans its transactions, so an interrupted command can be run again.
//! - Only the key in `--key-file` signs here. A publisher's key is refused, because the cluster manages publishers' nonces.

// These macros panic if the reader has gone. `ollin_console` has the ones to use.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod call;
mod connection;
pub mod display;
mod entry;
mod error;
mod exit;
mod keystore_need;
mod performance;
mod rewards;
mod status;
mod status_text;
mod wallet;

use std::process::ExitCode;

use ollin_console::outln;

pub use error::StakeError;
use keystore_need::KeystoreNeed;
pub use status::PUBLISHER_BALANCE_MIN_WEI;

/// The arguments of `ollin sequencer`.
#[derive(Debug, clap::Args)]
pub struct SequencerArgs {
    #[command(subcommand)]
    command: SequencerCommand,
    /// Print the result, or the reason for a refusal, as one JSON object
    #[arg(long, global = true)]
    pub json: bool,
    #[command(flatten)]
    connection: connection::ConnectionArgs,
}

#[derive(Debug, clap::Subcommand)]
enum SequencerCommand {
    #[command(flatten)]
    Stake(StakeCommand),
    /// Check that each delegated attester in a keystore pays its rewards to its Split contract, and correct it
    Rewards(rewards::RewardsArgs),
}

#[derive(Debug, clap::Subcommand)]
enum StakeCommand {
    /// Show an attester's state, stake, funds and performance
    Status(status::StakeStatusArgs),
    /// Deposit the stake for the attesters in a staker output file, which puts them in the entry queue
    Register(entry::RegisterArgs),
    /// Admit attesters from the entry queue, up to this epoch's limit; any account may send this
    Flush(wallet::WalletArgs),
    /// Leave the validator set and choose who receives the stake; only the withdrawer may send this
    Exit(exit::ExitArgs),
    /// Pay out the stake once the exit delay has passed; any account may send this
    Finalize(exit::FinalizeArgs),
}

impl StakeCommand {
    fn keystore_need(&self) -> KeystoreNeed {
        let wallet = match self {
            Self::Status(status) if status.address.is_none() => return KeystoreNeed::Attesters,
            Self::Status(_) => return KeystoreNeed::Nothing,
            Self::Register(register) => &register.wallet,
            Self::Flush(wallet) => wallet,
            Self::Exit(exit) => &exit.wallet,
            Self::Finalize(finalize) => &finalize.wallet,
        };
        if wallet.key_file.is_some() { KeystoreNeed::Publishers } else { KeystoreNeed::Nothing }
    }
}

/// Runs the selected subcommand and prints its result.
///
/// # Errors
/// [`StakeError`] if the command is refused, an L1 request fails, or a transaction is not confirmed.
pub async fn run(arguments: &SequencerArgs) -> Result<ExitCode, StakeError> {
    let command = match &arguments.command {
        SequencerCommand::Stake(command) => command,
        SequencerCommand::Rewards(rewards) => {
            let report = rewards::run(rewards, &arguments.connection).await?;
            return print(&report, arguments.json).map(|()| report.exit_code().into()).map_err(StakeError::Output);
        }
    };
    let rollup = arguments.connection.connect(command.keystore_need()).await?;
    match command {
        StakeCommand::Status(status) => print(&status::read(&rollup, status).await?, arguments.json),
        StakeCommand::Register(register) => print(&entry::register(&rollup, register).await?, arguments.json),
        StakeCommand::Flush(wallet) => print(&entry::flush(&rollup, wallet).await?, arguments.json),
        StakeCommand::Exit(exit) => print(&exit::initiate(&rollup, exit).await?, arguments.json),
        StakeCommand::Finalize(finalize) => print(&exit::finalize(&rollup, finalize).await?, arguments.json),
    }
    .map(|()| ExitCode::SUCCESS)
    .map_err(StakeError::Output)
}

fn print(answer: &(impl serde::Serialize + std::fmt::Display), json: bool) -> std::io::Result<()> {
    let text = if json { serde_json::to_string_pretty(answer)? } else { answer.to_string() };
    outln!("{}", text.trim_end());
    Ok(())
}
