//! Proposer duty: from "a slot is ours" to "its bundle is claimed", through the signing log.
//!
//! There is one path for a fresh slot and for one that a dead leader began. Each step asks the log first: a payload that is bound
//! is re-executed and signed again (the same bytes), and only an unbound duty is built. What the log holds after the bundle's
//! claim is the publisher's business.
//!
//! - [`decide`]: whether to start, finish or leave a slot. Pure.
//! - [`bundle`]: admission of attestations and the bundle for L1. Pure.
//! - [`Sequencer`]: the loop that reads L1, builds, claims and signs. Each signature goes to gossip at once.
//! - `collect`: waits for the committee's attestations, and claims the bundle.
//! - [`Readiness`]: has another replica execute what is about to be claimed.
//! - [`Rehearsal`]: executes what another replica is about to claim, and shows what is claimed.

pub mod bundle;
mod collect;
pub mod decide;
mod outcome;
mod readiness;
mod rehearsal;
mod release;
mod report;
mod sequencer;
mod signing;

pub use outcome::SlotOutcome;
pub use readiness::{Protection, Readiness};
pub use rehearsal::Rehearsal;
pub use report::{Hindrance, SlotReport};
pub use sequencer::{Sequencer, SequencerConfig};
