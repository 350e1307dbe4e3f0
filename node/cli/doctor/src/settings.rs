//! The doctor's input, which is the part of a replica's configuration that it checks.

use std::net::{IpAddr, SocketAddr, SocketAddrV4};
use std::path::PathBuf;
use std::time::Duration;

use ollin_drop_in::PortsConfig;
use ollin_l1::L1ClientConfig;
use ollin_protocol::genesis::GenesisSettings;
use ollin_protocol::units::ReplicaId;

use crate::sandbox::WrittenPath;

/// The settings of `ollin start` that the doctor can check against the host, the network and L1.
#[derive(Clone, Debug)]
pub struct DoctorSettings {
    /// The replica's id in `cluster.json`.
    pub replica: ReplicaId,
    /// The directory that holds the replica's stores.
    pub data_directory: PathBuf,
    /// The paths that the replica must be able to write.
    pub written_paths: Vec<WrittenPath>,
    pub disk: DiskRequirements,
    /// True if the replica is a witness (`OLLIN_WITNESS`).
    pub witness: bool,
    /// True if the replica is in drop-in mode and builds no blocks. Blobs, publisher funds and L2 tips are then not
    /// checked, because those nodes handle them.
    pub signs_only: bool,
    /// The settings of the database port and the signer port for official nodes. `None` if neither port is set.
    pub ports: Option<PortsConfig>,
    /// The path of the keystore. `None` on a witness, or if the keys stay on the official nodes.
    pub keystore: Option<PathBuf>,
    pub hardware_module: Option<ollin_keystore::ModuleSettings>,
    /// The network's name and its main settings, each with its origin. `None` if the replica takes no network's defaults.
    pub network: Option<String>,
    /// Warnings about the network's file, and about settings that are dangerous on a public chain.
    pub network_warnings: Vec<String>,
    /// The L1 and rollup settings. `None` on a witness that does not read L1.
    pub rollup: Option<RollupSettings>,
    /// The directory that holds `cluster.json` and the certificates.
    pub cluster_directory: PathBuf,
    /// The listen address for connections from other replicas. `None` if it should come from `cluster.json`, and cannot.
    pub cluster_listen: Option<SocketAddr>,
    pub public: SocketAddr,
    pub admin: SocketAddr,
    /// The file of the doctor's own flag `--api-key-file`.
    pub admin_key_file: Option<PathBuf>,
    /// The IP address at which other hosts reach this host (`P2P_IP`).
    pub external_ip: Option<IpAddr>,
    /// The p2p settings. `None` if the replica does not use p2p.
    pub p2p: Option<P2pCheckSettings>,
    /// The settings for running `bb`, or `None` if the replica verifies no proofs.
    pub verifier: Option<ollin_verifier::VerifierConfig>,
}

/// The addresses and peers of a replica in the p2p network.
#[derive(Clone, Debug)]
pub struct P2pCheckSettings {
    /// The TCP listen address. `None` if the replica only makes outbound connections.
    pub tcp: Option<SocketAddrV4>,
    /// The UDP listen address. `None` if discovery is off.
    pub udp: Option<SocketAddrV4>,
    /// The address that the replica announces to peers, which is `P2P_IP` with the broadcast port.
    pub external: Option<SocketAddrV4>,
    /// The number of bootnodes that discovery starts from.
    pub bootnodes: usize,
    /// The peers that the operator's settings name as trusted, private or preferred.
    pub listed: Vec<ListedPeer>,
    /// The reason why the file with the replica's p2p identity key cannot be used, or `None` if the file is valid or absent. The
    /// text never quotes the file's contents.
    pub key_fault: Option<String>,
}

/// A trusted, private or preferred p2p peer from the settings.
#[derive(Clone, Debug)]
pub struct ListedPeer {
    pub id: String,
    /// The TCP address, if the peer's record names one.
    pub address: Option<SocketAddrV4>,
}

/// The settings that identify the rollup that a replica serves.
#[derive(Clone, Debug)]
pub struct RollupSettings {
    /// The L1 endpoints and the registry address.
    pub l1: L1ClientConfig,
    /// The address of the rollup contract, or `None` if the settings do not name it directly.
    pub address: Option<alloy_primitives::Address>,
    /// The accounts that were funded in the rollup's genesis state.
    pub genesis: GenesisSettings,
}

#[derive(Clone, Copy, Debug)]
pub struct DiskRequirements {
    /// The longest acceptable time for one fsync.
    pub max_sync_time: Duration,
    /// The free space, in bytes, below which the replica leads only if no other replica can.
    pub recommended_free_bytes: u64,
    /// The free space, in bytes, below which the replica does not lead at all.
    pub min_free_bytes: u64,
}

impl DiskRequirements {
    /// The requirements of every replica. A sync may take as long as the pace makes up for, and the free-space thresholds equal
    /// those that determine a replica's fitness to lead.
    pub const OF_REPLICA: Self =
        Self { max_sync_time: Duration::from_secs(3), recommended_free_bytes: 1 << 30, min_free_bytes: 128 << 20 };
}
