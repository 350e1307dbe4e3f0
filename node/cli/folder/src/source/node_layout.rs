//! The way in which a node runs on its host, which decides how the node and its companion reach each other.

#[cfg(test)]
mod tests;

use anyhow::{Context, Result};
use ollin_drop_in::CompanionConfig;
use serde::Deserialize;
use toml_edit::value;

use super::description::{GUIDE_NAME, GUIDE_PORT, node_url, write_variables};
use super::env_file::EnvVariables;
use super::{Description, NODE_KEYS, NodeDescription, SourceFolder};
use crate::fee_ceilings::SeenCeilings;
use crate::runtime::Runtime;

const LOOPBACK: &str = "127.0.0.1";
pub(super) const COMPANION_STATUS_PORT: u16 = 18080;

/// The network that a node's own Compose files give it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeNetwork {
    /// The network of Aztec's guide, which all projects on a host share.
    Aztec,
    /// The project's default network.
    Default,
    Host,
    Other,
}

impl NodeNetwork {
    const fn name(self) -> &'static str {
        match self {
            Self::Aztec => "aztec",
            Self::Default => "default",
            Self::Host => "host",
            Self::Other => "other",
        }
    }
}

/// The connection between a node and its companion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CompanionLink {
    Loopback,
    /// The companion joins the networks `aztec` and `default`.
    GuideNetworks,
    /// Both join a network that nothing else is on.
    PrivateNetwork,
}

/// The parts of a node's set-up on which its generated files depend, as far as they are known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeLayout {
    pub network: Option<NodeNetwork>,
    pub port: Option<u16>,
    pub ceilings: SeenCeilings,
}

impl SourceFolder {
    /// Writes a node's observed layout into `cluster.toml`, as far as the generated files depend on it.
    ///
    /// # Errors
    /// If the node is not listed.
    pub fn note_node_layout(&mut self, name: &str, layout: NodeLayout) -> Result<()> {
        let node = self.description.node(name)?.clone();
        if let Some(observed) = layout.network {
            let fits_guide = matches!(observed, NodeNetwork::Aztec | NodeNetwork::Default);
            let is_implied = node.network.is_none() && fits_guide && !self.description.shares_host(name);
            if !is_implied && node.network != Some(observed) {
                self.set_field(["nodes", name, "network"], value(observed.name()))?;
            }
        }
        let ceilings = layout.ceilings.update(&node.own_ceilings);
        if ceilings != node.own_ceilings {
            self.edit(|document| write_variables(&mut document["nodes"][name]["own_ceilings"], &ceilings))?;
        }
        match layout.port {
            Some(port) if port != node.port => self.set_field(["nodes", name, "port"], value(i64::from(port))),
            Some(_) | None => Ok(()),
        }
    }

    /// Gives a new node the next number on its host, if another node is there.
    pub(super) fn number_on_host(&mut self, name: &str) -> Result<()> {
        let Some(highest) = self.description.neighbours(name).map(|(_, other)| other.instance.get()).max() else { return Ok(()) };
        self.set_field(["nodes", name, "instance"], value(i64::from(highest) + 1))
    }
}

impl Description {
    /// Returns the argument by which the script `apply-host` finds the files of a listed node.
    pub fn node_place(&self, name: &str) -> String {
        let node = &self.nodes[name];
        match self.runtime {
            Runtime::Compose => node.folder.clone(),
            Runtime::Systemd => format!("/etc/ollin{}", node.suffix()),
        }
    }

    pub(super) fn node(&self, name: &str) -> Result<&NodeDescription> {
        self.nodes.get(name).with_context(|| format!("cluster.toml lists no node {name}"))
    }

    pub(super) fn companion_link(&self, name: &str) -> CompanionLink {
        match (self.runtime, self.nodes[name].network) {
            (Runtime::Systemd, _) | (Runtime::Compose, Some(NodeNetwork::Host)) => CompanionLink::Loopback,
            (Runtime::Compose, Some(NodeNetwork::Other)) => CompanionLink::PrivateNetwork,
            (Runtime::Compose, _) if self.shares_host(name) => CompanionLink::PrivateNetwork,
            (Runtime::Compose, None | Some(NodeNetwork::Aztec | NodeNetwork::Default)) => CompanionLink::GuideNetworks,
        }
    }

