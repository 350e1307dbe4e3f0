//! Finds out what a node could sign without Ollin's settings. Nobody can list every way in which a node loses them.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::Result;
use futures::future::join_all;
use ollin_folder::source::{Files, RenderedCluster, RenderedNode};
use ollin_node_table::TableMark;

use crate::finding::{CheckTopic, Finding};
use crate::observed::ObservedNode;
use crate::old_keys::OldKeys;
use crate::plan::first_few;
use crate::probe::{NodeState, OwnKeys, ProbeReply, ProbeRequest, TableView};
use crate::session::FolderSession;

/// The signing of which a node is capable with only its own files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Fallback {
    #[default]
    Unexamined,
    /// The node has none of the cluster's keys, or its table is seen to be locked.
    Harmless,
    Signs(OldKeys),
    /// The examination has failed, for this reason.
    Unknown(String),
}

/// The result of a look at a node's own files.
#[derive(Clone, Default)]
pub(crate) struct Examination {
    pub(crate) fallback: Fallback,
    /// All attesters for which the node could sign by itself, if they are known. The cluster may get further ones later.
    pub(crate) attesters: Option<BTreeSet<Address>>,
}

impl FolderSession {
    /// Examines the own files of all observed nodes. The table with the `mark` counts as locked, because the command controls it.
    pub(crate) async fn examine_nodes(&mut self, rendered: &RenderedCluster, mark: Option<TableMark>) {
        let names = self.observed.nodes.keys();
        let results = join_all(names.map(async |name| (name.clone(), self.examine(name, rendered, mark).await))).await;
        self.note_examinations(results.into_iter().collect());
    }

    pub(crate) fn note_examinations(&mut self, results: BTreeMap<String, Examination>) {
        let mut seen = BTreeMap::new();
        for (name, Examination { fallback, attesters }) in results {
            self.observed.nodes.entry(name.clone()).and_modify(|node| node.fallback = fallback);
            seen.extend(attesters.map(|attesters| (name, attesters)));
        }
        self.note_own_keys(seen);
    }

    pub(crate) async fn examine(&self, name: &str, rendered: &RenderedCluster, mark: Option<TableMark>) -> Examination {
        let mut sources = match self.unguarded_keys(name, NodeState::Staged(&Files::new()), rendered, mark).await {
            Ok(sources) => sources,
            Err(error) => return Examination { fallback: Fallback::Unknown(format!("{error:#}")), attesters: None },
        };
        let attesters = Some(sources.values().flatten().copied().collect());
        let in_use = self.attesters_in_use(rendered);
        sources.values_mut().for_each(|attesters| attesters.retain(|attester| in_use.contains(attester)));
        sources.retain(|_, attesters| !attesters.is_empty());
        let fallback =
            if sources.is_empty() { Fallback::Harmless } else { Fallback::Signs(self.find_old_keys(name, sources).await) };
        Examination { fallback, attesters }
    }

    /// Checks whether the running node can sign for one of the cluster's attesters by itself.
    pub(crate) async fn runs_with_own_keys(&self, name: &str, rendered: &RenderedCluster) -> Result<bool> {
        let in_use = self.attesters_in_use(rendered);
        let sources = self.unguarded_keys(name, NodeState::Running, rendered, None).await?;
        Ok(sources.values().any(|attesters| !attesters.is_disjoint(&in_use)))
    }

    /// Returns the attesters that the nodes have after the move, including those in keystores that the operator writes.
    pub(crate) fn attesters_after_move(&self, rendered: &RenderedCluster) -> Result<BTreeSet<Address>> {
        let mut own = self.folder.before_move()?.keys;
        own.retain(|name, _| rendered.nodes.get(name).is_some_and(|node| !node.has_generated_keystore()));
        Ok(own.into_values().flat_map(|keys| keys.coinbases.into_keys()).chain(rendered.attesters.iter().copied()).collect())
    }

    fn attesters_in_use(&self, rendered: &RenderedCluster) -> BTreeSet<Address> {
        let Some(cluster) = &self.observed.cluster else {
            return self.attesters_after_move(rendered).unwrap_or_else(|_| rendered.attesters.clone());
        };
        // A way back gives the released attesters to the nodes.
        let returning = self.folder.history.way_back.iter().flat_map(|record| record.returned_attesters());
        (&(&cluster.bound | &rendered.attesters) - &cluster.released).into_iter().chain(returning).collect()
    }

