//! The steps of the way back that write to the folder and the hosts.

use anyhow::{Context, Result, anyhow, ensure};
use futures::future::join_all;
use ollin_apply::execute::record_files;
use ollin_console::errln;
use ollin_folder::source::{Destination, FileChanges, Files, OVERRIDE_FILE, WayBackRecord, WayBackStage, node_variables};
use ollin_hosts::key_guard::KeysCleared;
use ollin_hosts::observed::{HostName, Installation};
use ollin_hosts::record::{AppliedRecord, WAY_BACK_RUN, is_keystore, with_hashed_keys};
use ollin_hosts::remote::HostAction;

use super::limit::SlotsCleared;
use super::state::WayBack;

impl WayBack<'_> {
    /// Writes the decision into the folder and to the hosts. A replica's host may fail, because every node's host has the record.
    pub(super) async fn record_decision(&mut self) -> Result<()> {
        if self.record.stage > WayBackStage::Recorded {
            return self.save_record();
        }
        let lacking = self.session.observed.hosts().filter(|(_, host)| self.session.stage_on(host).is_none()).count();
        if lacking > 0 || !self.is_resumed() {
            errln!("Step: recording the decision in the folder and on the hosts.");
        }
        self.note_databases()?;
        self.save_record()?;
        let changes = self.session.observed.hosts().map(|(name, _)| (name, FileChanges::new())).collect();
        for (name, error) in self.write_all(changes, WayBackStage::Recorded).await {
            let is_needed =
                matches!(name, HostName::Node(_)) && self.session.stage_on(self.session.observed.host(&name)).is_none();
            ensure!(!is_needed, "{name} cannot record the decision: {error:#}");
        }
        Ok(())
    }

    /// Tells the folder the URLs that this run has proven, so that a repeated run needs no flags.
    pub(super) fn note_databases(&mut self) -> Result<()> {
        if self.table.is_none() {
            return Ok(());
        }
        let url = self.arguments.database_url(&self.session.folder)?;
        self.session.folder.edit_before_move(|record| {
            record.operator_url = Some(url);
            record.databases.extend(self.plan.databases.iter().map(|(name, view)| (name.clone(), Some(view.url.clone()))));
        })
    }

    pub(super) fn save_record(&mut self) -> Result<()> {
        self.session.folder.history.way_back = Some(self.record.clone());
        self.session.folder.save()
    }

    /// Gives the nodes their files. A host that fails holds up no other, and is named in the report.
    pub(super) async fn deliver_files(&mut self, _: SlotsCleared) -> Result<()> {
        self.record.stage = WayBackStage::Cleared;
        self.save_record()?;
        errln!("Step: giving the nodes their files.");
        let due = self
            .session
            .observed
            .nodes
            .iter()
            .filter(|(_, node)| self.session.stage_on(&node.host) < Some(WayBackStage::Delivered));
        let changes = due.map(|(name, node)| Ok((HostName::Node(name.clone()), self.node_changes(name, &node.host)?)));
        for (name, error) in self.write_all(changes.collect::<Result<_>>()?, WayBackStage::Delivered).await {
            self.findings.errors.push(format!("{name} lacks its files ({error:#}): correct that, and repeat this command"));
        }
        Ok(())
    }

    fn node_changes(&self, name: &str, host: &Installation) -> Result<FileChanges> {
        let written = |files: Files| FileChanges::from_iter(files.into_iter().map(|(path, file)| (path, Some(file))));
        let Some(keystore) = self.plan.keystores.get(name) else {
            // With Ollin's settings and no companion, a node signs nothing. Its own settings would let it sign alone.
            if !self.record.keeps_settings
                && let Some(node) = self.rendered.nodes.get(name)
            {
                return Ok(written(self.session.folder.files_after_leaving(name, &node.environment)?));
            }
            // The node keeps the variables that it has, and only its companion goes. The file stays, because COMPOSE_FILE lists it.
            let variables = node_variables(&host.files);
            let is_ollins = !variables.is_empty() || host.record.files.contains_key(OVERRIDE_FILE);
            if !is_ollins || !host.files.contains_key(OVERRIDE_FILE) {
                return Ok(FileChanges::new());
            }
            return Ok(written(self.session.folder.files_after_leaving(name, &variables)?));
        };
        let url = match self.record.destination {
            Destination::Postgres => Some(self.plan.databases.get(name).context("a node's database is not proven")?.url.as_str()),
            Destination::Node(_) | Destination::AsBefore(_) => None,
        };
        let replaced = host.files.keys().filter(|path| is_keystore(path) && !keystore.is_empty());
        let new = written(keystore.clone().into_iter().chain(self.settings_file(name, url)?).collect());
        Ok(replaced.map(|path| (path.clone(), None)).chain(new).collect())
    }

    /// Changes files on several hosts side by side, and brings their records to `stage`. Returns the failures.
    pub(super) async fn write_all(
        &mut self,
        changes: Vec<(HostName, FileChanges)>,
        stage: WayBackStage,
    ) -> Vec<(HostName, anyhow::Error)> {
        let results = join_all(changes.iter().map(|(name, changes)| self.write(name, changes, stage))).await;
        let mut failures = Vec::new();
        for ((name, _), result) in changes.into_iter().zip(results) {
            match result {
                Ok(host) => *self.session.observed.host_mut(&name) = host,
                Err(error) => failures.push((name, error)),
            }
        }
        failures
    }

    /// Returns the host as it is afterwards.
    async fn write(&self, name: &HostName, changes: &FileChanges, stage: WayBackStage) -> Result<Installation> {
        let cluster_id = self.session.cluster_id().to_owned();
        let mut host = self.session.observed.host(name).clone();
        let mut during = host.record.clone();
        let stage_during = self.session.stage_on(&host).map_or(self.record.stage, |own| own.max(self.record.stage));
        during.ways_back.insert(cluster_id.clone(), WayBackRecord { stage: stage_during, ..self.record.clone() });
        host.record.ways_back.insert(cluster_id, WayBackRecord { stage, ..self.record.clone() });
        host.files.retain(|path, _| !changes.contains_key(path));
        let new = changes.iter().filter_map(|(path, file)| Some((path.clone(), file.clone()?)));
        host.files.extend(with_hashed_keys(&new.collect()));
        for path in changes.keys() {
            during.allow(&host.files, path);
            host.record.expect(&host.files, path);
        }
        let cleared = match name {
            HostName::Node(node) if stage == WayBackStage::Delivered => {
                let cleared = self.clear_keys(node, &self.session.observed).map_err(|held| anyhow!("it {held}"))?;
                self.put_old_keys_back(node).await?;
                Some(cleared)
            }
            HostName::Node(node) => Some(KeysCleared::without_keystore(self.session.folder.description(), node, changes)?),
            HostName::Replica(_) => None,
        };
        // A retired host looks new to the next cluster's folder, apart from the files that its node still uses.
        let is_retired = stage == WayBackStage::Retired;
        if is_retired {
            host.record.files.retain(|path, _| cleared.is_some() && !path.starts_with("companion/"));
            host.record =
                AppliedRecord { files: host.record.files, ways_back: host.record.ways_back, ..AppliedRecord::default() };
        }
        let records = record_files([during, host.record.clone()], if is_retired { "" } else { WAY_BACK_RUN })?;
        let action = cleared.as_ref().map_or(HostAction::DeliverToReplica, HostAction::DeliverToNode);
        self.session.fleet.host(name)?.send(action, changes, &records).await?;
        Ok(host)
    }
}
