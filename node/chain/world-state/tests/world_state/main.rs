//! Tests the world state on a real database.

#![allow(clippy::unwrap_used, clippy::wildcard_enum_match_arm, reason = "a test fails by a panic")]

#[allow(dead_code, unreachable_pub, reason = "other crates' tests use this file too")]
#[path = "../database/mod.rs"]
mod database;
#[allow(dead_code, unreachable_pub, reason = "other crates' tests use this file too")]
#[path = "../../../../../consensus/aztec-protocol/tests/fixture/mod.rs"]
mod fixture;
mod reference;
mod storage;
mod vectors;