    /// Returns the attesters in each of a node's keystores and variables, unless a table keeps the node from signing alone.
    async fn unguarded_keys(
        &self,
        name: &str,
        state: NodeState<'_>,
        rendered: &RenderedCluster,
        mark: Option<TableMark>,
    ) -> Result<BTreeMap<String, BTreeSet<Address>>> {
        let request = ProbeRequest::OwnKeys { signer_url: rendered.nodes.get(name).and_then(|node| node.signer_url.clone()) };
        let OwnKeys { sources, has_database } = self.fleet.probe(name, state, &request).await?.into_result()?;
        let in_use = self.attesters_in_use(rendered);
        let has_clusters_key = sources.values().any(|attesters| !attesters.is_disjoint(&in_use));
        let is_guarded = has_clusters_key && has_database && self.has_closed_table(name, state, mark).await?;
        Ok(if is_guarded { BTreeMap::new() } else { sources })
    }

    async fn has_closed_table(&self, name: &str, state: NodeState<'_>, mark: Option<TableMark>) -> Result<bool> {
        if let Some(mark) = mark
            && let ProbeReply::Seen(TableView { is_marked: true, .. }) =
                self.fleet.probe(name, state, &ProbeRequest::Table(mark)).await?
        {
            return Ok(true);
        }
        self.fleet.probe(name, state, &ProbeRequest::Lock).await?.into_result()
    }
}

impl Fallback {
    pub(crate) fn attesters(&self) -> BTreeSet<Address> {
        self.old_keys().iter().flat_map(|keys| keys.sources.values().flatten()).copied().collect()
    }

    pub(crate) const fn old_keys(&self) -> Option<&OldKeys> {
        match self {
            Self::Signs(keys) => Some(keys),
            Self::Unexamined | Self::Harmless | Self::Unknown(_) => None,
        }
    }

    /// Checks whether the node has old keys. If its examination has failed, the attesters that were `recorded` for it decide.
    pub(crate) fn has_old_keys(&self, recorded: Option<&BTreeSet<Address>>) -> bool {
        match self {
            Self::Signs(_) => true,
            Self::Unknown(_) => recorded.is_some_and(|attesters| !attesters.is_empty()),
            Self::Unexamined | Self::Harmless => false,
        }
    }

    /// Returns the old keys, if Ollin can set some of them aside.
    pub(crate) fn movable_keys(&self) -> Option<&OldKeys> {
        self.old_keys().filter(|keys| !keys.files.is_empty())
    }
}

/// Says whether a node would be harmless without Ollin's settings, and what makes it so.
pub(crate) fn fallback_finding(name: &str, node: &ObservedNode, wanted: &RenderedNode) -> Finding {
    let topic = CheckTopic { host: name, subject: "own keys" };
    let unknown = |reason: &str| {
        topic.warn(
            format!("it is unknown whether its own files would let it sign without Ollin's settings ({reason})"),
            "correct that, or move its old keystores, and any keys in its variables, to offline storage",
        )
    };
    match &node.fallback {
        Fallback::Harmless => topic.ok("its own files would not let it sign"),
        Fallback::Unexamined => unknown("`ollin cluster apply` has not given its host any files"),
        Fallback::Unknown(reason) => unknown(reason),
        Fallback::Signs(keys) => {
            let attesters = first_few(&node.fallback.attesters());
            let message = format!("without Ollin's settings, its own files would let it sign for {attesters} beside the cluster");
            topic.fail(message, &remedy(node, wanted, keys))
        }
    }
}

/// Names the sources to take away. A node stops signing if it loses one that it uses, so no such source is named.
fn remedy(node: &ObservedNode, wanted: &RenderedNode, keys: &OldKeys) -> String {
    if !wanted.has_generated_keystore() {
        return "it needs those keys now, so copy the three VALIDATOR_HA_ variables from Ollin's file into its own files, or let the \
                replicas hold the keys and remove its `own_keystore`"
            .to_owned();
    }
    if node.relies_on_own_keys(wanted) {
        return "it still uses those keys, so first do what `ollin cluster apply` prints for it, and then apply again".to_owned();
    }
    keys.operator_task(node).unwrap_or_else(|| "run `ollin cluster apply`, which sets those keys aside".to_owned())
}

#[cfg(test)]
mod tests {
    use ollin_folder::source::env_file;

    use super::*;

    fn remedy_for(running_with: &str, generated_file: &str) -> String {
        let names = ["/keys/a.json", "VALIDATOR_PRIVATE_KEYS"].map(str::to_owned);
        let keys = OldKeys {
            sources: names.clone().map(|source| (source, [Address::ZERO].into())).into(),
            obstacles: names.map(|source| (source, "a reason".to_owned())).into(),
            ..OldKeys::default()
        };
        let node = ObservedNode {
            variables: Some(env_file::parse(running_with)),
            fallback: Fallback::Signs(keys),
            mounts: [("/keys".to_owned(), "/srv/node/keys".to_owned())].into(),
            ..ObservedNode::default()
        };
        let wanted = RenderedNode {
            signing_files: [(generated_file.to_owned(), Vec::new())].into(),
            environment: env_file::parse("KEY_STORE_DIRECTORY=/etc/ollin-node/ollin-keys"),
            ..RenderedNode::default()
        };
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
