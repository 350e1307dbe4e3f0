//! The JSON documents of a replica's HTTP ports, as plain types.
//!
//! Crates that fill in or read these documents depend on this crate, and not on the HTTP server. Field and variant names are part
//! of the operators' interface, so they never change.
//!
//! An operator's `ollin cluster create` uses the types like this:
//!
//! 1. The command line sends a [`CreateRequest`] to the admin port.
//! 2. The server wraps it in an [`AdminCommand`], and passes it to the replica over a channel.
//! 3. The replica answers with [`ClusterCreated`], or with [`CommandRefused`] and a [`RefusalCode`].
//! 4. From then on, `ollin status` reads the result in a [`view::ClusterStatus`].

mod admin;
mod duties;
mod leadership_request;
mod node_drain;
mod refusal;
pub mod release;
mod risk;
pub mod view;
mod votes;

pub use admin::{
    AdminCommand, ClusterCreated, CommandReply, CompanionSetup, CreateRequest, MemberChange, MembersChanged, RulesUpgraded,
};
pub use duties::{AddAttestersRequest, DropInRequest, DutiesRequest, DutiesResponse};
pub use leadership_request::{LeadershipRequest, LeadershipRequestOutcome};
pub use node_drain::{NodeDrainAction, NodeDrainRequest, NodeDrainState};
pub use refusal::{CommandRefused, RefusalCode, RefusalExit, RetryRule};
pub use risk::AcceptedRisk;
pub use votes::{OffenceRounds, SlashOffence, VotePolicyChange};
