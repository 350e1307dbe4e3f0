//! A model of the signing log that is small enough for a model checker to visit every state.
//!
//! The model has three voters and two competing payloads for a duty. A [`ModelConfig`] selects the faults that may occur.
//! [`exhaust`] visits every state and checks the invariants S1, S2 and S3 (`docs/reliability.md`). If a [`ModelRule`] is dropped,
//! it finds a counterexample, which is saved as a [`Counterexample`].
//!
//! [`ledger`] does the same for the transactions sent to L1. `docs/dev/testing.md#models` describes what is modelled and what is
//! not.

mod action;
mod check;
mod cluster;
mod counterexample;
mod experiment;
pub mod ledger;
mod log;
mod property;
mod protocol;
mod replica;
mod rule;
mod world;

pub use action::{ModelAction, UnknownStep};
pub use check::{CheckOutcome, ModelViolation, exhaust};
pub use cluster::{ModelCluster, SignedPayloads};
pub use counterexample::{Counterexample, CounterexampleParseError, ImpossibleStep};
pub use experiment::RuleExperiment;
pub use log::{
    MAX_LOG_ENTRIES, ModelAppliedState, ModelCommand, ModelEntry, ModelLog, ModelLogId, ModelPayload, ModelSlot, SLOT_COUNT,
};
pub use protocol::ModelProtocol;
pub use replica::{
    ModelDisk, ModelLeaderState, ModelProcess, ModelReplica, ModelRole, ModelRollCall, PROCESS_COUNT, ProcessPhase,
    RollCallRestrictions, VOTER_COUNT, Voters, WaitingClaim,
};
pub use rule::{DroppedRules, ModelRule, UnknownRule};
pub use world::{ModelConfig, UnknownModelConfig};
