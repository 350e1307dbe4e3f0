//! Checks the replica's p2p setup: its peer key, its ports and its peers.

#![allow(clippy::disallowed_methods, reason = "the kernel writes the files in /proc")]

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};

use futures::{StreamExt, stream};
use ollin_schema::view::P2pSection;
use ollin_text::counted;

use crate::check_code::CheckCode;
use crate::port::{connect, local};
use crate::report::CheckResult;
use crate::settings::{ListedPeer, P2pCheckSettings};

const SUBJECT: &str = "p2p";
/// The maximum number of trusted, private and preferred peers from the settings that the doctor dials at once. Each connection
/// takes a file descriptor.
const MAX_DIALS: usize = 64;

/// The replica's p2p state, which determines what the p2p checks expect to find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum P2pState {
    /// The replica is not running, or is running without p2p.
    Absent,
    /// The replica is running with p2p enabled.
    Joined { peers: u64 },
}

/// Checks the replica's p2p identity key, its p2p ports and its peers. `section` is the p2p section of the replica's status, or
/// `None` if the replica is not running.
pub(crate) async fn examine(settings: &P2pCheckSettings, section: Option<&P2pSection>) -> Vec<CheckResult> {
    let mut lines = Vec::from_iter(settings.key_fault.as_ref().map(|fault| CheckCode::PeerKeyUnusable.with_message(fault)));
    let participation = match section {
        Some(section) if section.in_use => P2pState::Joined { peers: section.peers.unwrap_or(0) as u64 },
        Some(section) => {
            let reason = section.reason.as_deref().unwrap_or("it gives no reason");
            lines.push(CheckCode::P2pNotServed.with_message(format!("the replica runs without p2p: {reason}")));
            P2pState::Absent
        }
        None => P2pState::Absent,
    };
    lines.extend(ports(settings, participation).await);
    lines.extend(stream::iter(&settings.listed).map(listed_peer).buffered(MAX_DIALS).collect::<Vec<_>>().await);
    lines.extend(peers(settings, participation));
    lines
}

/// Checks the p2p ports without binding them. Binding could take a port away from a replica that is just starting.
async fn ports(settings: &P2pCheckSettings, participation: P2pState) -> Vec<CheckResult> {
    let mut lines = vec![match settings.tcp {
        Some(address) => port(&format!("TCP {address}"), Ok(connect(local(address.into())).await.is_ok()), participation),
        None => CheckResult::ok(SUBJECT, "no TCP port is needed: without P2P_IP or P2P_QUERY_FOR_IP this replica only dials out"),
    }];
    lines.extend(settings.udp.map(|address| port(&format!("UDP {address}"), is_udp_bound(address), participation)));
    if let Some(address) = settings.external.filter(|_| participation != P2pState::Absent) {
        lines.push(match connect(address).await {
            Ok(_) => CheckResult::ok(SUBJECT, format!("the announced address {address} accepts TCP connections from this host")),
            Err(error) => CheckCode::P2pPortUntold.with_message(format!(
                "the announced address {address} does not lead back here: {error}; many routers allow no such loop"
            )),
        });
    }
    lines
}

fn port(name: &str, is_bound: io::Result<bool>, participation: P2pState) -> CheckResult {
    match (is_bound, participation) {
        (Ok(false), P2pState::Absent) => CheckResult::ok(SUBJECT, format!("{name} is free")),
        (Ok(true), P2pState::Absent) => {
            CheckCode::P2pPortTaken.with_message(format!("{name} is in use, and this replica does not report that it serves p2p"))
        }
        (Ok(true), P2pState::Joined { .. }) => CheckResult::ok(SUBJECT, format!("{name} is served")),
        (Ok(false), P2pState::Joined { .. }) => {
            CheckCode::P2pNotServed.with_message(format!("the replica runs with p2p, and nothing listens at {name}"))
        }
        (Err(error), _) => CheckCode::P2pPortUntold.with_message(format!("cannot determine whether {name} is in use: {error}")),
    }
}

/// Checks in the kernel's socket tables whether a bound UDP socket conflicts with `address`. UDP has no handshake that would
/// reveal a listener.
fn is_udp_bound(address: SocketAddrV4) -> io::Result<bool> {
    // The `udp6` table is missing on a kernel without IPv6.
    let table = std::fs::read_to_string("/proc/net/udp")? + &std::fs::read_to_string("/proc/net/udp6").unwrap_or_default();
    let overlaps = |bound: SocketAddrV4| {
        bound.port() == address.port()
            && (bound.ip() == address.ip() || bound.ip().is_unspecified() || address.ip().is_unspecified())
    };
    Ok(table.lines().filter_map(bound_address).any(overlaps))
}

/// Parses the local address in a row of the kernel's socket table. IPv6 addresses are ignored except for `::`, which by default
/// also covers IPv4.
fn bound_address(row: &str) -> Option<SocketAddrV4> {
    let (ip, port) = row.split_whitespace().nth(1)?.split_once(':')?;
    let ip = match ip.len() {
        // The kernel prints the four bytes as one number in the host's byte order.
        8 => u32::from_str_radix(ip, 16).ok()?.to_ne_bytes().into(),
        _ => ip.bytes().all(|digit| digit == b'0').then_some(Ipv4Addr::UNSPECIFIED)?,
    };
    Some(SocketAddrV4::new(ip, u16::from_str_radix(port, 16).ok()?))
}

