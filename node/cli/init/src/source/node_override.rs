//! Writes and reads the file that gives a node its variables: a Compose override, or `node.env` under systemd.

use anyhow::Result;
use serde_json::json;

use super::description::DEFAULT_IMAGE;
use super::env_file::{self, EnvVariables};
use super::node_layout::{COMPANION_STATUS_PORT, CompanionLink, NodeNetwork};
use super::render::GENERATED_NOTICE;
use super::{Description, Files, NODE_KEYS, OVERRIDE_FILE, SourceFolder, text_of};
use crate::runtime::Runtime;
use crate::templates::COMPOSE_COMPANION;

/// Checks whether a Compose override beside a node was written by `ollin cluster init` or `ollin cluster apply`.
pub fn is_generated_override(contents: &[u8]) -> bool {
    contents == COMPOSE_COMPANION.as_bytes() || contents.starts_with(GENERATED_NOTICE.as_bytes())
}

/// Returns the variables that the generated files on a node's host give to the node, including the empty ones.
pub fn node_variables(files: &Files) -> EnvVariables {
    let mut variables = env_file::parse_all(&text_of(files, "node.env"));
    let text = text_of(files, OVERRIDE_FILE);
    // Only the node's own service has its name in quotes, and its variables follow the line `environment`.
    let block = text.lines().skip_while(|line| !line.starts_with("  \"")).skip(2).map_while(|line| line.strip_prefix("      "));
    let assignment = |line: &str| {
        let (name, value) = line.split_once(": ")?;
        Some((name.to_owned(), serde_json::from_str::<String>(value).ok()?.replace("$$", "$")))
    };
    variables.extend(block.filter_map(assignment));
    variables
}

impl SourceFolder {
    /// Returns the file that gives a node exactly these variables, and that starts no companion. Under Compose, it mounts the
    /// generated keystore at `KEY_STORE_DIRECTORY`.
    ///
    /// # Errors
    /// If the node is not listed, or a value cannot be written.
    pub fn files_without_companion(&self, name: &str, environment: &EnvVariables) -> Result<Files> {
        let service = &self.description.node(name)?.service;
        let variables = env_file::format(environment)?;
        let (path, text) = match self.description.runtime {
            Runtime::Systemd => ("node.env", variables),
            Runtime::Compose => (OVERRIDE_FILE, format!("\nservices:\n{}", node_service(service, environment))),
        };
        Ok([(path.to_owned(), [GENERATED_NOTICE, &text].concat().into_bytes())].into())
    }
}

impl Description {
    /// Returns the override that runs a node's companion, and gives the node these variables.
    pub(super) fn override_with_companion(&self, name: &str, environment: &EnvVariables) -> Vec<u8> {
        let node = &self.nodes[name];
        let mut own = node_service(&node.service, environment);
        if self.companion_link(name) == CompanionLink::PrivateNetwork {
            // A service without networks of its own would leave the default one.
            let may_use_default = node.network.is_none_or(|network| network == NodeNetwork::Default);
            own += if may_use_default { "    networks: [default, ollin-link]\n" } else { "    networks: [ollin-link]\n" };
        } else if environment.is_empty() {
            own.clear();
        }
        format!("{GENERATED_NOTICE}\nservices:\n{own}{}", self.companion_service(name)).into_bytes()
    }

    /// Returns the companion's service, followed by the networks.
    fn companion_service(&self, name: &str) -> String {
        let (_, template) = COMPOSE_COMPANION.split_once("\nservices:\n").expect("the companion's Compose file has services");
        // `docker compose pull` gives up the node's image too if it looks for one that no registry has.
        let policy = if self.image().contains('/') { "if_not_present" } else { "never" };
        let image = format!("{}\n    pull_policy: {policy}", self.image());
        let guide = template.replace(&format!("${{OLLIN_IMAGE:-{DEFAULT_IMAGE}}}"), &image);
        let (common, _) = guide.split_once("    environment:\n").expect("the companion's service has variables");
        match self.companion_link(name) {
            CompanionLink::GuideNetworks => guide,
            CompanionLink::Loopback => format!(
                include_str!("../../../../../deploy/init/companion-on-host.part"),
                common = common,
                port = json!(self.companion_settings(name).remove("AZTEC_PORT").unwrap_or(COMPANION_STATUS_PORT.to_string())),
            ),
            CompanionLink::PrivateNetwork => format!(
                include_str!("../../../../../deploy/init/companion-on-link.part"),
                common = common,
                alias = self.companion_host(name),
            ),
        }
    }
}

/// Returns the node's part of an override. It uses `environment`, which Compose prefers to any `env_file`.
fn node_service(service: &str, environment: &EnvVariables) -> String {
    let mut text = format!("  {}:\n    environment:{}\n", json!(service), if environment.is_empty() { " {}" } else { "" });
    text.extend(environment.iter().map(|(name, value)| format!("      {name}: {}\n", json!(value.replace('$', "$$")))));
    let keys = environment.get("KEY_STORE_DIRECTORY").filter(|path| !path.is_empty());
    text.extend(keys.map(|path| format!("    volumes: [{}]\n", json!(format!("./{NODE_KEYS}:{path}:ro")))));
    text
}
