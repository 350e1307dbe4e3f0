//! The command-line arguments of `ollin cluster add`, `promote`, `demote`, `remove`, `replace`, `move`, `heal` and `discard`.

use clap::{Args, Subcommand};
use ollin_console::path::PathArgument;
use ollin_protocol::units::ReplicaId;

use super::AdminAccess;

/// The subcommands of `ollin cluster` that change the membership.
#[derive(Debug, Subcommand)]
pub enum MembersCommand {
    /// Add a new replica as a learner
    Add(AddMemberArgs),
    /// Promote a learner to voter, once it has caught up with the log
    Promote(MemberArgs),
    /// Demote a voter to learner
    Demote(MemberArgs),
    /// Remove a member for good. In the cluster's folder, also mark its host as removed, even if it has never joined
    Remove(MemberArgs),
    /// Replace a voter with a new replica, in one change of membership
    Replace(ReplaceArgs),
    /// Change the address at which the other replicas reach a member. The member must already answer at the new address
    Move(MoveArgs),
    /// Rejoin a replica under a new Raft id, after its store was lost, rolled back or copied
    Heal(MemberArgs),
    /// Move aside the old store of a replica that is being healed or was removed. Run this on the replica's host
    Discard(DiscardArgs),
}

impl MembersCommand {
    pub(crate) const fn wants_json(&self) -> bool {
        match self {
            Self::Add(AddMemberArgs { target, .. })
            | Self::Promote(MemberArgs { target, .. })
            | Self::Demote(MemberArgs { target, .. })
            | Self::Remove(MemberArgs { target, .. })
            | Self::Heal(MemberArgs { target, .. })
            | Self::Replace(ReplaceArgs { target, .. })
            | Self::Move(MoveArgs { member: MemberArgs { target, .. }, .. }) => target.admin.json,
            Self::Discard(arguments) => arguments.json,
        }
    }
}

/// The arguments shared by the membership commands: the admin port to use, the output format and the timeout.
#[derive(Clone, Debug, Args)]
pub(crate) struct MembershipOptions {
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
    /// Maximum number of seconds to wait for a slow step, such as a learner catching up
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    pub(crate) timeout: u64,
}

/// The argument that supplies a new replica's address and certificate fingerprint.
#[derive(Clone, Debug, Args)]
pub(crate) struct NewReplicaArgs {
    /// A cluster.json that lists the new replica's address and certificate. Use the new replica's copy, or the copy next to
    /// ca-key.pem
    #[arg(long, value_name = "FILE", value_parser = PathArgument::input())]
    pub(crate) cluster_file: Option<PathArgument>,
}

/// The arguments of `ollin cluster add`.
#[derive(Debug, Args)]
pub struct AddMemberArgs {
    /// The new replica's id, as listed in its cluster.json
    #[arg(value_name = "REPLICA", value_parser = parse_member_id)]
    pub(crate) replica: ReplicaId,
    #[command(flatten)]
    pub(crate) newcomer: NewReplicaArgs,
    #[command(flatten)]
    pub(crate) target: MembershipOptions,
}

/// The arguments of a command that acts on one existing member.
#[derive(Debug, Args)]
pub struct MemberArgs {
    /// The replica's id, as listed in its cluster.json
    #[arg(value_name = "REPLICA", value_parser = parse_member_id)]
    pub(crate) replica: ReplicaId,
    #[command(flatten)]
    pub(crate) target: MembershipOptions,
}

/// The arguments of `ollin cluster move`.
#[derive(Debug, Args)]
pub struct MoveArgs {
    #[command(flatten)]
    pub(crate) member: MemberArgs,
    /// The member's new address, in the same format as in cluster.json
    #[arg(value_name = "HOST:PORT")]
    pub(crate) address: String,
}

/// The arguments of `ollin cluster replace`.
#[derive(Debug, Args)]
pub struct ReplaceArgs {
    /// The voter to remove
    #[arg(value_parser = parse_member_id)]
    pub(crate) old: ReplicaId,
    /// The replica that becomes a voter instead. It is added first if it is not yet a member
    #[arg(value_parser = parse_member_id)]
    pub(crate) new: ReplicaId,
    #[command(flatten)]
    pub(crate) newcomer: NewReplicaArgs,
    #[command(flatten)]
    pub(crate) target: MembershipOptions,
}

/// The arguments of `ollin cluster discard`.
#[derive(Debug, Args)]
pub struct DiscardArgs {
    /// The replica's data directory (DATA_DIRECTORY). The replica must be stopped
    #[arg(long, value_name = "DIRECTORY", value_parser = PathArgument::input())]
    pub(crate) data_directory: PathArgument,
    /// The id of the replica that owns the store, as a confirmation
    #[arg(long, value_name = "REPLICA", value_parser = parse_member_id)]
    pub(crate) confirm: ReplicaId,
    /// Print the result, or the error, as one JSON object
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, thiserror::Error)]
#[error("expected a whole number, at least 1")]
struct InvalidMemberId;

fn parse_member_id(text: &str) -> Result<ReplicaId, InvalidMemberId> {
    text.parse().ok().filter(|number| *number != 0).map(ReplicaId::new).ok_or(InvalidMemberId)
}
