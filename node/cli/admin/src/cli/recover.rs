//! The command-line arguments of `ollin cluster recover`.

use clap::Args;
use ollin_console::path::PathArgument;
use ollin_protocol::units::ReplicaId;

use super::leadership::parse_replica_id;

/// The arguments of `ollin cluster recover`.
#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// Continue from the replica on this host, as a new cluster with no other member
    #[arg(long, required = true)]
    pub(crate) from_survivor: bool,
    /// The id of the surviving replica (OLLIN_REPLICA_ID). The replica must be stopped
    #[arg(long, value_name = "REPLICA", value_parser = parse_replica_id)]
    pub(crate) replica: ReplicaId,
    /// The surviving replica's data directory (DATA_DIRECTORY)
    #[arg(long, value_name = "DIRECTORY", value_parser = PathArgument::input())]
    pub(crate) data_directory: PathArgument,
    /// The surviving replica's cluster directory (OLLIN_CLUSTER_DIRECTORY). The cluster.json in it is rewritten
    #[arg(long, value_name = "DIRECTORY", value_parser = PathArgument::input())]
    pub(crate) cluster_directory: PathArgument,
    /// The surviving replica's anchor directory, if it runs with OLLIN_ANCHOR_DIRECTORY set
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) anchor_directory: Option<PathArgument>,
    /// The ids of all other voters, separated by commas. This confirms that they will never run again with their old data
    /// directories
    #[arg(long, value_name = "REPLICAS", value_delimiter = ',', value_parser = parse_replica_id)]
    pub(crate) confirm_lost: Vec<ReplicaId>,
    /// Confirm that the data directory was not restored from a backup, although its audit files contain newer records than its
    /// store
    #[arg(long)]
    pub(crate) accept_audit_ahead: bool,
    /// Print the result, or the error, as one JSON object
    #[arg(long)]
    pub(crate) json: bool,
}
