//! Finds out what a node could sign without Ollin's settings. Nobody can list every way in which a node loses them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use alloy_primitives::Address;
use anyhow::Result;
use ollin_folder::source::{NodeVariables, RenderedCluster, RenderedNode, node_variables};

use crate::finding::{CheckTopic, Finding};
use crate::observed::ObservedNode;
use crate::plan::first_few;
use crate::probe::{NodeState, OwnKeys, ProbeRequest};
use crate::session::FolderSession;

/// The signing of which a node is capable with only its own files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Fallback {
    /// The node has none of the cluster's keys, or its table is seen to be locked.
    #[default]
    Harmless,
    /// The node would sign for these attesters of the cluster, which are listed by their keystore's path or their variable.
    Signs(BTreeMap<String, BTreeSet<Address>>),
    Unknown(String),
}

impl FolderSession {
    pub(crate) async fn fallback_of(&self, name: &str, state: NodeState<'_>, rendered: &RenderedCluster) -> Fallback {
        let probed = self.probe_fallback(name, state, rendered).await;
        probed.unwrap_or_else(|error| Fallback::Unknown(format!("{error:#}")))
    }

    async fn probe_fallback(&self, name: &str, state: NodeState<'_>, rendered: &RenderedCluster) -> Result<Fallback> {
        let Some(cluster) = &self.observed.cluster else { return Ok(Fallback::Harmless) };
        let in_use = &(&cluster.bound | &rendered.attesters) - &cluster.released;
        let request = ProbeRequest::OwnKeys { signer_url: rendered.nodes.get(name).and_then(|node| node.signer_url.clone()) };
        let OwnKeys { mut sources, has_database } = self.fleet.probe(name, state, &request).await?.into_result()?;
        sources.values_mut().for_each(|attesters| attesters.retain(|attester| in_use.contains(attester)));
        sources.retain(|_, attesters| !attesters.is_empty());
        if sources.is_empty() || (has_database && self.fleet.probe(name, state, &ProbeRequest::Lock).await?.into_result()?) {
            return Ok(Fallback::Harmless);
        }
        Ok(Fallback::Signs(sources))
    }
}

impl Fallback {
    pub(crate) fn attesters(&self) -> BTreeSet<Address> {
        match self {
            Self::Signs(sources) => sources.values().flatten().copied().collect(),
            Self::Harmless | Self::Unknown(_) => BTreeSet::new(),
        }
    }
}

/// Says whether a moved node would be harmless without Ollin's settings, and what makes it so.
pub(crate) fn fallback_finding(name: &str, node: &ObservedNode, wanted: &RenderedNode) -> Finding {
    let topic = CheckTopic { host: name, subject: "own keys" };
    match &node.fallback {
        Fallback::Harmless => topic.ok("its own files would not let it sign"),
        Fallback::Unknown(reason) => topic.warn(
            format!("it is unknown whether its own files would let it sign without Ollin's settings ({reason})"),
            "check that its old keystores, and any keys in its variables, are in offline storage",
        ),
        Fallback::Signs(sources) => {
            let attesters = first_few(&node.fallback.attesters());
            let message = format!("without Ollin's settings, its own files would let it sign for {attesters} beside the cluster");
            topic.fail(message, &remedy(node, wanted, sources.keys().map(String::as_str).collect()))
        }
    }
}

/// Names the sources to take away. A node stops signing if it loses one that it uses, so no such source is named.
fn remedy(node: &ObservedNode, wanted: &RenderedNode, sources: BTreeSet<&str>) -> String {
    if !wanted.has_generated_keystore() {
        return "it needs those keys now, so copy the three VALIDATOR_HA_ variables from Ollin's file into its own files, or let the \
                replicas hold the keys and remove its `own_keystore`"
            .to_owned();
    }
    let variables = node.variables.clone().unwrap_or_else(|| node_variables(&node.host.files));
    let keystore = NodeVariables(&variables).keystore_path().filter(|path| Path::new(path).is_absolute());
    if keystore.is_none_or(|path| sources.iter().any(|source| Path::new(source).starts_with(path))) {
        return "it still uses those keys, so first do what `ollin cluster apply` prints for it, and then run `ollin doctor`"
            .to_owned();
    }
    let place = |source: &str| if source.starts_with('/') { node.path_on_host(source) } else { format!("the variable {source}") };
    let places = first_few(&sources.into_iter().map(place).collect()).replace(char::is_control, " ");
    format!("move {places} from its host to offline storage")
}

#[cfg(test)]
mod tests {
    use ollin_folder::source::env_file;

    use super::*;

    fn remedy_for(running_with: &str, generated_file: &str) -> String {
        let sources = ["/keys/a.json", "VALIDATOR_PRIVATE_KEYS"].map(|source| (source.to_owned(), [Address::ZERO].into()));
        let node = ObservedNode {
            variables: Some(env_file::parse(running_with)),
            fallback: Fallback::Signs(sources.into()),
            mounts: [("/keys".to_owned(), "/srv/node/keys".to_owned())].into(),
            ..ObservedNode::default()
        };
        let wanted = RenderedNode { signing_files: [(generated_file.to_owned(), Vec::new())].into(), ..RenderedNode::default() };
        fallback_finding("a", &node, &wanted).cure.unwrap()
    }

    #[test]
    fn the_remedy_names_the_files_and_variables_but_never_one_in_use() {
        const GENERATED: &str = "ollin-keys/keystore.json";
        let on_ollin = "KEY_STORE_DIRECTORY=/etc/ollin-node/ollin-keys";
        assert!(remedy_for(on_ollin, GENERATED).starts_with("move /srv/node/keys/a.json, the variable VALIDATOR_PRIVATE_KEYS "));
        for (running_with, file) in [("KEY_STORE_DIRECTORY=/keys", GENERATED), ("", GENERATED), (on_ollin, "node.env")] {
            let remedy = remedy_for(running_with, file);
            assert!(!remedy.contains("a.json") && !remedy.contains("PRIVATE_KEYS"), "{running_with}, {file}: {remedy}");
        }
    }
}
