//! Decides which replica should lead, and moves leadership to it. Raft still elects the leader, and `ollin-consensus` performs
//! the transfer. No safety rule depends on this crate.
//!
//! An automatic hand-over takes these steps:
//!
//! 1. Each replica measures its own health and sends it to the others. [`HealthReports`] collects these reports and gives the
//!    signing log a ranking of the voters.
//! 2. [`LeaderSelector`] adds whether the leader's work gets done, and which network paths work. By the pure rules in [`fitness`],
//!    it turns each report into a fitness class, and the classes into a decision to stay or to hand over.
//! 3. [`LeaderPolicy`], the main loop, waits for a safe moment in the slot and then starts the transfer.
//!
//! A leader whose transactions do not land on L1 gives way whatever its class. The `landing` module decides that.
//!
//! An operator's request to transfer or drain reaches the same loop through a [`LeaderPolicyHandle`].

mod chain_handles;
mod cluster_fitness;
pub mod fitness;
#[cfg(test)]
mod fuzz;
mod handle;
mod health_collector;
mod l1_wait;
mod landing;
mod leader_history;
mod leader_progress;
mod network_reports;
mod opinions;
mod path_check;
mod policy;
mod reports;
mod request;
mod safe_point;
mod selector;
pub mod signers;
mod stragglers;
mod timers;

pub use chain_handles::ChainHandles;
pub use cluster_fitness::ClusterFitness;
pub use handle::LeaderPolicyHandle;
pub use landing::LandingReports;
pub use leader_history::LeaderHistory;
pub use opinions::exchange_opinions;
pub use policy::{LeaderPolicy, LeaderPolicyParts};
pub use reports::{HealthReports, MemberHealth};
pub use request::{LeaderChangeRequest, LeaderChangeResponse};
pub use selector::{HandOverCause, LeaderSelector, SelectorSettings};
pub use stragglers::{StragglerProblem, Stragglers};
