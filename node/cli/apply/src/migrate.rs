//! The move of official nodes to a cluster, and their way back. A duty is never open both in the cluster and outside it.
//!
//! 1. `facts` collects what the folder, the hosts, the replicas and the table say.
//! 2. `stage` derives one [`MoveStage`] from those facts, without any IO. Every command of the folder asks it what is allowed.
//! 3. `order` takes the steps that remain from that stage. Each step needs a value that only the step before it can create.
//! 4. `forward` and `back` implement the steps of `cluster migrate` and `cluster migrate-back`.
//!
//! A dry run takes the first step, which makes all checks, and then stops. Whatever fails later, the same command can be repeated.

pub(crate) mod back;
pub(crate) mod facts;
pub(crate) mod forward;
pub(crate) mod order;
pub(crate) mod repair;
pub(crate) mod stage;
mod text;

#[cfg(doc)]
use stage::MoveStage;
