//! Starts a companion, and takes back a change with which it fails.

use std::time::Duration;

use anyhow::{Result, bail};
use ollin_init::source::Files;

use super::{StepExecutor, record_files};
use crate::companion_files::reverted_files;
use crate::observed::HostName;
use crate::plan::ApplyStep;
use crate::remote::{HostAction, HostFlag};

/// The longest wait for a started companion. Its node signs nothing meanwhile.
const MAX_START_TIME: Duration = Duration::from_secs(60);

impl StepExecutor<'_> {
    pub(super) async fn start_companion(&self, node: &str) -> Result<()> {
        let name = HostName::Node(node.to_owned());
        let Err(error) = self.start_and_wait(&name).await else { return Ok(()) };
        let error = self.with_log(&name, error).await;
        match self.restore_companion(node).await {
            Ok(false) => Err(error),
            Ok(true) => {
                let failures = self.revert_untried_releases(node).await;
                bail!("{error:#}. It runs with its previous files and release again{failures}")
            }
            Err(second) => bail!("{error:#}. Going back to its previous files and release has failed too ({second:#})"),
        }
    }

    async fn start_and_wait(&self, name: &HostName) -> Result<()> {
        // The replicas' ports are closed until the cluster is created.
        let awaits_replica = self.observed.cluster.is_some();
        let action = HostAction::StartCompanion { awaits_replica, timeout: self.timeout.min(MAX_START_TIME) };
        self.fleet.host(name)?.call(action).await.map(drop)
    }

    /// Starts a companion with its previous files and release. Returns false if those are the present ones.
    async fn restore_companion(&self, node: &str) -> Result<bool> {
        let name = HostName::Node(node.to_owned());
        let previous = self.fleet.host(&name)?.call(HostAction::RevertCompanion).await?;
        let had_other_release = previous.has(HostFlag::ReleaseRestored);
        let files = reverted_files(&self.observed.host(&name).files, previous.files);
        if files.is_empty() && !had_other_release {
            return Ok(false);
        }
        self.write_back(node, files).await?;
        self.start_and_wait(&name).await.map(|()| true)
    }

    async fn write_back(&self, node: &str, files: Files) -> Result<()> {
        let name = HostName::Node(node.to_owned());
        let mut during = self.wanted.noted_in(&name, &self.observed.host(&name).record);
        let mut after = during.clone();
        for path in files.keys() {
            during.allow(&files, path);
            after.expect(&files, path);
        }
        let records = record_files([during, after], self.run)?;
        let changes = files.into_iter().map(|(path, file)| (path, Some(file))).collect();
        let action = HostAction::Deliver { node_service: Some(&self.wanted.description.nodes[node].service) };
        self.fleet.host(&name)?.send(action, &changes, &records).await.map(drop)
    }

    /// Takes this run's release from the other companions that have not started with it, and describes any failure to do so.
    ///
    /// A companion on a shared host has got the release together with the replica. The release of an earlier run stays, because the
    /// rules may have been raised since, and that replica could then not start with the previous one.
    async fn revert_untried_releases(&self, failed: &str) -> String {
        let mut failures = String::new();
        for (other, _) in self.observed.nodes.iter().filter(|(name, node)| *name != failed && node.host.runs_old_release()) {
            let name = HostName::Node(other.clone());
            let is_same_machine = |host| self.wanted.destination(host) == self.wanted.destination(&name);
            if self.finished.iter().any(|step| matches!(step, ApplyStep::SendRelease { host } if is_same_machine(host)))
                && let Err(error) = async { self.fleet.host(&name)?.call(HostAction::RevertCompanion).await }.await
            {
                failures += &format!(", but {other} still has the new release ({error:#})");
            }
        }
        failures
    }
}
