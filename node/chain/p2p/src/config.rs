//! The settings of this node's p2p network.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use crate::identity::NodeRecord;

/// The addresses, peers and limits of this p2p node. The fields have the same meaning as the official `P2P_*` settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkConfig {
    /// The local address on which the TCP and UDP ports listen.
    pub listen: SocketAddrV4,
    /// The IP address at which other nodes reach this node.
    pub external_ip: Option<Ipv4Addr>,
    /// The port at which other nodes reach this node.
    pub external_port: u16,
    /// True if the external address is learned through discovery when `external_ip` is not set.
    pub learns_ip: bool,
    /// The maximum number of peers. Surplus peers are disconnected, except for the trusted and private peers that the operator
    /// has configured.
    pub max_peers: usize,
    /// The peers that the operator has configured as trusted or private. They are always dialled, and never disconnected for a
    /// low score or because of the peer limit.
    pub listed: Vec<NodeRecord>,
    /// The operator's configured peers that are sent every gossip message directly, even if they are not in the gossip mesh. Each
    /// of them must configure this node as preferred too.
    pub preferred: Vec<NodeRecord>,
    /// The discv5 settings, or `None` if discovery is disabled.
    pub discovery: Option<DiscoveryConfig>,
    pub mesh: MeshConfig,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiscoveryConfig {
    /// The nodes through which discovery first joins the network.
    pub bootnodes: Vec<NodeRecord>,
    /// True if bootnodes are also dialled as regular peers.
    pub dials_bootnodes: bool,
    /// True if bootnodes whose record names a different network are skipped.
    pub checks_bootnodes: bool,
    /// The interval between two searches for peers.
    pub interval: Duration,
    /// True if the routing table limits the number of nodes per subnet. The limit does not suit a local network, where all nodes
    /// share one subnet.
    pub limits_subnets: bool,
}

/// The size and heartbeat interval of the gossipsub mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MeshConfig {
    /// The target number of peers in each topic's mesh.
    pub target: usize,
    /// The mesh size below which peers are added.
    pub low: usize,
    /// The mesh size above which peers are removed.
    pub high: usize,
    /// The number of peers outside the mesh that are sent the ids of new messages.
    pub lazy: usize,
    /// The interval between two rounds of mesh maintenance.
    pub heartbeat: Duration,
}

impl NetworkConfig {
    /// Checks whether this node can advertise an address to other nodes. If not, it makes only outbound connections.
    pub const fn accepts_connections(&self) -> bool {
        self.external_ip.is_some() || self.learns_ip
    }

    /// Returns the settings for a node that listens on the loopback address and has discovery disabled.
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
