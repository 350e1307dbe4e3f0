//! The steps of the way back that write to the folder and the hosts.

use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use ollin_console::errln;
use ollin_folder::source::{
    Destination, FileChanges, Files, OVERRIDE_FILE, Standing, WayBackRecord, WayBackStage, node_variables,
};

use super::WayBack;
use super::decision::RUN;
use crate::execute::record_files;
use crate::observed::{HostName, Installation};
use crate::record::{AppliedRecord, is_keystore, with_hashed_keys};
use crate::remote::{HostAction, HostFact};

impl WayBack<'_> {
    /// Writes the decision into the folder and to the hosts. A replica's host may fail, because every node's host has the record.
    pub(super) async fn record_decision(&mut self) -> Result<()> {
        if self.record.stage > WayBackStage::Recorded {
            return Ok(());
        }
        errln!("Step: recording the decision in the folder and on the hosts.");
        if self.record.destination == Destination::Postgres {
            let url = self.arguments.database_url(&self.session.folder)?;
            self.session.folder.edit_before_move(|record| {
                record.operator_url = Some(url);
                record.databases.extend(self.databases.iter().map(|(name, view)| (name.clone(), Some(view.url.clone()))));
            })?;
        }
        self.save_record()?;
        let changes = self.session.observed.hosts().map(|(name, _)| (name, FileChanges::new())).collect();
        for (name, error) in self.write_all(changes, WayBackStage::Recorded).await {
            let is_needed = matches!(name, HostName::Node(_)) && self.stage_of(self.session.observed.host(&name)).is_none();
            ensure!(!is_needed, "{name} cannot record the decision: {error:#}");
        }
        Ok(())
    }

    pub(super) fn save_record(&mut self) -> Result<()> {
        self.session.folder.history.way_back = Some(self.record.clone());
        self.session.folder.save()
    }

    /// Gives the nodes their files. The caller has made sure that a node with them repeats no duty of the cluster.
    ///
    /// # Errors
    /// If the folder cannot be written. A host that fails holds up no other, and is named in the report.
    pub async fn deliver(&mut self) -> Result<()> {
        self.record.stage = WayBackStage::Cleared;
        self.save_record()?;
        errln!("Step: giving the nodes their files.");
        let due =
            self.session.observed.nodes.iter().filter(|(_, node)| self.stage_of(&node.host) < Some(WayBackStage::Delivered));
        let changes = due.map(|(name, node)| Ok((HostName::Node(name.clone()), self.node_changes(name, &node.host)?)));
        for (name, error) in self.write_all(changes.collect::<Result<_>>()?, WayBackStage::Delivered).await {
            self.findings.errors.push(format!("{name} lacks its files ({error:#}): correct that, and repeat this command"));
        }
        Ok(())
    }

    fn node_changes(&self, name: &str, host: &Installation) -> Result<FileChanges> {
        let written = |files: Files| FileChanges::from_iter(files.into_iter().map(|(path, file)| (path, Some(file))));
        let Some(keystore) = self.keystores.get(name) else {
            // With Ollin's settings and no companion, a node signs nothing. Its own settings would let it sign alone.
            if !self.record.keeps_settings
                && let Some(node) = self.rendered.nodes.get(name)
            {
                return Ok(written(self.session.folder.files_without_companion(name, &node.environment)?));
            }
            // The node keeps the variables that it has, and only its companion goes. The file stays, because COMPOSE_FILE lists it.
            let variables = node_variables(&host.files);
            let is_ollins = !variables.is_empty() || host.record.files.contains_key(OVERRIDE_FILE);
            if !is_ollins || !host.files.contains_key(OVERRIDE_FILE) {
                return Ok(FileChanges::new());
            }
            return Ok(written(self.session.folder.files_without_companion(name, &variables)?));
        };
        let url = match self.record.destination {
            Destination::Postgres => Some(self.databases.get(name).context("a node's database is not proven")?.url.as_str()),
            Destination::Node(_) => None,
        };
        let replaced = host.files.keys().filter(|path| is_keystore(path) && !keystore.is_empty());
        let new = written(keystore.clone().into_iter().chain(self.settings_file(name, url)?).collect());
        Ok(replaced.map(|path| (path.clone(), None)).chain(new).collect())
    }

    pub(super) async fn retire_companions(&mut self) {
        self.retire(self.session.observed.nodes.keys().cloned().map(HostName::Node).collect()).await;
    }

    /// Disables the replicas, and moves their keys aside. A replica with a restored disk would not know of the release.
    pub(super) async fn retire_replicas(&mut self) {
        let hosts = &self.session.folder.description().hosts;
        for (name, reason) in &self.session.observed.unreachable {
            if matches!(name, HostName::Replica(id) if hosts[id].standing != Standing::Removed) {
                self.findings
                    .errors
                    .push(format!("{name} still has keys, because {reason}: repeat this command, or wipe its host"));
            }
        }
        self.retire(self.session.observed.replicas.keys().copied().map(HostName::Replica).collect()).await;
    }

    async fn retire(&mut self, mut names: Vec<HostName>) {
        names.retain(|name| self.stage_of(self.session.observed.host(name)) < Some(WayBackStage::Retired));
        let fleet = &self.session.fleet;
        let results = join_all(names.iter().map(async |name| {
            let data_directory = if let HostName::Replica(id) = name { Some(fleet.data_directory(*id)) } else { None };
            fleet.host(name)?.call(HostAction::Retire { cluster_id: self.session.cluster_id(), data_directory }).await
        }));
        let mut retired = Vec::new();
        let mut failures = Vec::new();
        for (name, result) in names.iter().cloned().zip(results.await) {
            match result {
                Ok(report) => {
                    let kept = ollin_text::comma_separated(report.fact(HostFact::Kept).unwrap_or_default().lines());
                    self.findings
                        .warnings
                        .push(format!("the keys and secrets of {name} remain in {}", kept.replace(char::is_control, " ")));
                    retired.push((name, FileChanges::new()));
                }
                Err(error) => failures.push((name, error)),
            }
        }
        failures.extend(self.write_all(retired, WayBackStage::Retired).await);
        let message = |(name, error)| format!("{name} is not retired ({error:#}): correct that, and repeat this command");
        self.findings.errors.extend(failures.into_iter().map(message));
    }

    /// Changes files on several hosts side by side, and brings their records to `stage`. Returns the failures.
    async fn write_all(&mut self, changes: Vec<(HostName, FileChanges)>, stage: WayBackStage) -> Vec<(HostName, anyhow::Error)> {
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
        let stage_during = self.stage_of(&host).map_or(self.record.stage, |own| own.max(self.record.stage));
        during.ways_back.insert(cluster_id.clone(), WayBackRecord { stage: stage_during, ..self.record.clone() });
        host.record.ways_back.insert(cluster_id, WayBackRecord { stage, ..self.record.clone() });
        host.files.retain(|path, _| !changes.contains_key(path));
        let new = changes.iter().filter_map(|(path, file)| Some((path.clone(), file.clone()?)));
        host.files.extend(with_hashed_keys(&new.collect()));
        for path in changes.keys() {
            during.allow(&host.files, path);
            host.record.expect(&host.files, path);
        }
        let node_service = if let HostName::Node(node) = name { Some(self.session.fleet.service_of(node)) } else { None };
        // A retired host looks new to the next cluster's folder, apart from the files that its node still uses.
        let is_retired = stage == WayBackStage::Retired;
        if is_retired {
            host.record.files.retain(|path, _| node_service.is_some() && !path.starts_with("companion/"));
            host.record =
                AppliedRecord { files: host.record.files, ways_back: host.record.ways_back, ..AppliedRecord::default() };
        }
        let records = record_files([during, host.record.clone()], if is_retired { "" } else { RUN })?;
        self.session.fleet.host(name)?.send(HostAction::Deliver { node_service }, changes, &records).await?;
        Ok(host)
    }
}
