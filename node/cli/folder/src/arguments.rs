//! The command line of `ollin cluster init`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv6Addr;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use ollin_config::{LIST_REMEDY, is_bracketed_list};
use ollin_console::address::AddressArgument;
use ollin_console::path::PathArgument;
use ollin_keystore::KeystorePurpose;
use rustls::pki_types::ServerName;
use url::Url;

use crate::assignment::Assignment;
use crate::runtime::Runtime;

/// The port on which replicas reach each other, unless a host names another one.
pub(crate) const DEFAULT_CLUSTER_PORT: u16 = 7000;
/// The smallest cluster that survives the loss of a host.
pub(crate) const MIN_HOSTS: usize = 3;
const DEFAULT_NODE_COUNT: usize = 2;

/// The arguments of `ollin cluster init`.
#[derive(Clone, Debug, Args)]
pub struct InitArgs {
    /// The purpose of the cluster
    #[arg(long = "use", value_name = "USE")]
    pub(crate) usage: ClusterUse,
    /// The hosts' DNS names or IP addresses, at least three. Add :PORT if the replicas cannot use port 7000
    #[arg(long, value_name = "HOST,...", required = true, value_delimiter = ',', value_parser = Host::parse)]
    pub(crate) hosts: Vec<Host>,
    /// A keystore file, a folder of them, or a folder with a copy of each node's folder of keys, named after the node or its host.
    /// Files that list the same attesters are merged. With --use signing, leave it out to keep the keys on the official nodes
    #[arg(long, value_name = "PATH", group = "keys", required_if_eq("usage", "sequencer"), value_parser = PathArgument::input())]
    pub(crate) keystore: Option<PathArgument>,
    /// Read the keys of the running official nodes over SSH, in place of --keystore, and find out how each node is started
    #[arg(long, group = "keys", requires = "node_hosts")]
    pub(crate) read_nodes: bool,
    /// Leave the publishers and funding accounts out of the replicas' copies of the keystore, so that the cluster signs no L1
    /// transaction. The official nodes then keep those keys
    #[arg(long)]
    pub(crate) without_publishers: bool,
    /// The L1 execution endpoints, as the hosts reach them
    #[arg(long, value_name = "URL,...", required = true, value_delimiter = ',', value_parser = parse_url)]
    pub(crate) l1_rpc_urls: Vec<Url>,
    /// The chain id of L1. By default, the endpoints are asked for it
    #[arg(long, value_name = "ID")]
    pub(crate) l1_chain_id: Option<u64>,
    /// The Aztec network
    #[arg(long, default_value = "local")]
    pub(crate) network: String,
    /// The address of Aztec's registry contract on L1. By default, that of mainnet or testnet is read from the network's file
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) registry_contract_address: Option<AddressArgument>,
    /// The names of the official nodes, with --use signing [default: node-1,node-2, or as many as --node-hosts lists]
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', value_parser = parse_node_name)]
    nodes: Vec<String>,
    /// The hosts of the official nodes, in the order of --nodes. A host may also be in --hosts, and its replica then gets other ports
    #[arg(long, value_name = "HOST,...", value_delimiter = ',', value_parser = Host::parse)]
    pub(crate) node_hosts: Vec<Host>,
    /// The user as whom `ollin cluster apply` logs in. Any other than root needs sudo without a password
    #[arg(long, value_name = "USER", default_value = "root")]
    pub(crate) ssh_user: String,
    /// Make a publisher key for each official node that has none
    #[arg(long, requires = "keys")]
    pub(crate) make_publishers: bool,
    /// An extra host name or IP address by which official nodes reach the replicas without a companion. Repeatable
    #[arg(long = "port-name", value_name = "NAME", value_parser = parse_host_name)]
    pub(crate) port_names: Vec<String>,
    /// Declare that nothing else signs with the official nodes' keys, so that the cluster admits new keys and rollups by itself.
    /// Leave it out while some keys still sign elsewhere
    #[arg(long)]
    pub(crate) only_signer: bool,
    /// Another setting for all replicas, such as LOG_LEVEL=debug. Repeatable
    #[arg(long = "set", value_name = "VARIABLE=VALUE", value_parser = Assignment::parse_for_all)]
    pub(crate) settings: Vec<Assignment>,
    /// A setting for one host, which overrides --set and --l1-rpc-urls. HOST is a name from --hosts, or its number. Repeatable
    #[arg(long = "set-on", value_name = "HOST:VARIABLE=VALUE", value_parser = Assignment::parse_for_one)]
    host_settings: Vec<Assignment>,
    /// Write the files for systemd instead of those for Compose
    #[arg(long)]
    pub(crate) systemd: bool,
    /// The folder in which the hosts' folders are written
    #[arg(long, value_name = "DIRECTORY", default_value = ".")]
    pub(crate) out: PathArgument,
    /// Print the result, or the error, as one JSON object
    #[arg(long)]
    pub json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClusterUse {
    /// Ollin's own sequencer builds and publishes the blocks
    Sequencer,
    /// Official nodes build the blocks, and the replicas are their signing log
    Signing,
}

