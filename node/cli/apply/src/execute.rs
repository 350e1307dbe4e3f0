//! Performs one step.

mod access;
mod companion;
mod renewal;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

pub(crate) use access::AccessLost;
use alloy_primitives::Address;
use anyhow::{Context, Result, anyhow, bail, ensure};
use futures::future::join;
use ollin_console::errln;
use ollin_folder::source::{FileChanges, Files, RenderedCluster};
use ollin_folder::{ClusterUse, OLLIN_SCRIPT};
use ollin_hosts::companion_files::COMPANION_HOSTS;
use ollin_hosts::finding::{Finding, FindingVerdict};
use ollin_hosts::fleet::{Fleet, POLL_INTERVAL};
use ollin_hosts::key_guard::{KeyGuard, KeysCleared};
use ollin_hosts::observed::{HostName, Observed};
use ollin_hosts::record::is_keystore;
use ollin_hosts::record::{AppliedRecord, ReachedHosts};
use ollin_hosts::release::LocalRelease;
use ollin_hosts::remote::{HostAction, HostFact, HostFlag};
use ollin_hosts::session::FolderSession;
use ollin_hosts::setup::ListChange;
use ollin_hosts::ssh::last_lines;
use ollin_judgement::{ReplicaHealth, Standard};
use ollin_schema::{AcceptedRisk, AddAttestersRequest, DropInRequest, DutiesRequest, NodeDrainAction};

use crate::plan::{ApplyStep, Planner, records_for};
use crate::report::SecretFilter;
use crate::wanted::{FileScope, Wanted, files_for};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);

/// Tries a node's way to the remote signers in the keystore that `step` gives it, if there is one.
pub(crate) async fn signer_findings(fleet: &Fleet, rendered: &RenderedCluster, step: &ApplyStep) -> Vec<Finding> {
    let ApplyStep::Deliver { host: HostName::Node(name), files, scope: FileScope::All } = step else { return Vec::new() };
    if !files.iter().any(|path| is_keystore(path)) {
        return Vec::new();
    }
    let node = &rendered.nodes[name];
    fleet.try_remote_signers(name, &node.signing_files, node.signer_url.as_deref()).await
}

/// The inputs of one step.
pub struct StepExecutor<'a> {
    pub fleet: &'a Fleet,
    pub wanted: &'a Wanted,
    /// The hosts' files with their real keys.
    pub rendered: &'a RenderedCluster,
    pub observed: &'a Observed,
    pub guard: KeyGuard<'a>,
    pub release: Option<&'a LocalRelease>,
    pub run: &'a str,
    /// The steps that this run has performed.
    pub finished: &'a [ApplyStep],
    pub timeout: Duration,
}

