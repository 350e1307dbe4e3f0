//! Test support for drop-in mode, in which replicas sign for official nodes through their database port and signer port.
//!
//! [`SignerClient`] imitates the signer of an official node of either family. It shares no SQL statements or EIP-712 typed data with
//! the code under test.
//! [`OfficialSignerScript`] runs the real signer of Aztec 4.1.2. A [`SigningSetup`] configures that signer, or a whole official
//! node, with the settings printed in the manual (see [`manual`]).
//!
//! A [`TestNode`] uses either signer as a node of version 5 or 6, and a [`SlotRoutine`] gives it the duties of a slot in the order
//! and at the times of real nodes.

mod access;
mod client;
mod companion;
mod duty;
mod keys;
mod later_signer;
pub mod manual;
mod node;
mod operator;
#[cfg(test)]
mod recording;
mod rollup;
mod routine;
mod setup;
mod signature_record;
mod signer_script;
pub mod statement;
pub mod wire;

pub use access::{HOST_NAME, NodeAccess};
pub use client::{SignerClient, SignerRpcError, SigningOutcome, new_lock_token};
pub use companion::CompanionProcess;
pub use duty::{TestDuty, TestDutyKind, TypedDataContracts, digest, signer_of};
pub use keys::{attester, attesters, keystore};
pub use later_signer::{LaterRelease, LaterSigner};
pub use node::{NodeSettings, TestNode};
pub use operator::Operator;
pub use rollup::TestRollup;
pub use routine::{NodeSpeed, SlotRoutine, TransactionPool};
pub use setup::SigningSetup;
pub(crate) use signature_record::{RecordedSignature, SIGNATURES_FILE};
pub use signer_script::OfficialSignerScript;
