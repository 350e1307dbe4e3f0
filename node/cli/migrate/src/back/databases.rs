//! Finds the URL by which each node reaches the one table that all will share.

use anyhow::{Result, ensure};
use futures::future::join_all;
use ollin_apply::report::SecretFilter;
use ollin_folder::source::{Files, WayBackStage};
use ollin_hosts::finding::FindingVerdict;
use ollin_hosts::observed::ObservedNode;
use ollin_hosts::probe::{NodeState, ProbeRequest, TableView};
use ollin_node_table::TableMark;

use super::refusal::refusal;
use super::state::WayBack;

impl WayBack<'_> {
    /// Proves that every node reaches the marked table, which has the schema `version`, and notes the nodes' roles.
    pub(super) async fn find_databases(&mut self, mark: TableMark, version: i32) -> Result<()> {
        // The nodes of a cluster that was never created keep their settings, but their roles need their rights back.
        let signs = |name: &String| {
            if self.record.keeps_settings {
                self.rendered.nodes.contains_key(name)
            } else {
                self.plan.keystores.contains_key(name)
            }
        };
        let find = async |name: &String| {
            let node = &self.session.observed.nodes[name];
            self.require_schema(name, version)?;
            if self.session.runs_without_ollin(node) {
                self.require_on_table(name, node, mark).await?;
            }
            self.find_database(name, node, mark).await
        };
        let names = Vec::from_iter(self.session.observed.nodes.keys().filter(|name| signs(name)).cloned());
        let results = join_all(names.iter().map(&find)).await;
        for (name, result) in names.into_iter().zip(results) {
            match result {
                Ok(view) => drop(self.plan.databases.insert(name, view)),
                Err(error) if self.plan.dispensable.contains(&name) => self.leave_out([(name, format!("{error:#}"))]),
                Err(error) => return Err(error),
            }
        }
        self.record.roles.extend(self.plan.databases.values().map(|view| view.role.clone()));
        Ok(())
    }

    /// Checks a node that runs without Ollin, because it has never been restarted or has already left.
    async fn require_on_table(&self, name: &str, node: &ObservedNode, mark: TableMark) -> Result<()> {
        let finding = self.checks().signer(name, node, Some(mark)).await;
        // A node keeps crashing while its table is locked, so its process may have ended during the probe.
        if finding.verdict == FindingVerdict::Unknown
            && self.view(name, &self.staged_files(name, node.database_in_use())?, mark).await.is_ok_and(|view| view.is_marked)
        {
            return Ok(());
        }
        self.first_fault(&[finding]).map_or(Ok(()), |fault| Err(refusal(fault).into()))
    }

    fn require_schema(&self, name: &str, version: i32) -> Result<()> {
        let Some(family) = self.record.family else { return Ok(()) };
        for stated in self.session.folder.schema_versions(&self.rendered.nodes[name].login)? {
            let needed = stated.unwrap_or(family.schema_version());
            ensure!(
                needed == version,
                refusal(format!(
                    "{name} needs schema {needed}, and the table has schema {version}: give all nodes one release, run its `aztec \
                     migrate-ha-db up` on a new database, and name that with --to-postgres"
                ))
            );
        }
        Ok(())
    }

    async fn find_database(&self, name: &str, node: &ObservedNode, mark: TableMark) -> Result<TableView> {
        let filter = SecretFilter::of(&self.rendered);
        let mut fault = "its own URL is unknown".to_owned();
        for url in self.candidates(name, node, mark).await? {
            let files = self.staged_files(name, Some(&url))?;
            let reply = self.session.fleet.probe::<TableView>(name, NodeState::Staged(&files), &ProbeRequest::Table(mark)).await;
            match reply.map_err(|error| refusal(filter.hide(&format!("{name} cannot be examined: {error:#}"))))?.into_result() {
                Ok(view) if view.is_marked && view.url == url => return Ok(view),
                Ok(_) => fault = "it reaches another server, database or schema".to_owned(),
                Err(error) => fault = filter.hide(&format!("{error:#}")),
            }
        }
        let remedy = format!("correct --to-postgres, or give it a URL of its own with `--node-url {name}=URL`");
        Err(refusal(format!("{name} does not reach the table ({fault}): {remedy}")).into())
    }

    /// Returns the URLs to try, in their order. The command's own comes last, because its role may have more rights than a node needs.
    async fn candidates(&self, name: &str, node: &ObservedNode, mark: TableMark) -> Result<Vec<String>> {
        // A node that has got a URL may start with it at any moment, so the others must get the same table.
        let has_left = self.record.stage >= WayBackStage::Cleared && !self.session.has_ollins_files(node);
        let delivered = node.delivered_database().filter(|_| has_left);
        let named = if self.record.keeps_settings { node.database_in_use() } else { self.arguments.url_of(name) };
        if let Some(url) = delivered.as_deref().or(named) {
            return Ok(vec![url.to_owned()]);
        }
        let mut before = self.session.folder.before_move()?.databases;
        let own = match before.remove(name) {
            Some(recorded) => recorded,
            None => self.view(name, &Files::new(), mark).await.ok().map(|view| view.url),
        };
        if self.record.keeps_settings {
            return Ok(Vec::from_iter(own));
        }
        // A node that was added after the move has no URL of its own.
        let mut urls = Vec::from_iter(own.or_else(|| before.into_values().flatten().next()));
        urls.push(self.arguments.database_url(&self.session.folder)?);
        urls.dedup();
        Ok(urls)
    }

    async fn view(&self, name: &str, files: &Files, mark: TableMark) -> Result<TableView> {
        self.session.fleet.probe(name, NodeState::Staged(files), &ProbeRequest::Table(mark)).await?.into_result()
    }
}
