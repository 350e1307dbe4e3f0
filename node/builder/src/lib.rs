//! Builds, repeats and closes checkpoints. It has no keys and no peers.
//!
//! A block is executed in one way, whoever made it. A proposer fills it from the pool with [`Executor::build`]. A follower that rehearses
//! it, a successor that finishes its slot and an attester that checks it all call [`Executor::repeat`].
//!
//! - [`L1View`] reads what L1 dictates for a slot into [`L1Inputs`].
//! - [`pace`] tells which sub-slot it is, and [`BlockPolicy`] how much its block may take. Both are pure.
//! - [`claims`] holds the blocks and the checkpoint of a slot.
//! - [`proposal`] makes the payloads of executed blocks, and compares them with claimed ones.

mod budget;
pub mod claims;
mod error;
mod executor;
mod fill;
mod l1_view;
pub mod pace;
mod progress;
pub mod proposal;
#[cfg(any(test, feature = "sample"))]
pub mod sample;
mod suspects;

pub use budget::{BlockPolicy, Budget};
pub use error::{ExecutionError, Unavailable};
pub use executor::{Author, Executed, ExecutedBlock, Executor, Order, Ready};
pub use l1_view::L1View;
pub use proposal::L1Inputs;
