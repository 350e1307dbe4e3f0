//! The `ollin doctor` command. It loads the settings of `ollin start` and passes them to the checks.

use std::fs::File;
use std::io::{ErrorKind, Read};
use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use ollin_config::{Modules, NodeConfig, P2pConfig, SettingFlags, StartRequest};
use ollin_p2p::{NodeRecord, PeerKey};
use secrecy::zeroize::Zeroizing;

use crate::{DiskRequirements, DoctorSettings, ListedPeer, P2pCheckSettings, RollupSettings};

/// Maximum number of bytes read from the peer key file. `ollin start` uses the same limit.
const MAX_KEY_FILE_BYTES: u64 = 1024;

/// The arguments of `ollin doctor`.
#[derive(Debug, clap::Args)]
pub struct DoctorArgs {
    #[command(flatten)]
    output: crate::OutputArgs,
    /// Same as for `start`: --node without --sequencer examines a replica that only signs
    #[arg(long)]
    node: bool,
    /// Examine a replica that builds blocks. This is the default if neither --node nor --sequencer is given
    #[arg(long)]
    sequencer: bool,
    /// TOML file with settings [env: OLLIN_CONFIG]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    settings: SettingFlags,
}

/// Runs the doctor's checks on this host. Invalid settings are reported as findings, like any other problem.
pub async fn run(arguments: &DoctorArgs) -> ExitCode {
    let modules = Modules { node: true, archiver: true, sequencer: arguments.sequencer || !arguments.node };
    let request = StartRequest { modules, file: arguments.config.clone(), flags: arguments.settings.clone() };
    let loaded = NodeConfig::resolve(&request, &ollin_config::environment()).await;
    let loaded = loaded.map(settings).map_err(|error| error.faults.iter().map(ToString::to_string).collect());
    crate::examine_and_print(loaded, &arguments.output).await
}

fn settings(config: NodeConfig) -> DoctorSettings {
    let rollup = config.l1.map(|l1| RollupSettings { l1: l1.client(), address: l1.rollup_address, genesis: l1.genesis });
    DoctorSettings {
        replica: config.cluster.replica,
        data_directory: config.data_directory,
        disk: DiskRequirements::from_timers(config.cluster.timers),
        keystore: config.keystore_path,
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
    let mut content = Zeroizing::new(Vec::new());
    match File::open(path).and_then(|file| file.take(MAX_KEY_FILE_BYTES).read_to_end(&mut content)) {
        Ok(_) => {
            let error = String::from_utf8_lossy(&content).parse::<PeerKey>().err()?;
            Some(format!("{} holds no peer key: {error}", path.display()))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        Err(error) => Some(format!("the peer key's file {} cannot be read: {error}", path.display())),
    }
}
