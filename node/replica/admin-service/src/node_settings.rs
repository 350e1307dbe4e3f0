//! The settings that `ollin cluster create` prints for official nodes and their companions.

use std::net::SocketAddr;

use ollin_consensus::{ClusterView, MemberKind, MemberView};
use ollin_drop_in::{CompanionConfig, PortsConfig, database_name};
use ollin_schema::CompanionSetup;

/// Returns the database URL that connects an official node directly to this replica, or `None` without a database port. The URL
/// sets a `query_timeout` that is longer than the port ever takes to answer a statement.
pub(crate) fn database_url(ports: &PortsConfig, view: &ClusterView) -> Option<String> {
    let port = ports.database_port?;
    let own = view.members.iter().find(|member| member.id == view.replica).map(host);
    let address = match own.filter(|_| !ports.listen.is_loopback()) {
        Some(host) => format!("{host}:{port}"),
        None => SocketAddr::new(ports.listen, port).to_string(),
    };
    let tls = if ports.certificate.is_some() { "sslmode=verify-full&" } else { "" };
    Some(format!("postgresql://NAME:SECRET@{address}/{}?{tls}query_timeout=4000", database_name(&view.cluster_id)))
}

/// Returns the settings for a companion and its official node. Assumes that all replicas use the same port numbers as this
/// replica.
///
/// Returns `None` if the ports have no certificate. They then listen on loopback, so a companion could reach no other replica.
pub(crate) fn companion(ports: &PortsConfig, view: &ClusterView) -> Option<CompanionSetup> {
    let database_port = ports.database_port.filter(|_| ports.certificate.is_some())?;
    let mut hosts: Vec<&str> = view.members.iter().filter(|member| member.kind == MemberKind::Full).map(host).collect();
    hosts.sort_unstable();
    hosts.dedup();
    let database = database_name(&view.cluster_id);
    let mut settings =
        vec![format!("OLLIN_REPLICA_HOSTS={}", hosts.join(",")), format!("OLLIN_REPLICA_DATABASE_PORT={database_port}")];
    settings.extend(ports.signer_port.map(|port| format!("OLLIN_REPLICA_SIGNER_PORT={port}")));
    settings.push(format!("OLLIN_DATABASE_NAME={database}"));
    settings.extend(["OLLIN_PORTS_AUTHORITY=ca.pem", "OLLIN_PORTS_SECRET_FILE=secret"].map(String::from));
    let signer_url =
        |path| ports.signer_port.map(|_| format!("http://127.0.0.1:{}/{path}", CompanionConfig::DEFAULT_SIGNER_PORT));
    Some(CompanionSetup {
        settings,
        database_url: format!("postgresql://NAME:SECRET@127.0.0.1:{}/{database}", CompanionConfig::DEFAULT_DATABASE_PORT),
        signer_token_url: signer_url("TOKEN"),
        signer_url: signer_url("SECRET"),
    })
}

fn host(member: &MemberView) -> &str {
    member.address.rsplit_once(':').map_or(&member.address, |(host, _)| host)
}