    /// Returns the name or address at which a node finds its companion.
    pub(super) fn companion_host(&self, name: &str) -> String {
        match self.companion_link(name) {
            CompanionLink::Loopback => LOOPBACK.to_owned(),
            // The first node's companion stays on the network `aztec` until it restarts, so a further one needs another name.
            CompanionLink::GuideNetworks | CompanionLink::PrivateNetwork => {
                format!("ollin-companion{}", self.nodes[name].suffix())
            }
        }
    }

    /// Returns a companion's own settings. The node's URL is derived from its layout, unless the operator has set another.
    pub(super) fn companion_settings(&self, name: &str) -> EnvVariables {
        let node = &self.nodes[name];
        let is_on_loopback = self.companion_link(name) == CompanionLink::Loopback;
        let mut settings = node.companion.clone();
        if settings.get("OLLIN_NODE_URL").is_none_or(|url| *url == self.default_node_url()) {
            settings
                .insert("OLLIN_NODE_URL".to_owned(), node_url(if is_on_loopback { LOOPBACK } else { &node.service }, node.port));
        }
        let offset = u16::from(node.instance.get() - 1);
        if is_on_loopback && offset > 0 {
            for (variable, first) in [
                ("OLLIN_DATABASE_PORT", CompanionConfig::DEFAULT_DATABASE_PORT),
                ("OLLIN_SIGNER_PORT", CompanionConfig::DEFAULT_SIGNER_PORT),
                ("AZTEC_PORT", COMPANION_STATUS_PORT),
            ] {
                settings.entry(variable.to_owned()).or_insert_with(|| (first + offset).to_string());
            }
        }
        settings
    }

    /// Returns the URL of the node's public port, as Aztec's guide has it. Folders of earlier releases state it for every node.
    fn default_node_url(&self) -> String {
        node_url(if self.runtime == Runtime::Compose { GUIDE_NAME } else { LOOPBACK }, GUIDE_PORT)
    }

    /// Returns a message if a node and an earlier one would get the same files or ports of one host.
    pub fn host_conflict(&self, name: &str) -> Option<String> {
        let node = &self.nodes[name];
        self.neighbours(name).filter(|(other, _)| other.as_str() < name).find_map(|(other_name, other)| {
            let are_on_loopback = [name, other_name].iter().all(|name| self.companion_link(name) == CompanionLink::Loopback);
            let remedy = if are_on_loopback && node.instance == other.instance {
                "another `instance`, such as 2,"
            } else if self.runtime == Runtime::Compose && node.folder == other.folder && node.ssh == other.ssh {
                "a Compose project of its own, and name its `folder`"
            } else {
                return None;
            };
            Some(format!("{other_name} and {name} would share a companion: give the newer node {remedy} in cluster.toml"))
        })
    }

    fn shares_host(&self, name: &str) -> bool {
        self.nodes[name].instance.get() > 1 || self.neighbours(name).next().is_some()
    }

    /// Returns the other nodes on a node's host.
    fn neighbours(&self, name: &str) -> impl Iterator<Item = (&String, &NodeDescription)> {
        let host = self.nodes[name].host();
        self.nodes.iter().filter(move |(other, node)| *other != name && host.is_some() && node.host() == host)
    }
}

impl NodeDescription {
    /// Returns the path at which the running node finds its generated keystore.
    pub fn keys_directory(&self, runtime: Runtime) -> String {
        format!("{}/{NODE_KEYS}", self.files_directory(runtime))
    }

    /// Returns the directory of the node's generated files, as the running node sees it.
    pub fn files_directory(&self, runtime: Runtime) -> String {
        let suffix = if runtime == Runtime::Systemd { self.suffix() } else { String::new() };
        format!("/etc/ollin-node{suffix}")
    }

    /// Returns the name of the companion's Compose service or systemd unit.
    pub fn companion_service(&self, runtime: Runtime) -> String {
        let suffix = if runtime == Runtime::Systemd { self.suffix() } else { String::new() };
        format!("ollin-companion{suffix}")
    }

    fn host(&self) -> Option<&str> {
        self.ssh.as_ref()?.rsplit('@').next()
    }

    /// Returns the ending of the names that must differ between the nodes of one host.
    fn suffix(&self) -> String {
        if self.instance.get() == 1 { String::new() } else { format!("-{}", self.instance) }
    }
}
