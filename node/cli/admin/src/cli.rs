//! The command-line arguments of the operator's commands.

pub(crate) mod duties;
mod leadership;
mod members;
pub(crate) mod node;
mod recover;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
pub(crate) use leadership::{AdminAccess, DrainArgs, ProceedWithoutArgs, TransferArgs, UpgradeArgs};
pub(crate) use members::{
    AddMemberArgs, DiscardArgs, MemberArgs, MembersCommand, MembershipOptions, NewReplicaArgs, ReplaceArgs,
};
use ollin_console::address::AddressList;
use ollin_console::path::PathArgument;
use ollin_protocol::official::Family;
use ollin_protocol::units::ReplicaId;
use ollin_schema::AcceptedRisk;
pub(crate) use recover::RecoverArgs;
use reqwest::Url;
use rustls::pki_types::{InvalidDnsNameError, ServerName};

/// An operator's command, as parsed from the command line.
#[derive(Debug, Subcommand)]
pub enum OperatorCommand {
    /// Show the state of the cluster as one replica sees it
    Status(ClusterStatusArgs),
    /// Apply the cluster's folder, move official nodes, change the members, or recover the cluster
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Show signed and missed duties, and move signing history between clusters
    #[command(subcommand)]
    Duties(duties::DutiesCommand),
    /// List the attesters, or add, release or unfreeze them
    #[command(subcommand)]
    Attester(duties::AttesterCommand),
    /// Add a rollup to a cluster that signs for official nodes
    #[command(subcommand)]
    Rollup(crate::rollup::RollupCommand),
    /// Prepare the maintenance or the upgrade of an official node
    #[command(subcommand)]
    Node(node::NodeCommand),
    /// Back up the archive, which is a replica's copy of the chain
    #[command(subcommand)]
    Archive(crate::archive::ArchiveCommand),
    /// Run a hook of the Helm chart, inside a pod
    Kubernetes(crate::kubernetes::KubernetesArgs),
}

/// The arguments of `ollin status`.
#[derive(Debug, Args)]
pub struct ClusterStatusArgs {
    /// URL of a replica's public port or admin port [default: port 8080 of 127.0.0.1, or the admin port if a key is given]
    #[arg(long, visible_alias = "admin-url", value_parser = parse_http_url)]
    pub(crate) url: Option<Url>,
    /// The replica to ask through SSH, in a folder of `ollin cluster apply` [default: the first that is part of a quorum]
    #[arg(long, value_name = "REPLICA", conflicts_with = "url")]
    pub(crate) via: Option<u64>,
    /// File that holds the admin key [env: OLLIN_ADMIN_KEY_FILE]
    #[arg(long, value_name = "FILE", value_parser = PathArgument::input())]
    pub(crate) api_key_file: Option<PathArgument>,
    /// Print the JSON document as the replica sent it
    #[arg(long)]
    pub(crate) json: bool,
    /// Also show the log, the rollups, the L1 endpoints, the official nodes, the publishers and the recent slots
    #[arg(long, short)]
    pub(crate) verbose: bool,
    /// Refresh the status every second until interrupted
    #[arg(long)]
    pub(crate) watch: bool,
    /// Wait until this replica can take over, so that the next host may be stopped. The exit code is then 0, even with warnings
    /// that do not concern a restart
    #[arg(long, conflicts_with = "watch")]
    pub(crate) wait: bool,
    /// The time after which --wait fails
    #[arg(long, value_name = "SECONDS", default_value_t = 300, requires = "wait")]
    pub(crate) timeout: u32,
}

