//! Executes Aztec transactions on a fork of the world state and produces the effects of a block. The crate is synchronous and
//! does no IO of its own.
//!
//! A transaction goes through these steps:
//!
//! 1. The caller passes it to a [`BlockExecution`], which takes one transaction at a time. Building a block and re-executing it
//!    share this code, so a block that one replica builds is accepted by every other replica.
//! 2. [`BlockExecution::validate`] runs the official node's validators that read state. They run when the pool admits the
//!    transaction, and again here.
//! 3. `PrivateEffects` extracts the effects of the private functions from the transaction.
//! 4. `Phases` runs the public calls (setup, application, teardown) and records their side effects in the transaction's own
//!    `TxJournal`. The calls get their code from the [`ExecutionRuntime`], which outlives blocks and holds the chain's contracts,
//!    their decoded code and the setup allow list.
//! 5. The fee is charged. If the resulting effect fits the block's [`BlockCapacity`], it is applied to the fork.
//!
//! After the last transaction, [`BlockExecution::seal`] hashes the trees.
//!
//! A transaction's effect is applied to the fork completely or not at all, and no result depends on what is cached.
//!
//! Other crates handle instructions (`ollin-avm`), stateless validation, proofs, the choice of transactions, headers and blobs.

// The fuzz targets share helpers with the integration tests, which refer to this crate by its name.
#[cfg(test)]
extern crate self as ollin_execution;

mod allow_list;
mod block;
mod capacity;
#[cfg(test)]
mod fuzz;
mod invalid;
mod journal;
mod limits;
mod minimum_cost;
mod mode;
mod phase;
mod private;
mod protocol_contract;
mod runtime;
mod silo;
mod skip_reason;
mod state;
mod validation;

pub use allow_list::{AllowList, AllowListEntry, AllowListError, AllowListTarget};
pub use block::BlockExecution;
pub use capacity::{BlockCapacity, MAX_TRANSACTIONS};
pub use invalid::{InvalidReason, InvalidReasons};
pub use limits::ValidatorLimits;
pub use minimum_cost::MinimumCost;
pub use mode::Payment;
pub use ollin_world_state::PublishedContracts;
pub use phase::{ExecutedTx, PhaseRevert};
pub use private::check_provable;
pub use protocol_contract::{protocol_class, protocol_instance};
pub use runtime::ExecutionRuntime;
pub use silo::deployment_nullifier;
pub use skip_reason::{ExecutionFailure, SkipReason};
pub use state::BlockConditions;
pub use validation::claimed_fee_juice;
