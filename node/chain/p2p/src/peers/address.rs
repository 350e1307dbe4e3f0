//! Limits the share of this node's peers that one IP address or one subnet can have.

use std::net::Ipv4Addr;

/// The maximum number of connections with one public IP address.
pub(crate) const CONNECTIONS_PER_ADDRESS: usize = 8;
/// The number of connections that a subnet may have however low the peer limit is.
const MIN_CONNECTIONS_PER_SUBNET: usize = 4;

/// The maximum number of peers at one public IP address, and in one public /24 subnet.
#[derive(Clone, Copy, Debug)]
pub(super) struct AddressLimits {
    per_address: usize,
    per_subnet: usize,
}

impl AddressLimits {
    /// Returns the limits on connections in both directions. A subnet gets a tenth of the peer limit.
    pub(super) fn of_connections(max_peers: usize) -> Self {
        Self { per_address: CONNECTIONS_PER_ADDRESS, per_subnet: (max_peers / 10).max(MIN_CONNECTIONS_PER_SUBNET) }
    }

    /// Returns the limits on discovered peers. They are twice those on connections, because some peers are unreachable.
    pub(super) fn of_candidates(max_peers: usize) -> Self {
        let Self { per_address, per_subnet } = Self::of_connections(max_peers);
        Self { per_address: 2 * per_address, per_subnet: 2 * per_subnet }
    }

    /// Checks whether a peer at `ip` may be added to the peers at the addresses `others`.
    pub(super) fn allow(self, ip: Ipv4Addr, others: &[Ipv4Addr]) -> bool {
        !is_public(ip)
            || !self.is_address_full(ip, others)
                && others.iter().filter(|other| share_subnet(**other, ip)).count() < self.per_subnet
    }

    /// Checks whether the peers at the addresses `others` have reached the limit for the single address `ip`.
    pub(super) fn is_address_full(self, ip: Ipv4Addr, others: &[Ipv4Addr]) -> bool {
        others.iter().filter(|other| **other == ip).count() >= self.per_address
    }
}

/// Checks whether limits apply to an address. The ranges of local networks are exempt, because many nodes share an address or a
/// subnet there, and the internet does not route them.
pub(crate) const fn is_public(ip: Ipv4Addr) -> bool {
    // VPNs and container networks also use 100.64.0.0/10, 198.18.0.0/15 and 240.0.0.0/4.
    let is_overlay = matches!(ip.octets(), [100, 64..=127, ..] | [198, 18..=19, ..] | [240..=255, ..]);
    !(ip.is_private() || ip.is_loopback() || ip.is_link_local() || is_overlay)
}

/// Checks whether two addresses are in the same /24 subnet.
pub(crate) const fn share_subnet(one: Ipv4Addr, other: Ipv4Addr) -> bool {
    one.to_bits() >> 8 == other.to_bits() >> 8
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv6Addr, SocketAddr};

    use discv5::Enr;

    use super::*;
    use crate::identity::{NodeRecord, PeerKey};

    #[test]
    fn the_ranges_of_local_networks_are_unlimited_and_the_ranges_next_to_them_are_limited() {
        let is_unlimited = |(first, second)| {
            let ip = Ipv4Addr::new(first, second, 0, 1);
            AddressLimits::of_connections(100).allow(ip, &[ip; 50])
        };
        let local = [(10, 0), (100, 64), (100, 127), (127, 0), (169, 254), (172, 31), (192, 168), (198, 18), (198, 19), (240, 0)];
        assert_eq!(local.map(is_unlimited), [true; 10]);
        assert_eq!([(100, 63), (100, 128), (169, 253), (172, 32), (198, 17), (198, 20)].map(is_unlimited), [false; 6]);
    }

    #[test]
    fn an_ipv6_or_ipv4_mapped_address_cannot_bypass_the_limits_because_it_is_never_dialled() {
        let key = PeerKey::generate().record_key();
        for ip in [Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1), Ipv4Addr::new(203, 0, 113, 1).to_ipv6_mapped()] {
            let mut enr = Enr::builder().tcp4(1).build(&key).unwrap();
            enr.set_tcp_socket(SocketAddr::from((ip, 1)), &key).unwrap();
            assert_eq!(NodeRecord::try_from(enr).unwrap().tcp_address(), None);
        }
    }
}
