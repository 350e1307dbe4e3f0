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
            || others.iter().filter(|other| **other == ip).count() < self.per_address
                && others.iter().filter(|other| share_subnet(**other, ip)).count() < self.per_subnet
    }
}

/// Checks whether limits apply to an address. Private and loopback addresses are exempt, because many nodes share such an address
/// on a local network or behind a container's gateway.
pub(crate) const fn is_public(ip: Ipv4Addr) -> bool {
    !ip.is_private() && !ip.is_loopback()
}

/// Checks whether two addresses are in the same /24 subnet.
pub(crate) const fn share_subnet(one: Ipv4Addr, other: Ipv4Addr) -> bool {
    one.to_bits() >> 8 == other.to_bits() >> 8
}
