//! The command-line arguments of `ollin duties` and `ollin attester`.

use clap::{Args, Subcommand};
use ollin_console::address::{AddressArgument, AddressList};
use ollin_console::path::PathArgument;
use ollin_protocol::official::Family;
use ollin_schema::AcceptedRisk::{self, AtWork, Frozen, Unheard, Unreleased};

use super::{AdminAccess, risk_among};

/// The subcommands of `ollin duties`.
#[derive(Debug, Subcommand)]
pub enum DutiesCommand {
    /// Show the attesters, the floor, the watermark, the closed slot and the bound duties
    List(ListDutiesArgs),
    /// Write an interchange file, which lists the signed duties and each attester's stop line
    Export(ExportArgs),
    /// Import the signing history in another cluster's interchange file. Do this before this cluster is created
    Import(ImportArgs),
    /// Verify audit files and interchange files offline
    Verify(VerifyArgs),
    /// Show the duties that this cluster's attesters missed, each with its reason
    Missed(MissedArgs),
    /// Show the duties of the current and the next epoch on every rollup, and until when the cluster is known to have none
    Next(NextDutiesArgs),
}

/// The subcommands of `ollin attester`.
#[derive(Debug, Subcommand)]
pub enum AttesterCommand {
    /// Show each attester's state, its stake, the replicas that hold its key, and its past and next duties
    List(ListAttestersArgs),
    /// Add attesters, for which the cluster signs once the slots that may have begun are over
    Add(AddAttesterArgs),
    /// Stop signing for attesters, irrevocably, so that another cluster can take over their keys
    Release(ReleaseArgs),
    /// Resume signing for a frozen attester, or proposing for one whose proposals are stopped. Use this only once the other signer that held its key is gone
    Unfreeze(UnfreezeArgs),
}

/// The arguments of `ollin attester list`.
#[derive(Debug, Args)]
pub struct ListAttestersArgs {
    /// Show only these attesters
    #[arg(value_name = "ADDRESS")]
    pub(crate) attesters: Vec<AddressList>,
    /// Show only the attesters that need attention
    #[arg(long)]
    pub(crate) attention: bool,
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
}

/// The arguments that select the data source: a running replica's admin port, or a stopped replica's data directory.
#[derive(Debug, Args)]
pub(crate) struct SourceArgs {
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
    /// Read a stopped replica's data directory (DATA_DIRECTORY) instead of querying a running replica. The directory is not
    /// modified
    #[arg(long, value_name = "DIRECTORY", conflicts_with_all = ["admin_url", "api_key_file"])]
    #[arg(value_parser = PathArgument::input())]
    pub(crate) data_directory: Option<PathArgument>,
    /// The rollup whose duties are meant, if the cluster serves several. Defaults to the cluster's first rollup
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) rollup: Option<AddressArgument>,
}

/// The arguments of `ollin duties list`.
#[derive(Debug, Args)]
pub struct ListDutiesArgs {
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    /// Show only the duties of this attester
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) attester: Option<AddressArgument>,
    /// Show only the duties in this slot
    #[arg(long)]
    pub(crate) slot: Option<u64>,
    /// Maximum number of duties to show, newest first
    #[arg(long, default_value_t = 50)]
    pub(crate) limit: usize,
}

/// The arguments of `ollin duties export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    /// Export only the duties of these attesters, separated by commas. Repeatable
    #[arg(long = "attester", value_name = "ADDRESS", num_args = 1..)]
    pub(crate) attesters: Vec<AddressList>,
    /// File to write instead of standard output. An existing file is not overwritten
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<PathArgument>,
}

/// The arguments of `ollin duties import`.
#[derive(Debug, Args)]
#[command(group(clap::ArgGroup::new("chain_or_dry_run").args(["l1_chain_id", "dry_run"]).multiple(true)))]
pub struct ImportArgs {
    /// The interchange file to import
    #[arg(required_unless_present = "from_postgres", conflicts_with = "from_postgres", value_parser = PathArgument::input())]
    pub(crate) file: Option<PathArgument>,
    /// Import from the official HA signers' PostgreSQL table validator_duties instead of a file. One transaction revokes their
    /// write privileges and reads the table. Connect as the table's owner or as a superuser. The URL and the PG* variables
    /// mean the same as for the official nodes
    #[arg(long, value_name = "URL", requires = "chain_or_dry_run", hide_env_values = true, env = "OLLIN_FROM_POSTGRES")]
    pub(crate) from_postgres: Option<String>,
    /// L1 chain id of the rollup whose duties --from-postgres imports. The table does not record it
    #[arg(long, value_name = "NUMBER", requires = "from_postgres")]
    pub(crate) l1_chain_id: Option<u64>,
    /// The rollup whose duties to import, if the PostgreSQL table holds duties of several rollups
    #[arg(long, value_name = "ADDRESS", requires = "from_postgres")]
    pub(crate) rollup: Option<AddressArgument>,
    /// Write the duties from PostgreSQL to this interchange file instead of sending them to a replica. An existing file is not
    /// overwritten
    #[arg(long, value_name = "FILE", requires = "from_postgres")]
    pub(crate) out: Option<PathArgument>,
    /// The nodes' keystore file, or their directory of keystores. Its attesters are imported too, because the table lacks those
    /// that had no recent duty. None of them may sign by another database. Only addresses are sent
    #[arg(long, value_name = "PATH", requires = "from_postgres", conflicts_with = "file")]
    pub(crate) keystore: Option<PathArgument>,
    /// Change nothing, and list the duties in the table that Ollin would have refused. The nodes keep signing. This needs no
    /// replica, and only the privilege SELECT
    #[arg(long, requires = "from_postgres", conflicts_with_all = ["file", "out"])]
    pub(crate) dry_run: bool,
    /// L1 execution endpoints, separated by commas. With them, --dry-run also finds duties that came too early or too late
    #[arg(long, value_name = "URLS", env = "ETHEREUM_HOSTS", hide_env_values = true)]
    pub(crate) l1_rpc_urls: Option<String>,
    /// Register exactly the imported attesters, as drop-in, so that official nodes perform their duties
    #[arg(long)]
    pub(crate) drop_in: bool,
    /// Release family of the official nodes, 4.x or 5/6. Needed if it cannot be detected from the rollup. It cannot be changed
    /// later
    #[arg(long, requires = "drop_in")]
    pub(crate) family: Option<Family>,
    /// Override a refusal by its code: `unreleased` (the old cluster did not release the key, so it must be gone permanently),
    /// `frozen` (the key signed outside the old cluster), `unheard` (the recent signing history is unknown) or `at_work` (the key
    /// has recently signed elsewhere). Repeatable
    #[arg(long, value_name = "DOUBT", value_parser = risk_among(&[Unreleased, Frozen, Unheard, AtWork]))]
    pub(crate) accept: Vec<AcceptedRisk>,
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
}

