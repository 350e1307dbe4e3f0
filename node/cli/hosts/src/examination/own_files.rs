//! Finds out what a node could sign with only its own files.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::Result;
use futures::future::join_all;
use ollin_folder::source::{Files, RenderedCluster};
use ollin_node_table::TableMark;

use super::cache::Examination;
use crate::fallback::Fallback;
use crate::probe::{NodeState, OwnKeys, ProbeReply, ProbeRequest, TableView};
use crate::session::FolderSession;

impl FolderSession {
    /// Examines the own files of all observed nodes. The table with the `mark` counts as locked, because the command controls it.
    pub async fn examine_nodes(&mut self, rendered: &RenderedCluster, mark: Option<TableMark>) {
        let names = self.observed.nodes.keys();
        let results = join_all(names.map(async |name| (name.clone(), self.examine(name, rendered, mark).await))).await;
        self.note_examinations(results.into_iter().collect());
    }

    pub(super) fn note_examinations(&mut self, results: BTreeMap<String, Examination>) {
        let mut seen = BTreeMap::new();
        for (name, Examination { fallback, attesters }) in results {
            self.observed.nodes.entry(name.clone()).and_modify(|node| node.fallback = fallback);
            seen.extend(attesters.map(|attesters| (name, attesters)));
        }
        self.note_own_keys(seen);
    }

    pub(super) async fn examine(&self, name: &str, rendered: &RenderedCluster, mark: Option<TableMark>) -> Examination {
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
    pub(super) async fn runs_with_own_keys(&self, name: &str, rendered: &RenderedCluster) -> Result<bool> {
        let in_use = self.attesters_in_use(rendered);
        let sources = self.unguarded_keys(name, NodeState::Running, rendered, None).await?;
        Ok(sources.values().any(|attesters| !attesters.is_disjoint(&in_use)))
    }

    /// Returns the attesters that the nodes have after the move, including those in keystores that the operator writes.
    pub fn attesters_after_move(&self, rendered: &RenderedCluster) -> Result<BTreeSet<Address>> {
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