/// The address at which the other replicas reach a replica.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{name}:{port}")]
pub(crate) struct Host {
    /// A DNS name or an IP address. An IPv6 address is in brackets.
    pub(crate) name: String,
    pub(crate) port: u16,
}

impl InitArgs {
    /// Returns the names of the nodes that `--read-nodes` asks for, by the destination at which `ssh` reaches them.
    ///
    /// # Errors
    /// If the arguments contradict each other.
    pub fn nodes_to_read(&self) -> Result<BTreeMap<String, Vec<String>>> {
        let mut hosts = BTreeMap::<_, Vec<_>>::new();
        if self.read_nodes {
            for (name, host) in self.completed()?.nodes.into_iter().zip(&self.node_hosts) {
                hosts.entry(host.ssh_destination(&self.ssh_user)).or_default().push(name);
            }
        }
        Ok(hosts)
    }

    /// Checks whether the operator has chosen the nodes' names.
    pub const fn names_nodes(&self) -> bool {
        !self.nodes.is_empty()
    }

    /// Returns the checked arguments, with the default names of the nodes.
    pub(crate) fn completed(&self) -> Result<Self> {
        let mut arguments = self.clone();
        if self.usage == ClusterUse::Signing && self.nodes.is_empty() {
            let count = if self.node_hosts.is_empty() { DEFAULT_NODE_COUNT } else { self.node_hosts.len() };
            arguments.nodes = (1..=count).map(|number| format!("node-{number}")).collect();
        }
        arguments.check().map(|()| arguments)
    }

    /// Returns the names of the official nodes. A sequencer has none.
    pub(crate) fn node_names(&self) -> Vec<&str> {
        self.nodes.iter().map(String::as_str).collect()
    }

    /// Checks whether the replicas get the keys.
    pub(crate) const fn has_keys(&self) -> bool {
        self.keystore.is_some() || self.read_nodes
    }

    /// Checks whether an official node runs on a replica's host too.
    pub(crate) fn is_shared(&self, host: &Host) -> bool {
        self.node_hosts.iter().any(|other| other.name == host.name)
    }

    pub const fn runtime(&self) -> Runtime {
        if self.systemd { Runtime::Systemd } else { Runtime::Compose }
    }

    /// Returns the values of `--set` and `--set-on`.
    pub(crate) fn assignments(&self) -> impl Iterator<Item = &Assignment> {
        self.settings.iter().chain(&self.host_settings)
    }

    /// Returns the values of `--set-on` for `host`, whose number is `id`.
    pub(crate) fn assignments_of(&self, id: u64, host: &Host) -> impl Iterator<Item = &Assignment> {
        self.host_settings.iter().filter(move |assignment| assignment.names_host(id, host))
    }

    /// Checks the rules that concern several arguments or several items of a list.
    fn check(&self) -> Result<()> {
        let count = self.hosts.len();
        ensure!(count >= MIN_HOSTS, "--hosts lists only {count}: name at least {MIN_HOSTS}, so that one of them may fail");
        if let Some(host) = first_repeated(self.hosts.iter().map(|host| host.name.as_str())) {
            anyhow::bail!("--hosts lists {host} twice: give each replica a host of its own");
        }
        if let Some(node) = first_repeated(self.node_names()) {
            anyhow::bail!("--nodes lists {node} twice: give each official node a name of its own");
        }
        ensure!(
            self.usage == ClusterUse::Signing || (self.nodes.is_empty() && self.port_names.is_empty()),
            "--nodes and --port-name are for official nodes: leave them out, or give --use signing"
        );
        ensure!(
            self.usage == ClusterUse::Signing || !self.only_signer,
            "--only-signer is for official nodes: leave it out, or give --use signing"
        );
        ensure!(
            self.usage == ClusterUse::Signing || !self.without_publishers,
            "--without-publishers is for official nodes, and a sequencer needs its publishers: leave it out, or give --use signing"
        );
        let nodes = self.node_names().len();
        ensure!([0, nodes].contains(&self.node_hosts.len()), "--node-hosts must name one host for each of the {nodes} nodes");
        self.check_assignments()
    }

