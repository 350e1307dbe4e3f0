//! An official node as `ollin cluster init --read-nodes` has found it on its host.

use std::fmt;

use ollin_text::counted;
use serde::Serialize;

use crate::source::{Files, NodeLayout};

#[derive(Clone, Debug, Default, Serialize)]
pub struct FoundNode {
    pub name: String,
    /// The folder of the node's Compose project. A node under systemd has none.
    pub folder: Option<String>,
    /// The node's Compose service, or its unit if that is known.
    pub service: Option<String>,
    pub has_database: bool,
    /// The path of the node's keystores, or `None` if its keys are in its variables.
    pub keystore_path: Option<String>,
    pub keystore_count: usize,
    #[serde(skip)]
    pub layout: NodeLayout,
}

/// The result of reading all nodes.
#[derive(Default)]
pub struct FoundNodes {
    pub nodes: Vec<FoundNode>,
    /// The keystores and the files that they refer to, in a subfolder for each node.
    pub keys: Files,
}

impl fmt::Display for FoundNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let place = match (&self.service, &self.folder) {
            (Some(service), Some(folder)) => format!("the service {service} in {folder}"),
            (Some(unit), None) => format!("the unit {unit}"),
            (None, _) => "a process without a known unit".to_owned(),
        };
        let keys = match &self.keystore_path {
            Some(path) => format!("{} in {path}", counted(self.keystore_count, "keystore")),
            None => "its keys in its variables".to_owned(),
        };
        let database = if self.has_database { "through a database" } else { "without a database" };
        let sentences = format!("{} runs as {place}. It has {keys}, and signs {database}.", self.name);
        f.write_str(&sentences.replace(char::is_control, " "))
    }
}
