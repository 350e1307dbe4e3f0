//! Judges a cluster by one replica's status. This crate does no IO, and every view only shows or compares its results.
//!
//! 1. [`Facts`] reads from a status who takes part, and whether there is a quorum.
//! 2. [`diagnose`] turns the members that take no part into outages, each with the operator's next step.
//! 3. [`Judgement`] lists the outages, warnings and obstacles as [`Problem`]s, from which the verdict and `can_sign` follow. A replica
//!    completes its status with [`conclude`], which also weighs the other replicas' opinions.
//! 4. [`StopRule`] decides whether a replica may stop, and [`Standard`] whether a restarted one is back.

mod facts;
mod judgement;
mod next_stop;
mod outage;
mod problem;
mod readiness;
mod replica_health;
#[cfg(any(test, feature = "sample"))]
pub mod sample;
mod signing;
mod stop_rule;

pub use facts::{Facts, KnownMember, QuorumLoss};
pub use judgement::Judgement;
pub use outage::{CommandPlace, MOUNT_FIRST, diagnose};
pub use problem::{NO_ATTESTER, Problem, ProblemKind, not_created_message};
pub use replica_health::{ReplicaHealth, Shortcoming, Standard, locked_out_logins, reaching_logins};
pub use signing::{ReplicaFacts, SigningOpinion, conclude};
pub use stop_rule::{NeededKey, StopObstacle, StopRule, VoterState};
