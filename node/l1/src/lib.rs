//! L1 as a replica sees it: endpoints with failover, the contracts behind a registry, blobs, and the RPC that a publisher needs.
//!
//! Nothing here decides what is true about L2 and nothing changes state: an answer of an endpoint is a reading, and no single
//! "absent", "underpriced" or "already known" is more than that (rule R21).
//!
//! - [`L1`]: the handle for a rollup of 4.1.2. [`Outline`]: the little that is read of a rollup of any release.
//! - [`pool`]: several HTTP endpoints in order as one transport. It moves on at transport failures and never at a JSON-RPC error.
//! - [`L1::ask_each`]: the same question to every endpoint by itself, for what no single one may say.
//! - [`contract`]: the calls and events that are used, and nothing else of the contracts.
//! - [`discovery`], [`compatibility`]: from the registry's address to the rollup's constants, and whether they are ours.
//! - [`revert`]: custom errors by selector.
//! - [`rollup`], [`committee`], [`transaction`], [`spent`], [`simulation`], [`blob_source`]: the readings, by who needs them.
//! - [`find_attestations`]: a checkpoint's attestations in calldata, whatever the rollup's release.
//! - [`staking`], [`checkup`]: what an operator's commands read of an attester's stake, and of each endpoint by itself.

mod attestations;
pub mod blob_source;
pub mod checkup;
mod client;
pub mod committee;
mod committee_cache;
pub mod compatibility;
mod config;
pub mod contract;
pub mod discovery;
mod each;
mod endpoint;
mod error;
#[cfg(test)]
mod fuzz;
mod http;
mod log_limits;
mod logs;
mod outline;
mod past_slot;
pub mod pool;
mod probe;
mod reader;
mod redaction;
mod registry;
pub mod revert;
pub mod rollup;
pub mod simulation;
pub mod spent;
pub mod staking;
mod trace;
pub mod transaction;
mod vote;

pub use attestations::find_attestations;
pub use blob_source::{BlobError, SourceFailure};
pub use client::{L1, L1Head};
pub use committee::{PastEpoch, Proposable};
pub use compatibility::{Incompatible, Mismatch, check_compatibility};
pub use config::{BeaconEndpoint, L1Config};
pub use discovery::{Contracts, RollupConstants, Surroundings};
pub use each::EndpointAnswer;
pub use endpoint::EndpointStatus;
pub use error::L1Error;
pub use logs::{Scrutiny, Shown};
pub use outline::Outline;
pub use pool::{EndpointFailure, PoolExhausted};
pub use reader::L1Block;
pub use registry::RollupId;
pub use revert::Revert;
pub use rollup::{CheckpointProposed, InboxState, L1Transaction, MessageSent, RollupStatus};
pub use simulation::{SimulatedPropose, SimulationError, SimulationMethod};
pub use spent::SpentNonce;
pub use transaction::{MarketFees, Receipt, SendError};
pub use vote::{VoteContracts, VoteCounted};