/// The subcommands of `ollin cluster`.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Bring the hosts in line with the folder of `cluster init`, over SSH and while the cluster keeps signing
    Apply(ollin_apply::arguments::ApplyArgs),
    /// Show the replicas' logs merged by time, or the log of one replica or companion, in the cluster's folder
    Logs(ollin_hosts::LogsArgs),
    /// Add a host or an official node to the folder of `cluster init`, or change a host's address, and print the remaining steps
    Extend(ollin_folder::ExtendArgs),
    /// Transfer leadership to another replica. The hand-over waits for a point in the slot at which no step is half done
    Transfer(TransferArgs),
    /// Keep leadership away from a replica, until you run this command with --undo or the replica restarts
    Drain(DrainArgs),
    /// Raise the cluster's rules version to the next one, or with --all to the newest. This installs no release: `cluster apply`
    /// does, and every member must run one that supports that version
    Upgrade(UpgradeArgs),
    /// Describe a new cluster in a folder, with the files for each host and each official node
    Init(ollin_folder::InitArgs),
    /// Move official nodes to Ollin: check them, lock and import their table if they have one, and create the cluster
    Migrate(duties::MigrateArgs),
    /// Return the official nodes to PostgreSQL, or one node to its own keys, and retire the cluster
    MigrateBack(ollin_migrate::WayBackArgs),
    /// Create the cluster. Run this once, against the admin port of one running replica
    Create(CreateArgs),
    /// Generate the certificates and the cluster.json for new replicas
    Certificates(CertificatesArgs),
    /// Let a recovering replica stop waiting for a replica that is down. Nothing more is signed in the slots that have already
    /// begun
    ProceedWithout(ProceedWithoutArgs),
    /// Turn the last surviving replica into a new cluster after the quorum is permanently lost. Nothing more is signed in the
    /// slots that have already begun
    Recover(RecoverArgs),
    #[command(flatten)]
    Members(MembersCommand),
}

/// The arguments of `ollin cluster certificates`.
#[derive(Debug, Args)]
pub struct CertificatesArgs {
    /// Output directory. It gets one subdirectory to copy to each replica, and ca-key.pem, which you keep off the replicas
    #[arg(long, value_name = "DIRECTORY", default_value = "certificates")]
    pub(crate) out: PathArgument,
    /// A replica's id and the address at which the other replicas reach it, such as 1=replica-one:7000. Repeat for each replica
    #[arg(long = "replica", value_name = "ID=HOST:PORT", required_unless_present_any = ["witnesses", "ports", "rotation"], value_parser = parse_replica_address)]
    pub(crate) replicas: Vec<(ReplicaId, String)>,
    /// The id and address of a witness, which is a replica that votes but holds no keys. Repeat for each witness
    #[arg(long = "witness", value_name = "ID=HOST:PORT", value_parser = parse_replica_address)]
    pub(crate) witnesses: Vec<(ReplicaId, String)>,
    /// Add certificates for more replicas to the existing cluster in the output directory
    #[arg(long)]
    pub(crate) extend: bool,
    /// An extra host name or IP address by which official nodes reach the replicas. Each ports-cert.pem lists it in addition to
    /// the replica's own host. Repeatable
    #[arg(long = "port-name", value_name = "NAME", value_parser = parse_server_name)]
    pub(crate) port_names: Vec<String>,
    /// Generate only ports-cert.pem and ports-key.pem, for every full replica of the existing cluster in the output directory
    #[arg(long, conflicts_with_all = ["replicas", "witnesses", "extend"])]
    pub(crate) ports: bool,
    #[command(flatten)]
    pub(crate) rotation: RotationArgs,
    /// Print the result, or the error, as one JSON object
    #[arg(long)]
    pub(crate) json: bool,
}

/// The flags of `ollin cluster certificates` that rotate certificates. At most one can be given.
#[derive(Debug, Args)]
#[group(id = "rotation", multiple = false, conflicts_with_all = ["replicas", "witnesses", "extend", "ports"])]
pub(crate) struct RotationArgs {
    /// Generate new keys and certificates for this replica, or for all. `ollin cluster apply` then exchanges them
    #[arg(long, value_name = "ID|all", value_parser = parse_renewed)]
    pub(crate) renew: Option<RenewedReplicas>,
    /// Generate a new certificate authority, and add it to ca.pem beside the old one
    #[arg(long)]
    pub(crate) new_authority: bool,
    /// Remove the old certificate authority from ca.pem, after every replica's certificate has been renewed
    #[arg(long)]
    pub(crate) retire_authority: bool,
}

