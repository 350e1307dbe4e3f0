//! Tests `ollin keys`, `ollin sequencer` and `ollin doctor` as an operator runs them, against the real contracts.

#![allow(clippy::disallowed_methods, reason = "tests read their own files")]
#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod admin_access;
mod cluster;
mod doctor;
mod guide;
mod host;
mod init;
mod inputs;
mod keys;
mod relay;
mod rewards;
mod stake;
