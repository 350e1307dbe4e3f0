//! Compares encodings and hashes with the values that the official software produced.

#![allow(clippy::unwrap_used, clippy::wildcard_enum_match_arm, reason = "a test fails by a panic")]

#[allow(dead_code, unreachable_pub, reason = "other crates' tests use this file too")]
#[path = "../fixture/compact.rs"]
mod compact;
#[allow(dead_code, unreachable_pub, reason = "other crates' tests use this file too")]
#[path = "../fixture/mod.rs"]
mod fixture;
mod gossip;
mod l1;
mod p2p;
mod state;
mod state_chain;
mod tx;
