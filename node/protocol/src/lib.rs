//! Aztec 4.1.2 as data: number types, fields, hashes, trees, headers, blobs, signing roots, calldata, the messages of the p2p
//! network and the slot schedule.
//!
//! No IO, no clock, no keys. Everything that reads bytes refuses what the official decoders refuse.
//! With `default-features = false` only [`units`] and [`duty_kind`] remain, for crates that compare and never compute.
//!
//! Left to others: the trees' nodes and leaves on disk, executing transactions, compression and transport.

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
