//! The settings of one peer.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use crate::identity::NodeRecord;

/// The addresses and peers of this node, with the meaning of the official `P2P_*` settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkConfig {
    /// Address of the TCP and UDP ports.
    pub listen: SocketAddrV4,
    /// Address at which other nodes reach this one.
    pub external_ip: Option<Ipv4Addr>,
    /// Port at which other nodes reach this one.
    pub external_port: u16,
    /// Whether the external address is learned from discovery when none is given.
    pub learns_ip: bool,
    /// Number of peers above which unlisted ones are dropped.
    pub max_peers: usize,
    /// Trusted and private peers. They are always dialled, and never dropped for their score or to make room.
    pub listed: Vec<NodeRecord>,
    /// Listed peers that get every message directly, outside the mesh. They must list this node in the same way.
    pub preferred: Vec<NodeRecord>,
    /// Settings of discv5; `None` if discovery is off.
    pub discovery: Option<DiscoveryConfig>,
    /// Settings of gossipsub.
    pub mesh: MeshConfig,
}

/// The settings of peer discovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiscoveryConfig {
    /// The nodes that are asked first.
    pub bootnodes: Vec<NodeRecord>,
    /// Whether bootnodes are also dialled as peers.
    pub dials_bootnodes: bool,
    /// Whether bootnodes of another network are left out.
    pub checks_bootnodes: bool,
    /// Pause between two searches.
    pub interval: Duration,
    /// Whether the routing table limits the nodes of one subnet. On a local network all nodes share one.
    pub limits_subnets: bool,
}

/// The size and the pace of the gossip mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MeshConfig {
    /// Number of peers that each topic's mesh aims for.
    pub target: usize,
    /// Number below which peers are added to a mesh.
    pub low: usize,
    /// Number above which peers are removed from a mesh.
    pub high: usize,
    /// Number of peers outside the mesh that are told the ids of new messages.
    pub lazy: usize,
    /// Pause between two rounds of mesh maintenance.
    pub heartbeat: Duration,
}

impl NetworkConfig {
    /// Tells whether other nodes can learn an address of this one. If not, it only dials out.
    pub const fn accepts_connections(&self) -> bool {
        self.external_ip.is_some() || self.learns_ip
    }

    /// Returns the settings of a node on the loopback address that finds no peers by itself.
    pub fn on_loopback(port: u16, listed: Vec<NodeRecord>) -> Self {
        Self {
            listen: SocketAddrV4::new(Ipv4Addr::LOCALHOST, port),
            external_ip: Some(Ipv4Addr::LOCALHOST),
            external_port: port,
            learns_ip: false,
            max_peers: 100,
            listed,
            preferred: Vec::new(),
            discovery: None,
            mesh: MeshConfig::default(),
        }
    }
}

impl Default for MeshConfig {
    /// Returns the official defaults. Source: npm @aztec/p2p 4.1.2, `src/config.ts`.
    fn default() -> Self {
        Self { target: 8, low: 4, high: 12, lazy: 8, heartbeat: Duration::from_millis(700) }
    }
}
