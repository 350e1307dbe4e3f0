//! The data types, encodings and hashes of the Aztec 4.1.2 protocol. The crate does no IO, reads no clock and holds no keys.
//!
//! A transaction passes through its modules in these steps:
//!
//! 1. `tx` decodes the transaction that a wallet or a peer sent, and computes its hash.
//! 2. Other crates execute the transaction, within the deadlines that `schedule` computes. The result is a `blob::TxEffect`.
//! 3. `chain::CheckpointBuilder` adds the effect to a block, and computes the headers (`header`), Merkle roots (`tree`) and blobs
//!    (`blob`) of the checkpoint.
//! 4. `payload::DutyPayload` holds the block or checkpoint that is claimed in the signing log, and computes the signing root.
//! 5. `gossip` encodes the signed proposals for peers, and decodes the committee's attestations.
//! 6. `attestations`, `propose` and `multicall` encode the L1 transaction that publishes the checkpoint.
//!
//! Every decoder rejects the inputs that the official decoders reject.
//!
//! Other crates store the Merkle trees on disk, execute transactions, and compress and transport messages.

#![cfg_attr(test, allow(clippy::disallowed_methods))]

pub mod amount;
pub mod attestations;
pub mod blob;
mod bytes;
pub mod chain;
pub mod committee;
pub mod field;
#[cfg(test)]
mod fuzz;
pub mod genesis;
pub mod gossip;
pub mod hash;
pub mod header;
pub mod invalidation;
pub mod message;
pub mod multicall;
pub mod official;
pub mod payload;
pub mod poseidon2;
pub mod propose;
pub mod request;
pub mod schedule;
pub mod signature;
pub mod tree;
pub mod tx;
pub mod vote;

pub use ollin_units as units;
