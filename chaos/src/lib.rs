//! Checks Ollin's safety under faults. The oracles here judge a cluster's run by what left its processes, never by its own
//! signing log.
//!
//! A finished run is checked in these steps:
//!
//! 1. During the run, each replica appends a line to its outlet record before a signature or transaction leaves it (`line.rs`
//!    defines the format).
//! 2. The test that ran the scenario reads the cluster's checkpoints from L1, each as a [`ChainFact`].
//! 3. [`OutletHistory`] parses the outlet records of all replicas and rejects any malformed record.
//! 4. [`judge`] passes this evidence to the oracles in [`invariant`]. Each oracle is a pure function that checks one invariant.
//! 5. The result is a [`Judgement`] that lists every [`Violation`]. A caller that knows the slot schedule also runs
//!    [`invariant::gossip_in_window`].
//!
//! These oracles check only what an outlet record can show. In particular, they can tell that an intent was committed before
//! bytes left only where one signature or transaction depends on an earlier signature.
//!
//! The crate holds two more tools, and the crate [`ollin_model`] holds the models:
//!
//! - [`simulation`] runs a whole cluster deterministically from a seed. It has its own oracles, which see more evidence.
//! - The `io` module injects a disk fault at each file operation of a replica.

mod chain;
mod emission;
#[cfg(test)]
mod fuzz;
mod history;
pub mod invariant;
pub mod io;
mod judge;
mod line;
pub mod simulation;
mod violation;

pub use chain::ChainFact;
pub use emission::{AttemptKey, DutyKey, Emission, Emitted, EmittedSignature, EmittedTransaction, GossipLine, LineOrigin};
pub use history::{EvidenceReadError, OutletHistory};
pub use judge::{Counts, Judgement, SignerKind, Wake, judge};
pub use line::OutletLineError;
pub use violation::Violation;
