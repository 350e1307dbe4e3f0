//! The world state of Aztec 4.1.2, which consists of five Merkle trees. They hold nullifiers, note hashes, public data, L1-to-L2
//! messages and block hashes (the archive).
//!
//! [`WorldState`] stores the trees in column families of the archiver's database, so that a checkpoint's record and its state are
//! written in one atomic batch. A block takes this path:
//!
//! 1. [`WorldState::tip`] returns a [`StateView`], which is the read-only state after one block.
//! 2. [`StateView::fork`] starts the next block as a [`Fork`]. Transactions read and write values on the fork, and nothing is
//!    hashed yet.
//! 3. [`Fork::seal`] hashes all changes once and returns a [`SealedBlock`], which has the roots for the block's header.
//! 4. [`SealedBlock::close`] appends the block's hash to the archive and returns a [`ClosedBlock`]. The next block can build on
//!    it even before it is on disk.
//! 5. [`WorldState::commit`] adds closed blocks to a write batch, which the caller writes.
//!
//! Invariants:
//! - After every block that is kept, four roots equal the roots in the block's header, and the archive includes the block's hash.
//! - Unwinding to a block restores exactly the rows that existed when that block was the tip.
//! - A read of a corrupted byte returns an error that names its key, never a wrong value.
//! - A read sees one consistent state. If its block has been unwound, the read fails instead of mixing two histories.
//!
//! Other crates decide what a block writes (`TxEffect`), build its header, choose which blocks are kept, and own the database.

mod block;
mod change;
mod contracts;
mod db_snapshot;
mod edit;
mod error;
mod fork;
mod leaf;
mod page;
mod pending;
mod row;
mod store;
mod tree;
mod view;
mod world_state;

pub use block::{ClosedBlock, SealedBlock};
pub use contracts::{ContractSource, PublishedContracts};
pub use error::{ApplyEffectError, BlockSealError, CommitError, StateOpenError, StateReadError};
pub use fork::Fork;
pub use pending::ForkSavepoint;
pub use store::{column_families, table_options};
pub use tree::{BlockState, Tree};
pub use view::StateView;
pub use world_state::WorldState;