    fn check_assignments(&self) -> Result<()> {
        if let Some(variable) = first_repeated(self.settings.iter().map(|given| given.variable.as_str())) {
            anyhow::bail!("--set names {variable} twice: give it once, or for each host with --set-on HOST:{variable}=VALUE");
        }
        let hosts = (1..).zip(&self.hosts);
        for (id, host) in hosts.clone() {
            if let Some(variable) = first_repeated(self.assignments_of(id, host).map(|given| given.variable.as_str())) {
                anyhow::bail!("--set-on names {variable} twice for {}: give it once", host.name);
            }
        }
        // The host is not shown, because it holds the value if the parts were given in the wrong order.
        for given in &self.host_settings {
            ensure!(
                hosts.clone().any(|(id, host)| given.names_host(id, host)),
                "--set-on gives {} to an unknown host, expected a name from --hosts or a number from 1 to {}",
                given.variable,
                self.hosts.len()
            );
        }
        self.assignments().try_for_each(|given| given.check(self.runtime()))
    }
}

impl ClusterUse {
    pub(crate) const fn keystore_purpose(self) -> KeystorePurpose {
        match self {
            Self::Sequencer => KeystorePurpose::Sequencing,
            Self::Signing => KeystorePurpose::Signing,
        }
    }

    /// Returns the name of the replica's folder in the home directory of its host.
    pub const fn remote_folder(self) -> &'static str {
        match self {
            Self::Sequencer => "aztec-sequencer",
            Self::Signing => "ollin",
        }
    }
}

impl Host {
    /// Returns the host as `ssh` takes it. An empty `user` leaves the choice to the configuration of `ssh`.
    pub(crate) fn ssh_destination(&self, user: &str) -> String {
        format!("{user}@{}", self.name.trim_matches(['[', ']'])).trim_start_matches('@').to_owned()
    }

    pub(crate) fn is_ipv6(&self) -> bool {
        self.name.starts_with('[')
    }

    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        refuse_json_list(text)?;
        let text = text.trim().to_ascii_lowercase();
        let has_no_port = text.ends_with(']') || text.parse::<Ipv6Addr>().is_ok();
        let (name, port) = match text.rsplit_once(':').filter(|_| !has_no_port) {
            Some((name, port)) => (name, port.parse().ok().filter(|port| *port > 0)),
            None => (text.as_str(), Some(DEFAULT_CLUSTER_PORT)),
        };
        let port = port.ok_or("expected HOST or HOST:PORT, with a port from 1 to 65535")?;
        let name = parse_host_name(name.trim_matches(['[', ']']))?;
        Ok(Self { name: name.parse::<Ipv6Addr>().map_or(name, |address| format!("[{address}]")), port })
    }
}

fn first_repeated<'a>(items: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let mut seen = BTreeSet::new();
    items.into_iter().find(|item| !seen.insert(*item))
}

fn parse_host_name(text: &str) -> Result<String, &'static str> {
    ServerName::try_from(text).map(|_| text.to_owned()).map_err(|_| "expected a DNS name or an IP address")
}

/// Parses a node's name, which is both its user at the replicas and the name of its folder.
pub(crate) fn parse_node_name(text: &str) -> Result<String, &'static str> {
    refuse_json_list(text)?;
    let is_plain = text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.len() <= 32
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if !is_plain {
        return Err("expected a name of at most 32 letters, digits, `-` and `_`");
    }
    if ["certificates", "start-hosts", "all-hosts"].contains(&text) || text.starts_with("host-") {
        return Err("this name is taken by another folder, expected a name such as node-1");
    }
    Ok(text.to_owned())
}

fn parse_url(text: &str) -> Result<Url> {
    ensure!(!is_bracketed_list(text), LIST_REMEDY);
    Ok(text.parse()?)
}

fn refuse_json_list(text: &str) -> Result<(), &'static str> {
    if is_bracketed_list(text) && text.contains(['"', '\'']) { Err(LIST_REMEDY) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_argument_is_a_dns_name_or_ip_address_with_an_optional_port() {
        for (text, name, port) in [
            ("One.example", "one.example", 7000),
            ("10.0.0.1:7001", "10.0.0.1", 7001),
            ("fd00::1", "[fd00::1]", 7000),
            ("fd00:0::01", "[fd00::1]", 7000),
            ("[fd00::1]", "[fd00::1]", 7000),
            ("[fd00::1]:7001", "[fd00::1]", 7001),
        ] {
            assert_eq!(Host::parse(text), Ok(Host { name: name.to_owned(), port }));
        }
        for text in ["", "one:", "one:0", "one:70000", "http://one", "root@one", "one two", "one;reboot", "1=one:7000"] {
            assert!(Host::parse(text).is_err(), "{text}");
        }
    }
}
