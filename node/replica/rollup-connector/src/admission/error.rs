//! The errors of adding a rollup to a cluster.

use alloy_primitives::Address;
use ollin_consensus::{LimitError, LogError, RollupRefusal};

use super::MAX_WAIT_S;

/// The reason why a rollup was not added. The public status shows these messages, so they name an endpoint by its position.
#[derive(Debug, thiserror::Error)]
pub enum RollupAdmissionError {
    #[error("no L1 endpoint with a recent block has answered: repair ETHEREUM_HOSTS, check the clock, or wait for L1")]
    NoAnswer,
    #[error("endpoints {one} and {other} of ETHEREUM_HOSTS disagree on {subject}: if that lasts, remove the one that is wrong")]
    Disagreement { subject: &'static str, one: usize, other: usize },
    #[error("L1 has no contract at {address} that reports a rollup's schedule: check the address, and that it is deployed")]
    NotARollup { address: Address },
    #[error(
        "the rollup's slots last {slot_s} s, expected a multiple of {l1_slot_s} s and at most {MAX_WAIT_S} s: check the address \
         and ETHEREUM_SLOT_DURATION"
    )]
    SlotDuration { slot_s: u64, l1_slot_s: u64 },
    #[error("the rollup's first slot begins in {wait_s} s, expected at most {MAX_WAIT_S} s: check the address, or add it later")]
    NotBegun { wait_s: u64 },
    #[error("the rollup's floor is unknown, because {0}")]
    Clock(LimitError),
    #[error(
        "the cluster uses another schedule for its first rollup than L1 reports: check ETHEREUM_HOSTS, and restart the replicas"
    )]
    FirstSchedule,
    #[error(transparent)]
    Log(#[from] LogError<RollupRefusal>),
}
