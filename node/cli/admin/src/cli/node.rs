//! The command-line arguments of `ollin node`.

use clap::{Args, Subcommand};

use super::AdminAccess;
use crate::node_check::NodeCheckArgs;

/// The subcommands of `ollin node`.
#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// Let the other official nodes build the slots, and wait until this node's slots have ended. The node still attests, and it
    /// builds if no other node does
    Drain(NodeDrainArgs),
    /// Check that a release of the official node can sign through Ollin. This needs no cluster, no L1 and no key
    Check(NodeCheckArgs),
    /// Answer a check of the folder's commands, in the place of a node
    #[command(hide = true)]
    Probe,
}

/// The arguments of `ollin node drain`.
#[derive(Debug, Args)]
pub struct NodeDrainArgs {
    /// The node's VALIDATOR_HA_NODE_ID
    pub(crate) name: String,
    /// End the drain
    #[arg(long)]
    pub(crate) undo: bool,
    /// Drain the node although no replica has heard it recently, for example before its first start
    #[arg(long, conflicts_with = "undo")]
    pub(crate) unseen: bool,
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
}
