//! The database and signer ports of a cluster in drop-in mode. All replicas share one host name, and serve the same ports on
//! different addresses.

use std::net::{Ipv4Addr, SocketAddr};

use alloy::primitives::keccak256;

use super::TestCluster;
use crate::drop_in::{NodeAccess, SIGNATURES_FILE};

/// The names under which official nodes can log in to the test cluster. Each has a password in the cluster's secrets file.
const NODES: [&str; 3] = ["node-1", "node-2", "node-3"];

/// The ports at which nodes reach the replicas, and the name of the database.
#[derive(Debug, Default)]
pub(super) struct NodePorts {
    pub(super) database_port: u16,
    pub(super) signer_port: Option<u16>,
    pub(super) database: String,
}

impl TestCluster {
    /// Returns the connection settings for `node` (`node-1`, `node-2` or `node-3`), which tries the given replicas in order.
    pub fn access(&self, node: &str, replicas: &[u64]) -> NodeAccess {
        NodeAccess {
            hosts: replicas.iter().map(|id| self.host(*id)).collect(),
            database_port: self.node_ports.database_port,
            signer_port: self.node_ports.signer_port,
            user: node.to_owned(),
            secret: secret(node),
            database: self.node_ports.database.clone(),
            authority: Some(self.directory.join("cluster/ca.pem")),
            client_name: "",
            signatures_file: Some(self.directory.join(SIGNATURES_FILE)),
        }
    }

    /// Returns the address on which a replica serves its database and signer ports.
    pub fn host(&self, id: u64) -> Ipv4Addr {
        let own = self.placement.host(id);
        if own.is_loopback() { Ipv4Addr::new(127, 0, 0, 10 + u8::try_from(id).expect("the id is small")) } else { own }
    }

    /// Returns the addresses of a replica's public, admin, cluster, database and signer ports.
    pub fn addresses(&self, id: u64) -> Vec<SocketAddr> {
        let ports = self.replica(id).ports();
        let own = [ports.public, ports.admin, ports.cluster].map(|port| (ports.host, port));
        let for_nodes = [Some(self.node_ports.database_port), self.node_ports.signer_port]
            .into_iter()
            .flatten()
            .map(|port| (self.host(id), port));
        own.into_iter().chain(for_nodes).map(SocketAddr::from).collect()
    }
}

/// Returns the contents of the secrets file.
pub(super) fn secrets() -> String {
    NODES.map(|node| format!("{node} {}\n", secret(node))).concat()
}

fn secret(node: &str) -> String {
    alloy::hex::encode(keccak256(node))
}
