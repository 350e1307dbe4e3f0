//! The transaction pool. It stores the transactions that wait for a block, and keeps them the same on every full replica.
//!
//! A wallet's transaction goes through these steps:
//!
//! 1. [`Mempool`] receives it, verifies its proof, and passes it to this replica's [`Pool`] as a [`VerifiedTx`].
//! 2. The pool validates it, applies the official node's replacement and eviction rules (the `index` module), and writes it to
//!    disk.
//! 3. [`Mempool`] offers it to the other replicas before responding to the wallet. On each of them, the [`PoolSync`] task adds it
//!    to the local pool.
//! 4. A proposer finds it among the pool's [`TxCandidate`]s and puts it into a block.
//! 5. The [`PoolSync`] task follows the chain, marks the transaction as mined, and deletes it once its block is final.
//!
//! [`PoolSync`] also compares the replicas' pools periodically, and [`Mempool`] fetches the transaction bodies that a block needs
//! from other replicas.
//!
//! Invariants:
//! - A transaction from another replica is not trusted. Its hash and form are checked again here.
//! - A transaction in a draft is not evicted before the draft's slot is over.
//! - A transaction that was fetched for a block is *held*. It can be served to peers and executed, but this cluster includes it
//!   in a block of its own only if it passes admission after that block's slot.
//! - A mined transaction returns to the pool if its block leaves the chain before it is final.
//! - Everything that the pool stores is bounded in number and size.
//!
//! With a [`Verifier`], the pool stores only transactions whose proof this replica, or another replica that verifies proofs, has
//! accepted. The `proof` module enforces this.

mod catch_up;
mod entry;
mod error;
mod follow;
mod held;
mod index;
mod mempool;
mod message;
mod pending;
mod pool;
mod pool_sync;
mod proof;
mod stateless;
mod store;

pub use catch_up::TxElsewhere;
pub use error::{PoolError, PoolRefusal};
pub use index::{MAX_PENDING, PoolConfig, PoolStatus, PoolSummary, TxCandidate};
pub use mempool::Mempool;
pub use ollin_execution::{AllowList, ValidatorLimits};
pub use ollin_verifier::{ProofSource, Verifier};
pub use pool::Pool;
pub use pool_sync::PoolSync;
pub use proof::VerifiedTx;
pub use stateless::{BadBody, CheckedTx};
