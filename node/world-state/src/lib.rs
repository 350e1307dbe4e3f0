//! The world state of Aztec 4.1.2: the trees of nullifiers, note hashes, public data, messages from L1 and block hashes.
//!
//! [`WorldState`] holds them on disk, in column families of a database that belongs to the archiver, so that a checkpoint's record and
//! its state are one atomic batch. A block is built on a [`Fork`], which reads and writes values and hashes nothing; [`Fork::seal`]
//! hashes once; [`Sealed::close`] appends the block's hash, after which the next block can stand on it, on disk or not.
//!
//! Invariants:
//! - After every block that is kept, the five roots are those of its header and of the archive behind it.
//! - Unwinding to a block leaves the very rows that were there when it was the tip.
//! - A stored byte that changed is an error that names its place, never a value.
//! - A read sees one state. Where its block was unwound it says so, and never mixes two histories.
//!
//! Left to others: what a block writes (`TxEffect`), its header, which blocks are kept, and the database itself.

mod block;
mod change;
mod contracts;
mod edit;
mod error;
mod fork;
mod leaf;
mod moment;
mod page;
mod pending;
mod row;
#[cfg(feature = "sample")]
pub mod sample;
mod store;
mod tree;
mod view;
mod world_state;

pub use block::{Closed, Sealed};
pub use contracts::{Contracts, Published};
pub use error::{ApplyError, CommitError, OpenError, ReadError, SealError};
pub use fork::Fork;
pub use pending::Mark;
pub use store::{column_families, table_options};
pub use tree::{BlockState, Tree};
pub use view::View;
pub use world_state::WorldState;