/// The arguments of `ollin cluster migrate`.
#[derive(Debug, Args)]
pub struct MigrateArgs {
    #[command(flatten)]
    pub(crate) order: ollin_migrate::MoveArgs,
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
}

/// The arguments of `ollin duties verify`.
#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// Interchange files, audit segment files, audit directories or data directories to verify. Multiple audits must agree with
    /// each other
    #[arg(required = true, value_parser = PathArgument::input())]
    pub(crate) paths: Vec<PathArgument>,
    /// A hash that must appear in the hash chain of every audit, such as the audit head that `ollin duties list` shows
    #[arg(long, value_name = "HASH", value_parser = parse_hash)]
    pub(crate) head: Option<[u8; 32]>,
    /// A rollup for which one of the paths must be an interchange file. Repeatable. An audit always covers every rollup
    #[arg(long = "rollup", value_name = "ADDRESS")]
    pub(crate) rollups: Vec<AddressList>,
    /// Print the findings as JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// The arguments of `ollin duties missed`.
#[derive(Debug, Args)]
pub struct MissedArgs {
    /// Show only the duties of this attester
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) attester: Option<AddressArgument>,
    #[command(flatten)]
    pub(crate) source: SourceArgs,
}

/// The arguments of `ollin duties next`.
#[derive(Debug, Args)]
pub struct NextDutiesArgs {
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
}

/// The arguments of `ollin attester add`.
#[derive(Debug, Args)]
pub struct AddAttesterArgs {
    /// The attesters' addresses. Every replica's keystore must hold their keys, unless --drop-in is given
    #[arg(value_name = "ATTESTER", required_unless_present = "keystore")]
    pub(crate) attesters: Vec<AddressList>,
    /// Add the attesters of this keystore file or folder that the cluster does not know yet. Only their addresses are sent
    #[arg(long, value_name = "PATH")]
    pub(crate) keystore: Option<PathArgument>,
    /// Interchange file from the cluster that released the attester, or from the official nodes' table. Nothing is signed at or
    /// below the attester's stop line in that file
    #[arg(long, value_name = "FILE", value_parser = PathArgument::input())]
    pub(crate) after: Option<PathArgument>,
    /// Register the attester as drop-in, so that official nodes perform its duties
    #[arg(long)]
    pub(crate) drop_in: bool,
    /// Release family of the official nodes, 4.x or 5/6. Needed if it cannot be detected from the rollup. It cannot be changed
    /// later
    #[arg(long, requires = "drop_in")]
    pub(crate) family: Option<Family>,
    /// Override a refusal by its code: `unheard` (the attester's signing history is unknown) or `at_work` (its key has recently
    /// signed elsewhere). Repeatable
    #[arg(long, value_name = "WORD", requires = "drop_in")]
    pub(crate) accept: Vec<AcceptedRisk>,
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
}

/// The arguments of `ollin attester release`.
#[derive(Debug, Args)]
pub struct ReleaseArgs {
    /// The addresses of the attesters to release
    #[arg(value_name = "ATTESTER", required = true)]
    pub(crate) attesters: Vec<AddressList>,
    /// The last slot in which this cluster may still sign for the attesters, as a slot of the cluster's first rollup. Defaults to
    /// the latest slot that may already have begun
    #[arg(long, value_name = "SLOT")]
    pub(crate) last_slot: Option<u64>,
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
}

/// The arguments of `ollin attester unfreeze`.
#[derive(Debug, Args)]
pub struct UnfreezeArgs {
    /// The address of the attester
    pub(crate) attester: AddressArgument,
    /// The slot in which the key last signed outside this cluster, as `ollin status` shows it. The command is refused if that
    /// slot has changed since
    #[arg(long, value_name = "SLOT")]
    pub(crate) last_seen: u64,
    /// An explanation of who else held the key and why they no longer do. It is recorded in the audit
    #[arg(long, value_name = "TEXT")]
    pub(crate) reason: String,
    #[command(flatten)]
    pub(crate) admin: AdminAccess,
}

fn parse_hash(text: &str) -> Result<[u8; 32], hex::FromHexError> {
    let mut hash = [0; 32];
    hex::decode_to_slice(text.strip_prefix("0x").unwrap_or(text), &mut hash)?;
    Ok(hash)
}
