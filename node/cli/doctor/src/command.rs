//! The `ollin doctor` command. It loads the settings of `ollin start` and passes them to the checks.

use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use ollin_config::{Modules, NodeConfig, P2pConfig, SettingFlags, StartRequest};
use ollin_console::path::PathArgument;
use ollin_p2p::{NodeRecord, PeerKey};

use crate::{DiskRequirements, DoctorSettings, ListedPeer, P2pCheckSettings, RollupSettings, WrittenPath};

/// The arguments of `ollin doctor`.
#[derive(Debug, clap::Args)]
pub struct DoctorArgs {
    #[command(flatten)]
    output: crate::OutputArgs,
    /// Same as for `start`: --node without --sequencer examines a drop-in replica
    #[arg(long)]
    node: bool,
    /// Examine a replica that builds blocks. This is the default if neither --node nor --sequencer is given
    #[arg(long)]
    sequencer: bool,
    /// TOML file with settings [env: OLLIN_CONFIG]
    #[arg(long, value_name = "FILE", value_parser = PathArgument::input())]
    config: Option<PathArgument>,
    /// File that holds the admin key, which the details of some warnings need [env: OLLIN_ADMIN_KEY_FILE]
    #[arg(long, value_name = "FILE", value_parser = PathArgument::input())]
    api_key_file: Option<PathArgument>,
    #[command(flatten)]
    settings: SettingFlags,
}

impl DoctorArgs {
    /// Checks whether a flag or a variable describes a replica on this machine. Otherwise a cluster's folder is examined.
    pub fn names_local_replica(&self) -> bool {
        let has_flags = self.node || self.sequencer || self.config.is_some() || self.settings != SettingFlags::default();
        has_flags || ["OLLIN_REPLICA_ID", "OLLIN_CONFIG"].into_iter().filter_map(std::env::var_os).any(|value| !value.is_empty())
    }

    pub const fn wants_json(&self) -> bool {
        self.output.json
    }
}

/// Runs the doctor's checks on this host. Invalid settings are reported as findings, like any other problem.
pub async fn run(arguments: &DoctorArgs) -> ExitCode {
    let modules = Modules { node: true, archiver: true, sequencer: arguments.sequencer || !arguments.node };
    let request = StartRequest { modules, file: arguments.config.clone().map(Into::into), flags: arguments.settings.clone() };
    let loaded = NodeConfig::resolve(&request, &ollin_config::environment()).await;
    let admin_key_file = arguments.api_key_file.clone().map(Into::into);
    let loaded = loaded
        .map(|config| settings(config, admin_key_file))
        .map_err(|error| error.faults.iter().map(ToString::to_string).collect());
    crate::examine_and_print(loaded, &arguments.output).await
}

fn settings(config: NodeConfig, admin_key_file: Option<PathBuf>) -> DoctorSettings {
    let written_paths = WrittenPath::all(&config);
    let rollup = config.l1.map(|l1| RollupSettings { l1: l1.client(), address: l1.rollup_address, genesis: l1.genesis });
    DoctorSettings {
        replica: config.cluster.replica,
        data_directory: config.data_directory,
        written_paths,
        disk: DiskRequirements::OF_REPLICA,
        keystore: config.keystore_path,
        hardware_module: config.hardware_module,
        network: config.network.summary,
        network_warnings: config.network.warnings,
        rollup,
        witness: config.cluster.witness,
        signs_only: config.signs_only,
        ports: config.ports,
        cluster_listen: config.cluster.listen_address().ok(),
        cluster_directory: config.cluster.directory,
        public: config.rpc.public,
        admin: config.rpc.admin,
        admin_key_file,
        external_ip: config.external_ip,
        p2p: config.p2p.as_ref().map(p2p),
        verifier: config.proofs.map(|proofs| proofs.verifier),
    }
}

fn p2p(P2pConfig { network, key, key_path }: &P2pConfig) -> P2pCheckSettings {
    let peer = |record: &NodeRecord| ListedPeer { id: record.peer_id().to_string(), address: record.tcp_address() };
    P2pCheckSettings {
        tcp: network.accepts_connections().then_some(network.listen),
        udp: network.discovery.is_some().then_some(network.listen),
        external: network.external_ip.map(|ip| SocketAddrV4::new(ip, network.external_port)),
        bootnodes: network.discovery.as_ref().map_or(0, |discovery| discovery.bootnodes.len()),
        listed: network.listed.iter().chain(&network.preferred).map(peer).collect(),
        key_fault: if key.is_some() { None } else { key_fault(key_path) },
    }
}

/// Returns the reason why the peer key file cannot be used, if there is one. A missing file is not a problem, because the replica
/// creates it at startup.
fn key_fault(path: &Path) -> Option<String> {
    PeerKey::load(path).err().map(|error| ollin_consensus::format_error_chain(&error))
}
