//! Test support for drop-in mode, in which replicas only sign for official nodes through their database port and signer port.
//!
//! A [`Site`] is a development L1 that can host any number of [`Cluster`]s. [`Client`] imitates the signer of an official node of
//! either family. It shares no SQL statements or EIP-712 typed data with the code under test. [`Classes`] runs the real signer of
//! Aztec 4.1.2. A [`Setup`] configures that signer, or a whole official node, with the settings printed in the manual (see
//! [`page`]).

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
