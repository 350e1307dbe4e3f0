//! The transactions that wait for a block, the same on every full replica.
//!
//! - [`Mempool`]: takes a wallet's transaction and hands it to the other replicas before it answers; fetches bodies that are lacking.
//! - [`Exchange`]: the task that answers the others, compares with them, and follows the chain.
//! - [`Pool`]: this replica's own, on disk. `index` has its rules, which are those of official nodes.
//!
//! Invariants:
//! - nothing enters on another replica's word: its hash and form are checked here;
//! - a transaction in a draft is not pushed out before its slot is over;
//! - a transaction that was fetched for a block is *held*: it is served and executed, and never enters a block of ours unless it passes
//!   admission after that block's slot;
//! - a mined one comes back if its block leaves the chain before it is final;
//! - number and size of everything kept are bounded.
//!
//! Proofs are not checked: that is what official nodes do on the `local` network, the only one that this version joins.

mod entry;
mod error;
mod exchange;
mod follow;
mod form;
mod held;
mod index;
mod mempool;
mod message;
mod pending;
mod pool;
mod store;

pub use error::{PoolError, Refusal};
pub use exchange::Exchange;
pub use form::{BadBody, CheckedTx};
pub use index::{Candidate, MAX_PENDING, PoolConfig, PoolSummary, Standing};
pub use mempool::Mempool;
pub use ollin_execution::{AllowList, ValidatorLimits};
pub use pool::Pool;
