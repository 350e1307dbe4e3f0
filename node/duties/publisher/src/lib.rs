//! Publishes a slot's claimed checkpoint to the rollup contract on L1. A transaction is sent only after its attempt has been
//! recorded in the signing log.
//!
//! The log alone drives the publishing of a checkpoint, and nothing that it needs is handed over in memory. A new leader therefore
//! continues with the same transaction.
//!
//! A checkpoint reaches L1 in these steps:
//!
//! 1. On the leader, the [`Publisher`] loop finds the bound bundle for the slot of the next L1 block, along with any attempts
//!    already recorded.
//! 2. [`decide`] chooses the next action, such as recording a new attempt, resending or waiting.
//! 3. [`fees`] computes the fees of a new attempt, at least doubling those of earlier attempts at the same nonce (rule R20).
//! 4. The publisher records the attempt in the log, signs it and sends it.
//! 5. Once the nonce is spent, the publisher looks up which attempt was mined. [`origin`] matches the mined transaction to an
//!    attempt if the attempt can no longer be signed again to get its hash.
//! 6. [`finality`] tracks the mined transaction until it is final or lost in a reorg.
//!
//! The slot's votes arrive as [`ReadyCalls`], and join the checkpoint's transaction if that costs the checkpoint nothing. Votes
//! that were left out, and the execution of a slashing round, are sent in a transaction of their own. That happens only after the
//! checkpoint has landed, or when the slot can no longer get one.
//!
//! Refused attempts and missed slots go into the [`SendRecord`], by which the leader policy decides whether the leader gives way.
//!
//! [`decide`], [`fees`], [`origin`] and [`finality`] are pure. The `absence` and `first_nonce` modules handle the facts on which
//! all L1 endpoints must agree (rule R21).

mod absence;
pub mod decide;
pub mod fees;
pub mod finality;
mod first_nonce;
mod job;
#[cfg(test)]
mod mock_endpoint;
pub mod origin;
mod publisher;
mod ready_calls;
mod report;
mod send_record;
mod sidecar;
mod signed_bundle;

pub use publisher::{Publisher, PublisherConfig};
pub use ready_calls::ReadyCalls;
pub use report::{PublishMissCause, PublishReport};
pub use send_record::{AccountRecord, EndpointRefusal, LandingFailure, LandingFailureKind, SendRecord, SentAttempt};
