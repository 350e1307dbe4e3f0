//! Checks that the addresses in a cluster's settings mean on the hosts what the operator intends.

use std::net::{IpAddr, SocketAddr};

use ollin_config::{LocalEndpoint, SettingNature};
use ollin_drop_in::PortsConfig;

use crate::assignment::{Assignment, SettingOrigin};
use crate::runtime::Runtime;
use crate::settings::Objection;

/// Checks an address on which a replica listens. An invalid address is left to the replica's reader.
pub(crate) fn check_listener(assignment: &Assignment, runtime: Runtime) -> Option<Objection> {
    let Assignment { variable, value, host, .. } = assignment;
    let parsed = value.parse().map(|socket: SocketAddr| socket.ip()).or(value.trim_matches(['[', ']']).parse::<IpAddr>());
    let ip = parsed.ok().filter(|ip| !ip.is_unspecified())?;
    let is_published = assignment.nature() == SettingNature::PublishedAddress;
    if ip.is_loopback() {
        let warning = format!("{variable} is {value}, which is on loopback, so no other host can connect: leave it out");
        let is_for_other_hosts = !is_published && variable != "OLLIN_ADMIN_LISTEN_ADDRESS";
        return is_for_other_hosts.then_some(Objection::Warning(warning));
    }
    let given = format!("{} gives {variable} the address {value}", assignment.place());
    Some(if !is_published && runtime == Runtime::Compose {
        Objection::Fault(format!(
            "{given}, but a container cannot listen on an address of its host: leave it out, and put the address before the port \
             under `ports` in each host's docker-compose.yml"
        ))
    } else if host.is_none() {
        Objection::Fault(format!("{given}, which cannot fit all hosts: use 0.0.0.0, or {}", assignment.remedy("ADDRESS")))
    } else {
        Objection::Advice(format!(
            "{variable} names one address of a host, so programs on that host must use it too, instead of 127.0.0.1"
        ))
    })
}

/// Returns a warning if the companions cannot reach the ports for official nodes.
pub(crate) fn companion_warning(PortsConfig { listen, .. }: &PortsConfig) -> Option<String> {
    let warning =
        format!("OLLIN_PORTS_LISTEN_ADDRESS is {listen}, which is on loopback, so no companion can connect: leave it out");
    listen.is_loopback().then_some(warning)
}

/// Returns the warning about an endpoint on loopback that a container is told to use.
pub(crate) fn container_warning(LocalEndpoint { variable, host }: &LocalEndpoint, origin: SettingOrigin) -> String {
    format!(
        "{variable} names {host}, which in a container is the container itself: name the server by its address in your network, \
         or use systemd. If each host has such a server, {}",
        origin.remedy_for_one_host(variable, "VALUE")
    )
}
