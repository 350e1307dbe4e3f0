//! The error type for starting and controlling the development L1.

use std::net::SocketAddr;
use std::path::PathBuf;

use alloy::primitives::Address;
use alloy::transports::TransportError;

/// An error from the development L1. Retrying does not help, and each message names the problem to fix.
#[derive(Debug, thiserror::Error)]
pub enum DevL1Error {
    /// Another process is already listening on the port.
    #[error("port {port} for {purpose} is in use: stop what listens there or choose another port")]
    PortInUse { port: u16, purpose: &'static str, source: std::io::Error },
    /// The script that installs anvil, forge and the contracts failed.
    #[error("{script} failed: {detail}", script = script.display())]
    Packages {
        script: PathBuf,
        /// The last lines of the script's standard error.
        detail: String,
    },
    #[error("cannot start {program}")]
    Spawn { program: String, source: std::io::Error },
    /// The anvil child process exited unexpectedly.
    #[error("anvil ended ({status}): {detail}")]
    AnvilDied {
        status: String,
        /// The last lines of anvil's output.
        detail: String,
    },
    /// An option was given with a running client, but works only by anvil's own methods.
    #[error("{option} needs the anvil that this program starts: leave out either that option or --client")]
    NeedsAnvil { option: &'static str },
    #[error("the client has the chain id {chain_id}, but all keys used here are public: use a development chain, 1337 or 31337")]
    OtherChain { chain_id: u64 },
    #[error("the account that deploys the contracts has too little ether on the client: send {needed_eth} ETH to {deployer}")]
    PoorDeployer { deployer: Address, needed_eth: u64 },
    /// `forge script` failed or timed out.
    #[error("the deployment by forge failed: {detail}")]
    Forge {
        /// The exit status and the last lines of the standard error, or the timeout.
        detail: String,
    },
    /// A JSON-RPC request to the client failed.
    #[error("{method} failed on the development L1")]
    Rpc { method: &'static str, source: Box<TransportError> },
    #[error("the contract call {call} failed on the development L1")]
    Contract { call: &'static str, source: Box<alloy::contract::Error> },
    /// A transaction sent by this crate was reverted or did not have the expected result.
    #[error("the transaction {call} {outcome}")]
    Transaction { call: &'static str, outcome: String },
    #[error("waited {waited_s} s for {condition}")]
    Timeout { waited_s: u64, condition: String },
    #[error("cannot {action} {path}", path = path.display())]
    File { action: &'static str, path: PathBuf, source: std::io::Error },
    /// A cached deployment has invalid contents.
    #[error("the cached deployment {path} is damaged ({detail}): delete it", path = path.display())]
    Cache { path: PathBuf, detail: String },
    /// Neither `OLLIN_CACHE` nor `HOME` is set.
    #[error("no cache directory: set OLLIN_CACHE, or HOME, or give --cache")]
    NoCache,
    /// A constant built into this crate could not be parsed. This happens only in a broken build.
    #[error("the built-in {what} is unusable")]
    Constant { what: &'static str },
}

impl DevL1Error {
    /// Converts a failure to bind a listener into an error, using `PortInUse` if the port is taken.
    pub(crate) fn bind(address: SocketAddr, purpose: &'static str, source: std::io::Error) -> Self {
        if source.kind() == std::io::ErrorKind::AddrInUse {
            return Self::PortInUse { port: address.port(), purpose, source };
        }
        Self::Spawn { program: format!("{purpose} on {address}"), source }
    }
}

/// Returns the last `lines` non-empty lines of a program's output, for use in an error message.
pub(crate) fn tail(output: &str, lines: usize) -> String {
    let all: Vec<&str> = output.lines().filter(|line| !line.trim().is_empty()).collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::tail;

    #[test]
    fn tail_returns_the_last_non_blank_lines() {
        assert_eq!(tail("a\n\nb\n   \nc\n", 2), "b\nc");
        assert_eq!(tail("a", 5), "a");
        assert_eq!(tail("", 5), "");
    }
}
