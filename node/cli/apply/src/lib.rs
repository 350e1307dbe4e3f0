//! Implements `ollin cluster apply`, which brings the hosts in line with the folder of `ollin cluster init`.
//!
//! 1. `wanted` derives each host's files from the folder.
//! 2. `ollin_hosts` locks, observes and examines the hosts.
//! 3. `plan` compares the two without any IO. It refuses, or returns the steps and what remains for the operator.
//! 4. `changes` works out what those steps mean, for the question to the operator.
//! 5. `execute` performs one step. The hosts are then examined again, so each step rests on their present state.
//!
//! All progress is kept on the hosts, so a run may be interrupted at any point, and the next one continues.

// These macros panic if the reader has gone. `ollin_console` has the ones to use.
#![deny(clippy::print_stdout, clippy::print_stderr)]

pub mod arguments;
mod changes;
pub mod command;
pub mod execute;
mod fetch;
pub mod plan;
mod recovery;
mod renewal;
mod repair;
pub mod report;
pub mod wanted;
