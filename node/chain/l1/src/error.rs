//! The errors from reading L1.

use alloy::primitives::Address;
use alloy::transports::{RpcError, TransportError};

use crate::pool::PoolExhausted;
use crate::revert::RevertReason;

/// An error from reading L1. The variants are split by how the caller should react.
#[derive(Debug, thiserror::Error)]
pub enum L1Error {
    /// No endpoint responded. The caller should retry later.
    #[error(transparent)]
    Unreachable(#[from] PoolExhausted),
    #[error("{call} reverted: {revert}")]
    Reverted {
        /// The name of the contract and function that reverted, such as `Rollup.status`.
        call: &'static str,
        revert: RevertReason,
    },
    /// The endpoint returned a JSON-RPC error that is not a revert.
    #[error("L1 endpoint answered error {code}: {message}")]
    Rpc { code: i64, message: String },
    /// The response does not have the form that the call should return. Another endpoint may respond correctly.
    #[error("malformed answer of L1 to {call}: {reason}")]
    Malformed { call: &'static str, reason: String },
    /// There is no code where a contract should be.
    #[error(
        "no contract at {address} ({what}) on chain {chain_id}; check the address and that ETHEREUM_HOSTS is the right network"
    )]
    NoContract {
        /// A description of the contract that should be at the address, such as "the registry of rollups".
        what: &'static str,
        address: Address,
        chain_id: u64,
    },
    /// The contract at the configured registry address does not behave like a registry.
    #[error("the contract at {address} is not a registry of Aztec rollups ({reason}); check REGISTRY_CONTRACT_ADDRESS")]
    NotARegistry {
        address: Address,
        /// The error that the call to the supposed registry returned.
        reason: String,
    },
    /// The registry has no rollup with the configured version or index.
    #[error("the registry at {registry} has no rollup of version or index {version}; check ROLLUP_VERSION")]
    NoSuchRollup { registry: Address, version: u64 },
    /// The endpoints serve another chain than the settings name.
    #[error("L1_CHAIN_ID is {expected}, but ETHEREUM_HOSTS serves chain {found}: set both to the same network")]
    OtherChain { found: u64, expected: u64 },
    /// The configured chain and registry do not have the rollup that the cluster is bound to.
    #[error(
        "the cluster is bound to rollup {bound} on chain {bound_chain_id}, which the registry at {registry} on chain {chain_id} does not \
         list; check ETHEREUM_HOSTS, L1_CHAIN_ID, REGISTRY_CONTRACT_ADDRESS and ROLLUP_CONTRACT_ADDRESS. They must lead \
         to the cluster's first rollup, even if it serves later ones"
    )]
    OtherRollup {
        /// The address of the rollup that the cluster is bound to.
        bound: Address,
        /// The id of the L1 chain that the cluster is bound to.
        bound_chain_id: u64,
        registry: Address,
        /// The id of the L1 chain that the configured endpoints serve.
        chain_id: u64,
    },
    /// The endpoint's newest block is hours old. Contracts may be missing or outdated at that block, so no conclusions are drawn
    /// from it.
    #[error("the newest block of L1, {head}, is {age_hours} hours old: it is still syncing, or this machine's clock is wrong")]
    StillSyncing {
        /// The number of the newest block that any endpoint has.
        head: u64,
        /// The age of L1's newest block in hours, by this machine's clock.
        age_hours: u64,
    },
    /// No recent block has arrived, so what L1 shows may be outdated.
    #[error("the newest L1 block is {slots} slots old: repair an endpoint of ETHEREUM_HOSTS, or add one")]
    Stalled { slots: u64 },
    /// No endpoint is configured, or the HTTP client cannot be created.
    #[error("cannot create the L1 client: {reason}")]
    Setup { reason: String },
}

impl L1Error {
    pub fn revert(&self) -> Option<&RevertReason> {
        match self {
            Self::Reverted { revert, .. } => Some(revert),
            Self::Unreachable(_)
            | Self::Rpc { .. }
            | Self::Malformed { .. }
            | Self::NoContract { .. }
            | Self::NotARegistry { .. }
            | Self::NoSuchRollup { .. }
            | Self::OtherChain { .. }
            | Self::OtherRollup { .. }
            | Self::StillSyncing { .. }
            | Self::Stalled { .. }
            | Self::Setup { .. } => None,
        }
    }

    /// Checks whether the contract is missing or reverted the call, in which case a retry is useless. A contract that lacks the
    /// function reverts without data, which endpoints report only in the text of the error message.
    pub fn is_revert_or_missing_contract(&self) -> bool {
        matches!(self, Self::Reverted { .. } | Self::NoContract { .. })
            || matches!(self, Self::Rpc { message, .. } if ["revert", "vm execution error"].iter().any(|words| message.to_lowercase().contains(words)))
    }

    /// Converts an alloy transport error into an `L1Error`. `call` is the name of the request that failed.
    pub(crate) fn from_transport(call: &'static str, error: TransportError) -> Self {
        match error {
            RpcError::ErrorResp(payload) => match payload.as_revert_data() {
                Some(bytes) => Self::Reverted { call, revert: RevertReason::decode(&bytes) },
                None => Self::Rpc { code: payload.code, message: payload.message.into_owned() },
            },
            RpcError::Transport(kind) => match PoolExhausted::of(&kind) {
                Some(exhausted) => Self::Unreachable(exhausted),
                None => Self::Malformed { call, reason: kind.to_string() },
            },
            other @ (RpcError::NullResp
            | RpcError::UnsupportedFeature(_)
            | RpcError::LocalUsageError(_)
            | RpcError::SerError(_)
            | RpcError::DeserError { .. }) => Self::Malformed { call, reason: other.to_string() },
        }
    }
}
