//! Rehearses a release of the official node: its own signer classes claim and sign every kind of duty through Ollin.
//!
//! 1. `release` starts Node.js in the release's image or beside its packages, on this machine or on another [`ReleaseHost`].
//! 2. `driver` gives that process the script `driver.mjs`, which reports the release's schema and its kinds of duty.
//! 3. `replica` opens the real database port and signer port, over a new signing log with random keys and an invented rollup.
//! 4. The script performs one `step` at a time. The `relay` carries its connections over standard input and output.
//!    For some steps, the `rival` takes the duty first.
//! 5. Each step is judged by what the replica has refused and recorded, and becomes a row of the [`RehearsalReport`].
//!
//! Invariants:
//!
//! - A container gets no network, no volume, no key and no variable of this process.
//! - A duty passes only if the signing log has its signature. A step that the script cannot perform is unknown.
//! - The container and the replica's files are removed even if this process is killed.
//! - The invented L1 is a private type without an address, so no setting of a replica can select it.

mod cleanup;
mod driver;
mod invented_l1;
mod relay;
mod release;
mod replica;
mod report;
mod rival;
mod session;
mod step;

pub use release::{NodeRelease, ReleaseHost, ThisMachine};
pub use report::{RehearsalReport, StepResult};
pub use session::rehearse;
