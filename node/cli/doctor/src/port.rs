//! Checks this replica's listening ports, its connections to and from the other replicas, and its external address.

#![allow(clippy::disallowed_methods, reason = "the kernel writes the files in /proc")]

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use ollin_consensus::{ReplicaAddress, format_error_chain};
use ollin_drop_in::PortsConfig;
use ollin_schema::view::ClusterStatus;
use ollin_text::{counted, counted_as};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::{TcpStream, ToSocketAddrs};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::certificate::{ClusterDirectoryContents, is_pinned};
use crate::check_code::{CheckCode, Severity};
use crate::replica;
use crate::report::CheckResult;
use crate::settings::DoctorSettings;

/// The timeout for a connection. It allows for the handshakes of TCP and TLS at round trips of 2 s.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);
/// The number of times that the doctor polls for a connection from another replica before it reports that there is none. The
/// polls span several of the health reports that replicas send each other.
const INBOUND_POLLS: u32 = 10;
const INBOUND_POLL_INTERVAL: Duration = Duration::from_millis(300);
/// The code for `TCP_ESTABLISHED` in the kernel's socket table.
const ESTABLISHED: &str = "01";

pub(crate) async fn examine(
    settings: &DoctorSettings,
    cluster: &ClusterDirectoryContents,
    status: Option<&ClusterStatus>,
) -> Vec<CheckResult> {
    let Some(listen) = settings.cluster_listen else {
        return vec![CheckCode::ClusterFiles.with_message(format!("{} in cluster.json has no port", cluster.own.address))];
    };
    // Skip replicas that are no longer members, because `cluster.json` still lists them.
    let members = status.map_or(&[][..], |status| &status.members);
    let others = cluster.others.iter().filter(|other| members.is_empty() || members.iter().any(|member| member.id == other.id));
    let mut lines = join_all(others.map(|other| check_outbound(other, cluster))).await;
    if status.is_none() {
        let official = settings
            .ports
            .iter()
            .flat_map(|ports| [ports.database_port, ports.signer_port].map(|port| Some(SocketAddr::new(ports.listen, port?))));
        lines.extend(
            join_all([settings.public, settings.admin, listen].into_iter().chain(official.flatten()).map(check_port_is_free))
                .await,
        );
        return lines;
    }
    if !lines.is_empty() {
        let running = lines.iter().filter(|line| line.verdict == Severity::Ok).count();
        lines.push(check_inbound(listen, &cluster.own, running).await);
    }
    if let Some(ip) = settings.external_ip {
        let address = SocketAddr::new(ip, settings.public.port());
        lines.push(match replica::fetch_status(address, settings.replica).await {
            Some(_) => CheckResult::ok("ports", format!("{address} (P2P_IP) leads to this replica, seen from this host")),
            None => CheckCode::OutsideUntold
                .with_message(format!("{address} (P2P_IP) does not lead back here; many routers allow no such loop")),
        });
    }
    lines
}

/// Validates the secrets and the certificate of the ports for official nodes, with the same checks as at startup.
pub(crate) fn check_official_ports(ports: &PortsConfig) -> CheckResult {
    match ports.check() {
        Ok(()) => CheckResult::ok("ports", format!("the ports for official nodes may listen on {}", ports.listen)),
        Err(error) => CheckCode::PortsRefused.with_message(format_error_chain(&error)),
    }
}

