//! The file `cluster.toml`, which names the hosts, the nodes, the release and the settings.

use std::collections::BTreeMap;
use std::num::NonZeroU8;

use anyhow::{Result, anyhow, ensure};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use toml_edit::{DocumentMut, Item, Table, value};

use super::env_file::EnvVariables;
use super::{NodeNetwork, SourceFolder};
use crate::arguments::{ClusterUse, parse_node_name};
use crate::runtime::Runtime;

pub const DESCRIPTION_FILE: &str = "cluster.toml";
pub(super) const DEFAULT_IMAGE: &str = "ollin:latest";
const TEMPLATE: &str = include_str!("../../../../../deploy/init/cluster.toml");
/// The name that Aztec's guide gives to a node's folder and to its Compose service.
pub(super) const GUIDE_NAME: &str = "aztec-sequencer";
pub(super) const GUIDE_PORT: u16 = 8080;

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Description {
    #[serde(rename = "use")]
    pub usage: ClusterUse,
    pub runtime: Runtime,
    /// The image for Compose, or the path of the Debian package for systemd.
    pub release: Option<String>,
    /// The name of the folder of keystores, or `None` if the keys are elsewhere.
    pub keys: Option<String>,
    #[serde(default)]
    pub without_publishers: bool,
    #[serde(default, deserialize_with = "variables")]
    pub settings: EnvVariables,
    #[serde(deserialize_with = "numbered")]
    pub hosts: BTreeMap<u64, HostDescription>,
    #[serde(default)]
    pub nodes: BTreeMap<String, NodeDescription>,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HostDescription {
    pub ssh: String,
    /// True if an official node runs on this host too.
    #[serde(default)]
    pub shared: bool,
    #[serde(default)]
    pub standing: Standing,
    pub replaces: Option<u64>,
    #[serde(default, deserialize_with = "variables")]
    pub settings: EnvVariables,
}

/// A host's relation to the cluster's members, as last seen. It tells a new host from a removed one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Standing {
    Joining,
    #[default]
    Member,
    Removed,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeDescription {
    /// The node's host, or `None` if the operator delivers the node's files.
    pub ssh: Option<String>,
    /// The folder of the node's Compose file.
    #[serde(default = "guide_name")]
    pub folder: String,
    /// The node's Compose service, or its systemd unit.
    #[serde(default = "guide_name")]
    pub service: String,
    /// The node's network under Compose. Without it, the node is on `aztec` or `default`.
    pub network: Option<NodeNetwork>,
    /// The node's public port.
    #[serde(default = "guide_port")]
    pub port: u16,
    /// The node's number among those of its host, from which its companion gets other names and ports.
    #[serde(default = "first_instance")]
    pub instance: NonZeroU8,
    /// The node's login, if that differs from its name.
    pub login: Option<String>,
    /// The earlier login, which stays valid until the node uses the new one.
    pub replaced_login: Option<String>,
    /// True if the operator writes this node's keystore.
    #[serde(default)]
    pub own_keystore: bool,
    /// The fee ceilings that the node has without Ollin's file, as last seen.
    #[serde(default, deserialize_with = "variables")]
    pub own_ceilings: EnvVariables,
    #[serde(default, deserialize_with = "variables")]
    pub settings: EnvVariables,
    #[serde(default, deserialize_with = "variables")]
    pub companion: EnvVariables,
}

impl Description {
    pub(super) fn parse(bytes: &[u8]) -> Result<Self> {
        let text = ollin_text::decode(bytes).map_err(|error| anyhow!("{DESCRIPTION_FILE}: {error}"))?;
        // The parser's whole message would quote the line, which may hold an API key.
        let description: Self = toml::from_str(&text).map_err(|error| {
            let line = text.bytes().take(error.span().map_or(0, |span| span.start)).filter(|byte| *byte == b'\n').count() + 1;
            anyhow!("correct line {line} of {DESCRIPTION_FILE}: {}", ollin_console::secret::hide(error.message()))
        })?;
        description.check().map_err(|error| anyhow!("correct {DESCRIPTION_FILE}: {error}"))?;
        Ok(description)
    }

    fn check(&self) -> Result<()> {
        ensure!(!self.hosts.is_empty(), "it lists no host");
        ensure!(self.usage == ClusterUse::Signing || self.nodes.is_empty(), "only `use = \"signing\"` has nodes");
        for name in self.nodes.keys().chain(&self.keys) {
            parse_node_name(name).map_err(|rule| anyhow!("it has the name {name:?}, {rule}"))?;
        }
        let destinations = self.hosts.values().map(|host| &host.ssh).chain(self.nodes.values().flat_map(|node| &node.ssh));
        let image = self.release.iter().filter(|_| self.runtime == Runtime::Compose);
        for word in destinations.chain(image).chain(self.nodes.values().map(|node| &node.service)) {
            let is_plain = word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.@:/".contains(&byte));
            ensure!(
                is_plain && !word.is_empty() && !word.starts_with('-'),
                "{word:?} is no name of a host, an image or a service"
            );
        }
        Ok(())
    }

    /// Returns the data directory of replica `id`, as its host sees it.
    pub fn data_directory(&self, id: u64) -> &str {
        let default = if self.runtime == Runtime::Compose { "data" } else { "/var/lib/ollin" };
        self.named_data_directory(id).map_or(default, String::as_str)
    }

    pub fn named_data_directory(&self, id: u64) -> Option<&String> {
        self.hosts[&id].settings.get("DATA_DIRECTORY").or(self.settings.get("DATA_DIRECTORY")).filter(|path| !path.is_empty())
    }

    pub fn image(&self) -> &str {
        self.release.as_deref().unwrap_or(DEFAULT_IMAGE)
    }
}

impl SourceFolder {
    /// Records that a host has joined the members or has left them.
    ///
    /// # Errors
    /// If `cluster.toml` does not list the host.
    pub fn set_standing(&mut self, id: u64, standing: Standing) -> Result<()> {
        self.edit(|document| {
            let host = &mut document["hosts"][id.to_string()];
            host["replaces"] = Item::None;
            host["standing"] = match standing {
                Standing::Joining => value("joining"),
                Standing::Member => Item::None,
                Standing::Removed => value("removed"),
            };
        })
    }

    /// Sets one field of a table such as `[hosts.4]`, and creates that table if it is missing.
    pub(crate) fn set_field(&mut self, [section, name, field]: [&str; 3], new: Item) -> Result<()> {
        self.edit(|document| {
            let mut parent = Table::new();
            parent.set_implicit(true);
            document[section].or_insert(Item::Table(parent))[name].or_insert(toml_edit::table())[field] = new;
        })
    }
}

/// Returns a `cluster.toml` that has no settings and no nodes yet. `hosts` has each replica's destination for `ssh`.
pub(super) fn first_description(usage: ClusterUse, runtime: Runtime, hosts: impl IntoIterator<Item = (u64, String)>) -> Vec<u8> {
    let mut document: DocumentMut = TEMPLATE.parse().expect("the template is TOML");
    if usage == ClusterUse::Sequencer {
        document["use"] = value("sequencer");
    }
    if runtime == Runtime::Systemd {
        document["runtime"] = value("systemd");
        document["release"] = Item::None;
    }
    let mut text = document.to_string();
    text.extend(hosts.into_iter().map(|(id, ssh)| format!("\n[hosts.{id}]\nssh = {}\n", value(ssh))));
    text.into_bytes()
}

/// Makes the table `item` hold exactly `variables`. Lines that stay keep their comments.
pub(super) fn write_variables(item: &mut Item, variables: &EnvVariables) {
    if variables.is_empty() {
        *item = Item::None;
        return;
    }
    let table = item.or_insert(toml_edit::table());
    let old = Vec::from_iter(table.as_table_like().into_iter().flat_map(|table| table.iter()).map(|(name, _)| name.to_owned()));
    old.iter().filter(|name| !variables.contains_key(*name)).for_each(|name| table[name] = Item::None);
    for (name, new) in variables {
        if table.get(name).and_then(Item::as_str) != Some(new) {
            table[name] = value(new);
        }
    }
}

pub(super) fn node_url(host: &str, port: u16) -> String {
    format!("http://{host}:{port}")
}

const fn guide_port() -> u16 {
    GUIDE_PORT
}

const fn first_instance() -> NonZeroU8 {
    NonZeroU8::MIN
}

fn guide_name() -> String {
    GUIDE_NAME.to_owned()
}

fn variables<'de, D: Deserializer<'de>>(deserializer: D) -> Result<EnvVariables, D::Error> {
    let as_text = |(name, given): (String, toml::Value)| match given {
        toml::Value::String(text) => Ok((name, text)),
        toml::Value::Integer(_) | toml::Value::Float(_) | toml::Value::Boolean(_) => Ok((name, given.to_string())),
        toml::Value::Datetime(_) | toml::Value::Array(_) | toml::Value::Table(_) => {
            Err(D::Error::custom(format!("write {name} as one string, with commas between the items of a list")))
        }
    };
    toml::Table::deserialize(deserializer)?.into_iter().map(as_text).collect()
}

fn numbered<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<u64, HostDescription>, D::Error> {
    let with_number = |(name, host): (String, _)| {
        let id = name.parse().ok().filter(|id: &u64| id.to_string() == name);
        Ok((id.ok_or_else(|| D::Error::custom(format!("[hosts.{name}] needs its replica's number, as in [hosts.1]")))?, host))
    };
    BTreeMap::deserialize(deserializer)?.into_iter().map(with_number).collect()
}
