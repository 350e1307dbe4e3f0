//! Writes and reads the file that gives a node its variables: a Compose override, or `node.env` under systemd.

#[cfg(test)]
mod tests;

use std::fmt;

use anyhow::Result;
use serde_json::{Value, json};

use super::description::DEFAULT_IMAGE;
use super::env_file::{self, EnvVariables};
use super::log_limits::{COMPANION_LOG_LIMITS, FileLogDriver, with_log_limits};
use super::node_layout::{COMPANION_STATUS_PORT, CompanionLink, NodeNetwork};
use super::render::GENERATED_NOTICE;
use super::{Files, NODE_KEYS, OVERRIDE_FILE, SourceFolder, sha256, text_of, way_back};
use crate::runtime::Runtime;
use crate::templates::COMPOSE_COMPANION;

/// The name of the companion's Compose service.
pub const COMPANION_SERVICE: &str = "ollin-companion";
/// The hash of `compose.companion.yml` up to release 0.8.0. A node may have that file as its override.
const EARLIER_COMPANION_HASH: &str = "1b7bc5ab74c360ae4d917437051be4aeac1fb582304b259c34fb5630958949c3";

/// The Compose file that Ollin adds to a node's own. `Display` writes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeOverride {
    /// The node's service, or `None` if the file leaves that service alone.
    pub service: Option<String>,
    pub variables: EnvVariables,
    pub companion: Option<CompanionService>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompanionService {
    pub image: String,
    pub network: CompanionNetwork,
    pub log_driver: Option<FileLogDriver>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CompanionNetwork {
    /// The networks `aztec` and `default`.
    Guide,
    Host {
        status_port: String,
    },
    /// A network that only the companion and its node are on. A node without networks of its own must be kept on the default one.
    Private {
        alias: String,
        keeps_default: bool,
    },
}

impl NodeOverride {
    /// Reads the override among a node's files. Returns `None` if there is none, or if it is no Compose file.
    pub fn of(files: &Files) -> Option<Self> {
        Self::parse(&text_of(files, OVERRIDE_FILE))
    }

    /// Reads an override of this release or an earlier one, however it is indented and quoted.
    pub fn parse(text: &str) -> Option<Self> {
        let document = parse_yaml(text)?;
        let services = document.get("services")?.as_object()?;
        let node = services.iter().find(|(name, _)| *name != COMPANION_SERVICE);
        let fields = node.map_or(&Value::Null, |(_, fields)| fields);
        let companion = services.get(COMPANION_SERVICE).and_then(|companion| CompanionService::parse(companion, fields));
        Some(Self { service: node.map(|(name, _)| name.clone()), variables: environment_of(fields), companion })
    }

    /// Writes the node's part. It uses `environment`, which Compose prefers to any `env_file`.
    fn write_node(&self, service: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "  {}:\n    environment:{}", json!(service), if self.variables.is_empty() { " {}" } else { "" })?;
        for (name, value) in &self.variables {
            writeln!(f, "      {name}: {}", json!(value.replace('$', "$$")))?;
        }
        if let Some(path) = self.variables.get("KEY_STORE_DIRECTORY").filter(|path| !path.is_empty()) {
            writeln!(f, "    volumes: [{}]", json!(format!("./{NODE_KEYS}:{path}:ro")))?;
        }
        match self.companion.as_ref().map(|companion| &companion.network) {
            Some(CompanionNetwork::Private { keeps_default: true, .. }) => writeln!(f, "    networks: [default, ollin-link]"),
            Some(CompanionNetwork::Private { keeps_default: false, .. }) => writeln!(f, "    networks: [ollin-link]"),
            Some(CompanionNetwork::Guide | CompanionNetwork::Host { .. }) | None => Ok(()),
        }
    }
}

impl fmt::Display for NodeOverride {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{GENERATED_NOTICE}\nservices:")?;
        self.service.iter().try_for_each(|service| self.write_node(service, f))?;
        self.companion.iter().try_for_each(|companion| companion.write(f))
    }
}

impl CompanionService {
    fn parse(companion: &Value, node: &Value) -> Option<Self> {
        let network = if companion["network_mode"] == "host" {
            CompanionNetwork::Host { status_port: environment_of(companion).remove("AZTEC_PORT")? }
        } else if let Some(alias) = companion["networks"]["ollin-link"]["aliases"][0].as_str() {
            CompanionNetwork::Private { alias: alias.to_owned(), keeps_default: node["networks"][0] == "default" }
        } else {
            CompanionNetwork::Guide
        };
        let log_driver = companion["logging"]["driver"].as_str().and_then(FileLogDriver::named);
        Some(Self { image: companion["image"].as_str()?.to_owned(), network, log_driver })
    }

