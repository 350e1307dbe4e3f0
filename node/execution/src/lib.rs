//! From transactions and a fork of the world state to the effects of a block. Synchronous, and without IO of its own.
//!
//! - [`Block`]: takes one transaction after the other. The same code builds and repeats, so that what one replica builds no other refuses.
//! - [`Block::validate`]: the official validators that read state. They run at admission, and again before each transaction of a block.
//! - [`Runtime`]: what outlasts a block: the chain's contracts, their decoded code, the functions that may run in setup.
//!
//! A transaction runs on a journal of its own. The fork gets its effect whole or not at all, and no result depends on what is cached.
//!
//! Left to others: instructions (`ollin-avm`), the validators of form, proofs, which transactions to try, headers and blobs.

// The fuzz targets share helpers with the tests outside, which know the crate by its name.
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
