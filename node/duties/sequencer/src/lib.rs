//! Performs the proposer's duties in our slots: builds the blocks and the checkpoint, claims them in the signing log, signs them,
//! and collects attestations.
//!
//! A fresh slot and a slot that a failed leader began take the same code path. Each step reads the log first. A bound payload is
//! re-executed and signed again, giving the same bytes, and only an unbound duty is built anew.
//!
//! On the leader, the [`Sequencer`] loop takes a slot through these steps:
//!
//! 1. [`decide`] determines whether to start, finish or leave the slot. It is pure.
//! 2. The sequencer reads L1's inputs and builds the next block.
//! 3. [`DraftSender`] sends the block as a draft to the other full replicas. There, [`DraftExecutor`] re-executes it, so that
//!    another replica could finish the slot.
//! 4. The sequencer claims the block, signs it, and gossips it immediately. Steps 2 to 4 repeat for each block, and end with the
//!    checkpoint.
//! 5. `collect` waits for the committee's attestations. [`bundle`], which is pure, validates them and packs them for L1.
//! 6. The sequencer claims the bundle. The publisher then picks it up from the log.
//!
//! On every full replica, [`DraftExecutor`] also makes the claimed blocks visible to wallets.

pub mod bundle;
mod collect;
pub mod decide;
mod draft_executor;
mod draft_sender;
mod outcome;
mod report;
mod sequencer;
mod signing;

pub use draft_executor::DraftExecutor;
pub use draft_sender::{DraftInbox, DraftSender};
pub use outcome::SlotOutcome;
pub use report::{MissCause, SlotReport};
pub use sequencer::{ProposerConfig, Sequencer};
