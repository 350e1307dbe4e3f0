//! The replica's client for L1. It provides endpoints with failover, bindings for the rollup's contracts, blob downloads, and the
//! RPC calls that a publisher needs.
//!
//! This crate does not decide what is true about L2, and changes none of the replica's state. A response is only one endpoint's
//! observation, and that includes "absent", "underpriced" and "already known" (rule R21).
//!
//! A read of the rollup takes this path:
//!
//! 1. [`L1::connect`] creates the handle for a rollup of release 4.1.2. [`discovery`] finds the rollup and its constants from the
//!    registry's address, and [`compatibility`] checks that this release supports them. [`RollupBasics`] is a smaller handle that
//!    works with a rollup of any release.
//! 2. The caller uses a method of [`L1`]. The methods are grouped by purpose into [`rollup`], [`committee`], [`transaction`],
//!    [`spent_nonce`], [`simulation`] and [`blob_source`].
//! 3. The method encodes its call with [`contract`], which declares only the functions and events that Ollin uses.
//! 4. [`pool`] sends the request to the configured HTTP endpoints in order. It fails over after a transport failure, but not
//!    after an ordinary JSON-RPC error. When one endpoint's response is not enough, [`L1::query_each_endpoint`] queries every
//!    endpoint separately.
//! 5. The result is decoded. If the call reverted, [`revert`] decodes the custom error by its selector.
//!
//! [`find_attestations`] extracts a checkpoint's attestations from calldata of any rollup release. [`staking`] and
//! [`diagnostics`] serve operator commands, which read an attester's stake and check each endpoint separately.
//! [`HeadFollower`] follows L1's head for all periodic readers, and [`SlashingWatch`] follows the slashing votes on a rollup of any release.

#![cfg_attr(test, allow(clippy::disallowed_methods))]

mod account;
mod attestations;
mod batch;
pub mod blob_source;
mod block;
mod client;
pub mod committee;
mod committee_cache;
pub mod compatibility;
mod config;
pub mod contract;
pub mod diagnostics;
pub mod discovery;
mod each_endpoint;
mod endpoint;
mod endpoint_health;
mod epoch_duties;
mod error;
mod escape_hatch;
mod exchange;
mod expected_tip;
mod follower;
mod forecast;
#[cfg(test)]
mod fuzz;
mod governance;
mod http;
mod log_limits;
mod log_scan;
mod logged_transaction;
mod logs;
mod past_slot;
mod pending_tip;
pub mod pool;
mod probe;
mod reader;
mod registry;
mod release;
pub mod revert;
pub mod rollup;
mod rollup_basics;
mod served;
pub mod simulation;
mod slashing;
pub mod spent_nonce;
pub mod staking;
mod trace;
pub mod transaction;
mod validators;
mod vote;

pub use account::TransactionCount;
pub use attestations::{find_attestations, has_no_attestations};
pub use blob_source::{BlobFetchError, SourceFailure};
pub use block::{L1Block, excessive_lag_slots};
pub use client::{L1, L1Head};
pub use committee::{EpochCommittee, Proposable};
pub use compatibility::{Incompatible, Mismatch, check_compatibility};
pub use config::{BeaconEndpoint, L1ClientConfig};
pub use discovery::{RelatedContracts, RollupConstants, RollupContracts};
pub use each_endpoint::EndpointResponse;
pub use endpoint::{EndpointStatus, HeadTime};
pub use error::L1Error;
pub use expected_tip::ExpectedTip;
pub use follower::{HeadFollower, HeadUpdates, RetryBackoff, SlotTicker};
pub use forecast::CommitteeForecast;
pub use governance::GovernanceRules;
pub use logged_transaction::L1Transaction;
pub use logs::{FoundEvents, LogCheck};
pub use pending_tip::{PendingTip, TipChange};
pub use pool::{EndpointFailure, PoolExhausted};
pub use registry::RollupId;
pub use release::OtherRelease;
pub use revert::RevertReason;
pub use rollup::{CheckpointProposed, InboxState, MessageSent, RollupStatus};
pub use rollup_basics::RollupBasics;
pub use served::{ServedRollup, ServedRollups};
pub use simulation::{SimulatedCalls, SimulatedPropose, SimulationError, SimulationMethod};
pub use slashing::{ExecutedSlash, NamedSeat, RoundOutcome, RoundStage, SlashingKind, SlashingRules, SlashingWatch};
pub use spent_nonce::SpentNonce;
pub use transaction::{L1Receipt, MarketFees, SendError};
pub use validators::RollupStake;
pub use vote::{VoteContracts, VoteCounted};