/// The replicas that get new certificates.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RenewedReplicas {
    One(ReplicaId),
    All,
}

/// The arguments of `ollin cluster create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Number of recent slots to search on L1 for signatures of the attesters. If another signer uses one of the keys, the
    /// cluster is not created. At least 128 slots are searched, except on the development chain
    #[arg(long, value_name = "SLOTS")]
    pub(crate) listen: Option<u64>,
    /// Override a refusal by its code: `at_work` (a key has recently signed elsewhere) or `unheard` (an attester's signing
    /// history is unknown). Repeatable
    #[arg(long, value_name = "WORD")]
    pub(crate) accept: Vec<AcceptedRisk>,
    /// Register these attesters as drop-in, so that official nodes perform their duties. Their keys need not be on the replicas.
    /// With --sequencer, the other attesters in the keystore become native
    #[arg(long, value_name = "ADDRESS,...", num_args = 1..)]
    pub(crate) drop_in: Vec<AddressList>,
    /// Release family of the official nodes, 4.x or 5/6. Needed if it cannot be detected from the rollup. It cannot be changed
    /// later
    #[arg(long)]
    pub(crate) family: Option<Family>,
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
}

/// An error from parsing an `ID=HOST:PORT` argument.
#[derive(Debug, thiserror::Error)]
enum ReplicaArgumentError {
    #[error("expected ID=HOST:PORT, such as 1=replica-one:7000")]
    Form,
    #[error("expected a whole number, at least 1, as the id")]
    Id,
    #[error("expected a port from 1 to 65535")]
    Port,
}

pub(crate) fn parse_http_url(text: &str) -> Result<Url, &'static str> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    url.ok_or("expected a URL that starts with http:// or https://")
}

/// Returns the parser of an `--accept` that takes only these words.
pub(crate) fn risk_among(risks: &'static [AcceptedRisk]) -> impl TypedValueParser<Value = AcceptedRisk> {
    PossibleValuesParser::new(risks.iter().map(AcceptedRisk::as_str)).try_map(|word| word.parse())
}

fn parse_renewed(text: &str) -> Result<RenewedReplicas, &'static str> {
    match text {
        "all" => Ok(RenewedReplicas::All),
        id => id.parse().map(|id| RenewedReplicas::One(ReplicaId::new(id))).map_err(|_| "expected a replica's number, or `all`"),
    }
}

fn parse_server_name(text: &str) -> Result<String, InvalidDnsNameError> {
    ServerName::try_from(text).map(|_| text.to_owned())
}

fn parse_replica_address(text: &str) -> Result<(ReplicaId, String), ReplicaArgumentError> {
    let (id, address) = text.split_once('=').ok_or(ReplicaArgumentError::Form)?;
    let (host, port) = address.rsplit_once(':').ok_or(ReplicaArgumentError::Form)?;
    let is_bracketed = host.starts_with('[') && host.ends_with(']');
    if host.is_empty() || (host.contains(':') && !is_bracketed) || host.contains(['/', ' ', '@']) {
        return Err(ReplicaArgumentError::Form);
    }
    let number = id.parse().ok().filter(|id| *id != 0).ok_or(ReplicaArgumentError::Id)?;
    let valid_port = port.parse::<u16>().is_ok_and(|port| port != 0);
    if !valid_port {
        return Err(ReplicaArgumentError::Port);
    }
    Ok((ReplicaId::new(number), address.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_argument_needs_a_nonzero_id_and_a_valid_host_and_port() {
        assert_eq!(parse_replica_address("1=host:7000").unwrap(), (ReplicaId::new(1), "host:7000".to_owned()));
        assert_eq!(parse_replica_address("2=[::1]:7000").unwrap().1, "[::1]:7000");
        for wrong in
            ["host:7000", "0=host:7000", "x=host:7000", "1=host", "1=:7", "1=host:0", "1=host:70000", "1=::1:7", "1=a b:7"]
        {
            assert!(parse_replica_address(wrong).is_err(), "{wrong}");
        }
    }
}
