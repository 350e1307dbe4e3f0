//! The texts that a host reports about a node.

use std::collections::BTreeMap;

use ollin_folder::source::env_file::EnvVariables;

use crate::observed::NodePresence;

/// The outputs of commands and the contents of files, by the names that the script's function `raw` has given them.
#[derive(Clone, Default)]
pub(crate) struct RawFacts(pub(crate) BTreeMap<String, String>);

impl RawFacts {
    pub(super) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Returns a fact without its last line break. A missing one is empty.
    pub(super) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", |text| text.trim_end_matches('\n'))
    }

    pub(super) fn lines(&self, name: &str) -> Vec<&str> {
        self.text(name).lines().filter(|line| !line.is_empty()).collect()
    }

    /// Returns a list of assignments that end with NUL bytes.
    pub(crate) fn variables(&self, name: &str) -> Option<EnvVariables> {
        let assignments = self.0.get(name).filter(|text| !text.is_empty())?.split('\0').filter_map(|item| item.split_once('='));
        Some(assignments.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// Returns the files of one kind by their paths. The name of such a fact is `KIND PATH`.
    pub(super) fn texts(&self, kind: &str) -> BTreeMap<&str, &str> {
        self.0.iter().filter_map(|(name, text)| Some((name.strip_prefix(kind)?.strip_prefix(' ')?, text.as_str()))).collect()
    }

    pub(super) fn presence(&self) -> NodePresence {
        serde_json::from_value(self.text("presence").into()).unwrap_or_default()
    }
}
