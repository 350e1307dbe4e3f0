//! Starts a companion, and takes back a change with which it fails.

use std::time::Duration;

use anyhow::{Result, bail};
use ollin_folder::source::Files;
use ollin_hosts::companion_files::reverted_files;
use ollin_hosts::key_guard::KeysCleared;
use ollin_hosts::observed::HostName;
use ollin_hosts::record::AppliedRecord;
use ollin_hosts::remote::{HostAction, HostFlag};

use super::{StepExecutor, record_files};
use crate::plan::ApplyStep;

/// The longest wait for a started companion. Its node signs nothing meanwhile.
const MAX_START_TIME: Duration = Duration::from_secs(60);

impl StepExecutor<'_> {
    pub(super) async fn start_companion(&self, node: &str) -> Result<()> {
        let name = HostName::Node(node.to_owned());
        let before = self.access_of(node).await;
        let start = async {
            self.start_and_wait(&name).await?;
            self.require_access(node, &before).await?;
            self.fleet.host(&name)?.call(HostAction::ConfirmCompanion).await
        };
        let Err(error) = start.await else { return Ok(()) };
        let error = self.with_log(&name, error).await;
        match self.restore_companion(node).await {
            Ok(false) => Err(error),
            Ok(true) => {
                let restored = if self.may_revert_release(&name) { "files and release" } else { "files" };
                let remarks = if self.observed.host(&name).runs_old_release() {
                    self.revert_untried_releases(node).await
                } else {
                    String::new()
                };
                bail!("{error:#}. It runs with its previous {restored} again{remarks}")
            }
            Err(second) => bail!("{error:#}. Going back to its previous files and release has failed too ({second:#})"),
        }
    }

    async fn start_and_wait(&self, name: &HostName) -> Result<()> {
        // No replica serves until the cluster is created.
        let awaits_replica = self.observed.cluster.is_some();
        let action = HostAction::StartCompanion { awaits_replica, timeout: self.timeout.min(MAX_START_TIME) };
        self.fleet.host(name)?.call(action).await.map(drop)
    }

    /// Starts a companion with its previous files and release. Returns false if those are the present ones.
    async fn restore_companion(&self, node: &str) -> Result<bool> {
        let name = HostName::Node(node.to_owned());
        let previous = self.fleet.host(&name)?.call(HostAction::ReadPrevious).await?;
        let had_other_release = self.revert_release(&name).await?;
        let files = reverted_files(&self.observed.host(&name).files, previous.files);
        if files.is_empty() && !had_other_release {
            return Ok(false);
        }
        self.write_back(node, &self.observed.host(&name).record, files).await?;
        self.start_and_wait(&name).await?;
        self.fleet.host(&name)?.call(HostAction::ConfirmCompanion).await.map(|_| true)
    }

    pub(super) async fn write_back(&self, node: &str, record: &AppliedRecord, files: Files) -> Result<()> {
        let name = HostName::Node(node.to_owned());
        let mut during = self.wanted.noted_in(&name, record);
        let mut after = during.clone();
        for path in files.keys() {
            during.allow(&files, path);
            after.expect(&files, path);
        }
        let records = record_files([during, after], self.run)?;
        let changes = files.into_iter().map(|(path, file)| (path, Some(file))).collect();
        let cleared = KeysCleared::without_keystore(&self.wanted.description, node, &changes)?;
        self.fleet.host(&name)?.send(HostAction::DeliverToNode(&cleared), &changes, &records).await.map(drop)
    }

    /// Takes the release from the other companions that have not started with it, and returns the end of the error message.
    async fn revert_untried_releases(&self, failed: &str) -> String {
        let mut remarks = String::new();
        for (other, _) in self.observed.nodes.iter().filter(|(name, node)| *name != failed && node.host.runs_old_release()) {
            if let Err(error) = self.revert_release(&HostName::Node(other.clone())).await {
                remarks += &format!(", but {other} still has the new release ({error:#})");
            }
        }
        remarks
            + ". Do not raise the rules until a run has succeeded, because a replica on a shared host starts with its companion's release"
    }

    /// Returns true if the companion's previous release was installed again.
    async fn revert_release(&self, name: &HostName) -> Result<bool> {
        Ok(self.may_revert_release(name)
            && self.fleet.host(name)?.call(HostAction::RevertCompanion).await?.has(HostFlag::ReleaseRestored))
    }

    /// Checks that no replica can depend on the companion's release. The rules may have been raised since an earlier run has
    /// upgraded a replica on the same machine, which could then not start with the previous release.
    fn may_revert_release(&self, name: &HostName) -> bool {
        let is_neighbour = |id| self.wanted.share_machine(self.observed, [name, &HostName::Replica(id)]);
        let is_restarted = |id| self.finished.contains(&ApplyStep::Confirm { replica: id });
        let is_upgraded_now =
            |id| is_restarted(id) && self.finished.contains(&ApplyStep::SendRelease { host: HostName::Replica(id) });
        self.wanted.description.hosts.keys().all(|id| !is_neighbour(*id) || is_upgraded_now(*id))
    }
}
