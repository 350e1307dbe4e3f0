//! Chooses the address on which a replica listens for the other replicas.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use anyhow::Context;
use ollin_consensus::ClusterFile;
use socket2::{Domain, Socket, Type};

use crate::section::ClusterConfig;

/// The IP versions that a listener on `[::]` receives on this host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ipv6Support {
    /// The kernel has no IPv6, so there can be no such listener.
    Missing,
    /// The listener gets no IPv4 connections, because `net.ipv6.bindv6only` is set.
    Separate,
    DualStack,
}

impl ClusterConfig {
    /// Returns the address on which this replica listens for the others. Unless `OLLIN_CLUSTER_LISTEN` sets it, it covers all
    /// interfaces, with the port and the IP version of this replica's address in `cluster.json`.
    ///
    /// # Errors
    /// If `cluster.json` cannot be read, or has no address for this replica.
    pub fn listen_address(&self) -> anyhow::Result<SocketAddr> {
        if let Some(listen) = self.listen {
            return Ok(listen);
        }
        let path = self.directory.join("cluster.json");
        let file = ClusterFile::load(&path)?;
        let own = file.replica(self.replica);
        let own = own.with_context(|| format!("OLLIN_REPLICA_ID is {}, expected an id in {}", self.replica, path.display()))?;
        all_interfaces(&own.address, Ipv6Support::detect())
            .with_context(|| format!("{} in {}: no port", own.address, path.display()))
    }
}

impl Ipv6Support {
    fn detect() -> Self {
        match Socket::new(Domain::IPV6, Type::STREAM, None).and_then(|socket| socket.only_v6()) {
            Ok(false) => Self::DualStack,
            Ok(true) => Self::Separate,
            Err(_) => Self::Missing,
        }
    }
}

/// Returns the listen address for a replica that the others reach at `address`. A host name may resolve to either IP version, and
/// differently for each replica, so it gets both.
fn all_interfaces(address: &str, support: Ipv6Support) -> Option<SocketAddr> {
    let (host, port) = address.rsplit_once(':')?;
    let is_ipv6 = match support {
        Ipv6Support::Missing => false,
        Ipv6Support::Separate => host.contains(':'),
        Ipv6Support::DualStack => host.parse::<Ipv4Addr>().is_err(),
    };
    let ip: IpAddr = if is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    Some(SocketAddr::new(ip, port.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_listen_address_matches_the_ip_version_of_the_advertised_address() {
        for (address, support, listen) in [
            ("[2001:db8::1]:7000", Ipv6Support::DualStack, "[::]:7000"),
            ("[fe80::1%2]:7000", Ipv6Support::Separate, "[::]:7000"),
            ("one.example:7000", Ipv6Support::DualStack, "[::]:7000"),
            ("one.example:7000", Ipv6Support::Separate, "0.0.0.0:7000"),
            ("one.example:7000", Ipv6Support::Missing, "0.0.0.0:7000"),
            ("192.0.2.1:7000", Ipv6Support::DualStack, "0.0.0.0:7000"),
        ] {
            assert_eq!(all_interfaces(address, support), listen.parse().ok(), "{address}");
        }
    }

    #[test]
    fn an_ipv6_address_may_have_brackets() {
        assert_eq!(["[::]", "::"].map(crate::parse::ip), [Ok(Ipv6Addr::UNSPECIFIED.into()), Ok(Ipv6Addr::UNSPECIFIED.into())]);
    }
}
