//! What the doctor is told of a replica.

use std::net::{IpAddr, SocketAddr, SocketAddrV4};
use std::path::PathBuf;
use std::time::Duration;

use ollin_consensus::Timers;
use ollin_drop_in::PortsConfig;
use ollin_l1::L1Config;
use ollin_protocol::genesis::GenesisSettings;
use ollin_protocol::units::ReplicaId;

/// Those of `ollin start` that can be held against the world.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Its id in `cluster.json`.
    pub replica: ReplicaId,
    /// Where it keeps its stores.
    pub data_directory: PathBuf,
    /// What it asks of that disk.
    pub disk: DiskNeeds,
    /// `OLLIN_WITNESS`.
    pub witness: bool,
    /// It builds nothing, so that blobs, funds and the tips of L2 are the official nodes' business.
    pub signs_only: bool,
    /// The ports for official nodes.
    pub ports: Option<PortsConfig>,
    /// `None` on a witness, and where the keys stay on official nodes.
    pub keystore: Option<PathBuf>,
    /// `None` on a witness that reads nothing of L1.
    pub rollup: Option<Rollup>,
    /// Holds `cluster.json` and the certificates.
    pub cluster_directory: PathBuf,
    /// Where it listens to the others, if not at its port in `cluster.json`.
    pub cluster_listen: Option<SocketAddr>,
    /// Its public port.
    pub public: SocketAddr,
    /// Its admin port.
    pub admin: SocketAddr,
    /// `P2P_IP`.
    pub external_ip: Option<IpAddr>,
    /// The p2p settings; `None` if the replica takes no part in that network.
    pub p2p: Option<P2p>,
}

/// The addresses and peers of a replica in the p2p network.
#[derive(Clone, Debug)]
pub struct P2p {
    /// The address of its TCP port; `None` if it only dials out.
    pub tcp: Option<SocketAddrV4>,
    /// The address of its UDP port; `None` if discovery is off.
    pub udp: Option<SocketAddrV4>,
    /// The address that it announces: `P2P_IP` with the broadcast port.
    pub external: Option<SocketAddrV4>,
    /// Number of bootnodes that discovery starts from.
    pub bootnodes: usize,
    /// The trusted, private and preferred peers.
    pub listed: Vec<ListedPeer>,
    /// The reason why an existing peer key file cannot be used. It never quotes the file.
    pub key_fault: Option<String>,
}

/// A peer that the settings name.
#[derive(Clone, Debug)]
pub struct ListedPeer {
    /// The peer id.
    pub id: String,
    /// The TCP address, if the peer's record names one.
    pub address: Option<SocketAddrV4>,
}

/// The rollup that a replica serves.
#[derive(Clone, Debug)]
pub struct Rollup {
    /// Endpoints and registry.
    pub l1: L1Config,
    /// Its address, where the settings name that.
    pub address: Option<alloy_primitives::Address>,
    /// Who was funded at its deployment.
    pub genesis: GenesisSettings,
}

/// What a replica asks of its disk.
#[derive(Clone, Copy, Debug)]
pub struct DiskNeeds {
    /// The longest sync.
    pub sync: Duration,
    /// With less free space it leads only if no other can.
    pub ample_bytes: u64,
    /// With less it does not lead.
    pub least_bytes: u64,
}

impl DiskNeeds {
    /// An election has to fit two syncs; the bounds of space are those of a leader's fitness.
    pub fn of(timers: Timers) -> Self {
        Self { sync: timers.election_timeout_min / 2, ample_bytes: 1 << 30, least_bytes: 128 << 20 }
    }
}