    /// Writes the companion's service, followed by the networks.
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (_, template) = COMPOSE_COMPANION.split_once("\nservices:\n").expect("the companion's Compose file has services");
        // `docker compose pull` gives up the node's image too if it looks for one that no registry has.
        let policy = if self.image.contains('/') { "if_not_present" } else { "never" };
        let image = format!("{}\n    pull_policy: {policy}", self.image);
        let template = with_log_limits(template, self.log_driver, COMPANION_LOG_LIMITS);
        let guide = template.replace(&format!("${{OLLIN_IMAGE:-{DEFAULT_IMAGE}}}"), &image);
        let (common, _) = guide.split_once("    environment:\n").expect("the companion's service has variables");
        match &self.network {
            CompanionNetwork::Guide => f.write_str(&guide),
            CompanionNetwork::Host { status_port } => {
                write!(
                    f,
                    include_str!("../../../../../deploy/init/companion-on-host.part"),
                    common = common,
                    port = json!(status_port)
                )
            }
            CompanionNetwork::Private { alias, .. } => {
                write!(f, include_str!("../../../../../deploy/init/companion-on-link.part"), common = common, alias = alias)
            }
        }
    }
}

/// Checks whether a Compose override beside a node was written by one of Ollin's commands.
pub fn is_generated_override(contents: &[u8]) -> bool {
    contents == COMPOSE_COMPANION.as_bytes()
        || sha256(contents) == EARLIER_COMPANION_HASH
        || [GENERATED_NOTICE, way_back::NOTICE].iter().any(|notice| contents.starts_with(notice.as_bytes()))
}

/// Returns the variables that the generated files on a node's host give to the node, including the empty ones.
pub fn node_variables(files: &Files) -> EnvVariables {
    let mut variables = env_file::parse_all(&text_of(files, "node.env"));
    variables.extend(NodeOverride::of(files).unwrap_or_default().variables);
    variables
}

/// Parses a Compose file, or the output of `compose config`. The error is dropped, because it may quote a secret.
pub fn parse_yaml(text: &str) -> Option<Value> {
    serde_saphyr::from_str(text).ok()
}

/// Returns the variables to which a Compose service's `environment` gives a value.
pub fn environment_of(service: &Value) -> EnvVariables {
    let assignment = |(name, value): (&String, &Value)| match value {
        Value::String(text) => Some((name.clone(), text.replace("$$", "$"))),
        Value::Bool(_) | Value::Number(_) => Some((name.clone(), value.to_string())),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    };
    service["environment"].as_object().into_iter().flatten().filter_map(assignment).collect()
}

impl SourceFolder {
    /// Returns the file that gives a node exactly these variables, and that starts no companion. Under Compose, it mounts the
    /// generated keystore at `KEY_STORE_DIRECTORY`.
    ///
    /// # Errors
    /// If the node is not listed, or a value cannot be written.
    pub fn files_without_companion(&self, name: &str, environment: &EnvVariables) -> Result<Files> {
        let service = Some(self.description.node(name)?.service.clone());
        let variables = env_file::format(environment)?;
        let (path, text) = match self.description.runtime {
            Runtime::Systemd => ("node.env", [GENERATED_NOTICE, &variables].concat()),
            Runtime::Compose => {
                (OVERRIDE_FILE, NodeOverride { service, variables: environment.clone(), companion: None }.to_string())
            }
        };
        Ok([(path.to_owned(), text.into_bytes())].into())
    }

    /// Returns the override that runs a node's companion, and gives the node these variables.
    pub(super) fn override_with_companion(&self, name: &str, environment: &EnvVariables) -> Vec<u8> {
        let description = &self.description;
        let node = &description.nodes[name];
        let link = description.companion_link(name);
        let network = match link {
            CompanionLink::GuideNetworks => CompanionNetwork::Guide,
            CompanionLink::Loopback => CompanionNetwork::Host {
                status_port: description
                    .companion_settings(name)
                    .remove("AZTEC_PORT")
                    .unwrap_or(COMPANION_STATUS_PORT.to_string()),
            },
            CompanionLink::PrivateNetwork => CompanionNetwork::Private {
                alias: description.companion_host(name),
                keeps_default: node.network.is_none_or(|network| network == NodeNetwork::Default),
            },
        };
        let changes_node = link == CompanionLink::PrivateNetwork || !environment.is_empty();
        let file = NodeOverride {
            service: changes_node.then(|| node.service.clone()),
            variables: environment.clone(),
            companion: Some(CompanionService {
                image: description.image().to_owned(),
                network,
                log_driver: self.log_driver(name),
            }),
        };
        file.to_string().into_bytes()
    }
}
