//! Builds, re-executes and closes checkpoints. This crate holds no keys and does not talk to peers.
//!
//! Every block is executed by the same code, whoever made it. A proposer fills a new block with [`Executor::build`]. A follower
//! that rehearses a draft, a successor that finishes a slot and an attester that checks a proposal all call
//! [`Executor::reexecute`].
//!
//! A request to build a block passes through these parts:
//!
//! 1. [`L1View`] reads the values that L1 prescribes for the slot into [`L1Inputs`].
//! 2. [`pace`] computes the current sub-slot, and [`BlockPolicy`] computes the [`BlockBudget`] of its block. Both are pure.
//! 3. [`Executor::build`] fills the block from the pool and stores its effects on disk. In the last sub-slot it also closes the
//!    checkpoint.
//! 4. [`proposal`] turns the executed block into a payload. For a re-executed block, it compares the result with the claimed
//!    payload.
//! 5. The caller gets the slot's payloads so far as [`claims::SlotClaims`], and claims the new ones in the signing log.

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

pub use budget::{BlockBudget, BlockPolicy};
pub use error::{ExecutionError, TransientError};
pub use executor::{Author, BuildRequest, DraftResult, ExecutedBlock, ExecutedClaims, Executor};
pub use l1_view::L1View;
pub use proposal::L1Inputs;
