//! Injects a disk fault at each file operation (IO point) of a replica and checks the result. An operation can fail, or be torn,
//! lost or delayed.
//!
//! 1. A scripted run ([`scripted_run`]) drives the replica under test on real files (RocksDB, anchor, marker). It has two peers,
//!    and the network and clock are simulated.
//! 2. The `ollin-faulty-disk` library, loaded with `LD_PRELOAD`, records each file operation in a [`journal`]. It can also make
//!    one operation fail.
//! 3. Every disk [`image`] that a crash could leave behind is computed from that journal.
//! 4. Each image is opened again ([`mod@inspect`]), and its contents are [judged](judge).

mod campaign;
mod case;
mod flip;
mod frames;
pub mod image;
pub mod inspect;
pub mod journal;
pub mod judge;
pub mod run_event;
mod sandbox;
mod scripted_cluster;
pub mod scripted_run;
mod tally;

pub use campaign::{Campaign, DiskFaultPlan, FaultSampling};
pub use tally::DiskFaultTally;
