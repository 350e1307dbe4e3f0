//! Replicas that only sign, and the clients of their two ports.
//!
//! A [`Site`] is a development L1; any number of [`Cluster`]s stand on it. [`Client`] is the project's own stand-in for the signer of an
//! official node of either family. It shares no statement and no typed data with the ports that it examines. [`Classes`] runs
//! the real signer of 4.1.2; a [`Setup`] gives it, or a whole node, the settings that the manual's [`page`] prints.

mod access;
mod classes;
mod client;
mod cluster;
mod companion;
mod duty;
pub mod page;
mod setup;
mod site;
pub mod statement;
pub mod wire;

pub use access::{Access, HOST_NAME};
pub use classes::Classes;
pub use client::{CallError, Client, Verdict, token};
pub use cluster::{Cluster, Said, attester, keystore};
pub use companion::Companion;
pub use duty::{Duty, Kind, Rollup, digest, signer_of};
pub use setup::Setup;
pub use site::{PATIENCE, Site};
