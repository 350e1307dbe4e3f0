//! A model of the signing log that is small enough for a model checker to visit every state.
//!
//! The model has three voters and two competing payloads for a duty. A [`World`] selects the faults that may occur. [`exhaust`]
//! visits every state and checks the invariants S1, S2 and S3 (`docs/reliability.md`). If a [`Rule`] is dropped, it finds a
//! counterexample, which is saved as a [`Script`].
//!
//! [`ledger`] does the same for the transactions sent to L1. `docs/testing.md#models` describes what is modelled and what is not.

mod action;
mod check;
mod cluster;
pub mod ledger;
mod log;
mod property;
mod protocol;
mod replica;
mod rule;
mod script;
mod switch;
mod world;

pub use action::{Action, UnknownStep};
pub use check::{Outcome, Violation, exhaust};
pub use cluster::{Cluster, Released};
pub use log::{Applied, Command, Entry, LOG_MAX, Log, LogId, Payload, SLOT_COUNT, Slot};
pub use protocol::Protocol;
pub use replica::{Disk, Lead, PROCESS_COUNT, Phase, Process, Promise, Replica, Role, RollCall, VOTER_COUNT, Voters, Waiter};
pub use rule::{Dropped, Rule, UnknownRule};
pub use script::{Impossible, Script, ScriptError};
pub use switch::Switch;
pub use world::{UnknownWorld, World};