impl<'a> StepExecutor<'a> {
    /// Returns the executor of a single step that sends no release.
    pub(crate) fn without_release(
        session: &'a FolderSession,
        (wanted, rendered): (&'a Wanted, &'a RenderedCluster),
        planner: Planner<'a>,
        (run, timeout): (&'a str, Duration),
    ) -> Self {
        let FolderSession { fleet, observed, .. } = session;
        Self { fleet, wanted, rendered, observed, guard: planner.key_guard(), release: None, run, finished: &[], timeout }
    }

    pub async fn execute(&self, step: &ApplyStep) -> Result<()> {
        match step {
            ApplyStep::SendRelease { host } => self.release.context("there is no release")?.send_to(self.fleet.host(host)?).await,
            ApplyStep::Deliver { host: host @ HostName::Replica(_), files, scope } => {
                self.send(HostAction::DeliverToReplica, (host, *scope), files).await
            }
            ApplyStep::Deliver { host: host @ HostName::Node(name), files, scope } => {
                let cleared = match scope {
                    FileScope::All => {
                        let new = self.wanted.new_attesters(name, &self.observed.nodes[name]);
                        self.guard.clear(name, &new).map_err(|held| anyhow!("{name} {held}"))?
                    }
                    FileScope::CompanionOnly => {
                        KeysCleared::without_keystore(&self.wanted.description, name, &self.changes((host, *scope), files))?
                    }
                };
                let findings = signer_findings(self.fleet, self.rendered, step).await;
                if let Some(fault) = findings.iter().find(|finding| finding.verdict >= FindingVerdict::Unknown) {
                    bail!("it keeps its present keystore. {fault}");
                }
                let delivery = self.send(HostAction::DeliverToNode(&cleared), (host, *scope), files);
                if files.contains(COMPANION_HOSTS) { self.try_hosts_list(name, delivery).await } else { delivery.await }
            }
            ApplyStep::SetKeysAside { node, .. } => {
                let keys = self.observed.nodes[node].fallback.movable_keys().context("its old keys are unknown")?;
                self.fleet.set_aside(node, keys, &self.wanted.cluster_id).await
            }
            ApplyStep::ListFiles { node, change } => self.list_files(node, change).await,
            ApplyStep::Start { replica, files } | ApplyStep::Restart { replica, files, .. } => {
                self.restart(*replica, files).await
            }
            ApplyStep::Confirm { replica } => self.confirm(*replica).await,
            ApplyStep::Renew { replica } => self.renew(*replica).await,
            ApplyStep::Bind { attesters } => self.bind(attesters).await,
            ApplyStep::StartCompanion { node } => self.start_companion(node).await,
            ApplyStep::RestartCompanion { node } => self.restart_companion(node).await,
            ApplyStep::EndDrain { node } => self.end_drain(node).await,
        }
    }

    fn changes(&self, (name, scope): (&HostName, FileScope), paths: &BTreeSet<String>) -> FileChanges {
        let mut files = files_for(self.rendered, name, scope);
        paths.iter().map(|path| (path.clone(), files.remove(path))).collect()
    }

    async fn send(&self, action: HostAction<'_>, (name, scope): (&HostName, FileScope), paths: &BTreeSet<String>) -> Result<()> {
        let changes = self.changes((name, scope), paths);
        let [mut during, mut after] = records_for(self.wanted, (name, scope), paths, self.observed.host(name));
        if let (HostAction::Restart { .. }, HostName::Replica(id)) = (action, name)
            && self.observed.replicas[id].pending.is_none()
        {
            (during.reached_before, during.logins_before) = if self.observed.host(name).is_running {
                join(self.reached_hosts(*id), self.logins_at(*id)).await
            } else {
                (ReachedHosts::new(), BTreeSet::new())
            };
        } else if matches!(action, HostAction::Confirm) {
            after.reached_before.clear();
            after.logins_before.clear();
        }
        let mut facts = record_files([during, after], self.run)?;
        facts.insert("ollin".to_owned(), OLLIN_SCRIPT.into());
        self.fleet.host(name)?.send(action, &changes, &facts).await.map(drop)
    }

    async fn list_files(&self, node: &str, change: &ListChange) -> Result<()> {
        let host = self.fleet.host(&HostName::Node(node.to_owned()))?;
        let lines = match change {
            ListChange::Link => return host.call(HostAction::LinkOverride).await.map(drop),
            ListChange::Rename { old_line } => vec![("old-line", old_line)],
            ListChange::Write { old_line, line, .. } => vec![("old-line", old_line), ("new-line", line)],
        };
        let facts = lines.into_iter().map(|(name, line)| (name.to_owned(), format!("{line}\n").into_bytes())).collect();
        host.send(HostAction::ListOverride { service: self.fleet.service_of(node) }, &FileChanges::new(), &facts).await.map(drop)
    }

    /// Returns a replica's health before its restart, which an interrupted run may have begun.
    fn health_before(&self, id: u64) -> ReplicaHealth {
        let replica = &self.observed.replicas[&id];
        replica.pending.map(|pending| pending.health_before).or(replica.health).unwrap_or(ReplicaHealth::Failing)
    }

    async fn restart(&self, id: u64, paths: &BTreeSet<String>) -> Result<()> {
        let action = HostAction::Restart { health_before: self.health_before(id), usage: self.wanted.description.usage };
        match self.send(action, (&HostName::Replica(id), FileScope::All), paths).await {
            Err(error) if self.health_before(id) > ReplicaHealth::Failing => Err(self.restore(id, error).await),
            outcome => outcome,
        }
    }

    async fn confirm(&self, id: u64) -> Result<()> {
        let name = HostName::Replica(id);
        let before = self.health_before(id);
        let member = self.observed.cluster.as_ref().and_then(|cluster| cluster.members.get(&id));
        // The others reach a moved replica only after `cluster move`.
        let is_moving = member.is_some_and(|member| member.address != self.wanted.addresses[&id]);
        let record = &self.observed.host(&name).record;
        let standard = if is_moving {
            Standard { health: ReplicaHealth::Idle, logins: BTreeSet::new() }
        } else {
            Standard { health: before, logins: record.logins_before.clone() }
        };
        let port = self.fleet.admin_port(id, &self.observed.host(&name).files).await?;
        let mut outcome = self
            .wait(self.timeout, async || {
                let status = port.status().await?;
                self.require_standard(id, &status, &standard).await?;
                if is_moving { Ok(()) } else { self.require_reached(&record.reached_before).await }
            })
            .await;
        if let Err(error) = outcome {
            let error = self.with_log(&name, error).await;
            if before > ReplicaHealth::Failing {
                return Err(self.restore(id, error).await);
            }
            // The previous files may be what had stopped the replica, so they stay replaced. A companion may share its release.
            let is_restored = !self.is_release_in_use_elsewhere(id)
                && self.fleet.host(&name)?.call(HostAction::RestoreRelease).await?.has(HostFlag::ReleaseRestored);
            outcome = Err(if is_restored { anyhow!("{error:#}. Its previous release is installed again") } else { error });
        }
        self.send(HostAction::Confirm, (&name, FileScope::All), &BTreeSet::new()).await.and(outcome)
    }

    /// Checks whether another replica votes with the release that is installed at replica `id`. That release is then not at fault,
    /// and the rules may already be too new for the previous one.
    fn is_release_in_use_elsewhere(&self, id: u64) -> bool {
        let release = &self.observed.replicas[&id].host.installed_release;
        let mut voting = self
            .observed
            .replicas
            .iter()
            .filter(|(other, replica)| **other != id && replica.health >= Some(ReplicaHealth::Voting));
        voting.any(|(_, replica)| replica.host.installed_release == *release && !replica.host.runs_old_release())
    }

    /// Undoes a failed restart, and returns `error` with the result.
    async fn restore(&self, id: u64, error: anyhow::Error) -> anyhow::Error {
        match async { self.fleet.host(&HostName::Replica(id))?.call(HostAction::Restore).await }.await {
            Ok(report) if report.has(HostFlag::Restored) => {
                anyhow!("{error:#}. It runs with its previous files and release again")
            }
            Ok(_) => anyhow!("{error:#}. The replica was not stopped"),
            Err(second) => anyhow!("{error:#}. Its previous files could not be restored either ({second:#}): apply again"),
        }
    }

    async fn with_log(&self, name: &HostName, error: anyhow::Error) -> anyhow::Error {
        let report =
            async { self.fleet.host(name)?.call(HostAction::Log { lines: 6, since: None }).await }.await.unwrap_or_default();
        match report.fact(HostFact::Log).filter(|log| !log.is_empty()) {
            Some(log) => anyhow!("{error:#} (its log ends with: {})", last_lines(log.as_bytes())),
            None => error,
        }
    }

    /// Binds the attesters, and waits until every working replica has loaded their keys.
    async fn bind(&self, attesters: &BTreeSet<Address>) -> Result<()> {
        let mut request = AddAttestersRequest { attesters: attesters.clone(), ..AddAttestersRequest::default() };
        if self.wanted.description.usage == ClusterUse::Signing {
            request.drop_in = Some(DropInRequest::default());
            request.accept = vec![AcceptedRisk::Unheard];
        }
        self.fleet.cluster_port(self.observed).await?.duties(&DutiesRequest::AddAttesters(request)).await?;
        for (id, replica) in self.observed.replicas.iter().filter(|(_, replica)| replica.health >= Some(ReplicaHealth::Serving)) {
            let port = self.fleet.admin_port(*id, &replica.host.files).await?;
            self.wait(self.timeout, async || {
                let loaded = port.attester_states().await?.into_iter().filter(|attester| attester.key == Some(true));
                ensure!(
                    attesters.is_subset(&loaded.map(|attester| attester.address).collect()),
                    "replica {id} has not loaded the keys"
                );
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    async fn restart_companion(&self, node: &str) -> Result<()> {
        // The operator's own drain must outlast this step.
        let was_drained = self.observed.cluster.as_ref().is_some_and(|cluster| cluster.drained_nodes.contains(node));
        if !was_drained {
            self.fleet.host(&HostName::Node(node.to_owned()))?.call(HostAction::MarkDrained).await?;
        }
        let restart = async {
            let port = self.fleet.cluster_port(self.observed).await?;
            port.set_drain(node, NodeDrainAction::DrainUnseen).await?;
            port.wait_until_drained(node).await?;
            self.start_companion(node).await
        };
        let outcome = restart.await;
        if was_drained { outcome } else { outcome.and(self.end_drain(node).await) }
    }

    async fn end_drain(&self, node: &str) -> Result<()> {
        self.fleet.cluster_port(self.observed).await?.set_drain(node, NodeDrainAction::Undo).await?;
        self.fleet.host(&HostName::Node(node.to_owned()))?.call(HostAction::UnmarkDrained).await.map(drop)
    }

    /// Repeats `check` until it passes, and meanwhile prints why it does not.
    async fn wait(&self, limit: Duration, check: impl AsyncFn() -> Result<()>) -> Result<()> {
        let started = Instant::now();
        let mut next_report = PROGRESS_INTERVAL;
        while let Err(error) = check().await {
            ensure!(started.elapsed() < limit, "after {} s, {error:#}", limit.as_secs());
            if started.elapsed() >= next_report {
                errln!("      waiting: {}", SecretFilter::of(self.rendered).hide(&format!("{error:#}")));
                next_report += PROGRESS_INTERVAL;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

/// Returns the files from which the host's script takes its record during and after a change.
pub fn record_files(records: [AppliedRecord; 2], run: &str) -> Result<Files> {
    let file =
        |(name, record): (&str, _)| Ok((name.to_owned(), serde_json::to_vec(&AppliedRecord { run: run.to_owned(), ..record })?));
    ["record-during", "record-after"].into_iter().zip(records).map(file).collect()
}
