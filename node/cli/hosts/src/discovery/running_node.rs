//! A node that the script `read-nodes` has listed, and the choice of its name.

use anyhow::{Result, bail, ensure};
use ollin_folder::FoundNode;
use ollin_folder::source::env_file::EnvVariables;
use ollin_folder::source::{Files, NodeVariables, text_of};
use ollin_keystore::document::KeystoreFolder;
use ollin_text::{comma_separated, counted};

use crate::setup::{NodeSetup, RawFact, RawFacts};

#[derive(Clone, Default)]
pub(super) struct RunningNode {
    /// The id of the container or the process.
    pub(super) handle: String,
    folder: Option<String>,
    service: Option<String>,
    facts: RawFacts,
    variables: EnvVariables,
}

impl RunningNode {
    /// Returns the nodes in the script's `facts`, in the order of their folders and services.
    pub(super) fn list(facts: &Files) -> Vec<Self> {
        // Beside a container with `--sequencer`, any other is ignored, because it may only share a file of variables.
        let mark = if facts.keys().any(|name| name.ends_with("/sequencer")) { "/sequencer" } else { "/variables" };
        let mut nodes = Vec::from_iter(facts.keys().filter_map(|name| Some(Self::parse(name.strip_suffix(mark)?, facts))));
        nodes.sort_by_key(|node| (node.folder.clone(), node.service.clone()));
        nodes
    }

    fn parse(handle: &str, facts: &Files) -> Self {
        let prefix = format!("{handle}/");
        let own = facts.keys().filter_map(|name| Some((name.strip_prefix(&prefix)?, text_of(facts, name))));
        let facts = RawFacts::from_iter(own);
        let fact = |fact| facts.get(fact).filter(|text| !text.is_empty()).map(str::to_owned);
        Self {
            handle: handle.to_owned(),
            folder: fact(RawFact::Folder),
            service: fact(RawFact::Service),
            variables: facts.variables(RawFact::Variables).unwrap_or_default(),
            facts,
        }
    }

    /// Gives each name the one node that matches it. The other names take the other nodes in order, if they are as many.
    pub(super) fn assign(names: &[String], mut nodes: Vec<Self>) -> Result<Vec<(&String, Self)>> {
        ensure!(
            !nodes.is_empty(),
            "no official node runs there: start it, check whether you need --systemd, or give its keys with --keystore"
        );
        let places = comma_separated(nodes.iter().map(|node| node.place().escape_default().to_string()));
        let running = counted(nodes.len(), "running node");
        let mut assigned = Vec::new();
        let mut unmatched = Vec::new();
        for name in names {
            match Vec::from_iter((0..nodes.len()).filter(|index| nodes[*index].matches_name(name)))[..] {
                [index] => assigned.push((name, nodes.remove(index))),
                _ => unmatched.push(name),
            }
        }
        ensure!(
            unmatched.is_empty() || unmatched.len() == nodes.len(),
            "it has {running} ({places}), but --node-hosts expects {} there: list the host once for each node, or select nodes \
             by giving --nodes their ids, or the names of their folders or units",
            names.len()
        );
        assigned.extend(unmatched.into_iter().zip(nodes));
        Ok(assigned)
    }

    /// Refuses a node that `ollin cluster apply` cannot manage, or whose variables do not lead to its keys and its rewards.
    pub(super) fn require_readable(&self) -> Result<()> {
        let setup = NodeSetup::of(&self.facts);
        if let Some(folder) = setup.foreign_project() {
            bail!(
                "its Compose files are not in {} on its host, so `ollin cluster apply` cannot give it Ollin's settings. That is so if \
                 a tool such as DAppNode starts it from a container: move it by hand, as docs/by-hand.md says",
                folder.escape_default()
            );
        }
        if let Some(flag) = setup.flags("").first() {
            bail!("{flag}");
        }
        ensure!(
            !self.variables().names_a_cluster(),
            "it signs through a cluster of Ollin already: run `ollin cluster migrate-back` in that cluster's folder first"
        );
        Ok(())
    }

    pub(super) fn describe(&self, name: &str, keys: &Files) -> FoundNode {
        FoundNode {
            name: name.to_owned(),
            folder: self.folder.clone(),
            service: self.service.clone(),
            has_database: self.variables().database_in_use().is_some(),
            keystore_path: self.variables().keystore_path().map(str::to_owned),
            keystore_count: keys.keys().filter(|name| KeystoreFolder::is_keystore_name(name)).count(),
            layout: NodeSetup::of(&self.facts).layout(),
        }
    }

    pub(super) const fn variables(&self) -> NodeVariables<'_> {
        NodeVariables(&self.variables)
    }

    pub(super) fn place(&self) -> &str {
        self.folder.as_ref().or(self.service.as_ref()).unwrap_or(&self.handle)
    }

    fn matches_name(&self, name: &str) -> bool {
        [self.variables().node_id(), self.place().rsplit('/').next()].contains(&Some(name))
    }
}
