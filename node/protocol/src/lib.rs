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
//! Every decoder rejects the inputs that the official decoders reject. With `default-features = false`, only [`units`] and
//! [`duty_kind`] are built, for crates that compare values but never compute hashes.
//!
//! Other crates store the Merkle trees on disk, execute transactions, and compress and transport messages.

pub mod duty_kind;
pub mod units;

#[cfg(feature = "full")]
pub mod attestations;
#[cfg(feature = "full")]
pub mod blob;
#[cfg(feature = "full")]
mod bytes;
#[cfg(feature = "full")]
pub mod chain;
#[cfg(feature = "full")]
pub mod committee;
#[cfg(feature = "full")]
pub mod field;
#[cfg(all(test, feature = "full"))]
mod fuzz;
#[cfg(feature = "full")]
pub mod genesis;
#[cfg(feature = "full")]
pub mod gossip;
#[cfg(feature = "full")]
pub mod hash;
#[cfg(feature = "full")]
pub mod header;
#[cfg(feature = "full")]
pub mod invalidation;
#[cfg(feature = "full")]
pub mod message;
#[cfg(feature = "full")]
pub mod multicall;
#[cfg(feature = "full")]
pub mod official;
#[cfg(feature = "full")]
pub mod payload;
#[cfg(feature = "full")]
pub mod poseidon2;
#[cfg(feature = "full")]
pub mod propose;
#[cfg(feature = "full")]
pub mod request;
#[cfg(feature = "full")]
pub mod schedule;
#[cfg(feature = "full")]
pub mod signature;
#[cfg(feature = "full")]
pub mod tree;
#[cfg(feature = "full")]
pub mod tx;
#[cfg(feature = "full")]
pub mod vote;
