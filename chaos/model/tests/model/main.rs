//! Tests the signing log model by visiting every state of its quick configurations and replaying its saved counterexamples.

#![allow(clippy::unwrap_used, reason = "a test stops where it fails")]

mod history;
mod ledger;
mod state;
mod world;