/// Returns the address at which this host can connect to a listener on `address`. An unspecified IP is replaced with loopback.
pub(crate) fn local(mut address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() {
        address.set_ip(if address.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
    }
    address
}

/// Checks that nothing listens at `address`, by trying to connect. Binding could take the port away from a replica that is just
/// starting.
async fn check_port_is_free(address: SocketAddr) -> CheckResult {
    // A listener on `[::]` also needs the port for IPv4.
    let ipv4 = (address.ip() == Ipv6Addr::UNSPECIFIED).then(|| SocketAddr::from((Ipv4Addr::LOCALHOST, address.port())));
    match connect(Vec::from_iter(ipv4.into_iter().chain([local(address)])).as_slice()).await {
        Ok(_) => CheckCode::PortTaken.with_message(format!("something listens at {address}, and this replica does not answer")),
        Err(_) => CheckResult::ok("ports", format!("nothing else listens at {address}")),
    }
}

async fn check_outbound(other: &ReplicaAddress, cluster: &ClusterDirectoryContents) -> CheckResult {
    let who = format!("replica {} at {}", other.id, other.address);
    let shown = async { timeout(CONNECT_TIMEOUT, verify_certificate(connect(&other.address).await?, other, cluster)).await? };
    match shown.await {
        Ok(()) => CheckResult::ok("ports", format!("{who} answers with its certificate")),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            CheckCode::PeerForeign.with_message(format!("a different server answers in place of {who}: {error}"))
        }
        Err(error) => CheckCode::PeerUnreachable.with_message(format!("{who} cannot be reached: {error}")),
    }
}

/// Verifies that the server on `stream` presents the certificate that `cluster.json` lists for `other`. No client certificate is
/// needed, because in TLS 1.3 the server authenticates before it learns that the client has none.
async fn verify_certificate(stream: TcpStream, other: &ReplicaAddress, cluster: &ClusterDirectoryContents) -> io::Result<()> {
    let config = ClientConfig::builder_with_provider(ollin_http::crypto_provider().into());
    let config = config.with_protocol_versions(&[&rustls::version::TLS13]).map_err(io::Error::other)?;
    let config = config.with_root_certificates(Arc::clone(&cluster.authority)).with_no_client_auth();
    let name = ServerName::try_from(format!("replica-{}.ollin.internal", other.id)).map_err(io::Error::other)?;
    let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await?;
    match stream.get_ref().1.peer_certificates() {
        Some([certificate, ..]) if is_pinned(certificate, other) => Ok(()),
        _ => Err(io::Error::new(io::ErrorKind::InvalidData, "its certificate is not the one in cluster.json")),
    }
}

/// Checks that other replicas can reach this replica, by counting the established connections to its cluster port.
///
/// Any such connection is assumed to come from a member, because members keep their connections open and other clients are
/// disconnected within seconds. The source address cannot identify the member behind NAT.
async fn check_inbound(listen: SocketAddr, own: &ReplicaAddress, others_running: usize) -> CheckResult {
    let port = listen.port();
    for _ in 0..INBOUND_POLLS {
        match connections_to(port) {
            Ok(0) if others_running > 0 => tokio::time::sleep(INBOUND_POLL_INTERVAL).await,
            Ok(0) | Err(_) => {
                return CheckCode::InboundUntold
                    .with_message(format!("cannot determine whether the other replicas reach {}", own.address));
            }
            Ok(count) => {
                return CheckResult::ok("ports", format!("port {port} is reached: {} came in", counted(count, "connection")));
            }
        }
    }
    let others = counted_as(others_running, "other replica runs", "other replicas run");
    let message = format!("{others}, and none gets through {} to port {port}", own.address);
    CheckCode::NoInbound.with_message(match own.address.parse::<SocketAddr>() {
        Ok(own) if own.is_ipv6() != listen.is_ipv6() && listen.ip() != Ipv6Addr::UNSPECIFIED => {
            format!(
                "{message}: this replica listens on {listen}, which is another IP version; set OLLIN_CLUSTER_LISTEN=[::]:{port}"
            )
        }
        Ok(_) | Err(_) => message,
    })
}

fn connections_to(port: u16) -> io::Result<usize> {
    // The `tcp6` table is missing on a kernel without IPv6.
    let table = std::fs::read_to_string("/proc/net/tcp")? + &std::fs::read_to_string("/proc/net/tcp6").unwrap_or_default();
    let end = format!(":{port:04X}");
    let is_inbound =
        |row: &&str| matches!(Vec::from_iter(row.split_whitespace())[..], [_, own, _, ESTABLISHED, ..] if own.ends_with(&end));
    Ok(table.lines().filter(is_inbound).count())
}

pub(crate) async fn connect(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    timeout(CONNECT_TIMEOUT, ollin_tcp::connect(address)).await?
}
