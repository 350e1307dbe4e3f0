//! Tests blocks, and transactions with public calls, on a real world state.

#![allow(clippy::unwrap_used, clippy::wildcard_enum_match_arm, reason = "tests, helpers included")]
#![allow(dead_code, unreachable_pub, reason = "helpers of other crates' tests, of which not all is needed")]

mod block;
#[path = "../builders/mod.rs"]
mod builders;
#[path = "../../../../../consensus/aztec-protocol/tests/fixture/compact.rs"]
mod compact;
#[path = "../../../world-state/tests/database/mod.rs"]
mod database;
#[path = "../../../../../consensus/aztec-protocol/tests/fixture/mod.rs"]
mod fixture;
mod rules;
mod vectors;
