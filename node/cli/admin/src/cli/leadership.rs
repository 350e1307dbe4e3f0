//! The command-line arguments of `ollin cluster transfer`, `drain`, `proceed-without` and `upgrade`.

use clap::Args;
use ollin_console::path::PathArgument;
use ollin_protocol::units::ReplicaId;
use reqwest::Url;

/// The arguments shared by all commands that use a replica's admin port.
#[derive(Clone, Debug, Args)]
pub(crate) struct AdminAccess {
    /// URL of a replica's admin port. Use the recovering replica for `proceed-without`, and any full replica otherwise
    /// [default: port 8880 of 127.0.0.1] [env: OLLIN_ADMIN_URL]
    #[arg(long, visible_alias = "url", value_parser = super::parse_http_url)]
    pub(crate) admin_url: Option<Url>,
    /// The replica to ask through SSH, in a folder of `ollin cluster apply` [default: the first that is part of a quorum]
    #[arg(long, value_name = "REPLICA", conflicts_with = "admin_url")]
    pub(crate) via: Option<u64>,
    /// File that holds the admin key [env: OLLIN_ADMIN_KEY_FILE]
    #[arg(long, value_name = "FILE", value_parser = PathArgument::input())]
    pub(crate) api_key_file: Option<PathArgument>,
    /// Print the result, or the error, as one JSON object
    #[arg(long)]
    pub(crate) json: bool,
}

/// The arguments of `ollin cluster transfer`.
#[derive(Debug, Args)]
pub struct TransferArgs {
    /// The replica that should become leader. Defaults to the replica with the best fitness
    #[arg(long, value_name = "REPLICA", value_parser = parse_replica_id)]
    pub(crate) to: Option<ReplicaId>,
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
}

/// The arguments of `ollin cluster drain`.
#[derive(Debug, Args)]
pub struct DrainArgs {
    /// The replica that should not lead. Defaults to the replica at --admin-url
    #[arg(long, value_name = "REPLICA", value_parser = parse_replica_id)]
    pub(crate) replica: Option<ReplicaId>,
    /// Allow the replica to lead again
    #[arg(long)]
    pub(crate) undo: bool,
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
}

/// The arguments of `ollin cluster proceed-without`.
#[derive(Debug, Args)]
pub struct ProceedWithoutArgs {
    /// The replica to stop waiting for. It must be down and stay down
    #[arg(value_name = "REPLICA", value_parser = parse_replica_id)]
    pub(crate) replica: ReplicaId,
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
}

/// The arguments of `ollin cluster upgrade`.
#[derive(Debug, Args)]
pub struct UpgradeArgs {
    /// Apply every newer version in turn, until the newest is in force
    #[arg(long)]
    pub(crate) all: bool,
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
}

#[derive(Debug, thiserror::Error)]
#[error("expected the number of a replica, such as 2")]
pub(super) struct InvalidReplicaId;

pub(super) fn parse_replica_id(text: &str) -> Result<ReplicaId, InvalidReplicaId> {
    text.parse().ok().filter(|id| *id != 0).map(ReplicaId::new).ok_or(InvalidReplicaId)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use crate::cli::{ClusterCommand, OperatorCommand};

    #[derive(Parser)]
    struct Cli {
        #[command(subcommand)]
        command: OperatorCommand,
    }

    #[test]
    fn cluster_transfer_accepts_an_optional_nonzero_replica_id() {
        let parsed = |arguments: &[&str]| {
            let cli = Cli::try_parse_from(["ollin", "cluster", "transfer"].iter().chain(arguments)).ok()?;
            let OperatorCommand::Cluster(ClusterCommand::Transfer(transfer)) = cli.command else { return None };
            Some(transfer.to.map(|to| to.get()))
        };
        assert_eq!(parsed(&[]), Some(None));
        assert_eq!(parsed(&["--to", "2"]), Some(Some(2)));
        assert_eq!(parsed(&["--to", "0"]), None);
        assert_eq!(parsed(&["--to", "two"]), None);
    }
}
