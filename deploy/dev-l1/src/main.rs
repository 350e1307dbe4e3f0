//! The `ollin-dev-l1` command, which runs the development L1 in the foreground.
//!
//! 1. `run` turns the arguments into `Options` and starts the L1.
//! 2. `announce` prints the L1's URLs, addresses and keys as JSON.
//! 3. The L1 runs until SIGINT or SIGTERM arrives, or until one of its parts fails.

use std::io::IsTerminal;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::Parser;
use ollin_dev_l1::{DevL1, FundedAccounts, Options, Prover, RollupProfile, start, test_transaction};
use tokio::signal::unix::{SignalKind, signal};
use url::Url;

/// Runs a local Ethereum with the real Aztec 4.1.2 contracts until SIGINT or SIGTERM, and prints one JSON object when it is ready.
///
/// For tests and demonstrations: all keys are public.
#[derive(Debug, Parser)]
#[command(name = "ollin-dev-l1", version)]
struct DevL1Args {
    /// The rollup configuration to deploy
    #[arg(long, value_enum, default_value = "demo")]
    profile: RollupProfile,
    /// Use the development client at this URL instead of an anvil. It must have the chain id 1337 or 31337, and mine a block each
    /// second. Send transactions to the printed rpc_url, which keeps their blobs
    #[arg(long, value_name = "URL", conflicts_with = "chain_id")]
    client: Option<Url>,
    /// The chain id that anvil reports
    #[arg(long, default_value_t = 31337)]
    chain_id: u64,
    /// The L2 accounts that own fee juice at genesis
    #[arg(long, value_enum, default_value = "nobody")]
    funded: FundedAccounts,
    /// The address on which both ports listen. Use 0.0.0.0 only in containers, because anyone who can reach it
    /// controls the chain
    #[arg(long, default_value = "127.0.0.1", value_name = "IP", value_parser = listen_address)]
    listen: IpAddr,
    /// The port of the L1 RPC. 0 selects any free port
    #[arg(long, default_value_t = 8545)]
    port: u16,
    /// The port of the blob server. 0 selects any free port
    #[arg(long, default_value_t = 8546)]
    blob_port: u16,
    /// Simulate a prover by marking the checkpoints of finished epochs as proven
    #[arg(long)]
    prover: bool,
    /// Begin in a fixed slot, and derive the committees and proposers from this number. The profile real ignores it
    #[arg(long, value_name = "NUMBER")]
    seed: Option<u64>,
    /// The directory that caches packages and deployed states [default: $OLLIN_CACHE, else ~/.cache/ollin]
    #[arg(long, value_name = "DIR")]
    cache: Option<PathBuf>,
    /// Write the JSON to this file as well, atomically
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(subcommand)]
    instead: Option<DevL1Command>,
}

#[derive(Debug, clap::Subcommand)]
enum DevL1Command {
    /// Print a test transaction for node_sendTx instead of starting the L1. It is private-only, has no proof, and is paid by a
    /// test account
    Transaction {
        /// The version of the target rollup, which must have been started with --funded test-accounts
        #[arg(long)]
        rollup_version: u64,
        /// A number that makes the transaction unique. Different seeds give different transactions
        #[arg(long)]
        seed: u64,
    },
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(DevL1Args::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(arguments: DevL1Args) -> anyhow::Result<()> {
    if let Some(DevL1Command::Transaction { rollup_version, seed }) = arguments.instead {
        return Ok(serde_json::to_writer(std::io::stdout().lock(), &test_transaction(rollup_version, seed))?);
    }
    let ansi = std::io::stderr().is_terminal();
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(ansi).with_target(false).init();
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot listen for SIGINT")?;
    let mut terminate = signal(SignalKind::terminate()).context("cannot listen for SIGTERM")?;
    let mut asked_to_end = async || {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    };

    // If a signal arrives first, dropping the `start` future stops everything that it has launched.
    let mut l1 = tokio::select! {
        started = start(options(&arguments)) => started?,
        () = asked_to_end() => return Ok(()),
    };
    announce(&l1, arguments.out.as_deref())?;
    let error = tokio::select! {
        error = l1.wait_for_failure() => Some(error),
        () = asked_to_end() => None,
    };
    l1.stop().await;
    error.map_or(Ok(()), |error| Err(error.into()))
}

fn options(arguments: &DevL1Args) -> Options {
    Options {
        profile: arguments.profile,
        funded: arguments.funded,
        client: arguments.client.clone(),
        chain_id: arguments.chain_id,
        listen: arguments.listen,
        port: arguments.port,
        blob_port: arguments.blob_port,
        prover: if arguments.prover { Prover::On } else { Prover::Off },
        cache: arguments.cache.clone(),
        seed: arguments.seed,
    }
}

fn announce(l1: &DevL1, out: Option<&Path>) -> anyhow::Result<()> {
    let json = serde_json::to_string_pretty(l1.info())?;
    if let Some(out) = out {
        ollin_text::replace(out, 0o666, json.as_bytes()).with_context(|| format!("cannot write {}", out.display()))?;
    }
    println!("{json}");
    Ok(())
}

/// Parses an address at which this program also reaches its own ports, as 127.0.0.1.
fn listen_address(text: &str) -> Result<IpAddr, &'static str> {
    let is_usable = |address: &IpAddr| address.is_unspecified() || *address == std::net::Ipv4Addr::LOCALHOST;
    text.parse().ok().filter(is_usable).ok_or("expected 127.0.0.1, or 0.0.0.0 for all addresses")
}
