//! Executes Aztec transactions on a fork of the world state and produces the effects of a block. The crate is synchronous and
//! does no IO of its own.
//!
//! A transaction goes through these steps:
//!
//! 1. The caller passes it to a [`Block`], which takes one transaction at a time. Building a block and re-executing it share this
//!    code, so a block that one replica builds is accepted by every other replica.
//! 2. [`Block::validate`] runs the official node's validators that read state. They run when the pool admits the transaction, and
//!    again here.
//! 3. `Private` extracts the effects of the private functions from the transaction.
//! 4. `Phases` runs the public calls (setup, application, teardown) and records their side effects in the transaction's own
//!    `Journal`. The calls get their code from the [`Runtime`], which outlives blocks and holds the chain's contracts, their
//!    decoded code and the setup allow list.
//! 5. The fee is charged. If the resulting effect fits the block's [`Room`], it is applied to the fork.
//!
//! After the last transaction, [`Block::seal`] hashes the trees.
//!
//! A transaction's effect is applied to the fork completely or not at all, and no result depends on what is cached.
//!
//! Other crates handle instructions (`ollin-avm`), stateless validation, proofs, the choice of transactions, headers and blobs.

// The fuzz targets share helpers with the integration tests, which refer to this crate by its name.
#[cfg(test)]
extern crate self as ollin_execution;

mod allow_list;
mod block;
#[cfg(test)]
mod fuzz;
mod invalid;
mod journal;
mod least_cost;
mod left;
mod limits;
mod phase;
mod private;
mod protocol_contract;
mod purpose;
mod room;
mod runtime;
mod silo;
mod state;
mod validation;

pub use allow_list::{AllowList, AllowListError, Allowed, Target};
pub use block::Block;
pub use invalid::{Invalid, Reasons};
pub use least_cost::LeastCost;
pub use left::{Failure, Left};
pub use limits::ValidatorLimits;
pub use ollin_world_state::Published;
pub use phase::{Executed, Revert};
pub use private::check_provable;
pub use protocol_contract::{protocol_class, protocol_instance};
pub use purpose::Payment;
pub use room::{MAX_TRANSACTIONS, Room};
pub use runtime::Runtime;
pub use silo::deployment_nullifier;
pub use state::Conditions;
pub use validation::claimed_fee_juice;