async fn listed_peer(ListedPeer { id, address }: &ListedPeer) -> CheckResult {
    let Some(address) = address else {
        return CheckCode::ListedPeerUnreachable.with_message(format!("the record of the listed peer {id} names no TCP address"));
    };
    match connect(address).await {
        Ok(_) => CheckResult::ok(SUBJECT, format!("the listed peer {id} at {address} accepts TCP connections")),
        Err(error) => {
            CheckCode::ListedPeerUnreachable.with_message(format!("the listed peer {id} at {address} cannot be reached: {error}"))
        }
    }
}

fn peers(settings: &P2pCheckSettings, participation: P2pState) -> Vec<CheckResult> {
    // A replica that has peers is fine even without a bootnode or a listed peer, because other nodes can dial it.
    if let P2pState::Joined { peers: peers @ 1.. } = participation {
        return vec![CheckResult::ok(SUBJECT, format!("this replica has {}", counted(peers, "peer")))];
    }
    let knows_nobody = settings.bootnodes == 0 && settings.listed.iter().all(|peer| peer.address.is_none());
    let lines = [
        knows_nobody.then(|| CheckCode::NobodyToDial.with_message("this replica knows no bootnode and no peer to dial")),
        (participation != P2pState::Absent).then(|| {
            CheckCode::NoPeers.with_message("this replica has no peer, and receives gossip only through the other replicas")
        }),
    ];
    lines.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, UdpSocket};

    use super::*;

    /// Returns the settings of a replica that knows one bootnode and opens no port.
    fn settings() -> P2pCheckSettings {
        P2pCheckSettings { tcp: None, udp: None, external: None, bootnodes: 1, listed: Vec::new(), key_fault: None }
    }

    /// Returns a socket address for a test that leaves its port unbound for a while. The loopback IP is derived from the process
    /// id and `host`, so that no other test can take the port in the meantime.
    fn address(host: u8) -> SocketAddrV4 {
        let [.., high, low] = std::process::id().to_be_bytes();
        SocketAddrV4::new(Ipv4Addr::new(127, high, low, host), 21_400)
    }

    fn with_peers(count: usize) -> P2pSection {
        P2pSection { in_use: true, peers: Some(count), ..P2pSection::default() }
    }

    async fn diagnoses(settings: &P2pCheckSettings, section: Option<&P2pSection>) -> Vec<CheckCode> {
        examine(settings, section).await.iter().filter_map(|line| line.code).collect()
    }

    #[tokio::test]
    async fn doctor_expects_p2p_ports_to_be_free_before_start_and_bound_while_running() {
        let (address, joined) = (address(201), with_peers(2));
        let settings = P2pCheckSettings { tcp: Some(address), udp: Some(address), external: Some(address), ..settings() };
        assert_eq!(diagnoses(&settings, None).await, []);
        assert_eq!(
            diagnoses(&settings, Some(&joined)).await,
            [CheckCode::P2pNotServed, CheckCode::P2pNotServed, CheckCode::P2pPortUntold]
        );

        let _sockets = (TcpListener::bind(address).unwrap(), UdpSocket::bind(address).unwrap());
        assert_eq!(diagnoses(&settings, None).await, [CheckCode::P2pPortTaken; 2]);
        assert_eq!(diagnoses(&settings, Some(&joined)).await, []);
    }

    #[test]
    fn a_bound_udp_port_conflicts_with_the_wildcard_address_but_not_with_another_ip() {
        let _socket = UdpSocket::bind(address(202)).unwrap();
        assert!(is_udp_bound(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, address(202).port())).unwrap());
        assert!(!is_udp_bound(address(203)).unwrap());
        assert_eq!(bound_address(&format!("7: {:032X}:9DD0", 0)), "0.0.0.0:40400".parse().ok());
        assert_eq!(bound_address(&format!("7: {:032X}:9DD0", 1)), None);
    }

    #[tokio::test]
    async fn each_listed_peer_that_cannot_be_dialled_is_reported() {
        let _listener = TcpListener::bind(address(204)).unwrap();
        let listed = [Some(address(204)), Some(address(205)), None].map(|address| ListedPeer { id: "peer".to_owned(), address });
        let settings = P2pCheckSettings { bootnodes: 0, listed: listed.into(), ..settings() };
        assert_eq!(diagnoses(&settings, None).await, [CheckCode::ListedPeerUnreachable; 2]);
    }

    #[tokio::test]
    async fn doctor_warns_of_missing_bootnodes_unless_the_replica_has_peers() {
        let settings = P2pCheckSettings { bootnodes: 0, ..settings() };
        assert_eq!(diagnoses(&settings, None).await, [CheckCode::NobodyToDial]);
        assert_eq!(diagnoses(&settings, Some(&with_peers(0))).await, [CheckCode::NobodyToDial, CheckCode::NoPeers]);
        assert_eq!(diagnoses(&settings, Some(&with_peers(1))).await, []);
    }

    #[tokio::test]
    async fn doctor_gives_one_diagnosis_for_a_replica_running_without_p2p() {
        let settings = P2pCheckSettings { tcp: Some(address(206)), ..settings() };
        assert_eq!(diagnoses(&settings, Some(&P2pSection::default())).await, [CheckCode::P2pNotServed]);
    }
}
